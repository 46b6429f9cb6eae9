{{- include "understudy.validate" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "understudy.labels" . | nindent 4 }}
data:
  # An upgrade compares these numbers with the new values. The StatefulSet may have been scaled to 0 for maintenance.
  replicas: {{ .Values.replicas | quote }}
  founders: {{ .Values.founders | quote }}
  cluster.toml: | {{- include "understudy.config" . | nindent 4 }}
  # The file of the pods that join. A change of this file alone restarts no pod.
  all-nodes.toml: | {{- include "understudy.config" . | nindent 4 }}
    {{- range untilStep (int .Values.founders) (int .Values.replicas) 1 }}
    {{- include "understudy.node" (list $ .) | trim | printf "\n%s" | nindent 4 }}
    {{- end }}
