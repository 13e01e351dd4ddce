{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ottla.name" . }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "ottla.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  # A rule without peers would admit everybody, so it is left out.
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "ottla.labels" . | nindent 14 }}
    {{- with .Values.networkPolicy.clients }}
    - from: {{ toJson . }}
      # `config` may add listeners.
      ports:
        - {port: 1, endPort: 9092}
        - {port: 9094, endPort: 65535}
    {{- end }}
    {{- with .Values.networkPolicy.monitoring }}
    - from: {{ toJson . }}
      ports:
        - {port: 8080}
    {{- end }}
{{- end }}
