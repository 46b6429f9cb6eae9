{{- define "understudy.check" -}}
{{- $name := include "understudy.name" . -}}
host={{ $name }}-admin.{{ .Release.Namespace }}.svc port={{ .Values.ports.admin }}
fail() {
  echo "$1"
  echo "if this was a rollback, Helm leaves it pending; end it with: helm rollback {{ .Release.Name }} REVISION -n {{ .Release.Namespace }}"
  echo "take the revision that is listed as deployed by: helm history {{ .Release.Name }} -n {{ .Release.Namespace }}"
  exit 1
}
timeout 10 bash -c ": </dev/tcp/$host/$port" || { echo "no pod is ready, so there is nothing to check"; exit 0; }
list=$("$0" nodes list --json --admin $host:$port) || fail "cannot list the members; to skip this check, pass --no-hooks"
ordinals=$(grep -oP '"name":"{{ $name }}-\K[0-9]+' <<<"$list")
for i in $ordinals; do
  [ $i -lt {{ int .Values.replicas }} ] || fail "{{ $name }}-$i is still a member of the cluster: first run $0 nodes remove {{ $name }}-$i"
done
for i in {0..{{ sub .Values.founders 1 }}}; do
  grep -qx $i <<<"$ordinals" || fail "{{ $name }}-$i is not a member, so it cannot be a founder: to add nodes, raise only replicas"
done
{{- end }}

{{- if .Values.memberCheck.enabled }}
{{- $template := include "understudy.command" (list . "check" (include "understudy.check" .)) }}
# Refuses an upgrade or a rollback that would leave a member of the cluster without a pod. The other pods would still be ready,
# so the disruption budget would allow an eviction that costs the majority. The hook changes nothing.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "understudy.jobName" (list . "check" $template) }}
  labels: {{- include "understudy.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 3600
  template: {{- nindent 4 $template }}
{{- end }}
