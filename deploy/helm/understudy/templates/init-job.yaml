{{- if and .Release.IsInstall .Values.init.enabled }}
# Creates the cluster, at the installation only. The Job reaches the pods through the headless Service, because no pod is ready yet.
# A post-install hook would deadlock: `helm install` would wait for pods that still lack their certificates, and `--wait` would
# run the hook only after the pods are ready. `auto_init` would create an empty cluster whenever all volumes are missing.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-init
  labels: {{- include "understudy.labels" . | nindent 4 }}
spec:
  template:
    # Without the labels of the nodes, so that no Service selects this pod.
    spec: {{- include "understudy.command" (list . "init" `trap "exit 1" TERM; until printf %s "$SETTINGS" | "$0" init --config /dev/stdin; do sleep 2; done`) | nindent 6 }}
{{- end }}
