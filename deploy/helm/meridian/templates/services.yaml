# Routes clients to any ready node.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "meridian.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 7001, targetPort: clients, appProtocol: https}
---
# Gives each node a DNS name for its peers, even before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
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
  name: {{ $.Release.Name }}-node-{{ . }}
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
