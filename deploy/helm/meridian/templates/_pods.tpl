{{- /* Fields that the pods of the nodes and of the upgrade share. */ -}}
{{- define "meridian.pod" -}}
{{- $security := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not .Values.platformAssignsUser }}
{{- $security = merge $security (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001) }}
{{- end -}}
securityContext:
  {{- mergeOverwrite $security (.Values.podSecurityContext | default dict) | toYaml | nindent 2 }}
{{- range $field := list "imagePullSecrets" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Fields that all containers share. */ -}}
{{- define "meridian.container" -}}
{{- $security := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
imagePullPolicy: {{ .Values.image.pullPolicy }}
# Lets `kubectl describe pod` show why the container failed.
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  {{- mergeOverwrite $security (.Values.securityContext | default dict) | toYaml | nindent 2 }}
{{- end }}

{{- /* A node's variables, which follow MERIDIAN_NODE_ID. Takes `root` and `region`. */ -}}
{{- define "meridian.env" -}}
{{- $region := .region }}
{{- $root := .root -}}
- name: MERIDIAN_CLUSTER
  value: {{ $root.Values.cluster | quote }}
- name: MERIDIAN_REGION
  value: {{ $region | quote }}
- name: MERIDIAN_ROUND_TRIP_MS
  value: {{ $root.Values.roundTripMs | quote }}
- name: MERIDIAN_CA
  value: /certs/ca.pem
- name: MERIDIAN_CERT
  value: /certs/node-$(MERIDIAN_NODE_ID).pem
- name: MERIDIAN_KEY
  value: /certs/node-$(MERIDIAN_NODE_ID).key
{{- if $root.Values.certificates.public }}
- name: MERIDIAN_LISTEN_CERT
  value: /public/tls.crt
- name: MERIDIAN_LISTEN_KEY
  value: /public/tls.key
{{- end }}
{{- with $root.Values.hosts.public }}
- name: MERIDIAN_PUBLIC_URL
  value: https://{{ . }}
{{- end }}
{{- with $root.Values.hosts.node }}
- name: MERIDIAN_NODE_URL
  value: https://{{ replace "{id}" "$(MERIDIAN_NODE_ID)" . }}
{{- end }}
{{- with $root.Values.network.trustedProxies }}
- name: MERIDIAN_TRUSTED_PROXIES
  value: {{ join "," . | quote }}
{{- end }}
{{- range $name, $value := $root.Values.settings }}
- name: {{ $name }}
  value: {{ include "meridian.text" $value }}
{{- end }}
{{- end }}

{{- /* Annotations, with numbers and booleans as strings. */ -}}
{{- define "meridian.annotations" -}}
{{- $lines := list }}
{{- range $key, $value := . }}
{{- $lines = append $lines (printf "%s: %s" $key (include "meridian.text" $value)) }}
{{- end }}
{{- join "\n" $lines }}
{{- end }}
