{{- $name := include "merganser.name" . }}
{{- $nodes := printf "%s-nodes" $name }}
{{- $seeds := .Values.join }}
{{- range $i := until (min 2 (int .Values.replicas) | int) }}
{{- $seeds = append $seeds (printf "%s-%d.%s:7400" $name $i $nodes) }}
{{- end }}
{{- $settings := dict
  "region" .Values.region
  "join" $seeds
  "advertise" (printf "$(MERGANSER_NODE).%s:7400" $nodes)
  "json-logs" true
}}
{{- /* Defaults are omitted, so that an image of an earlier release still starts. */}}
{{- range $setting, $default := dict "partitions" 1 "copies" 2 }}
{{- $value := get $.Values $setting | default $default | int }}
{{- if ne $value $default }}{{ $_ := set $settings $setting $value }}{{ end }}
{{- end }}
{{- /* A node must not take an emptyDir for a disk that keeps its partitions, or shows that the cluster is new. */}}
{{- if and (hasKey $settings "partitions") (not .Values.persistence.enabled) }}{{ $_ := set $settings "data" "none" }}{{ end }}
{{- /* Kubernetes ends the process ten seconds later. */}}
{{- $_ := set $settings "stop-timeout" (printf "%ds" (sub .Values.terminationGracePeriodSeconds 10)) }}
{{- /* The names of the service for clients, for the certificates that the nodes issue. */}}
{{- $space := .Release.Namespace }}
{{- $_ := set $settings "allow-host" (list $name (printf "%s.%s" $name $space) (printf "%s.%s.svc" $name $space)) }}
{{- /* Many more users can read a StatefulSet than a Secret. */}}
{{- range $setting, $place := dict "secret" "secret.existing" "objects-access-key" "objectsSecret" "objects-secret-key" "objectsSecret" }}
{{- if hasKey $.Values.settings $setting }}
{{- fail (printf "settings.%s would be readable in the StatefulSet; put it into a Secret, and name that in %s" $setting $place) }}
{{- end }}
{{- end }}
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
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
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
      {{- with .Values.podSpec }}{{ toYaml . | nindent 6 }}{{ end }}
      containers:
        - name: merganser
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: MERGANSER_NODE
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: MERGANSER_SECRET
              valueFrom: { secretKeyRef: { name: {{ include "merganser.secret" . }}, key: secret } }
            {{- with .Values.objectsSecret }}
            - name: MERGANSER_OBJECTS_ACCESS_KEY
              valueFrom: { secretKeyRef: { name: {{ . | quote }}, key: objects-access-key } }
            - name: MERGANSER_OBJECTS_SECRET_KEY
              valueFrom: { secretKeyRef: { name: {{ . | quote }}, key: objects-secret-key } }
            {{- end }}
            {{- range $setting, $value := merge (deepCopy .Values.settings) $settings }}
            - name: MERGANSER_{{ $setting | upper | replace "-" "_" }}
              value: {{ kindIs "slice" $value | ternary (join "," $value) (toString $value) | quote }}
            {{- end }}
          ports:
            - { name: merganser, containerPort: 7400 }
          # The node accepts unencrypted connections only from its own pod. Probes do not check certificates.
          readinessProbe:
            httpGet: { path: /readyz, port: merganser, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 5
          livenessProbe:
            httpGet: { path: /livez, port: merganser, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
      {{- if not .Values.persistence.enabled }}
      volumes:
        - { name: data, emptyDir: {} }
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
