{{- $name := include "meridian.fullname" . -}}
# Allows only one pod eviction at a time, across all regions.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "meridian.selector" . | nindent 6 }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "meridian.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "meridian.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: peers}]
      from:
        - podSelector:
            matchLabels:
              {{- include "meridian.selector" . | nindent 14 }}
        {{- with .Values.network.peers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    - ports: [{port: clients}]
      {{- with .Values.network.clients }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{port: metrics}]
      {{- with .Values.network.metrics }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
