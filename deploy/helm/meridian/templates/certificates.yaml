{{- $name := include "meridian.fullname" . -}}
{{- if .Values.certificates.issuer }}
{{- range $region := .Values.regions }}
{{- range include "meridian.numbers" $region | trim | splitList " " }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-node-{{ . }}
  labels:
    {{- include "meridian.labels" $ | nindent 4 }}
spec:
  secretName: {{ $name }}-node-{{ . }}
  issuerRef:
    name: {{ $.Values.certificates.issuer | quote }}
    kind: {{ $.Values.certificates.issuerKind }}
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Always
  usages: [digital signature, server auth, client auth]
  dnsNames:
    # The node's identity for its peers. It needs no DNS record.
    - node-{{ . }}.{{ $.Values.cluster }}.meridian
    # Names that clients connect to.
    - {{ $name }}
    - {{ $name }}.{{ $.Release.Namespace }}.svc
    - localhost
{{- end }}
{{- end }}
{{- end }}
