{{- $name := include "meridian.fullname" . -}}
{{- if .Values.ingress.enabled }}
{{- if not .Values.hosts.public }}{{ fail "hosts.public: the Ingress needs a host name, such as chat.example.com" }}{{ end }}
{{- if not .Values.network.trustedProxies }}{{ fail "network.trustedProxies: name the network of the ingress controller's pods, such as [10.42.0.0/16]; otherwise all visitors share the limits of one address" }}{{ end }}
{{- $services := dict .Values.hosts.public $name }}
{{- if .Values.hosts.node }}
{{- range $region := .Values.regions }}
{{- range include "meridian.numbers" $region | trim | splitList " " }}
{{- $_ := set $services (replace "{id}" . $.Values.hosts.node) (printf "%s-node-%s" $name .) }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
  annotations:
    {{- include "meridian.annotations" .Values.ingress.annotations | nindent 4 }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  tls:
    - secretName: {{ .Values.ingress.secretName | default (printf "%s-ingress" $name) | quote }}
      hosts:
        {{- keys $services | sortAlpha | toYaml | nindent 8 }}
  rules:
    {{- range $host, $service := $services }}
    - host: {{ $host | quote }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ $service }}
                port: {name: https}
    {{- end }}
{{- end }}
