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
{{- with include "sharing-affinity.lockPreemption" . }}
- --lock-preemption={{ . }}
{{- end }}
{{- if include "sharing-affinity.forbidsMoves" . }}
- --move-pods=false
{{- else if .Values.operator.repack }}
{{- if regexMatch "--pod-conditions[= ](?i:false)" (join " " .Values.operator.extraArgs) }}
{{- fail "repacking stores its progress in pod conditions: remove --pod-conditions=false from operator.extraArgs" }}
{{- end }}
- --repack=true
{{- else if .Values.operator.movePods }}
- --move-pods=true
{{- end }}
{{- if .Values.operator.deleteEmptyDirData }}
- --delete-emptydir-data=true
{{- end }}
{{- if (.Values.autoscaling).enabled }}
{{- if contains "--placeholder-" (join " " .Values.operator.extraArgs) }}
{{- fail "the policy for placeholder pods does not follow operator.extraArgs: remove --placeholder-*, and set autoscaling.image" }}
{{- end }}
{{- with .Values.autoscaling.image }}
- {{ printf "--placeholder-image=%s" . | quote }}
{{- end }}
{{- end }}
{{- with .Values.operator.logLevel }}
- --log-level={{ . }}
{{- end }}
{{- range .Values.operator.extraArgs }}
- {{ . | quote }}
{{- end }}
{{- end }}

{{- /* Not empty if not even repacking may move pods. Only a policy makes the right to move safe. An unset movePods is not false. */}}
{{- define "sharing-affinity.forbidsMoves" -}}
{{- if or (not .Values.policies.enabled) (eq (toString .Values.operator.movePods) "false") }}true{{ end }}
{{- end }}

{{- /* Not empty if the operator moves pods. */}}
{{- define "sharing-affinity.movesPods" -}}
{{- if and (or .Values.operator.movePods .Values.operator.repack) (not (include "sharing-affinity.forbidsMoves" .)) }}true{{ end }}
{{- end }}

{{- /* off, close, evict, or nothing for the default. YAML reads an unquoted off as false. */}}
{{- define "sharing-affinity.lockPreemption" -}}
{{- $given := .Values.operator.lockPreemption }}
{{- $mode := ternary "off" ($given | default "jobs") (kindIs "bool" $given) }}
{{- $extra := join " " .Values.operator.extraArgs }}
{{- if and (eq $mode "off") (contains "--lock-preemption" $extra) }}
{{- $mode = "jobs" }}
{{- end }}
{{- if and (ne $mode "jobs") (contains "--lock-preemption" $extra) }}
{{- fail "operator.lockPreemption is set: remove --lock-preemption from operator.extraArgs" }}
{{- end }}
{{- $evicts := or (eq $mode "evict") (regexMatch "--lock-preemption[= ]evict" $extra) }}
{{- if and $evicts (regexMatch "--pod-conditions[= ](?i:false)" $extra) }}
{{- fail "the mode evict stores its progress in pod conditions: remove --pod-conditions=false from operator.extraArgs" }}
{{- end }}
{{- if ne $mode "jobs" }}{{ $mode }}{{ end }}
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
