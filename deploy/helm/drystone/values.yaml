# Number of members, from 1 to 7. Change it with `helm upgrade`, not with `kubectl scale`.
replicas: 3

# Service name and pod name prefix. Cannot be changed after installation. Default: RELEASE-drystone.
fullnameOverride: ""

# Allow upgrades to restart pods even if the cluster loses quorum, up to and including this Helm revision.
allowOutageUntilRevision: 0

# Seconds to wait after each pod in a rolling restart. Keep it above the cluster's DNS cache TTL
# (usually 30 s), so that a restarted pod's old address has expired before the next pod stops.
minReadySeconds: 35

image:
  # Required: the registry and image name, without a tag or digest. global.imageRegistry overrides
  # the registry, unless the installed release already pulls from this repository.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  # Image digest (sha256:...). Takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of image pull Secrets, used in addition to global.imagePullSecrets.
  pullSecrets: []

# Cannot be changed after installation. An empty className selects the default storage class.
storage:
  size: 10Gi
  className: ""
  # Run without a persistent volume. For testing only; requires replicas=1.
  # All data is lost whenever the pod is replaced, including during an upgrade.
  ephemeral: false

autoCompaction:
  # The mode is periodic (retention is a duration) or revision (retention is a number of revisions).
  # A retention of 0 keeps all history.
  mode: periodic
  retention: 1h

# To enable TLS, set either issuerRef or both Secrets. TLS cannot be enabled or disabled after installation.
tls:
  # A cert-manager issuer that provides ca.crt. Example: {name: my-ca, kind: ClusterIssuer}
  issuerRef: {}
  # Secrets for the client port and the peer port. Each must contain tls.crt, tls.key and ca.crt.
  serverSecret: ""
  peerSecret: ""
  # Require clients to present a certificate.
  clientCertAuth: true

auth:
  # Name of a Secret whose `password` key holds the root password. Setting it enables authentication.
  # It requires TLS or `networkPolicy`, because the peer port has no passwords.
  rootSecret: ""

backup:
  # Backup destination: s3://bucket/prefix, gs://, az://, or file:///dir on a shared volume.
  # Setting it enables continuous backup.
  url: ""
  retention: 168h
  # Name of a Secret whose `key` entry holds 64 hexadecimal digits. Setting it enables backup encryption.
  keySecret: ""

# Initial data for a new cluster. The chart rejects these values if the release already has a cluster.
restore:
  # To restore a continuous backup, use the backup.url and backup.keySecret of the release that wrote it.
  url: ""
  keySecret: ""
  # To restore a Drystone or etcd snapshot instead, give its path on a volume in extraVolumeMounts.
  snapshot: ""
  # Flags for `drystone utl backup restore` or `snapshot restore`. Example: ["--to-revision=42"]
  args: []

# The Kubernetes cluster's DNS domain. Cannot be changed after installation.
clusterDomain: cluster.local

service:
  # ClusterIP, NodePort or LoadBalancer. Enable TLS and authentication before you expose the Service.
  type: ClusterIP
  annotations: {}
  # Default: every IP family that the Kubernetes cluster supports. Examples: [IPv6], [IPv6, IPv4]
  ipFamilies: []

# Allows one member to be evicted at a time. No budget is created for fewer than three members.
podDisruptionBudget:
  enabled: true

# Restricts the peer port to members. `clients` and `metrics` are lists of NetworkPolicy `from` entries
# for the client port and the metrics port. An empty list admits only the release's own pods.
networkPolicy:
  enabled: false
  # Set this instead if your own policy or service mesh restricts the peer port.
  external: false
  clients:
    - podSelector: {}
  metrics:
    - namespaceSelector: {}

monitoring:
  # Create a ServiceMonitor and a PrometheusRule (alerts) for the Prometheus Operator, with these labels.
  serviceMonitor: false
  alerts: false
  labels: {}
  # Create a dashboard ConfigMap for the Grafana sidecar. One dashboard covers all releases.
  dashboard: false

# The web console, exposed as the Service RELEASE-drystone-console on port 2390. Put a TLS proxy in front of it.
console:
  # The URL that browsers use, such as https://example.com/drystone/. Setting it enables the console.
  publicUrl: ""
  # Allow console users to modify keys.
  write: false
  # Header in which your proxy passes the authenticated user's name. Every such user acts as root.
  # If empty, people log in with their Drystone user name and password.
  userHeader: ""
  # Name of a Secret whose `secret` key holds the value that the proxy sends in the X-Drystone-Secret
  # header. Required with userHeader.
  proxySecret: ""
  # PersistentVolumeClaim for revert records. Without one, the records are lost when the pod is replaced.
  recordsClaim: ""

# Additional server flags. Example: ["--quota-backend-bytes=4294967296"]
extraArgs: []
# Same format as the corresponding pod fields. Provide backup and restore credentials here,
# or through serviceAccountAnnotations.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
serviceAccountAnnotations: {}

# Whether members must run on different nodes: required or preferred.
antiAffinity: required
# Standard pod affinity. A podAntiAffinity set here overrides antiAffinity. Hook Jobs use only nodeAffinity.
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
# Keep the leader in this zone as long as the zone has a healthy member.
# Requires Kubernetes to copy the topology.kubernetes.io/zone label from nodes to pods.
preferredZone: ""
priorityClassName: ""
# Applied to member pods and hook pods. Injected sidecars must be native sidecars, or hook Jobs never complete.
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
