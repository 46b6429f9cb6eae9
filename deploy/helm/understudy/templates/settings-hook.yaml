# The settings live in the cluster, so a new file alone changes nothing. This hook commits them before the pods restart.
# If the cluster refuses the settings, the upgrade stops, and the pod stays for `kubectl logs`.
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-settings
  # Without the labels of the nodes, so that no Service selects this pod.
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec: {{- include "understudy.command" (list . "settings" `printf %s "$SETTINGS" | "$0" settings apply --config /dev/stdin`) | nindent 2 }}
