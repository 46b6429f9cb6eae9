{{- include "understudy.validate" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "understudy.name" . }}
  labels: {{- include "understudy.labels" . | nindent 4 }}
data:
  # The file from which an operator creates the certificates. No pod reads it.
  all-nodes.toml: | {{- include "understudy.config" . | nindent 4 }}
    {{- range untilStep (int .Values.founders) (int .Values.replicas) 1 }}
    {{- include "understudy.node" (list $ .) | trim | printf "\n%s" | nindent 4 }}
    {{- end }}
