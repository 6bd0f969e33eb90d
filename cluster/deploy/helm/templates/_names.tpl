{{/* The prefix of all names. A StatefulSet's name may have 52 characters. */}}
{{- define "rainstorm.name" -}}
{{- ternary .Release.Name (printf "%s-rainstorm" .Release.Name) (contains "rainstorm" .Release.Name) | trunc 45 | trimSuffix "-" -}}
{{- end -}}

{{- define "rainstorm.selector" -}}
app.kubernetes.io/name: rainstorm
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "rainstorm.labels" -}}
{{ include "rainstorm.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* The DNS domain of the pods. */}}
{{- define "rainstorm.domain" -}}
{{ include "rainstorm.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The addresses of all masters, separated by commas. */}}
{{- define "rainstorm.masters" -}}
{{- range $index := until (int .Values.master.replicas) -}}
{{ if $index }},{{ end }}{{ include "rainstorm.name" $ }}-master-{{ $index }}.{{ include "rainstorm.domain" $ }}:4600
{{- end -}}
{{- end -}}

{{- define "rainstorm.allowedHosts" -}}
{{- $name := include "rainstorm.name" . -}}
{{- $service := printf "%s.%s" $name .Release.Namespace -}}
{{- $own := list $name $service (printf "%s.svc" $service) (printf "%s.svc.%s" $service .Values.clusterDomain) -}}
{{ concat $own .Values.allowedHosts | join "," }}
{{- end -}}
