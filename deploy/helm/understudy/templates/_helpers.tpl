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

{{/* The names under which clients reach the client Service, as a JSON array. */}}
{{- define "understudy.hosts" -}}
{{- $name := printf "%s.%s" .Release.Name .Release.Namespace -}}
{{- $names := list .Release.Name $name (printf "%s.svc" $name) (printf "%s.svc.%s" $name .Values.clusterDomain) -}}
{{ concat $names .Values.service.hosts | toJson }}
{{- end }}

{{/* Writes a map as TOML keys. JSON and TOML have the same syntax for strings, numbers, booleans and arrays. */}}
{{- define "understudy.keys" -}}
{{- range $key, $value := . }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}

{{/* The address of a pod for the other nodes. Takes the list (root context, ordinal). */}}
{{- define "understudy.address" -}}
{{- $ordinal := last . }}
{{- with first . }}{{ .Release.Name }}-{{ $ordinal }}.{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ .Values.ports.nodes }}{{ end }}
{{- end }}

{{/* The configuration file of the founders. The file does not depend on the value `replicas`. */}}
{{- define "understudy.config" -}}
[cluster]
name = {{ .Release.Name | quote }}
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
{{- $pod := printf "%s-%d" $root.Release.Name (last .) }}

[[node]]
name = "{{ $pod }}"
address = "{{ include "understudy.address" . }}"
listen = "0.0.0.0:{{ $root.Values.ports.nodes }}"
admin = "0.0.0.0:{{ $root.Values.ports.http }}"
{{- range $root.Values.frontends }}
{{ .name }} = "0.0.0.0:{{ .port }}"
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
{{- $seeds = append $seeds (include "understudy.address" (list $ .)) }}
{{- end -}}
if [ "${POD_NAME##*-}" -ge {{ int .Values.founders }} ]; then
  set -- --config /etc/understudy/config/all-nodes.toml "$@"
  # A pod joins only with a new volume. The name is still taken if the pod has lost its volume.
  [ -e /var/lib/understudy/data/cluster-view ] ||
    set -- --join {{ join "," $seeds }} --replace --join-timeout 300 "$@"
fi
exec "$0" run --node "$POD_NAME" "$@"
{{- end }}

{{/* The spec of a pod that runs a command as the operator. Takes the list (root context, container name, shell script).
The script finds the program in $0, and the configuration in $SETTINGS. */}}
{{- define "understudy.command" -}}
{{- $root := first . }}
{{- $name := index . 1 }}
{{- $script := last . }}
{{- with $root -}}
restartPolicy: Never
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $root.Values $key }}
{{ $key }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
containers:
  - name: {{ $name }}
    image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    command: [sh, -c, {{ $script | quote }}]
    args: [{{ .Values.program | quote }}]
    env:
      - name: SETTINGS
        value: | {{- include "understudy.config" . | nindent 10 }}
      {{- if .Values.tls.enabled }}
      - {name: UNDERSTUDY_TLS, value: /etc/understudy/tls}
      {{- end }}
      {{- if .Values.users.operatorSecretName }}
      - {name: UNDERSTUDY_SECRET_FILE, value: /etc/understudy/operator/secret}
      {{- end }}
      {{- with .Values.env }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
    resources: {{- toYaml .Values.hookResources | nindent 6 }}
    securityContext: {{- toYaml .Values.securityContext | nindent 6 }}
    volumeMounts:
      {{- if .Values.tls.enabled }}
      - {name: tls, mountPath: /etc/understudy/tls, readOnly: true}
      {{- end }}
      {{- if .Values.users.operatorSecretName }}
      - {name: operator, mountPath: /etc/understudy/operator, readOnly: true}
      {{- end }}
volumes:
  {{- if .Values.tls.enabled }}
  - name: tls
    secret:
      secretName: {{ .Release.Name }}-0-tls
      items: [{key: ca.crt, path: ca.crt}]
  {{- end }}
  {{- with .Values.users.operatorSecretName }}
  - name: operator
    secret:
      secretName: {{ . }}
      defaultMode: 0440
  {{- end }}
{{- end }}
{{- end }}

{{/* Rejects values with which the nodes would not start, or would endanger the data. */}}
{{- define "understudy.validate" -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" .Release.Name) }}
{{- fail "the release name is also the name of the cluster and of a Service: use at most 52 characters from a-z, 0-9 and -, and begin with a letter" }}
{{- end }}
{{- if and .Values.tls.enabled (not .Values.users.secretName) (not .Values.cluster.anonymous) }}
{{- fail "no client could log in: set users.secretName, or give anonymous clients a role with cluster.anonymous" }}
{{- end }}
{{- if and .Values.users.secretName (not .Values.users.operatorSecretName) (ne (toString .Values.cluster.anonymous) "operate") }}
{{- fail "an upgrade could not apply the settings: set users.operatorSecretName" }}
{{- end }}
{{- if lt (int .Values.replicas) (int .Values.founders) }}
{{- fail (printf "replicas cannot be less than founders (%v): for a new release, set founders to the value of replicas" .Values.founders) }}
{{- end }}
{{- if and .Values.tls.enabled (gt (int .Values.replicas) (int .Values.tls.replicasMax)) }}
{{- fail "replicas cannot be greater than tls.replicasMax: first raise only tls.replicasMax, which restarts the pods" }}
{{- end }}
{{- if and .Release.IsInstall .Values.init.enabled (not .Values.users.secretName) .Values.cluster.anonymous (ne (toString .Values.cluster.anonymous) "operate") }}
{{- fail "nobody could create the cluster: set users.secretName and users.operatorSecretName, or cluster.anonymous=operate" }}
{{- end }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
{{- $founders := dig "data" "founders" (toString $.Values.founders) . }}
{{- if ne $founders (toString $.Values.founders) }}
{{- fail (printf "founders cannot change from %s to %v: to add nodes, raise only replicas" $founders $.Values.founders) }}
{{- end }}
{{- range untilStep (int $.Values.replicas) (int (dig "data" "replicas" 0 .)) 1 }}
{{- $pod := printf "%s-%d" $.Release.Name . }}
{{- range dig "status" "conditions" list (lookup "v1" "Pod" $.Release.Namespace $pod) }}
{{- if and (eq .type "Ready") (eq .status "True") }}
{{- fail (printf "%s is still a member of the cluster: run `%s nodes remove %s`, and wait until the pod is not ready" $pod $.Values.program $pod) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
