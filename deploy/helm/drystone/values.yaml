# 1 to 7 members. Change it with `helm upgrade`, not with `kubectl scale`.
replicas: 3

# The name of the Service, and the prefix of the pods. Fixed at installation. Default: RELEASE-drystone.
fullnameOverride: ""

# Upgrades up to this revision of the release may restart pods even if that ends the quorum.
allowOutageUntilRevision: 0

# The pause between two pods in a rolling restart. Keep it above the time for which cluster DNS
# caches a pod's old address, usually 30 s.
minReadySeconds: 35

image:
  # Required: the image's name with its registry, without tag or digest. global.imageRegistry
  # replaces the registry, unless the release already pulls from this repository.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  # sha256:... If set, it selects the image, whatever the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of Secrets. Those of global.imagePullSecrets are added.
  pullSecrets: []

# Fixed at installation. Without a className, the default storage class is used.
storage:
  size: 10Gi
  className: ""
  # For tests, with replicas=1: no volume. All data ends with the pod, also in an upgrade.
  ephemeral: false

autoCompaction:
  # periodic, with a duration, or revision, with a number. A retention of 0 keeps all history.
  mode: periodic
  retention: 1h

# On with issuerRef, or with both Secrets. It cannot be turned on or off after installation.
tls:
  # An issuer of cert-manager that provides ca.crt: {name: my-ca, kind: ClusterIssuer}
  issuerRef: {}
  # Secrets with tls.crt, tls.key and ca.crt, for the client port and for the peer port.
  serverSecret: ""
  peerSecret: ""
  # Whether clients need a certificate.
  clientCertAuth: true

auth:
  # A Secret with the password of root in the key `password`. Turns authentication on.
  rootSecret: ""

backup:
  # s3://bucket/prefix, gs://, az://, or file:///dir on a shared volume. Turns continuous backup on.
  url: ""
  retention: 168h
  # A Secret with 64 hexadecimal digits in the key `key`. Turns encryption on.
  keySecret: ""

# What a new cluster begins with. It is refused for a release that has a cluster already.
restore:
  # The backup.url and backup.keySecret of another release.
  url: ""
  keySecret: ""
  # Or the path of a snapshot of Drystone or etcd, in extraVolumeMounts.
  snapshot: ""
  # Flags of `drystone utl backup restore` or `snapshot restore`: ["--to-revision=42"]
  args: []

# Fixed at installation.
clusterDomain: cluster.local

service:
  # ClusterIP, NodePort or LoadBalancer. Turn on TLS and authentication before you open it.
  type: ClusterIP
  annotations: {}
  # Default: all that the Kubernetes cluster has. Examples: [IPv6], [IPv6, IPv4]
  ipFamilies: []

# One member may be evicted at a time. There is no budget for fewer than three members.
podDisruptionBudget:
  enabled: true

# Only members reach the peer port. The lists are `from` entries; an empty one admits nobody else.
networkPolicy:
  enabled: false
  clients:
    - podSelector: {}
  metrics:
    - namespaceSelector: {}

monitoring:
  # A ServiceMonitor and a PrometheusRule for the Prometheus operator, and their labels.
  serviceMonitor: false
  alerts: false
  labels: {}
  # A ConfigMap for Grafana's sidecar. One dashboard shows all releases.
  dashboard: false

# The web console, as the Service RELEASE-drystone-console on port 2390. Put a proxy with TLS in front of it.
console:
  # The address that browsers use: https://example.com/drystone/. Turns the console on.
  publicUrl: ""
  # Whether visitors may change keys.
  write: false
  # Visitors log in as users of the cluster. Or the proxy names them in this header, and all act as root.
  userHeader: ""
  # A Secret whose key `secret` the proxy sends in the header X-Drystone-Secret. userHeader needs it.
  proxySecret: ""
  # A claim for the records of reverts. Without it they end with the pod.
  recordsClaim: ""

# Further flags of the server: ["--quota-backend-bytes=4294967296"]
extraArgs: []
# As in a pod. Credentials for backup and restore go here, or in the service account's annotations.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
serviceAccountAnnotations: {}

# Whether members must be on different nodes: required or preferred.
antiAffinity: required
# As in a pod. A podAntiAffinity here replaces antiAffinity. The hooks get only the nodeAffinity.
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
# A member in this zone leads while it is healthy. Kubernetes must copy the label topology.kubernetes.io/zone to pods.
preferredZone: ""
priorityClassName: ""
# For members and hooks. An injected sidecar must be a native one, or the hooks never end.
podAnnotations: {}
podLabels: {}
resources:
  requests: {cpu: 100m, memory: 256Mi}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
