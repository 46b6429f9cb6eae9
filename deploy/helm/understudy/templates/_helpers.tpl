{{/* The name of the cluster, with which the names of all objects begin. */}}
{{- define "understudy.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "understudy.image" -}}
"{{ .Values.image.repository }}:{{ .Values.image.tag }}{{ with .Values.image.digest }}@{{ . }}{{ end }}"
{{- end }}

{{/* The labels that select the pods of this release. */}}
{{- define "understudy.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "understudy.labels" -}}
{{ include "understudy.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* The names of the Services for clients and for operators, as a JSON array. */}}
{{- define "understudy.hosts" -}}
{{- $names := list -}}
{{- range $service := list (include "understudy.name" .) (printf "%s-admin" (include "understudy.name" .)) -}}
{{- $name := printf "%s.%s" $service $.Release.Namespace -}}
{{- $names = concat $names (list $service $name (printf "%s.svc" $name) (printf "%s.svc.%s" $name $.Values.clusterDomain)) -}}
{{- end -}}
{{ concat $names .Values.service.hosts | toJson }}
{{- end }}

{{/* Writes a map as TOML keys. JSON and TOML have the same syntax for strings, numbers, booleans and arrays. */}}
{{- define "understudy.keys" -}}
{{- range $key, $value := . }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}

{{/* The DNS name of a pod. Takes the list (root context, ordinal). */}}
{{- define "understudy.podHost" -}}
{{- $root := first . }}
{{- $name := include "understudy.name" $root -}}
{{ $name }}-{{ last . }}.{{ $name }}-nodes.{{ $root.Release.Namespace }}.svc.{{ $root.Values.clusterDomain }}
{{- end }}

{{/* The configuration file of the founders. The file does not depend on the value `replicas`. */}}
{{- define "understudy.config" -}}
[cluster]
name = "{{ include "understudy.name" . }}"
http_hosts = {{ include "understudy.hosts" . }}
{{- if not .Values.tls.enabled }}
insecure = true
{{- end }}
{{- if .Values.users.secretName }}
users = "/etc/understudy/users/users.toml"
{{- end }}
{{- include "understudy.keys" .Values.cluster }}

{{ trim .Values.config }}
{{- range until (int .Values.founders) }}
{{- include "understudy.node" (list $ .) }}
{{- end }}
{{- end }}

{{/* The table of one node, which has the name of its pod. Takes the list (root context, ordinal). */}}
{{- define "understudy.node" -}}
{{- $root := first . }}
{{- $pod := printf "%s-%v" (include "understudy.name" $root) (last .) }}
{{- $any := ternary "[::]" "0.0.0.0" $root.Values.ipv6 }}

[[node]]
name = "{{ $pod }}"
address = "{{ include "understudy.podHost" . }}:{{ $root.Values.ports.nodes }}"
listen = "{{ $any }}:{{ $root.Values.ports.nodes }}"
admin = "{{ $any }}:{{ $root.Values.ports.admin }}"
http = "{{ $any }}:{{ $root.Values.ports.http }}"
{{- range $root.Values.frontends }}
{{ .name }} = "{{ $any }}:{{ .port }}"
{{- end }}
data = "/var/lib/understudy/data"
{{- if $root.Values.tls.enabled }}
tls = "/etc/understudy/tls/{{ $pod }}"
{{- end }}
{{- include "understudy.keys" $root.Values.node }}
{{- end }}

{{/* The shell script that starts a node. The arguments are the program and further options of `run`. */}}
{{- define "understudy.start" -}}
{{- $seeds := list }}
{{- range until (int .Values.founders) }}
{{- $seeds = append $seeds (printf "%s:%d" (include "understudy.podHost" (list $ .)) (int $.Values.ports.nodes)) }}
{{- end -}}
export POD_ORDINAL="${POD_NAME##*-}"
if [ "$POD_ORDINAL" -ge {{ int .Values.founders }} ]; then
  set -- --config /etc/understudy/config/joiner.toml "$@"
  # A pod joins only with a new volume. The name is still taken if the pod has lost its volume.
  [ -e /var/lib/understudy/data/cluster-view ] ||
    set -- --join {{ join "," $seeds }} --replace --join-timeout 300 "$@"
fi
exec "$0" run --node "$POD_NAME" --apply-settings --stop-wait {{ int .Values.stopWaitSeconds }} "$@"
{{- end }}

{{/* The pod template of a Job that runs commands as the operator. Takes the list (root context, component, Bash script).
The script finds the program in $0. */}}
{{- define "understudy.command" -}}
{{- $root := first . }}
{{- $component := index . 1 }}
{{- $script := last . }}
{{- /* The check is a hook, which may run before any Secret exists. */}}
{{- $optional := eq $component "check" }}
{{- with $root -}}
metadata:
  # Without the name label of the nodes, so that no Service selects this pod.
  labels:
    app.kubernetes.io/instance: {{ .Release.Name | quote }}
    app.kubernetes.io/component: {{ $component }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" }}
  {{- with get $root.Values $key }}
  {{ $key }}: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  containers:
    - name: {{ $component }}
      image: {{ include "understudy.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command:
        - bash
        - -c
        - | {{- nindent 10 $script }}
      args: [{{ .Values.program | quote }}]
      env:
        {{- if .Values.tls.enabled }}
        - {name: UNDERSTUDY_TLS, value: /etc/understudy}
        {{- end }}
        {{- if .Values.users.operatorSecretName }}
        - {name: UNDERSTUDY_SECRET_FILE, value: /etc/understudy/secret}
        {{- end }}
      resources: {{- toYaml .Values.jobResources | nindent 8 }}
      securityContext: {{- toYaml .Values.securityContext | nindent 8 }}
      volumeMounts:
        - {name: credentials, mountPath: /etc/understudy, readOnly: true}
  volumes:
    - name: credentials
      projected:
        defaultMode: 0440
        sources:
          {{- if .Values.tls.enabled }}
          - secret: {name: {{ include "understudy.name" . }}-0-tls, optional: {{ $optional }}, items: [{key: ca.crt, path: ca.crt}]}
          {{- end }}
          {{- with .Values.users.operatorSecretName }}
          - secret: {name: {{ . }}, optional: {{ $optional }}, items: [{key: secret, path: secret}]}
          {{- end }}
{{- end }}
{{- end }}

{{/* The name of a Job. A Job is immutable, so another template gets another name. Takes the list (root context, component, template). */}}
{{- define "understudy.jobName" -}}
{{ include "understudy.name" (first .) | trunc 48 }}-{{ index . 1 }}-{{ last . | sha256sum | trunc 8 }}
{{- end }}

{{/* Rejects values with which the nodes would not start, or would endanger the data. */}}
{{- define "understudy.validate" -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" (include "understudy.name" .)) }}
{{- fail "the release name, or fullnameOverride, is also the name of the cluster and of a Service: use at most 52 characters from a-z, 0-9 and -, and begin with a letter" }}
{{- end }}
{{- if and .Values.tls.enabled (not .Values.users.secretName) (not .Values.cluster.anonymous) }}
{{- fail "no client could log in: set users.secretName, or give anonymous clients a role with cluster.anonymous" }}
{{- end }}
{{- with (include "understudy.config" . | fromToml).Error }}
{{- fail (printf "the configuration is not valid TOML, so no node could start: %s" .) }}
{{- end }}
{{- if lt (int .Values.replicas) (int .Values.founders) }}
{{- fail (printf "replicas cannot be less than founders (%v): for a new release, set founders to the value of replicas" .Values.founders) }}
{{- end }}
{{- if and .Values.tls.enabled (gt (int .Values.replicas) (int .Values.tls.replicasMax)) }}
{{- fail "replicas cannot be greater than tls.replicasMax: first raise only tls.replicasMax, which restarts the pods" }}
{{- end }}
{{- $anonymous := .Values.cluster.anonymous | default (ternary "none" "operate" (not (empty .Values.users.secretName))) }}
{{- $hasOperator := or (and .Values.users.secretName .Values.users.operatorSecretName) (eq $anonymous "operate") }}
{{- if and .Values.init.enabled (not $hasOperator) }}
{{- fail "nobody could create the cluster: set users.secretName and users.operatorSecretName, or cluster.anonymous=operate" }}
{{- end }}
{{- if and .Values.memberCheck.enabled (not $hasOperator) (eq $anonymous "none") }}
{{- fail "an upgrade could not check the members: set users.operatorSecretName, or memberCheck.enabled=false" }}
{{- end }}
{{- end }}
