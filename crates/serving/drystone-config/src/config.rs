//! The settings of a server, after all checks.

use super::{Bootstrap, Feature, LogFormat, LogOutput, LogRotation, TlsConfig, Tracing};
use crate::backup::Backup;
use crate::join::JoinConfig;
use crate::tls::is_exposed_without_tls;
use crate::{UsageError, is_secure};
use drystone_types::auth::TokenSpec;
use drystone_types::{LeaderPriority, Quota};
use std::path::PathBuf;
use std::time::Duration;

/// Whether this member bootstraps a new cluster or joins an existing one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterState {
    /// Bootstrap a new cluster with the members of `initial_cluster`.
    New,
    /// Join an existing cluster, to which this member was added.
    Existing,
}

/// Automatic compaction of old revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AutoCompaction {
    /// Disabled.
    Off,
    /// Compacts revisions that are older than this.
    Periodic(Duration),
    /// Keeps this many of the newest revisions.
    Revisions(i64),
}

/// What a server does about damaged data. A repair restarts the process, so a server inside another
/// program only scans.
#[derive(Clone, Copy, Debug)]
pub struct RepairConfig {
    /// Whether the data is fetched again from the other members.
    pub is_automatic: bool,
    /// Pause between two scans for damage; zero for no scans.
    pub scan_interval: Duration,
}

/// The audit trail of a server.
#[derive(Clone, Debug)]
pub struct AuditConfig {
    /// Its file.
    pub path: PathBuf,
    /// The size at which the file is rotated; 0 for never.
    pub file_bytes_max: u64,
    /// Rotated files that are kept; 0 for all.
    pub backups_max: u64,
}

/// The settings of a server.
#[derive(Clone, Debug)]
pub struct Config {
    /// Name of this member.
    pub name: String,
    /// The data directory.
    pub data_dir: PathBuf,
    /// Directory of the write-ahead log, if not inside the data directory.
    pub wal_dir: Option<PathBuf>,
    /// URLs to listen on for peers.
    pub listen_peer_urls: Vec<String>,
    /// URLs to listen on for clients.
    pub listen_client_urls: Vec<String>,
    /// URLs to listen on for HTTP clients only. If there are any, `listen_client_urls` serve gRPC
    /// only.
    pub listen_client_http_urls: Vec<String>,
    /// Additional URLs to listen on for metrics and health endpoints.
    pub listen_metrics_urls: Vec<String>,
    /// Allowed origins of cross-origin requests; empty or `*` allows all.
    pub cors: Vec<String>,
    /// Allowed `Host` headers of plaintext HTTP requests; empty or `*` allows all.
    pub host_whitelist: Vec<String>,
    /// Whether the JSON gateway is served under `/v3/`.
    pub grpc_gateway: bool,
    /// Whether gRPC-web is served.
    pub grpc_web: bool,
    /// Whether profiles are served under `/debug/pprof/`.
    pub pprof: bool,
    /// Client URLs of this member, as other members and clients see them.
    pub advertise_client_urls: Vec<String>,
    /// Peer URLs of this member, as other members see them.
    pub initial_advertise_peer_urls: Vec<String>,
    /// Read timeout on peer connections; at least five seconds.
    pub raft_read_timeout: Duration,
    /// Write timeout on peer connections; at least five seconds.
    pub raft_write_timeout: Duration,
    /// Whether listeners set `SO_REUSEPORT`.
    pub reuse_port: bool,
    /// Whether the memory of the process is locked (`mlockall`).
    pub lock_memory: bool,
    /// How the members of a new cluster are found.
    pub bootstrap: Bootstrap,
    /// Names and sorted peer URLs of the initial members. Empty until discovery has found them.
    pub initial_cluster: Vec<(String, Vec<String>)>,
    /// Whether this member bootstraps a new cluster or joins an existing one.
    pub initial_cluster_state: ClusterState,
    /// Part of the hash that gives members and cluster their ids.
    pub initial_cluster_token: String,
    /// Whether this member starts a cluster of one member from its existing data.
    pub force_new_cluster: bool,
    /// Interval at which the leader checks a running downgrade; zero disables the check.
    pub downgrade_check_interval: Duration,
    /// Heartbeat interval: one raft tick.
    pub heartbeat_interval: Duration,
    /// Election timeout in ticks; at least 5.
    pub election_ticks: usize,
    /// Whether the first election timeout is shortened.
    pub initial_election_tick_advance: bool,
    /// Applied entries between flushes of the store.
    pub snapshot_count: u64,
    /// Entries that the log keeps behind the flushed index.
    pub snapshot_catchup_entries: u64,
    /// etcd's threshold for defragmentation at startup; 0 is never. The store needs no
    /// defragmentation, so the value only decides what is logged.
    pub defrag_threshold_bytes: u64,
    /// Live bytes at which writes are refused; negative is unlimited. Never 0.
    pub quota_backend_bytes: i64,
    /// Percentage of the quota at which a warning is logged; 0 is never.
    pub quota_warning_percent: u8,
    /// Maximum number of operations in a transaction.
    pub max_txn_ops: usize,
    /// Maximum size of a request in bytes.
    pub max_request_bytes: usize,
    /// Maximum number of concurrent HTTP/2 streams per connection.
    pub max_concurrent_streams: u32,
    /// Maximum number of client connections per IP address; 0 is half of all connections.
    pub connections_per_address_max: usize,
    /// New client connections per second and IP address; 0 is unlimited.
    pub connections_per_second_per_address: u32,
    /// Interval of keepalive pings on idle client connections; zero disables them.
    pub grpc_keepalive_interval: Duration,
    /// Time to wait for the answer to a keepalive ping.
    pub grpc_keepalive_timeout: Duration,
    /// Revisions deleted in one compaction batch.
    pub compaction_batch_revisions: usize,
    /// Pause between compaction batches.
    pub compaction_sleep: Duration,
    /// Automatic compaction.
    pub auto_compaction: AutoCompaction,
    /// Whether there is a latency histogram per gRPC method.
    pub metrics_extensive: bool,
    /// All feature gates, for metrics and logs.
    pub features: Vec<Feature>,
    /// Whether this member compares its store with its peers' before it serves clients.
    pub initial_corrupt_check: bool,
    /// Whether the leader compares the members' hashes of compacted revisions.
    pub compact_hash_check: bool,
    /// Interval of that check.
    pub compact_hash_check_interval: Duration,
    /// Interval at which the leader compares the stores of all members; zero disables the check.
    pub corrupt_check_interval: Duration,
    /// Whether `Maintenance.Snapshot` answers in Drystone's own format.
    pub native_snapshot: bool,
    /// Continuous backup; `None` disables it.
    pub backup: Option<Backup>,
    /// Maximum number of learners in the cluster.
    pub learners_max: usize,
    /// Whether a member that lost its data rejoins the cluster as a new member.
    pub auto_join: bool,
    /// Whether membership changes that would cause quorum loss are rejected.
    pub strict_reconfig_check: bool,
    /// TLS for clients and peers.
    pub tls: TlsConfig,
    /// The type of auth tokens.
    pub auth_token: TokenSpec,
    /// Lifetime of an unused simple token.
    pub auth_token_ttl: Duration,
    /// Cost of the bcrypt password hash, from 4 to 31.
    pub bcrypt_cost: u32,
    /// Interval of progress notifications to watchers that requested them.
    pub watch_progress_interval: Duration,
    /// Applying a request for longer than this is logged as a warning.
    pub warning_apply_duration: Duration,
    /// A unary request that takes longer than this is logged as a warning.
    pub warning_unary_request_duration: Duration,
    /// Minimum level of log messages.
    pub log_level: String,
    /// Log format.
    pub log_format: LogFormat,
    /// Log destinations; never empty.
    pub log_outputs: Vec<LogOutput>,
    /// Rotation of the log file; `None` disables it.
    pub log_rotation: Option<LogRotation>,
    /// Destination of the access log; `None` disables it.
    pub access_log: Option<LogOutput>,
    /// One of this many requests is written to the access log; at least 1.
    pub access_log_one_in: u64,
    /// OpenTelemetry tracing; `None` disables it.
    pub tracing: Option<Tracing>,
    /// Size of the cache for current values, in bytes.
    pub value_cache_bytes: usize,
    /// Size of the store's block cache, in bytes.
    pub block_cache_bytes: usize,
    /// Size of the store's write buffers, in bytes.
    pub write_buffer_bytes: usize,
    /// What the server does about damaged data.
    pub repair: RepairConfig,
    /// The audit trail; `None` disables it.
    pub audit: Option<AuditConfig>,
    /// This member's priority as a leader.
    pub leader_priority: LeaderPriority,
    /// Whether a cluster of one member skips its syncs.
    pub unsafe_no_fsync: bool,
    /// The cluster that a new member adds itself to; `None` without `--join`.
    pub join: Option<JoinConfig>,
    /// The file with the users and roles of a new cluster.
    pub initial_auth_file: Option<String>,
    /// Whether `--settings-dir` is set.
    pub has_settings_dir: bool,
}

impl Config {
    /// Checks the settings of a member that is about to bootstrap a cluster. In an existing cluster that moves
    /// to TLS, a member needs the peer CA before it listens on an https URL, to verify those that already do.
    ///
    /// # Errors
    /// The peer CA would neither restrict a listener nor verify another member.
    pub fn check_peer_ca_of_new_cluster(&self) -> Result<(), UsageError> {
        let dials_tls =
            self.initial_cluster.iter().flat_map(|(_, urls)| urls).any(|url| is_secure(url));
        if self.tls.peer.trusted_ca.is_some()
            && !dials_tls
            && is_exposed_without_tls(&self.listen_peer_urls)
        {
            return Err(UsageError::config(
                "--peer-trusted-ca-file would not protect the data, because no peer URL of the new \
                 cluster uses TLS. Use https peer URLs, or remove the setting until you do",
            ));
        }
        Ok(())
    }

    /// Timeout of a request: five seconds and two election timeouts, as in etcd.
    #[must_use]
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.election_timeout()
    }

    /// The quota of the store.
    #[must_use]
    pub fn quota(&self) -> Quota {
        Quota {
            bytes: u64::try_from(self.quota_backend_bytes).ok(),
            warning_percent: self.quota_warning_percent,
        }
    }

    /// The minimum election timeout.
    #[must_use]
    pub fn election_timeout(&self) -> Duration {
        self.heartbeat_interval * u32::try_from(self.election_ticks).unwrap_or(u32::MAX)
    }

    /// Minimum TTL of a lease in seconds: one and a half election timeouts, rounded up.
    #[must_use]
    pub fn lease_ttl_seconds_min(&self) -> i64 {
        let millis = (3 * self.election_timeout().as_millis()).div_ceil(2);
        i64::try_from(millis.div_ceil(1000)).unwrap_or(i64::MAX)
    }

    /// Directory of the write-ahead log.
    #[must_use]
    pub fn wal_path(&self) -> PathBuf {
        self.wal_dir.clone().unwrap_or_else(|| self.data_dir.join("member").join("wal"))
    }

    /// Directory of the store and its checkpoints.
    #[must_use]
    pub fn store_path(&self) -> PathBuf {
        self.data_dir.join("member").join("store")
    }
}
