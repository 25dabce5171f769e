{{- $name := include "meridian.fullname" . -}}
{{- $service := .Values.service | default dict -}}
# Routes clients to any ready node.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
  {{- with $service.annotations }}
  annotations:
    {{- include "meridian.annotations" . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  {{- if has $service.type (list "LoadBalancer" "NodePort") }}
  # Keeps each visitor's address, to which the limits apply.
  externalTrafficPolicy: Local
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  selector:
    {{- include "meridian.selector" . | nindent 4 }}
  ports:
    - {name: https, port: {{ int64 ($service.port | default 7001) }}, targetPort: clients, appProtocol: https}
---
# Gives each node a DNS name for its peers, even before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "meridian.selector" . | nindent 4 }}
  ports:
    - {name: peers, port: 7101, targetPort: peers}
    - {name: metrics, port: 9101, targetPort: metrics}
{{- if .Values.hosts.node }}
{{- range $region := .Values.regions }}
{{- range include "meridian.numbers" $region | trim | splitList " " }}
---
# Routes the node's own host name to it.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-node-{{ . }}
  labels:
    {{- include "meridian.labels" $ | nindent 4 }}
spec:
  # A node that is not ready still serves pages, reads and operators. Pages ask it for its readiness.
  publishNotReadyAddresses: true
  selector:
    {{- include "meridian.selector" $ | nindent 4 }}
    apps.kubernetes.io/pod-index: {{ . | quote }}
  ports:
    - {name: https, port: 7001, targetPort: clients, appProtocol: https}
{{- end }}
{{- end }}
{{- end }}
