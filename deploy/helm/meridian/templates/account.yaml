{{- $account := .Values.serviceAccount | default dict }}
{{- if $account.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "meridian.serviceAccount" . | quote }}
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
  {{- with $account.annotations }}
  annotations:
    {{- include "meridian.annotations" . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
