{{- $name := include "drystone.name" . }}
{{- $labels := include "drystone.memberLabels" . | fromYaml -}}
apiVersion: v1
kind: ServiceAccount
{{ include "drystone.metadata" (list . "") }}
  annotations: {{ toJson .Values.serviceAccountAnnotations }}
---
apiVersion: v1
kind: ConfigMap
{{ include "drystone.metadata" (list . "") }}
data:
  replicas: {{ quote .Values.replicas }}
  template: {{ include "drystone.podChecksum" . | quote }}
  {{- (.Files.Glob "files/*.sh").AsConfig | nindent 2 }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "drystone.metadata" (list . "") }}
  annotations:
    drystone/storage: {{ include "drystone.storage" . | quote }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ .Values.replicas }}
  # After an outage no member is ready until a majority runs.
  podManagementPolicy: Parallel
  {{- /* With --reuse-values, a release of an older chart lacks this value. `default` would also replace 0. */}}
  minReadySeconds: {{ kindIs "invalid" .Values.minReadySeconds | ternary 35 .Values.minReadySeconds }}
  selector:
    matchLabels: {{ toJson $labels }}
  template:
    {{- include "drystone.podTemplate" . | nindent 4 }}
  {{- if not .Values.storage.ephemeral }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
  {{- end }}
{{- if and .Values.podDisruptionBudget.enabled (ge (int .Values.replicas) 3) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "drystone.metadata" (list . "") }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ toJson $labels }}
{{- end }}

{{- define "drystone.podTemplate" }}
{{- $name := include "drystone.name" . }}
{{- $scheme := include "drystone.scheme" . }}
{{- $labels := include "drystone.memberLabels" . | fromYaml }}
{{- $scripts := (.Files.Glob "files/*.sh").AsConfig -}}
metadata:
  labels: {{ merge (dict) $labels (.Values.podLabels | default dict) | toJson }}
  annotations: {{ merge (dict "checksum/scripts" (sha256sum $scripts)) (.Values.podAnnotations | default dict) | toJson }}
spec:
  serviceAccountName: {{ $name }}
  {{- include "drystone.pod" . | nindent 2 }}
  volumes:
    - {name: scripts, configMap: {name: {{ $name }}}}
    {{- if .Values.storage.ephemeral }}
    - {name: data, emptyDir: {}}
    {{- end }}
    - {name: tmp, emptyDir: {}}
    {{- if eq $scheme "https" }}
    - {name: server, secret: {secretName: {{ include "drystone.serverSecret" . }}}}
    - name: peer
      secret: {secretName: {{ .Values.tls.peerSecret | default (print $name "-peer") | quote }}}
    {{- end }}
    {{- with .Values.backup.keySecret }}
    - {name: backup-key, secret: {secretName: {{ quote . }}}}
    {{- end }}
    {{- with .Values.restore.keySecret }}
    - {name: restore-key, secret: {secretName: {{ quote . }}, optional: true}}
    {{- end }}
    {{- range .Values.extraVolumes }}
    - {{ toJson . }}
    {{- end }}
  topologySpreadConstraints: {{ toJson .Values.topologySpreadConstraints }}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $labels) }}
  {{- if eq .Values.antiAffinity "preferred" }}
    {{- $term = dict "weight" 100 "podAffinityTerm" $term }}
  {{- end }}
  {{- $affinity := .Values.affinity | default dict | deepCopy }}
  {{- if not $affinity.podAntiAffinity }}
    {{- $rule := dict (print .Values.antiAffinity "DuringSchedulingIgnoredDuringExecution") (list $term) }}
    {{- $affinity = set $affinity "podAntiAffinity" $rule }}
  {{- end }}
  affinity: {{ toJson $affinity }}
  initContainers:
    - name: prepare
      {{- include "drystone.memberContainer" . | nindent 6 }}
        {{- if .Values.restore.keySecret }}
        - {name: restore-key, mountPath: /etc/drystone/restore}
        {{- end }}
      command: [bash, /etc/drystone/scripts/member.sh, prepare]
      {{- with or .Values.restore.url .Values.restore.snapshot }}
      args:
        - {{ empty $.Values.restore.url | ternary "snapshot" "backup" }}
        - restore
        {{- range prepend ($.Values.restore.args | default list) . }}
        - {{ include "drystone.literal" . }}
        {{- end }}
        {{- if $.Values.restore.keySecret }}
        - --key-file=/etc/drystone/restore/key
        {{- end }}
      {{- end }}
  containers:
    - name: drystone
      {{- include "drystone.memberContainer" . | nindent 6 }}
        {{- if eq $scheme "https" }}
        - {name: peer, mountPath: /etc/drystone/peer}
        {{- end }}
        {{- if .Values.backup.keySecret }}
        - {name: backup-key, mountPath: /etc/drystone/backup}
        {{- end }}
      command: [bash, /etc/drystone/scripts/member.sh, run]
      args:
        # 0.0.0.0 listens on IPv6 too.
        - --listen-client-urls={{ $scheme }}://0.0.0.0:2379
        - --listen-peer-urls={{ $scheme }}://0.0.0.0:2380
        - --listen-metrics-urls=http://0.0.0.0:2381
        - --max-learners=6
        - --auto-compaction-mode={{ .Values.autoCompaction.mode }}
        - --auto-compaction-retention={{ toJson .Values.autoCompaction.retention | trimAll "\"" }}
        {{- if eq $scheme "https" }}
        - --cert-file=/etc/drystone/server/tls.crt
        - --key-file=/etc/drystone/server/tls.key
        {{- if .Values.tls.clientCertAuth }}
        - --trusted-ca-file=/etc/drystone/server/ca.crt
        - --client-cert-auth=true
        {{- end }}
        - --peer-cert-file=/etc/drystone/peer/tls.crt
        - --peer-key-file=/etc/drystone/peer/tls.key
        - --peer-trusted-ca-file=/etc/drystone/peer/ca.crt
        - --peer-client-cert-auth=true
        {{- end }}
        {{- if .Values.tls.issuerRef }}
        # The same issuer signs the certificates of clients.
        - --peer-cert-allowed-cn={{ $name }}-peer
        {{- end }}
        {{- with .Values.backup.url }}
        - {{ include "drystone.literal" (print "--backup-url=" .) }}
        - --backup-retention={{ $.Values.backup.retention }}
        {{- end }}
        {{- if .Values.backup.keySecret }}
        - --backup-key-file=/etc/drystone/backup/key
        {{- end }}
        {{- range .Values.extraArgs }}
        - {{ include "drystone.literal" . }}
        {{- end }}
      ports:
        - {name: client, containerPort: 2379}
        - {name: peer, containerPort: 2380}
        - {name: metrics, containerPort: 2381}
      startupProbe:
        httpGet: {path: /livez, port: metrics}
        periodSeconds: 2
        timeoutSeconds: 15
        failureThreshold: 900
      livenessProbe:
        httpGet: {path: /livez, port: metrics}
        timeoutSeconds: 15
        failureThreshold: 8
      readinessProbe:
        httpGet: {path: /readyz, port: metrics}
        periodSeconds: 2
        timeoutSeconds: 15
      # Keep serving until kube-proxy has dropped this pod from the Service. A client that reconnects earlier
      # can be sent to an address that is gone, and then waits for seconds.
      lifecycle:
        preStop: {exec: {command: [sleep, "5"]}}
{{- end }}
