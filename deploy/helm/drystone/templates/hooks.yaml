# Changes before members are removed, so that their pods do not join again. As it is not in the pod
# template, scaling restarts no member.
apiVersion: v1
kind: ConfigMap
{{ include "drystone.metadata" (list . "-replicas") }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-1"
data:
  replicas: {{ quote .Values.replicas }}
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
      {{- include "drystone.pod" $ | nindent 6 }}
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
            {{- include "drystone.env" $ | nindent 12 }}
            - name: APPLIED_REPLICAS
              valueFrom: {configMapKeyRef: {name: {{ include "drystone.name" $ }}, key: replicas}}
{{- end }}
