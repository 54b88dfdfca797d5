{{- define "drystone.name" -}}
{{- with .Values.fullnameOverride }}{{ . }}
{{- else }}{{ .Release.Name }}{{ if not (contains .Chart.Name .Release.Name) }}-{{ .Chart.Name }}{{ end }}
{{- end }}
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
{{- if .Values.storage.ephemeral -}}
storage.ephemeral=true
{{- else -}}
storage.size={{ .Values.storage.size }},storage.className={{ .Values.storage.className | default "" }}
{{- end }}
{{- end }}

{{/* The StatefulSet as it is now, as JSON. Empty before the install, and in `helm template`. */}}
{{- define "drystone.installed" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace (include "drystone.name" .) | toJson }}
{{- end }}

{{/* The container `prepare` of that StatefulSet, as JSON. */}}
{{- define "drystone.installedContainer" -}}
{{ include "drystone.installed" . | fromJson | dig "spec" "template" "spec" "initContainers" (list dict) | first | toJson }}
{{- end }}

{{/* One more than the last ordinal whose claim may have data. A pending claim has never had a volume. */}}
{{- define "drystone.volumes" -}}
{{- $count := 0 }}
{{- range until 7 }}
  {{- $claim := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" (include "drystone.name" $) .) }}
  {{- $isOwn := eq (dig "metadata" "labels" "app.kubernetes.io/name" "" $claim) $.Chart.Name }}
  {{- if and $isOwn (ne (dig "status" "phase" "" $claim) "Pending") }}
    {{- $count = add1 . }}
  {{- end }}
{{- end }}
{{- $count }}
{{- end }}

{{/* global.imageRegistry replaces the registry, unless the release already pulls from image.repository. */}}
{{- define "drystone.image" -}}
{{- $repository := .Values.image.repository }}
{{- with (.Values.global | default dict).imageRegistry }}
  {{- $installed := (include "drystone.installedContainer" $ | fromJson).image | default "" }}
  {{- if not (hasPrefix (print $repository ":") $installed) }}
    {{- $repository = print (trimSuffix "/" .) "/" (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $repository "") }}
  {{- end }}
{{- end }}
{{- $tagged := print $repository ":" (.Values.image.tag | default .Chart.AppVersion) }}
{{- list $tagged .Values.image.digest | compact | join "@" }}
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

{{/* What the pods of members and hooks share. */}}
{{- define "drystone.pod" -}}
automountServiceAccountToken: false
# A Service named etcd would otherwise set ETCD_ variables.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
priorityClassName: {{ quote .Values.priorityClassName }}
{{- $secrets := .Values.image.pullSecrets | default list }}
{{- range (.Values.global | default dict).imagePullSecrets }}
  {{- $secrets = append $secrets (kindIs "map" . | ternary . (dict "name" .)).name }}
{{- end }}
{{- with uniq $secrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{/* What all containers share. More mounts may follow it. */}}
{{- define "drystone.container" -}}
image: {{ include "drystone.image" . | quote }}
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

{{/* Takes the context, and whether the container starts without the Secret of auth.rootSecret. */}}
{{- define "drystone.env" -}}
{{- $isSecretOptional := last . }}
{{- with first . }}
{{- $name := include "drystone.name" . -}}
- {name: CLUSTER, value: {{ $name }}}
- {name: DOMAIN, value: {{ include "drystone.domain" . }}}
- {name: SCHEME, value: {{ include "drystone.scheme" . }}}
- name: REPLICAS
  valueFrom: {configMapKeyRef: {name: {{ $name }}-replicas, key: replicas}}
{{- if not .Values.storage.ephemeral }}
- name: FOUNDED
  valueFrom: {configMapKeyRef: {name: {{ $name }}-founded, key: founded, optional: true}}
{{- end }}
{{- if eq (include "drystone.scheme" .) "https" }}
- {name: ETCDCTL_CACERT, value: /etc/drystone/server/ca.crt}
- {name: ETCDCTL_CERT, value: /etc/drystone/server/tls.crt}
- {name: ETCDCTL_KEY, value: /etc/drystone/server/tls.key}
{{- end }}
{{- with .Values.auth.rootSecret }}
- {name: ETCDCTL_USER, value: root}
- name: ETCDCTL_PASSWORD
  valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password, optional: {{ $isSecretOptional }}}}
{{- end }}
{{- end }}
{{- end }}

{{/* What both containers of a member share. More mounts may follow it. */}}
{{- define "drystone.memberContainer" -}}
{{- $name := include "drystone.name" . -}}
resources: {{ toJson .Values.resources }}
envFrom: {{ toJson .Values.extraEnvFrom }}
env:
  {{- include "drystone.env" (list . false) | nindent 2 }}
  - name: POD
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - name: VOLUMES
    valueFrom: {configMapKeyRef: {name: {{ $name }}-replicas, key: volumes, optional: true}}
  - name: STOPPED
    valueFrom: {configMapKeyRef: {name: {{ $name }}-stopped, key: pods, optional: true}}
  {{- with .Values.preferredZone }}
  - {name: PREFERRED_ZONE, value: {{ quote . }}}
  - name: ZONE
    valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
  {{- end }}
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

{{/* Tells the hook `pre` whether the members will restart. To Kubernetes, all empty values are the same. */}}
{{- define "drystone.podChecksum" -}}
{{ regexReplaceAll `(?m): ?(null|""|\{\}|\[\])?$` (include "drystone.podTemplate" .) ":" | sha256sum }}
{{- end }}
