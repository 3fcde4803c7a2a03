{{- $name := include "merganser.name" . -}}
{{- $ports := include "merganser.ports" . | fromJson -}}
# For clients: leads to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "merganser.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "merganser.selector" . | nindent 4 }}
  ports:
    - name: merganser
      port: {{ .Values.service.port }}
      targetPort: merganser
    {{- range $port, $number := omit $ports "merganser" }}
    - { name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }} }
    {{- end }}
---
# For the nodes: gives each pod a name of its own.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{- include "merganser.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # A pod that joins must be found before it is ready.
  publishNotReadyAddresses: true
  selector: {{- include "merganser.selector" . | nindent 4 }}
  ports:
    {{- range $port, $number := $ports }}
    - { name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }} }
    {{- end }}
