{{- /*
`helm upgrade --reuse-values` takes the defaults of the previous chart. So a value that 0.1.0 lacks
may be absent, and its default must also be in the template.
*/ -}}

{{- /* Prefix of all object names. */ -}}
{{- define "meridian.fullname" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "meridian.name" -}}
{{ .Values.nameOverride | default "meridian" }}
{{- end }}

{{- /* Selector labels of the nodes. */ -}}
{{- define "meridian.selector" -}}
app.kubernetes.io/name: {{ include "meridian.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "meridian.labels" -}}
{{ include "meridian.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "meridian.tag" -}}
{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "meridian.image" -}}
{{ .Values.image.repository }}:{{ include "meridian.tag" . }}
{{- end }}

{{- /* The nodes' service account; empty for the namespace's default. */ -}}
{{- define "meridian.serviceAccount" -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{ $account.name | default (ternary (include "meridian.fullname" .) "" (not (empty $account.create))) }}
{{- end }}

{{- /* IDs of a region's nodes. */ -}}
{{- define "meridian.numbers" -}}
{{ range untilStep (int .first) (int (add .first .nodes)) 1 }}{{ . }} {{ end }}
{{- end }}

{{- /* A value as a quoted string. Helm reads numbers as floats, and would print 10000000 as 1e+07. */ -}}
{{- define "meridian.text" -}}
{{ if kindIs "string" . }}{{ quote . }}{{ else }}{{ toJson . | quote }}{{ end }}
{{- end }}
