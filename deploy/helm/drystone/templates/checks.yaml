{{- /* What values.schema.json cannot check, or not with a clear message. */}}
{{- $name := include "drystone.name" . }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) }}
  {{- fail (printf "choose another release name: %q must begin with a letter, and have no dot and at most 52 characters" $name) }}
{{- end }}
{{- with .Values }}
  {{- if not .image.repository }}
    {{- fail "set image.repository to the image's name with its registry" }}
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
  {{- else if and (hasPrefix "file:" .backup.url) (not .extraVolumeMounts) }}
    {{- fail "a backup.url with file:// needs a volume that all members share, in extraVolumes and extraVolumeMounts" }}
  {{- else if and .monitoring.alerts (not .monitoring.serviceMonitor) }}
    {{- fail "monitoring.alerts needs monitoring.serviceMonitor" }}
  {{- else if and (eq .autoCompaction.mode "revision") (regexMatch "[hms]" (toJson .autoCompaction.retention)) }}
    {{- fail "with autoCompaction.mode=revision, autoCompaction.retention must be a number" }}
  {{- end }}
  {{- range .extraArgs }}
    {{- if regexMatch "^--(name|(data|wal)-dir|config-file|force-new-cluster|auto-join|strict-reconfig-check|(initial-cluster|discovery)[-a-z]*|[-a-z]+-urls)(=|$)" . }}
      {{- fail (printf "extraArgs cannot have %s: the chart manages directories, URLs and membership" .) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- with lookup "v1" "ConfigMap" .Release.Namespace (print $name "-founded") }}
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
