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
    - {name: grpc, port: 7001, targetPort: clients}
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
