# Gives each pod a DNS name. The nodes must find each other before any node is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "understudy.name" . }}-nodes
  labels: {{- include "understudy.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "understudy.selector" . | nindent 4 }}
  ports:
    - {name: nodes, port: {{ .Values.ports.nodes }}}
    - {name: nodes-udp, port: {{ .Values.ports.nodes }}, protocol: UDP}
    - {name: http, port: {{ .Values.ports.http }}}
    - {name: admin, port: {{ .Values.ports.admin }}}
---
# Sends operators to the nodes that are ready. Exposing the clients' Service does not expose this one.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "understudy.name" . }}-admin
  labels: {{- include "understudy.labels" . | nindent 4 }}
spec:
  type: ClusterIP
  selector: {{- include "understudy.selector" . | nindent 4 }}
  ports:
    - {name: admin, port: {{ .Values.ports.admin }}}
---
# Sends clients to the nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "understudy.name" . }}
  labels: {{- include "understudy.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "understudy.selector" . | nindent 4 }}
  ports:
    - {name: http, port: {{ .Values.ports.http }}}
    {{- range .Values.frontends }}
    - {name: {{ replace "_" "-" .name }}, port: {{ .port }}}
    {{- end }}
