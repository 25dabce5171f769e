{{- if include "meridian.hasHooks" . }}
{{- $name := include "meridian.fullname" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "meridian.upgradeMetadata" . | nindent 2 }}
---
# Covers only this release's pods. A container that it adds there can read the namespace's secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "meridian.upgradeMetadata" . | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get]
    resourceNames:
      {{- range .Values.regions }}
      - {{ $name }}-{{ .name }}
      {{- end }}
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, patch, delete]
    resourceNames: {{ include "meridian.pods" . }}
  # The new image checks the data in an ephemeral container, and prints the result.
  - apiGroups: [""]
    resources: [pods/ephemeralcontainers]
    verbs: [patch]
    resourceNames: {{ include "meridian.pods" . }}
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
    resourceNames: {{ include "meridian.pods" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "meridian.upgradeMetadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-upgrade}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-upgrade, namespace: {{ .Release.Namespace | quote }}}
---
# Admits the jobs, even if `network.clients` does not.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "meridian.upgradeMetadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "meridian.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: clients}]
      from:
        - podSelector:
            matchLabels:
              {{- include "meridian.upgradeSelector" . | nindent 14 }}
{{- if and .Values.certificates.issuer (not (.Values.upgrade | default dict).secretName) }}
---
# Only an operator may commit the barrier.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "meridian.upgradeMetadata" . | nindent 2 }}
spec:
  secretName: {{ include "meridian.operatorSecret" . }}
  issuerRef:
    name: {{ .Values.certificates.issuer | quote }}
    kind: {{ .Values.certificates.issuerKind }}
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Always
  usages: [digital signature, client auth]
  uris:
    - meridian://{{ .Values.cluster }}/operator/helm
{{- end }}
{{- end }}
