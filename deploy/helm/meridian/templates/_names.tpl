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
