{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.enabled -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "understudy.name" . }}
  labels: {{- include "understudy.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "understudy.name" . }}-nodes
  # A node is not ready without its peers, so OrderedReady would wait for the first pod forever.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels: {{- include "understudy.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "understudy.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        # A changed file restarts the pods, and the first of them commits its settings.
        # The files belong to the pod's revision. From a ConfigMap, a bad file would reach all pods at once.
        understudy/cluster.toml: | {{- include "understudy.config" . | nindent 10 }}
        understudy/joiner.toml: | {{- include "understudy.config" . | nindent 10 }}
          {{- include "understudy.node" (list . "${POD_ORDINAL}") | trim | nindent 10 }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- if not .Values.serviceAccountName }}
      automountServiceAccountToken: false
      {{- end }}
      enableServiceLinks: false
      # The node waits for the others, and then stops within a minute, with any profile.
      terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds 60 }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $key := list "serviceAccountName" "priorityClassName" "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" "affinity" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "understudy.selector" . | nindent 20 }}
      {{- end }}
      containers:
        - name: node
          image: {{ include "understudy.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - sh
            - -c
            - | {{- include "understudy.start" . | nindent 14 }}
          args: {{ prepend .Values.extraArgs .Values.program | toJson }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # Lets `status` report pods that share a machine. The key `host` would also move replicas.
            - name: UNDERSTUDY_MACHINE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: UNDERSTUDY_CONFIG
              value: /etc/understudy/config/cluster.toml
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: nodes, containerPort: {{ .Values.ports.nodes }}}
            - {name: nodes-udp, containerPort: {{ .Values.ports.nodes }}, protocol: UDP}
            - {name: http, containerPort: {{ .Values.ports.http }}}
            - {name: admin, containerPort: {{ .Values.ports.admin }}}
            {{- range .Values.frontends }}
            - {containerPort: {{ .port }}}
            {{- end }}
          startupProbe:
            httpGet: {path: /healthz, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: {{ int .Values.startupSeconds }}
          livenessProbe:
            httpGet: {path: /healthz, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: admin, scheme: {{ $scheme }}}
            # A removed node is unready for only a few seconds before it exits.
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/understudy}
            - {name: config, mountPath: /etc/understudy/config, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/understudy/tls, readOnly: true}
            {{- end }}
            {{- if .Values.users.secretName }}
            - {name: users, mountPath: /etc/understudy/users, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          downwardAPI:
            items:
              {{- range list "cluster.toml" "joiner.toml" }}
              - {path: {{ . }}, fieldRef: {fieldPath: "metadata.annotations['understudy/{{ . }}']"}}
              {{- end }}
        {{- if .Values.tls.enabled }}
        # All pods share one template, so each pod mounts the Secrets of all pods. A subPath would hide renewals.
        - name: tls
          projected:
            defaultMode: 0440
            sources:
              {{- range until (int .Values.tls.replicasMax) }}
              {{- $pod := printf "%s-%d" (include "understudy.name" $) . }}
              - secret:
                  name: {{ $pod }}-tls
                  optional: {{ ge . (int $.Values.founders) }}
                  items:
                    {{- range list "ca.crt" "tls.crt" "tls.key" }}
                    - {key: {{ . }}, path: {{ $pod }}/{{ . }}}
                    {{- end }}
              {{- end }}
        {{- end }}
        {{- with .Values.users.secretName }}
        - name: users
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  # Kubernetes keeps the claims when the release is uninstalled.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
