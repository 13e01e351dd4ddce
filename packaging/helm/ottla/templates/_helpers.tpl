{{- define "ottla.name" -}}
{{ if contains "ottla" .Release.Name }}{{ .Release.Name }}{{ else }}{{ .Release.Name }}-ottla{{ end }}
{{- end }}

{{- define "ottla.labels" -}}
app.kubernetes.io/name: ottla
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ottla.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "ottla.name" .) "default") }}
{{- end }}

{{/* What follows the name of a pod in its host name. */}}
{{- define "ottla.domain" -}}
{{ include "ottla.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "ottla.voters" -}}
{{- if or (lt (int .Values.voters) 1) (gt (int .Values.voters) (int .Values.replicas)) }}
{{- fail "voters must be between 1 and replicas: the cluster forms only when all voters run" }}
{{- end }}
{{- range $id := until (int .Values.voters) }}
{{- if $id }},{{ end }}{{ $id }}@{{ include "ottla.name" $ }}-{{ $id }}.{{ include "ottla.domain" $ }}:9093
{{- end }}
{{- end }}
