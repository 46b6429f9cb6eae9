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
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" }}
  {{- with get $.Values $key }}
  {{ $key }}: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  containers:
    - name: settings
      image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command: [sh, -c, 'printf %s "$SETTINGS" | "$0" settings apply --config /dev/stdin']
      args: [{{ .Values.program | quote }}]
      env:
        - name: SETTINGS
          value: | {{- include "understudy.config" . | nindent 12 }}
        {{- if .Values.tls.enabled }}
        - {name: UNDERSTUDY_TLS, value: /etc/understudy/tls}
        {{- end }}
        {{- if .Values.users.operatorSecretName }}
        - {name: UNDERSTUDY_SECRET_FILE, value: /etc/understudy/operator/secret}
        {{- end }}
        {{- with .Values.env }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      resources: {{- toYaml .Values.hookResources | nindent 8 }}
      securityContext: {{- toYaml .Values.securityContext | nindent 8 }}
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
