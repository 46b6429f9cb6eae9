{{- include "understudy.validate" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "understudy.name" . }}
  labels: {{- include "understudy.labels" . | nindent 4 }}
data:
  cluster.toml: | {{- include "understudy.config" . | nindent 4 }}
  # The file of the pods that join. A change of this file alone restarts no pod.
  all-nodes.toml: | {{- include "understudy.config" . | nindent 4 }}
    {{- range untilStep (int .Values.founders) (int .Values.replicas) 1 }}
    {{- include "understudy.node" (list $ .) | trim | printf "\n%s" | nindent 4 }}
    {{- end }}
