//! The table of flags: all flags of etcd's server, and Drystone's own.
//!
//! The command line, the `ETCD_*` variables, the keys of the file and the help come from it.

use super::kind::Kind;

/// What a flag does in Drystone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The flag works as its help describes.
    Used,
    /// The flag is accepted and has no effect, for this reason.
    NoEffect(&'static str),
    /// On the command line any value but the default is an error, for this reason. The variable is
    /// ignored, as in etcd.
    Refused(&'static str),
}

/// One flag.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Flag {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) default: &'static str,
    pub(crate) fate: Fate,
    pub(crate) help: &'static str,
}

const fn used(name: &'static str, kind: Kind, default: &'static str, help: &'static str) -> Flag {
    Flag { name, kind, default, fate: Fate::Used, help }
}

const fn idle(name: &'static str, kind: Kind, default: &'static str, reason: &'static str) -> Flag {
    Flag { name, kind, default, fate: Fate::NoEffect(reason), help: "no effect" }
}

const fn refused(
    name: &'static str,
    kind: Kind,
    default: &'static str,
    reason: &'static str,
) -> Flag {
    Flag { name, kind, default, fate: Fate::Refused(reason), help: "not supported" }
}

const NO_BBOLT: &str = "Drystone does not use bbolt";
/// etcd's default.
const ROTATION: &str =
    r#"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}"#;
const OLD: &str = "etcd ignores this flag, too";
const V2_DEPRECATIONS: &[&str] =
    &["write-only", "write-only-skip-check", "write-only-drop-data", "gone"];
const GONE: &str = "etcd removed this feature";

/// All flags, in the groups of the help.
pub(crate) const FLAGS: &[(&str, &[Flag])] = &[
    ("Member and storage", STORAGE),
    ("Listeners", LISTENERS),
    ("Clustering", CLUSTERING),
    ("Security", SECURITY),
    ("Logs and tracing", LOGS),
    ("Features", FEATURES),
    ("Drystone's own", OWN),
    ("Flags of etcd 3.5 and earlier", RETIRED),
];

const STORAGE: &[Flag] = &[
    used("name", Kind::Text, "default", "human-readable name of this member"),
    used("data-dir", Kind::Text, "", "path to the data directory (default: NAME.etcd)"),
    used("wal-dir", Kind::Text, "", "path to a separate directory for the write-ahead log"),
    used(
        "snapshot-count",
        Kind::Uint,
        "10000",
        "applied entries between flushes of the store to disk",
    ),
    used(
        "snapshot-catchup-entries",
        Kind::Uint,
        "5000",
        "log entries kept after a flush, for slow followers to catch up",
    ),
    idle("max-snapshots", Kind::Uint, "5", "unused checkpoints are deleted immediately"),
    idle("max-wals", Kind::Uint, "5", "the log is truncated by --snapshot-catchup-entries"),
    used(
        "heartbeat-interval",
        Kind::Uint,
        "100",
        "heartbeat interval in milliseconds; one raft tick",
    ),
    used("election-timeout", Kind::Uint, "1000", "election timeout in milliseconds"),
    used(
        "initial-election-tick-advance",
        Kind::Bool,
        "true",
        "shorten the first election timeout after a start",
    ),
    used(
        "quota-backend-bytes",
        Kind::SignedSize,
        "0",
        "maximum live bytes of the store; 0 is 2 GiB, negative disables the quota",
    ),
    idle("backend-bbolt-freelist-type", Kind::Text, "", NO_BBOLT),
    idle("backend-batch-interval", Kind::Duration, "0", NO_BBOLT),
    idle("backend-batch-limit", Kind::Int, "0", NO_BBOLT),
    used("max-txn-ops", Kind::Uint, "128", "maximum number of operations in a transaction"),
    used("max-request-bytes", Kind::Size, "1572864", "maximum size of a client request in bytes"),
    used(
        "max-concurrent-streams",
        Kind::Uint32,
        "4294967295",
        "maximum number of concurrent HTTP/2 streams per connection",
    ),
    idle(
        "grpc-keepalive-min-time",
        Kind::Duration,
        "5s",
        "clients may send keepalive pings at any rate",
    ),
    used(
        "grpc-keepalive-interval",
        Kind::Duration,
        "2h",
        "interval of keepalive pings on idle client connections; 0 disables them",
    ),
    used(
        "grpc-keepalive-timeout",
        Kind::Duration,
        "20s",
        "time to wait for the answer to a keepalive ping before closing the connection",
    ),
    used(
        "socket-reuse-port",
        Kind::Bool,
        "false",
        "set SO_REUSEPORT on listeners, so that several processes can bind the same port",
    ),
    idle("socket-reuse-address", Kind::Bool, "false", "SO_REUSEADDR is always set on listeners"),
    used(
        "memory-mlock",
        Kind::Bool,
        "false",
        "lock the memory of the process, so that it is never swapped out",
    ),
    used(
        "unsafe-no-fsync",
        Kind::Bool,
        "false",
        "do not sync writes while the cluster has one member; a power loss can then destroy its data",
    ),
    used(
        "force-new-cluster",
        Kind::Bool,
        "false",
        "start a new cluster of one member from the existing data, removing all other members",
    ),
    idle(
        "bootstrap-defrag-threshold-megabytes",
        Kind::Uint,
        "0",
        "the store needs no defragmentation",
    ),
    used(
        "compaction-batch-limit",
        Kind::Int,
        "0",
        "maximum number of revisions deleted in one compaction batch; 0 is 1000",
    ),
    used(
        "compaction-sleep-interval",
        Kind::Duration,
        "0",
        "pause between compaction batches; 0 is 10ms",
    ),
    used(
        "auto-compaction-mode",
        Kind::Text,
        "periodic",
        "unit of --auto-compaction-retention: periodic (a duration) or revision",
    ),
    used(
        "auto-compaction-retention",
        Kind::Text,
        "0",
        "history to keep when compacting automatically; 0 disables auto compaction",
    ),
    used("max-learners", Kind::Int, "1", "maximum number of learners in the cluster"),
    used(
        "watch-progress-notify-interval",
        Kind::Duration,
        "0",
        "interval of progress notifications to watchers; 0 is 10m",
    ),
    used(
        "warning-apply-duration",
        Kind::Duration,
        "100ms",
        "log a warning when applying a request takes longer than this",
    ),
    used(
        "warning-unary-request-duration",
        Kind::Duration,
        "300ms",
        "log a warning when a unary request takes longer than this; 0 is 300ms",
    ),
    used(
        "corrupt-check-time",
        Kind::Duration,
        "0",
        "interval at which the leader compares the stores of all members; 0 disables the check",
    ),
    used(
        "compact-hash-check-time",
        Kind::Duration,
        "1m",
        "interval at which the leader compares the members' hashes of compacted revisions",
    ),
    used(
        "downgrade-check-time",
        Kind::Duration,
        "5s",
        "interval at which the leader checks a running downgrade; 0 disables the check",
    ),
    used(
        "raft-read-timeout",
        Kind::Duration,
        "5s",
        "read timeout on peer connections; at least 5s",
    ),
    used(
        "raft-write-timeout",
        Kind::Duration,
        "5s",
        "write timeout on peer connections; at least 5s",
    ),
];

const LISTENERS: &[Flag] = &[
    used(
        "listen-peer-urls",
        Kind::Urls,
        "http://localhost:2380",
        "URLs to listen on for peer traffic",
    ),
    used(
        "listen-client-urls",
        Kind::Urls,
        "http://localhost:2379",
        "URLs to listen on for client traffic: gRPC and HTTP",
    ),
    used(
        "listen-client-http-urls",
        Kind::Urls,
        "",
        "URLs to listen on for HTTP clients only; --listen-client-urls is then gRPC only",
    ),
    used(
        "listen-metrics-urls",
        Kind::Urls,
        "",
        "additional URLs to listen on for the /metrics and health endpoints",
    ),
    used(
        "advertise-client-urls",
        Kind::Urls,
        "http://localhost:2379",
        "this member's client URLs to advertise to clients",
    ),
    used(
        "cors",
        Kind::Origins,
        "*",
        "allowed origins for cross-origin requests (CORS): URLs, or * for all",
    ),
    used(
        "host-whitelist",
        Kind::Text,
        "*",
        "allowed Host headers for plaintext HTTP; * allows all",
    ),
    used("enable-grpc-gateway", Kind::Bool, "true", "serve the JSON gateway under /v3/"),
    used(
        "enable-pprof",
        Kind::Bool,
        "false",
        "serve runtime profiles under /debug/pprof/; --log-level=debug enables it too",
    ),
    used(
        "metrics",
        Kind::Text,
        "basic",
        "metrics detail: basic, or extensive with a latency histogram per gRPC method",
    ),
];

const CLUSTERING: &[Flag] = &[
    used(
        "initial-advertise-peer-urls",
        Kind::Urls,
        "http://localhost:2380",
        "this member's peer URLs to advertise to the rest of the cluster",
    ),
    used("initial-cluster", Kind::Text, "", "initial members of a new cluster: NAME=URL,..."),
    used(
        "initial-cluster-state",
        Kind::OneOf(&["new", "existing"]),
        "new",
        "new to bootstrap a cluster, existing to join one",
    ),
    used(
        "initial-cluster-token",
        Kind::Text,
        "etcd-cluster",
        "name of the new cluster, so that clusters with the same URLs get different ids",
    ),
    used(
        "strict-reconfig-check",
        Kind::Bool,
        "true",
        "reject membership changes that would cause quorum loss",
    ),
    idle("pre-vote", Kind::Bool, "true", "pre-vote is always enabled"),
    used(
        "discovery-endpoints",
        Kind::Text,
        "",
        "endpoints of an existing cluster that is used for v3 discovery",
    ),
    used("discovery-token", Kind::Text, "", "v3 discovery: token of the new cluster"),
    used("discovery-dial-timeout", Kind::Duration, "2s", "v3 discovery: dial timeout"),
    used("discovery-request-timeout", Kind::Duration, "5s", "v3 discovery: timeout of a request"),
    used(
        "discovery-keepalive-time",
        Kind::Duration,
        "2s",
        "v3 discovery: idle time before a keepalive ping",
    ),
    used(
        "discovery-keepalive-timeout",
        Kind::Duration,
        "6s",
        "v3 discovery: timeout of a keepalive ping",
    ),
    used(
        "discovery-insecure-transport",
        Kind::Bool,
        "true",
        "v3 discovery: use plaintext for endpoints without https",
    ),
    used(
        "discovery-insecure-skip-tls-verify",
        Kind::Bool,
        "false",
        "v3 discovery: skip verification of the server certificate (insecure)",
    ),
    used("discovery-cert", Kind::Text, "", "v3 discovery: path to the client certificate in PEM"),
    used(
        "discovery-key",
        Kind::Text,
        "",
        "v3 discovery: path to the private key of the client certificate",
    ),
    used(
        "discovery-cacert",
        Kind::Text,
        "",
        "v3 discovery: path to the CA certificates that verify the server",
    ),
    used("discovery-user", Kind::Text, "", "v3 discovery: user name"),
    used("discovery-password", Kind::Text, "", "v3 discovery: password of --discovery-user"),
    used("discovery-srv", Kind::Text, "", "DNS domain whose SRV records list the initial members"),
    used("discovery-srv-name", Kind::Text, "", "suffix of the SRV service names: -NAME"),
    idle("discovery-fallback", Kind::OneOf(&["exit", "proxy"]), "exit", GONE),
];

const SECURITY: &[Flag] = &[
    used(
        "cert-file",
        Kind::Text,
        "",
        "path to the server certificate for client connections, in PEM",
    ),
    used("key-file", Kind::Text, "", "path to the private key of --cert-file"),
    used(
        "client-cert-file",
        Kind::Text,
        "",
        "path to the certificate for connections to client listeners, in PEM",
    ),
    used("client-key-file", Kind::Text, "", "path to the private key of --client-cert-file"),
    used(
        "trusted-ca-file",
        Kind::Text,
        "",
        "path to the CA certificates that verify client certificates; clients then need one",
    ),
    used(
        "client-cert-auth",
        Kind::Bool,
        "false",
        "require client certificates; their common name is the user name",
    ),
    used(
        "auto-tls",
        Kind::Bool,
        "false",
        "generate a self-signed certificate for client connections if --cert-file is not set",
    ),
    used(
        "client-cert-allowed-hostname",
        Kind::Text,
        "",
        "allowed SAN host names of client certificates, comma-separated",
    ),
    used(
        "client-crl-file",
        Kind::Text,
        "",
        "path to the certificate revocation list for client certificates",
    ),
    used(
        "peer-crl-file",
        Kind::Text,
        "",
        "path to the certificate revocation list for peer certificates",
    ),
    used(
        "peer-cert-file",
        Kind::Text,
        "",
        "path to the server certificate for peer connections, in PEM",
    ),
    used("peer-key-file", Kind::Text, "", "path to the private key of --peer-cert-file"),
    used(
        "peer-client-cert-file",
        Kind::Text,
        "",
        "path to the certificate this member presents to its peers, if not --peer-cert-file",
    ),
    used(
        "peer-client-key-file",
        Kind::Text,
        "",
        "path to the private key of --peer-client-cert-file",
    ),
    used(
        "peer-trusted-ca-file",
        Kind::Text,
        "",
        "path to the CA certificates that verify peer certificates; peers then need one",
    ),
    used("peer-client-cert-auth", Kind::Bool, "false", "require certificates from peers"),
    used(
        "peer-auto-tls",
        Kind::Bool,
        "false",
        "generate a self-signed certificate for peer connections if --peer-cert-file is not set",
    ),
    used(
        "peer-cert-allowed-cn",
        Kind::Text,
        "",
        "allowed common names of peer certificates, comma-separated",
    ),
    used(
        "peer-cert-allowed-hostname",
        Kind::Text,
        "",
        "allowed SAN host names of peer certificates, comma-separated",
    ),
    used(
        "peer-skip-client-san-verification",
        Kind::Bool,
        "false",
        "do not compare a peer's address with the SANs of its certificate",
    ),
    used(
        "self-signed-cert-validity",
        Kind::Uint,
        "1",
        "validity of the certificates of --auto-tls and --peer-auto-tls, in years",
    ),
    used(
        "cipher-suites",
        Kind::Text,
        "",
        "TLS 1.2 cipher suites, comma-separated; insecure ones are not available",
    ),
    used("tls-min-version", Kind::Text, "TLS1.2", "minimum TLS version: TLS1.2 or TLS1.3"),
    used("tls-max-version", Kind::Text, "", "maximum TLS version; empty is the newest supported"),
    used(
        "initial-auth-file",
        Kind::Text,
        "",
        "YAML file with the users, roles and tenants to create before the first client is served",
    ),
    used(
        "auth-token",
        Kind::Text,
        "simple",
        "simple, or jwt,sign-method=M,pub-key=F,priv-key=F,ttl=D; empty issues no tokens",
    ),
    used("bcrypt-cost", Kind::Uint, "10", "cost of the bcrypt password hash, from 4 to 31"),
    used("auth-token-ttl", Kind::Uint, "300", "lifetime of an unused simple token, in seconds"),
];

const LOGS: &[Flag] = &[
    used("logger", Kind::Text, "zap", "only zap, for compatibility with etcd"),
    used(
        "log-outputs",
        Kind::Text,
        "default",
        "log destinations, comma-separated: stderr, stdout, systemd/journal or file paths",
    ),
    used(
        "log-level",
        Kind::LogLevel,
        "info",
        "log level: debug, info, warn, error, panic or fatal",
    ),
    used("log-format", Kind::Text, "json", "log format: json or console"),
    used("enable-log-rotation", Kind::Bool, "false", "rotate the log file"),
    used(
        "log-rotation-config-json",
        Kind::Text,
        ROTATION,
        "log rotation: maximum size in MB, age in days and number of old files",
    ),
    used(
        "enable-distributed-tracing",
        Kind::Bool,
        "false",
        "export OpenTelemetry traces of requests",
    ),
    used(
        "distributed-tracing-address",
        Kind::Text,
        "localhost:4317",
        "host:port of the OpenTelemetry collector: OTLP over gRPC without TLS",
    ),
    used(
        "distributed-tracing-service-name",
        Kind::Text,
        "etcd",
        "service name in traces; the same for all members of a cluster",
    ),
    used(
        "distributed-tracing-instance-id",
        Kind::Text,
        "",
        "service instance id in traces; unique for each member",
    ),
    used(
        "distributed-tracing-sampling-rate",
        Kind::Int,
        "0",
        "traces per million requests, besides requests of traces that are already sampled",
    ),
];

const FEATURES: &[Flag] = &[
    used(
        "feature-gates",
        Kind::Gates,
        "",
        "NAME=true,...; InitialCorruptCheck and CompactHashCheck are on by default",
    ),
    used(
        "config-file",
        Kind::Text,
        "",
        "path to a YAML configuration file; other flags and variables are then ignored",
    ),
    used(
        "settings-dir",
        Kind::Text,
        "",
        "a member's directory from `drystone init`; flags and variables override its settings",
    ),
    idle("v2-deprecation", Kind::SomeOf(V2_DEPRECATIONS), "write-only", GONE),
];

const OWN: &[Flag] = &[
    used(
        "native-snapshot",
        Kind::Bool,
        "false",
        "answer Maintenance.Snapshot in Drystone's own format, which etcd's tools cannot restore",
    ),
    used(
        "backup-url",
        Kind::Text,
        "",
        "continuous backup to file:///dir or s3://bucket/prefix (or gs://, az://); empty is off",
    ),
    used("backup-interval", Kind::Duration, "5s", "how old writes may be before they are archived"),
    used("backup-base-interval", Kind::Duration, "24h", "interval between two base images"),
    used(
        "backup-retention",
        Kind::Duration,
        "0",
        "how far back any point in time can be restored; 0 keeps everything",
    ),
    used(
        "backup-key-file",
        Kind::Text,
        "",
        "file with 64 hexadecimal digits, the key that encrypts backups; empty turns encryption off",
    ),
    used(
        "quota-warning-percent",
        Kind::Uint,
        "80",
        "log a warning when the store exceeds this percentage of the quota; 0 disables it",
    ),
    used(
        "join",
        Kind::Text,
        "",
        "client URLs of a running cluster to join; ignored once this member has data",
    ),
    used("join-user", Kind::Text, "", "user with the role root for --join"),
    used("join-password", Kind::Text, "", "password of --join-user"),
    used("join-cert-file", Kind::Text, "", "client certificate for --join; by default --cert-file"),
    used("join-key-file", Kind::Text, "", "key of --join-cert-file"),
    used(
        "join-trusted-ca-file",
        Kind::Text,
        "",
        "CA of the servers in --join; by default --trusted-ca-file",
    ),
    used(
        "auto-join",
        Kind::Bool,
        "false",
        "a member that lost its data rejoins the cluster as a new member",
    ),
    used(
        "leader-priority",
        Kind::Text,
        "50",
        "from 0 to 100: the healthy member with the highest one leads; 0 is for an arbiter",
    ),
    used(
        "auto-repair",
        Kind::Bool,
        "true",
        "a member with damaged data gets it again from the others",
    ),
    used(
        "damage-scan-interval",
        Kind::Duration,
        "6h",
        "pause between two scans of the log and the store for damage; 0 disables them",
    ),
    used(
        "drystone-max-connections-per-address",
        Kind::Uint,
        "0",
        "maximum number of client connections per IP address; 0 is half of all, or more if they are few",
    ),
    used(
        "drystone-connections-per-second-per-address",
        Kind::Uint32,
        "0",
        "client connections per second and IP address (burst: 30 seconds' worth); 0 is unlimited",
    ),
    used("drystone-grpc-web", Kind::Bool, "false", "serve gRPC-web on listeners that serve HTTP"),
    used(
        "drystone-access-log",
        Kind::Text,
        "",
        "access log destination: stderr, stdout, systemd/journal or a path; empty is off",
    ),
    used(
        "drystone-access-log-one-in",
        Kind::Uint,
        "1",
        "log one of this many requests in the access log",
    ),
    used("audit-log-path", Kind::Text, "", "file for the audit trail of all changes; empty is off"),
    used(
        "audit-log-maxsize",
        Kind::Uint,
        "100",
        "megabytes after which the audit trail's file is rotated; 0 never rotates it",
    ),
    used(
        "audit-log-maxbackup",
        Kind::Uint,
        "10",
        "rotated files of the audit trail that are kept; 0 keeps all",
    ),
    used(
        "value-cache-bytes",
        Kind::Size,
        "134217728",
        "size of the cache for current values, in bytes",
    ),
    used(
        "block-cache-bytes",
        Kind::Size,
        "33554432",
        "size of the store's caches of blocks and delta bases, in bytes",
    ),
    used("write-buffer-bytes", Kind::Size, "33554432", "size of RocksDB's write buffers, in bytes"),
];

/// Flags that etcd has removed and that manifests for older versions still set.
const RETIRED: &[Flag] = &[
    used(
        "experimental-initial-corrupt-check",
        Kind::Bool,
        "true",
        "etcd 3.5's flag for the feature gate InitialCorruptCheck",
    ),
    used(
        "experimental-compact-hash-check-enabled",
        Kind::Bool,
        "true",
        "etcd 3.5's flag for the feature gate CompactHashCheck",
    ),
    used(
        "experimental-enable-lease-checkpoint",
        Kind::Bool,
        "true",
        "etcd 3.5's flag for the feature gate LeaseCheckpoint",
    ),
    used(
        "experimental-enable-lease-checkpoint-persist",
        Kind::Bool,
        "true",
        "etcd 3.5's flag for the feature gate LeaseCheckpointPersist",
    ),
    used(
        "experimental-txn-mode-write-with-shared-buffer",
        Kind::Bool,
        "true",
        "etcd 3.5's flag for the feature gate TxnModeWriteWithSharedBuffer",
    ),
    used(
        "experimental-stop-grpc-service-on-defrag",
        Kind::Bool,
        "false",
        "etcd 3.6's flag for the feature gate StopGRPCServiceOnDefrag",
    ),
    refused("discovery", Kind::Text, "", GONE),
    refused("discovery-proxy", Kind::Text, "", GONE),
    refused("enable-v2", Kind::Bool, "false", GONE),
    refused("experimental-enable-v2v3", Kind::Text, "", GONE),
    refused("proxy", Kind::Text, "off", GONE),
    idle("proxy-failure-wait", Kind::Uint, "5000", GONE),
    idle("proxy-refresh-interval", Kind::Uint, "30000", GONE),
    idle("proxy-dial-timeout", Kind::Uint, "1000", GONE),
    idle("proxy-write-timeout", Kind::Uint, "5000", GONE),
    idle("proxy-read-timeout", Kind::Uint, "0", GONE),
    refused("debug", Kind::Bool, "false", "etcd removed it; use --log-level=debug"),
    refused("log-package-levels", Kind::Text, "", "etcd removed it; use --log-level"),
    refused("log-output", Kind::Text, "", "etcd removed it; use --log-outputs"),
    idle("cluster-active-size", Kind::Text, "", OLD),
    idle("cluster-remove-delay", Kind::Text, "", OLD),
    idle("cluster-sync-interval", Kind::Text, "", OLD),
    idle("config", Kind::Text, "", OLD),
    idle("force", Kind::Text, "", OLD),
    idle("max-result-buffer", Kind::Text, "", OLD),
    idle("max-retry-attempts", Kind::Text, "", OLD),
    idle("peer-heartbeat-interval", Kind::Text, "", OLD),
    idle("peer-election-timeout", Kind::Text, "", OLD),
    idle("retry-interval", Kind::Text, "", OLD),
    idle("snapshot", Kind::Text, "", OLD),
    idle("v", Kind::Text, "", OLD),
    idle("vv", Kind::Text, "", OLD),
    idle("test.coverprofile", Kind::Text, "", OLD),
    idle("test.outputdir", Kind::Text, "", OLD),
];

/// Old names of flags in etcd 3.5 and 3.6, and the current name of each.
pub(crate) const OLD_NAMES: &[(&str, &str)] = &[
    ("experimental-compact-hash-check-time", "compact-hash-check-time"),
    ("experimental-corrupt-check-time", "corrupt-check-time"),
    ("experimental-compaction-batch-limit", "compaction-batch-limit"),
    ("experimental-compaction-sleep-interval", "compaction-sleep-interval"),
    ("experimental-watch-progress-notify-interval", "watch-progress-notify-interval"),
    ("experimental-warning-apply-duration", "warning-apply-duration"),
    ("experimental-warning-unary-request-duration", "warning-unary-request-duration"),
    ("experimental-bootstrap-defrag-threshold-megabytes", "bootstrap-defrag-threshold-megabytes"),
    ("experimental-memory-mlock", "memory-mlock"),
    ("experimental-downgrade-check-time", "downgrade-check-time"),
    ("experimental-snapshot-catchup-entries", "snapshot-catchup-entries"),
    ("experimental-max-learners", "max-learners"),
    ("experimental-peer-skip-client-san-verification", "peer-skip-client-san-verification"),
    ("experimental-enable-distributed-tracing", "enable-distributed-tracing"),
    ("experimental-distributed-tracing-address", "distributed-tracing-address"),
    ("experimental-distributed-tracing-service-name", "distributed-tracing-service-name"),
    ("experimental-distributed-tracing-instance-id", "distributed-tracing-instance-id"),
    ("experimental-distributed-tracing-sampling-rate", "distributed-tracing-sampling-rate"),
];

/// Old flags that are feature gates today, and the gate of each.
pub(crate) const OLD_GATES: &[(&str, &str)] = &[
    ("experimental-initial-corrupt-check", "InitialCorruptCheck"),
    ("experimental-compact-hash-check-enabled", "CompactHashCheck"),
    ("experimental-enable-lease-checkpoint", "LeaseCheckpoint"),
    ("experimental-enable-lease-checkpoint-persist", "LeaseCheckpointPersist"),
    ("experimental-txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer"),
    ("experimental-stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag"),
];

/// Every flag, in the order of the help.
pub(crate) fn all() -> impl Iterator<Item = &'static Flag> {
    FLAGS.iter().flat_map(|(_, flags)| *flags)
}

/// The flag with this name, current or old.
pub(crate) fn find(name: &str) -> Option<&'static Flag> {
    let name = OLD_NAMES.iter().find(|(old, _)| *old == name).map_or(name, |(_, new)| new);
    all().find(|flag| flag.name == name)
}

/// Whether etcd has removed the flag.
pub(crate) fn is_retired(flag: &Flag) -> bool {
    RETIRED.iter().any(|retired| retired.name == flag.name)
}

/// Whether etcd has never had this flag.
pub(crate) fn is_own(flag: &Flag) -> bool {
    OWN.iter().any(|own| own.name == flag.name)
}

/// Whether etcd 3.7 no longer knows this name. etcd ignores variables and keys of such names, so
/// no value of theirs may prevent a start here.
pub(crate) fn is_old(name: &str) -> bool {
    let old = OLD_NAMES.iter().map(|(old, _)| *old);
    old.chain(RETIRED.iter().map(|flag| flag.name)).any(|old| old == name)
}

/// The environment variable of a flag.
pub(crate) fn variable(name: &str) -> String {
    format!("ETCD_{}", name.to_uppercase().replace('-', "_"))
}
