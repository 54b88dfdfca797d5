{{- /* What values.schema.json cannot check, or not with a clear message. */}}
{{- $name := include "drystone.name" . }}
{{- $installed := include "drystone.installed" . | fromJson }}
{{- $container := include "drystone.installedContainer" . | fromJson }}
{{- $founded := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-founded") }}
{{- $isServing := dig "status" "readyReplicas" 0 $installed }}
{{- $volumes := include "drystone.volumes" . | int }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) }}
  {{- fail (printf "invalid name %q: it must start with a letter, contain only lowercase letters, digits and hyphens, and be at most 52 characters long. Choose a different release name or fullnameOverride" $name) }}
{{- end }}
{{- with .Values }}
  {{- $part := "[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*" }}
  {{- if not (regexMatch (printf `^(([-.A-Za-z0-9]+|\[[:A-Fa-f0-9]+\])(:[0-9]+)?/)?%s(/%s)*$` $part $part) .image.repository) }}
    {{- fail "set image.repository to the registry and image name only, such as example.com/drystone. A tag goes in image.tag, and a digest goes in image.digest" }}
  {{- else if not (regexMatch `^(\w[-.\w]{0,127})?$` (.image.tag | default "")) }}
    {{- fail "image.tag is not a valid tag. If the value is a digest, put it in image.digest" }}
  {{- else if and .tls.issuerRef (or .tls.serverSecret .tls.peerSecret) }}
    {{- fail "tls.issuerRef cannot be combined with tls.serverSecret or tls.peerSecret. Set either the issuer or the two Secrets" }}
  {{- else if ne (empty .tls.serverSecret) (empty .tls.peerSecret) }}
    {{- fail "TLS requires both a server and a peer certificate: set both tls.serverSecret and tls.peerSecret" }}
  {{- else if and .auth.rootSecret (not (or .tls.issuerRef .tls.peerSecret .networkPolicy.enabled .networkPolicy.external)) }}
    {{- /* The chart adds no policy by itself: policies only add permissions, so it would widen a stricter one. */}}
    {{- fail "auth.rootSecret does not protect the peer port, through which any pod could read and change all data. Set networkPolicy.enabled=true, and list the clients from other namespaces in networkPolicy.clients. If your own policy already restricts port 2380 to the members, set networkPolicy.external=true" }}
  {{- else if and .restore.url .restore.snapshot }}
    {{- fail "restore.url and restore.snapshot are mutually exclusive. Set only one of them" }}
  {{- else if and .restore.args (not (or .restore.url .restore.snapshot)) }}
    {{- fail "restore.args requires restore.url or restore.snapshot" }}
  {{- else if and .restore.keySecret (not .restore.url) }}
    {{- fail "restore.keySecret requires restore.url" }}
  {{- else if and .backup.keySecret (not .backup.url) }}
    {{- fail "backup.keySecret requires backup.url" }}
  {{- else if and .storage.ephemeral (gt (int .replicas) 1) }}
    {{- fail "storage.ephemeral requires replicas=1, because a member without a persistent volume loses its voting record when its pod is replaced" }}
  {{- else if and .monitoring.alerts (not .monitoring.serviceMonitor) }}
    {{- fail "monitoring.alerts requires monitoring.serviceMonitor" }}
  {{- else if and (eq .autoCompaction.mode "revision") (regexMatch "[hms]" (toJson .autoCompaction.retention)) }}
    {{- fail "autoCompaction.retention must be a number of revisions, not a duration, when autoCompaction.mode is revision" }}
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
      {{- fail "a file:// backup.url must point to a writable volume that all members share. Add that volume to extraVolumes and extraVolumeMounts" }}
    {{- end }}
  {{- end }}
  {{- $origin := or .restore.url .restore.snapshot "" }}
  {{- if and $.Release.IsInstall (regexMatch "^(file:)?/" $origin) (not (include "drystone.mountOf" (list . $origin) | fromJson)) }}
    {{- fail (printf "cannot restore from %s: the path is not on a mounted volume. Add its volume to extraVolumes and extraVolumeMounts" $origin) }}
  {{- end }}
  {{- if and $origin (or $founded $isServing (and $volumes (not $installed))) }}
    {{- range prepend (.restore.args | default list) $origin }}
      {{- /* The values with which the release was restored may stay. */}}
      {{- if not (has (replace "$" "$$" .) ($container.args | default list)) }}
        {{- fail (printf "nothing would be restored: the restore values apply only to a new cluster, and %s already has volumes. Restore under a different release name, or remove the restore values to keep the existing data. To restore in place, run `drystone ctl cluster restore` in a pod" $name) }}
      {{- end }}
    {{- end }}
  {{- end }}

  {{- $managed := "^--(name|(data|wal)-dir|config-file|force-new-cluster|(auto-)?join|strict-reconfig-check|(initial-cluster|discovery)[-a-z]*|[-a-z]+-urls)(=|$)" }}
  {{- range .extraArgs }}
    {{- if or (regexMatch $managed .) (regexMatch "^--backup-url(=|$)" .) }}
      {{- fail (printf "extraArgs must not contain %s: the chart manages directories, URLs and membership" .) }}
    {{- end }}
  {{- end }}
  {{- if .preferredZone }}
    {{- range .extraArgs }}
      {{- if regexMatch "^--leader-priority(=|$)" . }}
        {{- fail "extraArgs must not contain --leader-priority: preferredZone already sets it" }}
      {{- end }}
    {{- end }}
    {{- range .extraEnv }}
      {{- if has .name (list "ZONE" "PREFERRED_ZONE" "ETCD_LEADER_PRIORITY") }}
        {{- fail (printf "extraEnv must not contain %s: preferredZone already sets it" .name) }}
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
      {{- fail (printf "extraEnv must not contain %s: the name is reserved for the chart's scripts" $variable) }}
    {{- else if and (hasPrefix "ETCD_" $variable) (or .value .valueFrom) }}
      {{- if and $isNew (regexMatch $managed $flag) }}
        {{- fail (printf "extraEnv must not contain %s: the chart manages directories, URLs and membership" $variable) }}
      {{- end }}
      {{- range $server.args }}
        {{- if eq $flag (splitList "=" . | first) }}
          {{- fail (printf "extraEnv must not contain %s: other chart values already set %s, and the server rejects a setting that is given as both a flag and an environment variable" $variable $flag) }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if and .Release.IsUpgrade (not $installed) }}
  {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
    {{- if eq (toJson .spec.selector.matchLabels) (include "drystone.memberLabels" $ | fromYaml | toJson) }}
      {{- fail (printf "the name cannot be changed after installation, because the volumes are named after it. Set fullnameOverride=%s" .metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- with dig "metadata" "annotations" "drystone/storage" "" $installed }}
  {{- if ne . (include "drystone.storage" $) }}
    {{- fail (printf "storage cannot be changed after installation. Keep the installed setting, %q. To expand the volumes, edit the PersistentVolumeClaims data-%s-N" . $name) }}
  {{- end }}
{{- end }}

{{- with $founded }}
  {{- $hasVolume := not $.Release.IsInstall }}
  {{- range until 7 }}
    {{- $hasVolume = or $hasVolume (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .)) }}
  {{- end }}
  {{- if not $hasVolume }}
    {{- fail (printf "an earlier release with this name bootstrapped a cluster, but its volumes no longer exist. To start a new, empty cluster, delete the ConfigMap %s-founded" $name) }}
  {{- else if ne .data.endpoint (include "drystone.endpoint" $) }}
    {{- fail (printf "cannot enable or disable TLS or change clusterDomain: the cluster was bootstrapped with the endpoint %s. To change these settings, back up the cluster and restore it as a new release" .data.endpoint) }}
  {{- else if and $.Release.IsInstall (lt (int $.Values.replicas) (int .data.replicas)) }}
    {{- fail (printf "the volumes left by an earlier release belong to a cluster with %s members. Install with replicas=%s, then scale down" .data.replicas .data.replicas) }}
  {{- end }}
{{- end }}

{{- /* An install that timed out may have a cluster, but has no such ConfigMap. */}}
{{- if not $founded }}
  {{- if $isServing }}
    {{- range list (dict "name" "SCHEME" "value" (include "drystone.scheme" .)) (dict "name" "DOMAIN" "value" (include "drystone.domain" .)) }}
      {{- if not (has . $container.env) }}
        {{- fail "cannot enable or disable TLS or change clusterDomain: the cluster is already bootstrapped. To change these settings, back up the cluster and restore it as a new release" }}
      {{- end }}
    {{- end }}
  {{- else if lt (int .Values.replicas) (min $volumes (dig "spec" "replicas" 7 $installed)) }}
    {{- fail (printf "cannot scale down yet: the PersistentVolumeClaim data-%s-%d may contain data. Keep replicas=%d until the cluster is ready, then scale down. If the cluster has never been ready, uninstall the release and delete its PersistentVolumeClaims" $name (sub $volumes 1) $volumes) }}
  {{- end }}
{{- end }}
