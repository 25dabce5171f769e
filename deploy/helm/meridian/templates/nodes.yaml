{{- $owned := dict "MERIDIAN_NODE_ID" "regions" "MERIDIAN_REGION" "regions" "MERIDIAN_CLUSTER" "cluster" "MERIDIAN_ROUND_TRIP_MS" "roundTripMs" "MERIDIAN_PUBLIC_URL" "hosts.public" "MERIDIAN_NODE_URL" "hosts.node" "MERIDIAN_TRUSTED_PROXIES" "network.trustedProxies" }}
{{- range $name, $value := $owned }}
{{- if hasKey $.Values.settings $name }}{{ fail (printf "settings.%s: the chart sets this variable; use '%s'" $name $value) }}{{ end }}
{{- end }}
{{- $taken := dict }}
{{- range $region := .Values.regions }}
{{- $numbers := include "meridian.numbers" $region | trim | splitList " " }}
{{- range $numbers }}
{{- if hasKey $taken . }}{{ fail (printf "regions: node %s is in both %s and %s; change 'first' in one of them" . (get $taken .) $region.name) }}{{ end }}
{{- $_ := set $taken . $region.name }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $.Release.Name }}-{{ $region.name }}
  labels:
    {{- include "meridian.labels" $ | nindent 4 }}
spec:
  serviceName: {{ $.Release.Name }}-nodes
  replicas: {{ int64 $region.nodes }}
  ordinals:
    start: {{ int64 $region.first }}
  podManagementPolicy: Parallel
  # The order of restarts depends on the builds' rules, so the operator deletes the pods; see
  # docs/operate/runbooks/upgrade.md.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      {{- include "meridian.selector" $ | nindent 6 }}
      meridian/region: {{ $region.name | quote }}
  template:
    metadata:
      labels:
        {{- include "meridian.labels" $ | nindent 8 }}
        meridian/region: {{ $region.name | quote }}
    spec:
      automountServiceAccountToken: false
      # The node transfers leadership and agents before it stops.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        {{- if not $.Values.platformAssignsUser }}
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        {{- end }}
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      {{- with $region.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "meridian.selector" $ | nindent 14 }}
      containers:
        - name: node
          image: "{{ $.Values.image.repository }}:{{ $.Values.image.tag | default $.Chart.AppVersion }}"
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          # Lets `kubectl describe pod` show why a node refuses to start.
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - name: MERIDIAN_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: MERIDIAN_CLUSTER
              value: {{ $.Values.cluster | quote }}
            - name: MERIDIAN_REGION
              value: {{ $region.name | quote }}
            - name: MERIDIAN_ROUND_TRIP_MS
              value: {{ $.Values.roundTripMs | quote }}
            - name: MERIDIAN_CA
              value: /certs/ca.pem
            - name: MERIDIAN_CERT
              value: /certs/node-$(MERIDIAN_NODE_ID).pem
            - name: MERIDIAN_KEY
              value: /certs/node-$(MERIDIAN_NODE_ID).key
            {{- if $.Values.certificates.public }}
            - name: MERIDIAN_LISTEN_CERT
              value: /public/tls.crt
            - name: MERIDIAN_LISTEN_KEY
              value: /public/tls.key
            {{- end }}
            {{- with $.Values.hosts.public }}
            - name: MERIDIAN_PUBLIC_URL
              value: https://{{ . }}
            {{- end }}
            {{- with $.Values.hosts.node }}
            - name: MERIDIAN_NODE_URL
              value: https://{{ replace "{id}" "$(MERIDIAN_NODE_ID)" . }}
            {{- end }}
            {{- with $.Values.network.trustedProxies }}
            - name: MERIDIAN_TRUSTED_PROXIES
              value: {{ join "," . | quote }}
            {{- end }}
            {{- range $name, $value := $.Values.settings }}
            - name: {{ $name }}
              value: {{ include "meridian.text" $value }}
            {{- end }}
          {{- with $.Values.extraEnvFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: clients, containerPort: 7001}
            - {name: peers, containerPort: 7101}
            - {name: metrics, containerPort: 9101}
          # The node replays its log at startup, which can be slow after a crash.
          startupProbe:
            httpGet: {path: /healthz, port: metrics, scheme: HTTPS}
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /healthz, port: metrics, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            {{- toYaml $.Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: certs, mountPath: /certs, readOnly: true}
            {{- if $.Values.certificates.public }}
            - {name: public, mountPath: /public, readOnly: true}
            {{- end }}
            {{- with $.Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        # Holds only this region's certificates. Renewals arrive without a restart.
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              {{- range $i, $number := $numbers }}
              - secret:
                  name: {{ $.Release.Name }}-node-{{ $number }}
                  items:
                    - {key: tls.crt, path: node-{{ $number }}.pem}
                    - {key: tls.key, path: node-{{ $number }}.key}
                    {{- if not $i }}
                    - {key: ca.crt, path: ca.pem}
                    {{- end }}
              {{- end }}
        {{- with $.Values.certificates.public }}
        - name: public
          secret:
            secretName: {{ . | quote }}
            defaultMode: 0440
        {{- end }}
        {{- with $.Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ $.Values.storage.size }}
{{- end }}
