{{- if .Values.tls.issuerRef }}
{{- $name := include "drystone.name" . }}
{{- $domain := include "drystone.domain" . }}
{{- range list "-server" "-peer" }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "drystone.metadata" (list $ .) }}
spec:
  secretName: {{ $name }}{{ . }}
  commonName: {{ $name }}{{ . }}
  issuerRef: {{ toJson $.Values.tls.issuerRef }}
  privateKey: {algorithm: ECDSA, size: 256}
  usages: [digital signature, server auth, client auth]
  # All possible members, so that scaling needs no new certificate.
  dnsNames:
    {{- range until 7 }}
    - {{ $name }}-{{ . }}.{{ $name }}-peers.{{ $domain }}
    {{- end }}
    {{- if eq . "-server" }}
    - {{ $name }}
    - {{ $name }}.{{ $.Release.Namespace }}
    - {{ $name }}.{{ $.Release.Namespace }}.svc
    - {{ $name }}.{{ $domain }}
    - localhost
    {{- end }}
{{- end }}
{{- end }}
