{{- $name := include "drystone.name" . }}
{{- $installed := include "drystone.installed" . | fromJson -}}
# Changes before members are removed, so that their pods do not join again. As it is not in the pod
# template, scaling restarts no member. It has the Jobs' scripts too, because `pre` runs before the
# release's own ConfigMap is created or updated.
apiVersion: v1
kind: ConfigMap
{{ include "drystone.metadata" (list . "-replicas") }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-1"
data:
  replicas: {{ quote .Values.replicas }}
  volumes: {{ include "drystone.volumes" . | quote }}
  {{- (.Files.Glob "files/{common,hook}.sh").AsConfig | nindent 2 }}
---
# What is true only now. A rollback runs the stored Jobs of an old revision, without this.
apiVersion: v1
kind: ConfigMap
{{ include "drystone.metadata" (list . "-upgrade") }}
  annotations:
    helm.sh/hook: pre-upgrade,post-install,post-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  NEXT_REVISION: {{ add1 .Release.Revision | quote }}
  READY_PODS: {{ dig "status" "readyReplicas" 0 $installed | quote }}
  ALLOW_OUTAGE: {{ le .Release.Revision (int .Values.allowOutageUntilRevision) | quote }}
{{- if not .Values.storage.ephemeral }}
---
# While this exists, no pod founds a cluster. Like the volumes, it outlasts the release.
apiVersion: v1
kind: ConfigMap
{{ include "drystone.metadata" (list . "-founded") }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-weight: "1"
data:
  founded: "true"
  endpoint: {{ include "drystone.endpoint" . }}
  replicas: {{ quote .Values.replicas }}
{{- end }}
{{- range $step, $events := dict "pre" "pre-upgrade,pre-rollback" "post" "post-install,post-upgrade,post-rollback" }}
---
apiVersion: batch/v1
kind: Job
{{ include "drystone.metadata" (list $ (print "-" $step)) }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  template:
    metadata:
      {{- $labels := set (include "drystone.labels" $ | fromYaml) "app.kubernetes.io/component" "hook" }}
      labels: {{ merge $labels ($.Values.podLabels | default dict) | toJson }}
      annotations: {{ toJson $.Values.podAnnotations }}
    spec:
      restartPolicy: Never
      {{- /* A tool that only renders, and so can list nothing, may run `pre` before this account exists. */}}
      {{- if or (eq $step "post") (lookup "apps/v1" "StatefulSet" $.Release.Namespace "") }}
      serviceAccountName: {{ $name }}
      {{- end }}
      {{- include "drystone.pod" $ | nindent 6 }}
      {{- with ($.Values.affinity | default dict).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      volumes:
        - {name: scripts, configMap: {name: {{ $name }}-replicas}}
        {{- if eq (include "drystone.scheme" $) "https" }}
        # An upgrade may be what creates the certificate.
        - name: server
          secret: {secretName: {{ include "drystone.serverSecret" $ }}, optional: {{ eq $step "pre" }}}
        {{- end }}
      containers:
        - name: hook
          {{- include "drystone.container" $ | nindent 10 }}
          command: [bash, /etc/drystone/scripts/hook.sh, {{ $step }}]
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {cpu: 500m, memory: 128Mi}
          env:
            {{- include "drystone.env" (list $ (eq $step "pre")) | nindent 12 }}
            - {name: TEMPLATE, value: {{ include "drystone.podChecksum" $ | quote }}}
            - name: APPLIED_TEMPLATE
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: template, optional: true}}
            - name: APPLIED_REPLICAS
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: replicas, optional: true}}
          envFrom:
            - configMapRef: {name: {{ $name }}-upgrade, optional: true}
{{- end }}
