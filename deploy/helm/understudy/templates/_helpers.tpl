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

{{/* The configuration file, which is the same for all nodes. A node has the name of its pod. */}}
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
{{- range until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" $.Release.Name . }}

[[node]]
name = "{{ $pod }}"
address = "{{ $pod }}.{{ $.Release.Name }}-nodes.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}:{{ $.Values.ports.nodes }}"
listen = "0.0.0.0:{{ $.Values.ports.nodes }}"
admin = "0.0.0.0:{{ $.Values.ports.http }}"
{{- range $.Values.frontends }}
{{ .name }} = "0.0.0.0:{{ .port }}"
{{- end }}
data = "/var/lib/understudy/data"
{{- if $.Values.tls.enabled }}
tls = "/etc/understudy/tls/{{ $pod }}"
{{- end }}
{{- include "understudy.keys" $.Values.node }}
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
{{- with lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
{{- $installed := dig "data" "replicas" (toString $.Values.replicas) . }}
{{- if ne $installed (toString $.Values.replicas) }}
{{- fail (printf "replicas cannot change from %s to %v, because the chart does not change the members of a cluster: restore a backup into a new release" $installed $.Values.replicas) }}
{{- end }}
{{- end }}
{{- end }}
