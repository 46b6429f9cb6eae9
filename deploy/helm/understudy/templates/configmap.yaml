{{- include "understudy.validate" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "understudy.labels" . | nindent 4 }}
data:
  # An upgrade compares this number with the new value. The StatefulSet may have been scaled to 0 for maintenance.
  replicas: {{ .Values.replicas | quote }}
  cluster.toml: | {{- include "understudy.config" . | nindent 4 }}
