{{- if .Values.networkPolicy.enabled }}
# Admits only the pods of this release to the port of the nodes. Without TLS, that port gives full access to the cluster.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "understudy.name" . }}
  labels: {{- include "understudy.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "understudy.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "understudy.selector" . | nindent 14 }}
      ports:
        - {port: {{ .Values.ports.nodes }}, protocol: TCP}
        - {port: {{ .Values.ports.nodes }}, protocol: UDP}
    - ports:
        - {port: {{ .Values.ports.http }}, protocol: TCP}
        - {port: {{ .Values.ports.admin }}, protocol: TCP}
        {{- range .Values.frontends }}
        - {port: {{ .port }}, protocol: TCP}
        {{- end }}
{{- end }}
