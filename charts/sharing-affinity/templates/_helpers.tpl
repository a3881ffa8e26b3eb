{{- define "sharing-affinity.operatorArgs" -}}
- run
{{- if .Values.operator.featureGates }}
{{- $gates := list }}
{{- range $name, $on := .Values.operator.featureGates }}
{{- $gates = append $gates (printf "%s=%t" $name $on) }}
{{- end }}
- {{ printf "--feature-gates=%s" (join "," $gates) }}
{{- end }}
{{- if eq .Values.operator.extractorErrors "withhold" }}
- --extractor-errors=withhold
{{- end }}
{{- with .Values.operator.logLevel }}
- --log-level={{ . }}
{{- end }}
{{- range .Values.operator.extraArgs }}
- {{ . | quote }}
{{- end }}
{{- end }}

{{- define "sharing-affinity.webhookArgs" -}}
- webhook
{{- with .Values.webhook.logLevel }}
- --log-level={{ . }}
{{- end }}
{{- range .Values.webhook.extraArgs }}
- {{ . | quote }}
{{- end }}
{{- end }}

{{- define "sharing-affinity.namespace" -}}
{{ .Values.namespaceOverride | default .Release.Namespace }}
{{- end }}

{{- define "sharing-affinity.image" -}}
{{- $tag := .Values.image.tag }}
{{- /* A number in a values file is a float, which would be printed with an exponent. */}}
{{- if has (kindOf $tag) (list "float64" "int64") }}
{{- $tag = int64 $tag | toString }}
{{- end }}
{{- .Values.image.repository }}:{{ $tag | default .Chart.AppVersion }}
{{- end }}

{{- define "sharing-affinity.pullSecrets" -}}
{{- range .Values.image.pullSecrets }}
- {{ kindIs "string" . | ternary (dict "name" .) . | toJson }}
{{- end }}
{{- end }}

{{- define "sharing-affinity.apiServerPorts" -}}
{{- range .Values.networkPolicy.apiServerPorts | default (list 443 6443) }}
- {port: {{ . }}, protocol: TCP}
{{- end }}
{{- end }}
