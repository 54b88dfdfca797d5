{{- $members := include "drystone.memberLabels" . | fromYaml | toJson }}
{{- range list "" "-peers" }}
---
apiVersion: v1
kind: Service
{{ include "drystone.metadata" (list $ .) }}
  {{- if eq . "" }}
  annotations: {{ toJson $.Values.service.annotations }}
  {{- end }}
spec:
  {{- if eq . "" }}
  type: {{ $.Values.service.type | default "ClusterIP" }}
  {{- end }}
  selector: {{ $members }}
  ipFamilyPolicy: {{ eq ($.Values.service.ipFamilies | default list | len) 1 | ternary "SingleStack" "PreferDualStack" }}
  {{- with $.Values.service.ipFamilies }}
  ipFamilies: {{ toJson . }}
  {{- end }}
  ports:
    - {name: client, port: 2379}
  {{- if eq . "-peers" }}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
    - {name: no-data, port: 2382}
  clusterIP: None
  publishNotReadyAddresses: true
  {{- end }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "drystone.metadata" (list . "") }}
spec:
  podSelector: {matchLabels: {{ $members }}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2380}]
      from:
        - podSelector: {matchLabels: {{ $members }}}
    - ports: [{port: 2381}, {port: 2382}]
      from:
        - podSelector: {matchLabels: {{ include "drystone.labels" . | fromYaml | toJson }}}
    - ports: [{port: 2379}]
      from:
        - podSelector: {matchLabels: {{ include "drystone.labels" . | fromYaml | toJson }}}
        {{- range .Values.networkPolicy.clients }}
        - {{ toJson . }}
        {{- end }}
    {{- with .Values.networkPolicy.metrics }}
    - ports: [{port: 2381}]
      from: {{ toJson . }}
    {{- end }}
{{- end }}
