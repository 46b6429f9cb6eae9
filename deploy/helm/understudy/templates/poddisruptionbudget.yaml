# Lets the drain of a machine evict a pod only while all other pods are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "understudy.name" . }}
  labels: {{- include "understudy.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "understudy.selector" . | nindent 6 }}
