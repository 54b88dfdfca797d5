{{- define "drystone.name" -}}
{{ .Release.Name }}{{ if not (contains .Chart.Name .Release.Name) }}-{{ .Chart.Name }}{{ end }}
{{- end }}

{{- define "drystone.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "drystone.scheme" -}}
http{{ if or .Values.tls.issuerRef .Values.tls.serverSecret }}s{{ end }}
{{- end }}

{{- define "drystone.endpoint" -}}
{{ include "drystone.scheme" . }}://{{ include "drystone.name" . }}.{{ include "drystone.domain" . }}:2379
{{- end }}

{{- define "drystone.serverSecret" -}}
{{ .Values.tls.serverSecret | default (print (include "drystone.name" .) "-server") | quote }}
{{- end }}

{{- define "drystone.labels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "drystone.memberLabels" -}}
{{ include "drystone.labels" . }}
app.kubernetes.io/component: member
{{- end }}

{{/* Recorded in the StatefulSet, because the API server rewrites sizes: 1.5Gi becomes 1536Mi. */}}
{{- define "drystone.storage" -}}
storage.size={{ .Values.storage.size }},storage.className={{ .Values.storage.className | default "" }}
{{- end }}

{{/* Takes the values and a path or file URL. Gives the innermost of extraVolumeMounts that holds it, as JSON. */}}
{{- define "drystone.mountOf" -}}
{{- $path := print (last . | trimPrefix "file://" | clean) "/" }}
{{- $found := dict }}
{{- $longest := "" }}
{{- range (first .).extraVolumeMounts }}
  {{- $dir := print (.mountPath | default "" | clean) "/" }}
  {{- if and (hasPrefix $dir $path) (hasPrefix $longest $dir) }}
    {{- $found = . }}
    {{- $longest = $dir }}
  {{- end }}
{{- end }}
{{- toJson $found }}
{{- end }}

{{/* Takes the context and a suffix for the name. More labels may follow it. */}}
{{- define "drystone.metadata" -}}
metadata:
  name: {{ print (include "drystone.name" (first .)) (last .) | quote }}
  namespace: {{ (first .).Release.Namespace | quote }}
  labels:
    {{- include "drystone.labels" (first .) | nindent 4 }}
{{- end }}

{{/* An argument in which Kubernetes expands no $(VARIABLE). */}}
{{- define "drystone.literal" -}}
{{ replace "$" "$$" . | quote }}
{{- end }}

{{/* What the pods of members and hooks share. More volumes may follow it. */}}
{{- define "drystone.pod" -}}
{{- $name := include "drystone.name" . -}}
serviceAccountName: {{ $name }}
automountServiceAccountToken: false
# A Service named etcd would otherwise set ETCD_ variables.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
priorityClassName: {{ quote .Values.priorityClassName }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
volumes:
  - {name: scripts, configMap: {name: {{ $name }}}}
{{- end }}

{{/* What all containers share. More mounts may follow it. */}}
{{- define "drystone.container" -}}
{{- $tagged := print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) -}}
image: {{ list $tagged .Values.image.digest | compact | join "@" | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: scripts, mountPath: /etc/drystone/scripts}
  {{- if eq (include "drystone.scheme" .) "https" }}
  - {name: server, mountPath: /etc/drystone/server}
  {{- end }}
{{- end }}

{{- define "drystone.env" -}}
{{- $name := include "drystone.name" . -}}
- {name: CLUSTER, value: {{ $name }}}
- {name: DOMAIN, value: {{ include "drystone.domain" . }}}
- {name: SCHEME, value: {{ include "drystone.scheme" . }}}
- name: REPLICAS
  valueFrom: {configMapKeyRef: {name: {{ $name }}-replicas, key: replicas}}
{{- if eq (include "drystone.scheme" .) "https" }}
- {name: ETCDCTL_CACERT, value: /etc/drystone/server/ca.crt}
- {name: ETCDCTL_CERT, value: /etc/drystone/server/tls.crt}
- {name: ETCDCTL_KEY, value: /etc/drystone/server/tls.key}
{{- end }}
{{- with .Values.auth.rootSecret }}
- {name: ETCDCTL_USER, value: root}
- name: ETCDCTL_PASSWORD
  valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}
{{- end }}
{{- end }}

{{/* What both containers of a member share. More mounts may follow it. */}}
{{- define "drystone.memberContainer" -}}
{{- $name := include "drystone.name" . -}}
resources: {{ toJson .Values.resources }}
envFrom: {{ toJson .Values.extraEnvFrom }}
env:
  {{- include "drystone.env" . | nindent 2 }}
  - name: POD
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - name: FOUNDED
    valueFrom: {configMapKeyRef: {name: {{ $name }}-founded, key: founded, optional: true}}
  - {name: ETCDCTL_ENDPOINTS, value: "$(SCHEME)://$(POD).$(CLUSTER)-peers.$(DOMAIN):2379"}
  {{- range .Values.extraEnv }}
  - {{ toJson . }}
  {{- end }}
{{ include "drystone.container" . }}
  - {name: data, mountPath: /var/lib/drystone}
  - {name: tmp, mountPath: /tmp}
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}
