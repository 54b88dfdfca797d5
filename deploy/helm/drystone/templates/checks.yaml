{{- /* What values.schema.json cannot check, or not with a clear message. */}}
{{- $name := include "drystone.name" . }}
{{- $installed := include "drystone.installed" . | fromJson }}
{{- $container := include "drystone.installedContainer" . | fromJson }}
{{- $founded := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-founded") }}
{{- $isServing := dig "status" "readyReplicas" 0 $installed }}
{{- $volumes := include "drystone.volumes" . | int }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) }}
  {{- fail (printf "choose another release name or fullnameOverride: %q must begin with a letter, and have no dot and at most 52 characters" $name) }}
{{- end }}
{{- with .Values }}
  {{- $part := "[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*" }}
  {{- if not (regexMatch (printf `^(([-.A-Za-z0-9]+|\[[:A-Fa-f0-9]+\])(:[0-9]+)?/)?%s(/%s)*$` $part $part) .image.repository) }}
    {{- fail "set image.repository to the image's name with its registry, like example.com/drystone; a tag goes in image.tag, a digest in image.digest" }}
  {{- else if not (regexMatch `^(\w[-.\w]{0,127})?$` (.image.tag | default "")) }}
    {{- fail "image.tag is not a valid tag; a digest goes in image.digest" }}
  {{- else if and .tls.issuerRef (or .tls.serverSecret .tls.peerSecret) }}
    {{- fail "set either tls.issuerRef, or tls.serverSecret and tls.peerSecret" }}
  {{- else if ne (empty .tls.serverSecret) (empty .tls.peerSecret) }}
    {{- fail "set both tls.serverSecret and tls.peerSecret" }}
  {{- else if and .restore.url .restore.snapshot }}
    {{- fail "set either restore.url or restore.snapshot" }}
  {{- else if and .restore.args (not (or .restore.url .restore.snapshot)) }}
    {{- fail "restore.args needs restore.url or restore.snapshot" }}
  {{- else if and .restore.keySecret (not .restore.url) }}
    {{- fail "restore.keySecret needs restore.url" }}
  {{- else if and .backup.keySecret (not .backup.url) }}
    {{- fail "backup.keySecret needs backup.url" }}
  {{- else if and .storage.ephemeral (gt (int .replicas) 1) }}
    {{- fail "storage.ephemeral needs replicas=1: a member without a volume forgets its votes" }}
  {{- else if and .monitoring.alerts (not .monitoring.serviceMonitor) }}
    {{- fail "monitoring.alerts needs monitoring.serviceMonitor" }}
  {{- else if and (eq .autoCompaction.mode "revision") (regexMatch "[hms]" (toJson .autoCompaction.retention)) }}
    {{- fail "with autoCompaction.mode=revision, autoCompaction.retention must be a number" }}
  {{- end }}
  {{- if hasPrefix "file:" (.backup.url | default "") }}
    {{- $mount := include "drystone.mountOf" (list . .backup.url) | fromJson }}
    {{- $isShared := false }}
    {{- range .extraVolumes }}
      {{- $source := omit . "name" "emptyDir" "ephemeral" "configMap" "secret" "projected" "downwardAPI" "image" | values | first }}
      {{- if and $source (eq .name ($mount.name | default "")) }}
        {{- $isShared = not (or $mount.readOnly $source.readOnly) }}
      {{- end }}
    {{- end }}
    {{- if not $isShared }}
      {{- fail "a backup.url with file:// must be on a writable volume that all members share, in extraVolumes and extraVolumeMounts" }}
    {{- end }}
  {{- end }}
  {{- $origin := or .restore.url .restore.snapshot "" }}
  {{- if and $.Release.IsInstall (regexMatch "^(file:)?/" $origin) (not (include "drystone.mountOf" (list . $origin) | fromJson)) }}
    {{- fail (printf "cannot restore %s: it is in none of extraVolumeMounts" $origin) }}
  {{- end }}
  {{- if and $origin (or $founded $isServing (and $volumes (not $installed))) }}
    {{- range prepend (.restore.args | default list) $origin }}
      {{- /* The values with which the release was restored may stay. */}}
      {{- if not (has (replace "$" "$$" .) ($container.args | default list)) }}
        {{- fail (printf "nothing would be restored, because %s has volumes already: restore under another release name, or remove the restore values to keep these volumes. To restore in place, run `drystone ctl cluster restore` in a pod" $name) }}
      {{- end }}
    {{- end }}
  {{- end }}

  {{- $managed := "^--(name|(data|wal)-dir|config-file|force-new-cluster|(auto-)?join|strict-reconfig-check|(initial-cluster|discovery)[-a-z]*|[-a-z]+-urls)(=|$)" }}
  {{- range .extraArgs }}
    {{- if or (regexMatch $managed .) (regexMatch "^--backup-url(=|$)" .) }}
      {{- fail (printf "extraArgs cannot have %s: the chart manages directories, URLs and membership" .) }}
    {{- end }}
  {{- end }}
  {{- if .preferredZone }}
    {{- range .extraArgs }}
      {{- if regexMatch "^--leader-priority(=|$)" . }}
        {{- fail "extraArgs cannot have --leader-priority: preferredZone sets it" }}
      {{- end }}
    {{- end }}
    {{- range .extraEnv }}
      {{- if has .name (list "ZONE" "PREFERRED_ZONE" "ETCD_LEADER_PRIORITY") }}
        {{- fail (printf "extraEnv cannot have %s: preferredZone sets it" .name) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- $server := (include "drystone.podTemplate" $ | fromYaml).spec.containers | first }}
  {{- range .extraEnv }}
    {{- $variable := .name | default "" }}
    {{- $flag := print "--" (trimPrefix "ETCD_" $variable | lower | replace "_" "-") }}
    {{- /* A release that has the variable already can still be upgraded. */}}
    {{- $isNew := not (has . ($container.env | default list)) }}
    {{- if and $isNew (has $variable (list "CLUSTER" "DOMAIN" "SCHEME" "POD" "REPLICAS" "FOUNDED" "VOLUMES" "STOPPED")) }}
      {{- fail (printf "extraEnv cannot have %s: the chart's scripts use it" $variable) }}
    {{- else if and (hasPrefix "ETCD_" $variable) (or .value .valueFrom) }}
      {{- if and $isNew (regexMatch $managed $flag) }}
        {{- fail (printf "extraEnv cannot have %s: the chart manages directories, URLs and membership" $variable) }}
      {{- end }}
      {{- range $server.args }}
        {{- if eq $flag (splitList "=" . | first) }}
          {{- fail (printf "extraEnv cannot have %s: other values set %s, and the server refuses to have both" $variable $flag) }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if and .Release.IsUpgrade (not $installed) }}
  {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
    {{- if eq (toJson .spec.selector.matchLabels) (include "drystone.memberLabels" $ | fromYaml | toJson) }}
      {{- fail (printf "the name is fixed at installation, because the volumes have it: set fullnameOverride=%s" .metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- with dig "metadata" "annotations" "drystone/storage" "" $installed }}
  {{- if ne . (include "drystone.storage" $) }}
    {{- fail (printf "storage is fixed at installation: keep %q; to grow the volumes, edit the claims data-%s-N" . $name) }}
  {{- end }}
{{- end }}

{{- with $founded }}
  {{- $hasVolume := not $.Release.IsInstall }}
  {{- range until 7 }}
    {{- $hasVolume = or $hasVolume (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .)) }}
  {{- end }}
  {{- if not $hasVolume }}
    {{- fail (printf "the volumes of an earlier release of this name are gone; for a new cluster, delete the ConfigMap %s-founded" $name) }}
  {{- else if ne .data.endpoint (include "drystone.endpoint" $) }}
    {{- fail (printf "the cluster was founded as %s; to turn TLS on or off or to change clusterDomain, restore it as a new release" .data.endpoint) }}
  {{- else if and $.Release.IsInstall (lt (int $.Values.replicas) (int .data.replicas)) }}
    {{- fail (printf "the volumes of an earlier release have %s members; install with as many replicas, then scale down" .data.replicas) }}
  {{- end }}
{{- end }}

{{- /* An install that timed out may have a cluster, but has no such ConfigMap. */}}
{{- if not $founded }}
  {{- if $isServing }}
    {{- range list (dict "name" "SCHEME" "value" (include "drystone.scheme" .)) (dict "name" "DOMAIN" "value" (include "drystone.domain" .)) }}
      {{- if not (has . $container.env) }}
        {{- fail "the cluster has been founded; to turn TLS on or off or to change clusterDomain, restore it as a new release" }}
      {{- end }}
    {{- end }}
  {{- else if lt (int .Values.replicas) (min $volumes (dig "spec" "replicas" 7 $installed)) }}
    {{- fail (printf "the claim data-%s-%d may have data: keep replicas=%d, and scale down when the cluster serves. If it never served, uninstall it and delete its claims" $name (sub $volumes 1) $volumes) }}
  {{- end }}
{{- end }}
