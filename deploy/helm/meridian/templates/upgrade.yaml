{{- /*
Two jobs run `meridian cluster replace-pods`. The first checks, before anything changes. The second
replaces the pods. Argo CD runs it during the sync, because its PostSync hooks wait for ready pods,
and an evicted pod becomes ready only after the barrier.
*/ -}}
{{- if include "meridian.hasHooks" . }}
{{- $name := include "meridian.fullname" . }}
{{- $upgrade := .Values.upgrade | default dict }}
{{- $seconds := int64 ($upgrade.stepTimeoutSeconds | default 240) }}
{{- $tag := $upgrade.imageTag | default (include "meridian.tag" .) }}
{{- $resources := $upgrade.resources | default (dict "requests" (dict "cpu" "50m" "memory" "64Mi") "limits" (dict "memory" "256Mi")) }}
{{- range $isCheck := list true false }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ ternary "check-upgrade" "replace-pods" $isCheck }}
  labels:
    {{- include "meridian.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ ternary "pre-upgrade,pre-rollback" "post-upgrade,post-rollback" $isCheck }}
    helm.sh/hook-output-log-policy: hook-failed
    argocd.argoproj.io/hook: {{ ternary "PreSync" "Sync" $isCheck }}
spec:
  backoffLimit: 0
  # The successor of an evicted job continues its work.
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget, status: "True"}]
  {{- if $isCheck }}
  # Ends the job if its own image cannot be pulled.
  activeDeadlineSeconds: {{ add $seconds 30 }}
  {{- end }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        {{- include "meridian.upgradeSelector" $ | nindent 8 }}
        {{- with $.Values.commonLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $upgrade.podAnnotations }}
      annotations:
        {{- include "meridian.annotations" . | nindent 8 }}
      {{- end }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}-upgrade
      # The command ignores SIGTERM as a container's first process, and has nothing to save.
      terminationGracePeriodSeconds: 1
      {{- include "meridian.pod" $ | nindent 6 }}
      {{- with $.Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with ($.Values.affinity | default dict).nodeAffinity }}
      affinity:
        nodeAffinity:
          {{- toYaml . | nindent 10 }}
      {{- end }}
      containers:
        - name: pods
          image: "{{ $.Values.image.repository }}:{{ $tag }}"
          {{- include "meridian.container" $ | nindent 10 }}
          command: [/usr/bin/meridian, cluster, replace-pods]
          args:
            {{- if $isCheck }}
            - --check
            {{- end }}
            - {{ printf "--image=%s" (include "meridian.image" $) | quote }}
            - {{ printf "--cluster=%s" $.Values.cluster | quote }}
            - --secret={{ include "meridian.operatorSecret" $ }}
            - --secret-dir=/operator
            - --step-timeout={{ $seconds }}s
            {{- include "meridian.pods" $ | fromJsonArray | toYaml | nindent 12 }}
          resources:
            {{- toYaml $resources | nindent 12 }}
          volumeMounts:
            - {name: operator, mountPath: /operator, readOnly: true}
        {{- if and $isCheck (eq $tag (include "meridian.tag" $)) }}
        - name: settings
          image: {{ include "meridian.image" $ | quote }}
          {{- include "meridian.container" $ | nindent 10 }}
          args: [check-settings]
          {{- /* The same upgrade may create the secrets behind these variables, so they are optional. */}}
          env:
            - name: MERIDIAN_NODE_ID
              value: {{ int64 (first $.Values.regions).first | quote }}
            {{- include "meridian.env" (dict "root" $ "region" (first $.Values.regions).name) | nindent 12 }}
            {{- range deepCopy ($.Values.extraEnv | default list) }}
            {{- range pick (.valueFrom | default dict) "secretKeyRef" "configMapKeyRef" }}{{ $_ := set . "optional" true }}{{ end }}
            - {{ toJson . }}
            {{- end }}
          {{- with $.Values.extraEnvFrom }}
          envFrom:
            {{- range deepCopy . }}
            {{- range pick . "secretRef" "configMapRef" }}{{ $_ := set . "optional" true }}{{ end }}
            - {{ toJson . }}
            {{- end }}
          {{- end }}
          resources:
            {{- toYaml $resources | nindent 12 }}
        {{- end }}
      volumes:
        - name: operator
          secret:
            secretName: {{ include "meridian.operatorSecret" $ | quote }}
            defaultMode: 0440
            # The pod waits for cert-manager. Otherwise, the job explains a missing secret.
            optional: {{ or (not $.Values.certificates.issuer) (not (empty $upgrade.secretName)) }}
{{- end }}
{{- end }}
