{{- $name := include "merganser.name" . }}
{{- $nodes := printf "%s-nodes" $name }}
{{- $settings := include "merganser.settings" . | fromJson }}
{{- $scheme := empty (include "merganser.hasTls" .) | ternary "HTTP" "HTTPS" }}
{{- $delay := hasKey .Values "preStopSeconds" | ternary .Values.preStopSeconds 5 | int }}
{{- $certificates := (.Values.tls).existing }}
{{- $data := $settings.data | default "/data" }}
{{- $volumePath := and (isAbs $data) (not (hasPrefix "/data/" $data)) | ternary $data "/data" }}
{{- $volumes := concat (.Values.extraVolumes | default list) (.Values.podSpec.volumes | default list) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "merganser.labels" . | nindent 4 }}
spec:
  serviceName: {{ $nodes }}
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{- include "merganser.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "merganser.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      # A service named merganser would set variables such as MERGANSER_PORT.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add .Values.terminationGracePeriodSeconds $delay }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- if not (hasKey .Values.podSpec "topologySpreadConstraints") }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "merganser.selector" . | nindent 14 }}
      {{- end }}
      {{- with omit .Values.podSpec "volumes" }}{{ toYaml . | nindent 6 }}{{ end }}
      containers:
        - name: merganser
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TMPDIR
              value: {{ quote $volumePath }}
            - name: MERGANSER_SECRET
              valueFrom: { secretKeyRef: { name: {{ include "merganser.secret" . }}, key: secret } }
            {{- with .Values.objectsSecret }}
            - name: MERGANSER_OBJECTS_ACCESS_KEY
              valueFrom: { secretKeyRef: { name: {{ . | quote }}, key: objects-access-key } }
            - name: MERGANSER_OBJECTS_SECRET_KEY
              valueFrom: { secretKeyRef: { name: {{ . | quote }}, key: objects-secret-key } }
            {{- end }}
            {{- /* $(NAME) sees only earlier variables. Those that override or use a setting follow the settings. */}}
            {{- range .Values.extraEnv }}
            {{- if not (or (hasPrefix "MERGANSER_" .name) (contains "$(MERGANSER_" (toString .value))) }}{{ toYaml (list .) | nindent 12 }}{{ end }}
            {{- end }}
            {{- range $setting, $value := $settings }}
            - name: MERGANSER_{{ $setting | upper | replace "-" "_" }}
              value: {{ quote $value }}
            {{- end }}
            {{- range .Values.extraEnv }}
            {{- if or (hasPrefix "MERGANSER_" .name) (contains "$(MERGANSER_" (toString .value)) }}{{ toYaml (list .) | nindent 12 }}{{ end }}
            {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            {{- range $port, $number := include "merganser.ports" . | fromJson }}
            - { name: {{ $port }}, containerPort: {{ $number }} }
            {{- end }}
          {{- if $delay }}
          lifecycle:
            preStop:
              exec: { command: [sleep, {{ quote $delay }}] }
          {{- end }}
          # With TLS, the node accepts unencrypted connections only from its own pod. Probes do not check certificates.
          # Loading, splitting or fetching the data may take six hours. Liveness counts only afterwards.
          startupProbe:
            httpGet: { path: /readyz, port: merganser, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 10800
          readinessProbe:
            httpGet: { path: /readyz, port: merganser, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { path: /livez, port: merganser, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: {{ $volumePath }} }
            {{- if $certificates }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      {{- if or $certificates $volumes (not .Values.persistence.enabled) }}
      volumes:
        {{- if not .Values.persistence.enabled }}
        - { name: data, emptyDir: {} }
        {{- end }}
        {{- with $certificates }}
        - { name: tls, secret: { secretName: {{ quote . }}, defaultMode: 0440 } }
        {{- end }}
        {{- with $volumes }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
  {{- end }}
