{{- $name := include "meridian.fullname" . -}}
{{- $monitor := .Values.podMonitor | default dict -}}
{{- if $monitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- merge (dict) ($monitor.labels | default dict) (include "meridian.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "meridian.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      scheme: https
      interval: 15s
      tlsConfig:
        # Prometheus dials a pod's address, which no certificate names. All of them name localhost.
        serverName: localhost
        ca:
          secret:
            name: {{ $name }}-node-{{ int64 (first .Values.regions).first }}
            key: ca.crt
      relabelings:
        # The alerts in deploy/observe depend on this job name.
        - {action: replace, targetLabel: job, replacement: meridian}
{{- end }}
