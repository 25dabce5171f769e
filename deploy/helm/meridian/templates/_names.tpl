{{- /* Selector labels of this release. */ -}}
{{- define "meridian.selector" -}}
app.kubernetes.io/name: meridian
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "meridian.labels" -}}
{{ include "meridian.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- end }}

{{- /* IDs of a region's nodes. */ -}}
{{- define "meridian.numbers" -}}
{{ range untilStep (int .first) (int (add .first .nodes)) 1 }}{{ . }} {{ end }}
{{- end }}

{{- /* A value as a quoted string. Helm reads numbers as floats, and would print 10000000 as 1e+07. */ -}}
{{- define "meridian.text" -}}
{{ if kindIs "string" . }}{{ quote . }}{{ else }}{{ toJson . | quote }}{{ end }}
{{- end }}
