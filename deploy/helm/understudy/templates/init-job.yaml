{{- define "understudy.init" -}}
trap "exit 1" TERM
until "$0" init --admin {{ include "understudy.podHost" (list . 0) }}:{{ .Values.ports.admin }}; do sleep 2; done
{{- end }}

{{- if and .Values.init.enabled .Release.IsInstall }}
{{- $template := include "understudy.command" (list . "init" (include "understudy.init" .)) }}
# Creates the cluster, unless it exists. The Job reaches a pod through the headless Service, because no pod is ready yet.
# A post-install hook would deadlock: `helm install` would wait for pods that still lack their certificates, and `--wait` would
# run the hook only after the pods are ready. `auto_init` would create an empty cluster whenever all volumes are missing,
# and so would this Job at an upgrade.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "understudy.jobName" (list . "init" $template) }}
  labels: {{- include "understudy.labels" . | nindent 4 }}
spec:
  template: {{- nindent 4 $template }}
{{- end }}
