{{- if .Values.networkPolicy.enabled }}
{{- /* Each thread takes the next port, and `auto` starts at most 16. */}}
{{- $threads := .Values.settings.threads | default 1 | toString | replace "auto" "16" | int }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "merganser.name" . }}
  labels: {{- include "merganser.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "merganser.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        {{- range include "merganser.ports" . | fromJson }}
        - { port: {{ . }}{{ if gt $threads 1 }}, endPort: {{ add . $threads -1 }}{{ end }} }
        {{- end }}
      {{- with .Values.networkPolicy.from }}
      from:
        - podSelector:
            matchLabels: {{- include "merganser.selector" $ | nindent 14 }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
