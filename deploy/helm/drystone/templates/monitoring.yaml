{{- /* Alerts and dashboard tell clusters apart by the job alone. */}}
{{- $job := printf "%s/%s" .Release.Namespace (include "drystone.name" .) }}
{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "drystone.metadata" (list . "") }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{ include "drystone.labels" . | fromYaml | toJson }}
  endpoints:
    - port: metrics
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "drystone.metadata" (list . "") }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- regexReplaceAllLiteral `job=~"[^"]*"` (.Files.Get "files/alerts.yaml") (printf "job=%q" $job) | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
{{ include "drystone.metadata" (list . "-dashboard") }}
    grafana_dashboard: "1"
data:
  drystone.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
