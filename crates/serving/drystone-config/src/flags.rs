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

/// What an embedded server needs for a flag to take effect.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Needs {
    /// The program calls `start_logging`.
    Logging,
    /// The flag affects the whole process.
    Process,
}

/// One flag.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Flag {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) default: &'static str,
    pub(crate) fate: Fate,
    pub(crate) needs: Option<Needs>,
    pub(crate) help: &'static str,
}

impl Flag {
    const fn needs(self, needs: Needs) -> Self {
        Self { needs: Some(needs), ..self }
    }
}

const fn used(name: &'static str, kind: Kind, default: &'static str, help: &'static str) -> Flag {
    Flag { name, kind, default, fate: Fate::Used, needs: None, help }
}

/// Stands for the only key that has no flag, so that a misspelling of it is recognized. Not in [`all`].
pub(crate) static CLIENT_ALLOWED_CN_KEY: Flag = used("client-cert-allowed-cn", Kind::Text, "", "");

const fn idle(name: &'static str, kind: Kind, default: &'static str, reason: &'static str) -> Flag {
    Flag { fate: Fate::NoEffect(reason), ..used(name, kind, default, "no effect") }
}

const fn refused(
    name: &'static str,
    kind: Kind,
    default: &'static str,
    reason: &'static str,
) -> Flag {
    Flag { fate: Fate::Refused(reason), ..used(name, kind, default, "not supported") }
}

const NO_BBOLT: &str = "Drystone does not use bbolt";
/// etcd's default.
const ROTATION: &str =
    r#"{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}"#;
const OLD: &str = "etcd also ignores this flag";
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
    ("Drystone-specific", OWN),
    ("Legacy etcd flags", RETIRED),
];

const STORAGE: &[Flag] = &[
    used("name", Kind::Text, "default", "Human-readable name of this member"),
    used(
        "data-dir",
        Kind::Text,
        "",
        "Path to the data directory (default: NAME.etcd, where NAME is the value of --name)",
    ),
    used("wal-dir", Kind::Text, "", "Path to a dedicated directory for the write-ahead log (WAL)"),
    used(
        "snapshot-count",
        Kind::Uint,
        "10000",
        "Number of applied entries after which the store is flushed to disk",
    ),
    used(
        "snapshot-catchup-entries",
        Kind::Uint,
        "5000",
        "Number of Raft log entries to keep after the store is flushed to disk, so that slow \
         followers can catch up",
    ),
    idle(
        "max-snapshots",
        Kind::Uint,
        "5",
        "Drystone deletes its on-disk checkpoints as soon as they are no longer needed",
    ),
    idle("max-wals", Kind::Uint, "5", "WAL retention is controlled by --snapshot-catchup-entries"),
    used(
        "heartbeat-interval",
        Kind::Uint,
        "100",
        "Heartbeat interval in milliseconds, which is also the length of one Raft tick",
    ),
    used("election-timeout", Kind::Uint, "1000", "Election timeout in milliseconds"),
    used(
        "initial-election-tick-advance",
        Kind::Bool,
        "true",
        "Shorten the first election timeout after startup",
    ),
    used(
        "quota-backend-bytes",
        Kind::SignedSize,
        "0",
        "Storage quota, as the maximum number of bytes in use; 0 means 2 GiB, and a negative \
         value disables the quota",
    ),
    idle("backend-bbolt-freelist-type", Kind::Text, "", NO_BBOLT),
    idle("backend-batch-interval", Kind::Duration, "0", NO_BBOLT),
    idle("backend-batch-limit", Kind::Int, "0", NO_BBOLT),
    used("max-txn-ops", Kind::Uint, "128", "Maximum number of operations in a transaction"),
    used("max-request-bytes", Kind::Size, "1572864", "Maximum size of a client request in bytes"),
    used(
        "max-concurrent-streams",
        Kind::Uint32,
        "4294967295",
        "Maximum number of concurrent HTTP/2 streams per connection",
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
        "Interval between keepalive pings on idle client connections; 0 disables pings",
    ),
    used(
        "grpc-keepalive-timeout",
        Kind::Duration,
        "20s",
        "Time to wait for a response to a keepalive ping before closing the connection",
    ),
    used(
        "socket-reuse-port",
        Kind::Bool,
        "false",
        "Set SO_REUSEPORT on listeners, so that several processes can bind the same port",
    ),
    idle("socket-reuse-address", Kind::Bool, "false", "SO_REUSEADDR is always set on listeners"),
    used(
        "memory-mlock",
        Kind::Bool,
        "false",
        "Lock the process's memory so that it is never swapped out",
    )
    .needs(Needs::Process),
    used(
        "unsafe-no-fsync",
        Kind::Bool,
        "false",
        "Disable fsync while the cluster has only one member; a power loss can then destroy its \
         data",
    ),
    used(
        "force-new-cluster",
        Kind::Bool,
        "false",
        "Create a new single-member cluster from the existing data, removing all other members",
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
        "Maximum number of revisions deleted per compaction batch; 0 means 1000",
    ),
    used(
        "compaction-sleep-interval",
        Kind::Duration,
        "0",
        "Pause between compaction batches; 0 means 10ms",
    ),
    used(
        "auto-compaction-mode",
        Kind::Text,
        "periodic",
        "How to interpret --auto-compaction-retention: periodic (a duration) or revision (a \
         count)",
    ),
    used(
        "auto-compaction-retention",
        Kind::Text,
        "0",
        "How much history automatic compaction keeps; 0 disables automatic compaction",
    ),
    used("max-learners", Kind::Int, "1", "Maximum number of learners in the cluster"),
    used(
        "watch-progress-notify-interval",
        Kind::Duration,
        "0",
        "Interval between progress notifications to watchers; 0 means 10m",
    ),
    used(
        "warning-apply-duration",
        Kind::Duration,
        "100ms",
        "Log a warning when applying a request takes longer than this",
    ),
    used(
        "warning-unary-request-duration",
        Kind::Duration,
        "300ms",
        "Log a warning when a unary request takes longer than this; 0 means 300ms",
    ),
    used(
        "corrupt-check-time",
        Kind::Duration,
        "0",
        "How often the leader compares the data of all members; 0 disables the check",
    ),
    used(
        "compact-hash-check-time",
        Kind::Duration,
        "1m",
        "How often the leader compares the data hashes that the members compute during compaction",
    ),
    used(
        "downgrade-check-time",
        Kind::Duration,
        "5s",
        "How often the leader checks the progress of a downgrade; 0 disables the check",
    ),
    used(
        "raft-read-timeout",
        Kind::Duration,
        "5s",
        "Read timeout on peer connections (minimum 5s)",
    ),
    used(
        "raft-write-timeout",
        Kind::Duration,
        "5s",
        "Write timeout on peer connections (minimum 5s)",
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
        "URLs to listen on for gRPC and HTTP client traffic",
    ),
    used(
        "listen-client-http-urls",
        Kind::Urls,
        "",
        "URLs to listen on for HTTP client traffic; if set, --listen-client-urls serves only \
         gRPC",
    ),
    used(
        "listen-metrics-urls",
        Kind::Urls,
        "",
        "Additional URLs to listen on for the /metrics and health endpoints",
    ),
    used(
        "advertise-client-urls",
        Kind::Urls,
        "http://localhost:2379",
        "This member's client URLs to advertise to clients",
    ),
    used(
        "cors",
        Kind::Origins,
        "*",
        "Origins allowed to make cross-origin (CORS) requests: a list of URLs, or * for any \
         origin",
    ),
    used(
        "host-whitelist",
        Kind::Text,
        "*",
        "Host names accepted in the Host header of plaintext HTTP requests; * accepts any host",
    ),
    used("enable-grpc-gateway", Kind::Bool, "true", "Serve the JSON gateway under /v3/"),
    used(
        "enable-pprof",
        Kind::Bool,
        "false",
        "Serve runtime profiles under /debug/pprof/; also enabled by --log-level=debug",
    ),
    used(
        "metrics",
        Kind::Text,
        "basic",
        "Level of detail for metrics: basic, or extensive to add a latency histogram per gRPC \
         method",
    ),
];

const CLUSTERING: &[Flag] = &[
    used(
        "initial-advertise-peer-urls",
        Kind::Urls,
        "http://localhost:2380",
        "This member's peer URLs to advertise to the rest of the cluster",
    ),
    used("initial-cluster", Kind::Text, "", "Initial members of a new cluster, as NAME=URL,..."),
    used(
        "initial-cluster-state",
        Kind::OneOf(&["new", "existing"]),
        "new",
        "Set to new to bootstrap a cluster, or to existing to join a running cluster",
    ),
    used(
        "initial-cluster-token",
        Kind::Text,
        "etcd-cluster",
        "Unique name for a new cluster, so that clusters with the same URLs get different IDs",
    ),
    used(
        "strict-reconfig-check",
        Kind::Bool,
        "true",
        "Reject membership changes that would cause quorum loss",
    ),
    idle("pre-vote", Kind::Bool, "true", "pre-vote is always enabled"),
    used(
        "discovery-endpoints",
        Kind::Text,
        "",
        "Endpoints of an existing cluster to use for v3 discovery",
    ),
    used("discovery-token", Kind::Text, "", "v3 discovery: token that identifies the new cluster"),
    used("discovery-dial-timeout", Kind::Duration, "2s", "v3 discovery: dial timeout"),
    used("discovery-request-timeout", Kind::Duration, "5s", "v3 discovery: request timeout"),
    used(
        "discovery-keepalive-time",
        Kind::Duration,
        "2s",
        "v3 discovery: idle time before a keepalive ping is sent",
    ),
    used(
        "discovery-keepalive-timeout",
        Kind::Duration,
        "6s",
        "v3 discovery: time to wait for a response to a keepalive ping",
    ),
    used(
        "discovery-insecure-transport",
        Kind::Bool,
        "true",
        "v3 discovery: connect without TLS to endpoints that do not start with https",
    ),
    used(
        "discovery-insecure-skip-tls-verify",
        Kind::Bool,
        "false",
        "v3 discovery: skip verification of the server certificate (insecure)",
    ),
    used("discovery-cert", Kind::Text, "", "v3 discovery: path to the client certificate (PEM)"),
    used(
        "discovery-key",
        Kind::Text,
        "",
        "v3 discovery: path to the client certificate's private key",
    ),
    used(
        "discovery-cacert",
        Kind::Text,
        "",
        "v3 discovery: path to the CA certificates used to verify the server",
    ),
    used("discovery-user", Kind::Text, "", "v3 discovery: user name"),
    used("discovery-password", Kind::Text, "", "v3 discovery: password for --discovery-user"),
    used("discovery-srv", Kind::Text, "", "DNS domain whose SRV records list the initial members"),
    used(
        "discovery-srv-name",
        Kind::Text,
        "",
        "Suffix to append, after a hyphen, to the service names in DNS SRV queries",
    ),
    idle("discovery-fallback", Kind::OneOf(&["exit", "proxy"]), "exit", GONE),
];

const SECURITY: &[Flag] = &[
    used(
        "cert-file",
        Kind::Text,
        "",
        "Path to the server certificate for client connections (PEM)",
    ),
    used("key-file", Kind::Text, "", "Path to the private key for --cert-file"),
    used(
        "client-cert-file",
        Kind::Text,
        "",
        "Path to the certificate this member presents when it connects to a client listener \
         (PEM)",
    ),
    used("client-key-file", Kind::Text, "", "Path to the private key for --client-cert-file"),
    used(
        "trusted-ca-file",
        Kind::Text,
        "",
        "Path to the CA certificates used to verify clients; if set, clients must present a \
         certificate",
    ),
    used(
        "client-cert-auth",
        Kind::Bool,
        "false",
        "Require client certificates, and use the certificate's common name as the user name",
    ),
    used(
        "auto-tls",
        Kind::Bool,
        "false",
        "Generate a self-signed certificate for client connections if --cert-file is not set",
    ),
    used(
        "client-cert-allowed-hostname",
        Kind::Text,
        "",
        "Comma-separated SAN host names allowed in client certificates",
    ),
    used(
        "client-crl-file",
        Kind::Text,
        "",
        "Path to the certificate revocation list for client certificates",
    ),
    used(
        "peer-crl-file",
        Kind::Text,
        "",
        "Path to the certificate revocation list for peer certificates",
    ),
    used(
        "peer-cert-file",
        Kind::Text,
        "",
        "Path to the server certificate for peer connections (PEM)",
    ),
    used("peer-key-file", Kind::Text, "", "Path to the private key for --peer-cert-file"),
    used(
        "peer-client-cert-file",
        Kind::Text,
        "",
        "Path to the certificate this member presents when it connects to peers (default: \
         --peer-cert-file)",
    ),
    used(
        "peer-client-key-file",
        Kind::Text,
        "",
        "Path to the private key for --peer-client-cert-file",
    ),
    used(
        "peer-trusted-ca-file",
        Kind::Text,
        "",
        "Path to the CA certificates used to verify peers; if set, peers must present a \
         certificate",
    ),
    used("peer-client-cert-auth", Kind::Bool, "false", "Require certificates from peers"),
    used(
        "peer-auto-tls",
        Kind::Bool,
        "false",
        "Generate a self-signed certificate for peer connections if --peer-cert-file is not set",
    ),
    used(
        "peer-cert-allowed-cn",
        Kind::Text,
        "",
        "Comma-separated common names allowed in peer certificates",
    ),
    used(
        "peer-cert-allowed-hostname",
        Kind::Text,
        "",
        "Comma-separated SAN host names allowed in peer certificates",
    ),
    used(
        "peer-skip-client-san-verification",
        Kind::Bool,
        "false",
        "Do not check a connecting peer's address against the SANs in its certificate",
    ),
    used(
        "self-signed-cert-validity",
        Kind::Uint,
        "1",
        "Validity period, in years, of certificates generated by --auto-tls and --peer-auto-tls",
    ),
    used(
        "cipher-suites",
        Kind::Text,
        "",
        "Comma-separated TLS 1.2 cipher suites; insecure suites are not supported",
    ),
    used("tls-min-version", Kind::Text, "TLS1.2", "Minimum TLS version: TLS1.2 or TLS1.3"),
    used(
        "tls-max-version",
        Kind::Text,
        "",
        "Maximum TLS version (default: the newest supported version)",
    ),
    used(
        "initial-auth-file",
        Kind::Text,
        "",
        "Path to a YAML file that lists the users, roles and tenants to create before the first \
         client is served",
    ),
    used(
        "auth-token",
        Kind::Text,
        "simple",
        "Type of authentication token: either simple or \
         jwt,sign-method=METHOD,pub-key=FILE,priv-key=FILE,ttl=DURATION; an empty value disables \
         tokens",
    ),
    used("bcrypt-cost", Kind::Uint, "10", "bcrypt cost factor for password hashes, from 4 to 31"),
    used(
        "auth-token-ttl",
        Kind::Uint,
        "300",
        "Number of seconds after which an unused simple token expires",
    ),
];

const LOGS: &[Flag] = &[
    used(
        "logger",
        Kind::Text,
        "zap",
        "Accepted for compatibility with etcd; zap is the only valid value",
    ),
    used(
        "log-outputs",
        Kind::Text,
        "default",
        "Comma-separated log destinations: stderr, stdout, systemd/journal or file paths",
    )
    .needs(Needs::Logging),
    used(
        "log-level",
        Kind::LogLevel,
        "info",
        "Log level: debug, info, warn, error, panic or fatal",
    )
    .needs(Needs::Logging),
    used("log-format", Kind::Text, "json", "Log format: json or console").needs(Needs::Logging),
    used("enable-log-rotation", Kind::Bool, "false", "Rotate the log file").needs(Needs::Logging),
    used(
        "log-rotation-config-json",
        Kind::Text,
        ROTATION,
        "Log rotation settings: maximum file size in MB, maximum age in days, and number of old \
         files to keep",
    )
    .needs(Needs::Logging),
    used(
        "enable-distributed-tracing",
        Kind::Bool,
        "false",
        "Export OpenTelemetry traces of requests",
    ),
    used(
        "distributed-tracing-address",
        Kind::Text,
        "localhost:4317",
        "host:port of the OpenTelemetry collector (OTLP over gRPC, without TLS)",
    ),
    used(
        "distributed-tracing-service-name",
        Kind::Text,
        "etcd",
        "Service name in traces; use the same name on all members of a cluster",
    ),
    used(
        "distributed-tracing-instance-id",
        Kind::Text,
        "",
        "Service instance ID in traces; use a different ID on each member",
    ),
    used(
        "distributed-tracing-sampling-rate",
        Kind::Int,
        "0",
        "Number of requests to trace per million; requests that the client has already marked as \
         sampled are always traced",
    ),
];

const FEATURES: &[Flag] = &[
    used(
        "feature-gates",
        Kind::Gates,
        "",
        "Comma-separated NAME=true or NAME=false pairs; InitialCorruptCheck and \
         CompactHashCheck are on by default",
    ),
    used(
        "config-file",
        Kind::Text,
        "",
        "Path to a YAML configuration file; if set, other flags and environment variables are \
         ignored, except those for --join",
    ),
    used(
        "settings-dir",
        Kind::Text,
        "",
        "Path to a member's settings directory, as written by `drystone init`; flags and \
         environment variables override the settings in the directory",
    ),
    idle("v2-deprecation", Kind::SomeOf(V2_DEPRECATIONS), "write-only", GONE),
];

const OWN: &[Flag] = &[
    used(
        "native-snapshot",
        Kind::Bool,
        "false",
        "Serve snapshots (Maintenance.Snapshot) in Drystone's native format, which etcd's tools \
         cannot restore",
    ),
    used(
        "backup-url",
        Kind::Text,
        "",
        "Enable continuous backup to this URL: file:///dir, s3://bucket/prefix, gs://... or \
         az://...",
    ),
    used("backup-interval", Kind::Duration, "5s", "Maximum delay between a write and its backup"),
    used(
        "backup-base-interval",
        Kind::Duration,
        "24h",
        "Interval between base images, which are the full copies of the store in a backup",
    ),
    used(
        "backup-retention",
        Kind::Duration,
        "0",
        "How long backup data is kept for point-in-time restores; 0 keeps all backup data",
    ),
    used(
        "backup-key-file",
        Kind::Text,
        "",
        "Path to the backup encryption key (64 hexadecimal digits); if not set, backups are not \
         encrypted",
    ),
    used(
        "quota-warning-percent",
        Kind::Uint,
        "80",
        "Log a warning when the store exceeds this percentage of the quota; 0 disables the \
         warning",
    ),
    used(
        "join",
        Kind::Text,
        "",
        "Client URLs of a running cluster to join; ignored once this member has data",
    ),
    used("join-user", Kind::Text, "", "User name for --join; the user must have the root role"),
    used("join-password", Kind::Text, "", "Password for --join-user"),
    used(
        "join-cert-file",
        Kind::Text,
        "",
        "Path to the client certificate for --join (default: --cert-file)",
    ),
    used("join-key-file", Kind::Text, "", "Path to the private key for --join-cert-file"),
    used(
        "join-trusted-ca-file",
        Kind::Text,
        "",
        "Path to the CA certificates used to verify the --join servers (default: \
         --trusted-ca-file)",
    ),
    used(
        "auto-join",
        Kind::Bool,
        "false",
        "Rejoin the cluster as a new member if this member has lost its data",
    ),
    used(
        "leader-priority",
        Kind::Text,
        "50",
        "Leader priority, from 0 to 100; the healthy member with the highest priority becomes the \
         leader. A member with priority 0 is an arbiter, which votes and stores data but avoids \
         leadership",
    ),
    used(
        "auto-repair",
        Kind::Bool,
        "true",
        "Automatically replace corrupted data on this member with a copy from the other members",
    )
    .needs(Needs::Process),
    used(
        "damage-scan-interval",
        Kind::Duration,
        "6h",
        "Pause between corruption scans of the WAL and the store; 0 disables scanning",
    ),
    used(
        "drystone-max-connections-per-address",
        Kind::Uint,
        "0",
        "Maximum number of client connections per IP address; 0 means half of the member's total \
         connection limit, or more than half if the total limit is low",
    ),
    used(
        "drystone-connections-per-second-per-address",
        Kind::Uint32,
        "0",
        "Maximum number of new client connections per second from one IP address, with bursts of \
         up to 30 times this number; 0 means unlimited",
    ),
    used("drystone-grpc-web", Kind::Bool, "false", "Serve gRPC-web on listeners that serve HTTP"),
    used(
        "drystone-access-log",
        Kind::Text,
        "",
        "Enable the access log and write it to stderr, stdout, systemd/journal or a file path",
    ),
    used(
        "drystone-access-log-one-in",
        Kind::Uint,
        "1",
        "Write one in every N requests to the access log",
    ),
    used(
        "audit-log-path",
        Kind::Text,
        "",
        "Enable the audit log, which records all changes, and write it to this file",
    ),
    used(
        "audit-log-maxsize",
        Kind::Uint,
        "100",
        "Size in megabytes at which the audit log is rotated; 0 disables rotation",
    ),
    used(
        "audit-log-maxbackup",
        Kind::Uint,
        "10",
        "Number of rotated audit log files to keep; 0 keeps all files",
    ),
    used(
        "value-cache-bytes",
        Kind::Size,
        "134217728",
        "Size in bytes of the cache for the current values of keys",
    ),
    used(
        "block-cache-bytes",
        Kind::Size,
        "33554432",
        "Combined size in bytes of two caches: the store's block cache, and the cache of base \
         values for delta compression",
    ),
    used("write-buffer-bytes", Kind::Size, "33554432", "Size of RocksDB's write buffers, in bytes"),
];

/// Flags that etcd has removed and that manifests for older versions still set.
const RETIRED: &[Flag] = &[
    used(
        "experimental-initial-corrupt-check",
        Kind::Bool,
        "true",
        "etcd 3.5 equivalent of the InitialCorruptCheck feature gate",
    ),
    used(
        "experimental-compact-hash-check-enabled",
        Kind::Bool,
        "true",
        "etcd 3.5 equivalent of the CompactHashCheck feature gate",
    ),
    used(
        "experimental-enable-lease-checkpoint",
        Kind::Bool,
        "true",
        "etcd 3.5 equivalent of the LeaseCheckpoint feature gate",
    ),
    used(
        "experimental-enable-lease-checkpoint-persist",
        Kind::Bool,
        "true",
        "etcd 3.5 equivalent of the LeaseCheckpointPersist feature gate",
    ),
    used(
        "experimental-txn-mode-write-with-shared-buffer",
        Kind::Bool,
        "true",
        "etcd 3.5 equivalent of the TxnModeWriteWithSharedBuffer feature gate",
    ),
    used(
        "experimental-stop-grpc-service-on-defrag",
        Kind::Bool,
        "false",
        "etcd 3.6 equivalent of the StopGRPCServiceOnDefrag feature gate",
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
    refused("debug", Kind::Bool, "false", "etcd removed this flag; use --log-level=debug"),
    refused("log-package-levels", Kind::Text, "", "etcd removed this flag; use --log-level"),
    refused("log-output", Kind::Text, "", "etcd removed this flag; use --log-outputs"),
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

/// Whether the flag is in the help's security group.
pub(crate) fn is_security(flag: &Flag) -> bool {
    SECURITY.iter().any(|it| it.name == flag.name)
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
