//! Names and signatures of `drystone-server`.

use drystone_auth::TokenSpec;
use drystone_client::Resolver;
use drystone_machine::quota::Quota;
use drystone_peer::Listen;
use drystone_server::{
    Accept, AutoCompaction, Bootstrap, ClusterState, Config, Connection, ETCD_VERSION, FarEnd,
    Feature, Load, LogFormat, LogOutput, LogRotation, Note, NoteLevel, Observer, OpenError, Parsed,
    Printout, RegistryConfig, Server, SrvConfig, TlsConfig, Tracing, UsageError, bind_address,
    check_config, describe, flush_log, parse, parse_urls, report, run, start_logging,
    tell_of_allocator,
};
use drystone_tls::Settings;
use std::fmt::{Debug, Display};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// A program's own implementation of a trait, around another one.
#[derive(Debug)]
struct Mine<T>(T);

fn accept<C>(it: impl futures::Stream<Item = io::Result<C>> + Send + 'static) -> impl Accept<C> {
    it
}

const _: fn(fn() -> String) = tell_of_allocator;

implements! { AutoCompaction: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
variants! { AutoCompaction { Off, Periodic(Duration), Revisions(i64) } }

implements! { Bootstrap: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { Bootstrap {
    Listed { fault: Option<String> },
    Srv(SrvConfig),
    Registry(Box<RegistryConfig>),
} }

implements! { ClusterState: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
variants! { ClusterState { New, Existing } }

implements! { Config: Clone + Debug + Send + Sync }
fields! { Config {
    name: String,
    data_dir: PathBuf,
    wal_dir: Option<PathBuf>,
    listen_peer_urls: Vec<String>,
    listen_client_urls: Vec<String>,
    listen_client_http_urls: Vec<String>,
    listen_metrics_urls: Vec<String>,
    cors: Vec<String>,
    host_whitelist: Vec<String>,
    grpc_gateway: bool,
    grpc_web: bool,
    pprof: bool,
    advertise_client_urls: Vec<String>,
    initial_advertise_peer_urls: Vec<String>,
    raft_read_timeout: Duration,
    raft_write_timeout: Duration,
    reuse_port: bool,
    lock_memory: bool,
    bootstrap: Bootstrap,
    initial_cluster: Vec<(String, Vec<String>)>,
    initial_cluster_state: ClusterState,
    initial_cluster_token: String,
    force_new_cluster: bool,
    downgrade_check_interval: Duration,
    heartbeat_interval: Duration,
    election_ticks: usize,
    initial_election_tick_advance: bool,
    snapshot_count: u64,
    snapshot_catchup_entries: u64,
    defrag_threshold_bytes: u64,
    quota_backend_bytes: i64,
    quota_warning_percent: u8,
    max_txn_ops: usize,
    max_request_bytes: usize,
    max_concurrent_streams: u32,
    connections_per_address_max: usize,
    connections_per_second_per_address: u32,
    grpc_keepalive_interval: Duration,
    grpc_keepalive_timeout: Duration,
    compaction_batch_revisions: usize,
    compaction_sleep: Duration,
    auto_compaction: AutoCompaction,
    metrics_extensive: bool,
    features: Vec<Feature>,
    initial_corrupt_check: bool,
    compact_hash_check: bool,
    compact_hash_check_interval: Duration,
    corrupt_check_interval: Duration,
    native_snapshot: bool,
    learners_max: usize,
    auto_join: bool,
    strict_reconfig_check: bool,
    tls: TlsConfig,
    auth_token: TokenSpec,
    auth_token_ttl: Duration,
    bcrypt_cost: u32,
    watch_progress_interval: Duration,
    warning_apply_duration: Duration,
    warning_unary_request_duration: Duration,
    log_level: String,
    log_format: LogFormat,
    log_outputs: Vec<LogOutput>,
    log_rotation: Option<LogRotation>,
    access_log: Option<LogOutput>,
    access_log_one_in: u64,
    tracing: Option<Tracing>,
    value_cache_bytes: usize,
    block_cache_bytes: usize,
    write_buffer_bytes: usize,
} }
const _: fn(&Config) -> Duration = Config::request_timeout;
const _: fn(&Config) -> Quota = Config::quota;
const _: fn(&Config) -> Duration = Config::election_timeout;
const _: fn(&Config) -> i64 = Config::lease_ttl_seconds_min;
const _: fn(&Config) -> PathBuf = Config::wal_path;
const _: fn(&Config) -> PathBuf = Config::store_path;

implements! { Feature: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
fields! { Feature { name: &'static str, stage: &'static str, open: bool } }

implements! { LogFormat: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
variants! { LogFormat { Json, Console } }

implements! { LogOutput: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { LogOutput { Stderr, Stdout, Journal, File(PathBuf) } }

implements! { LogRotation: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { LogRotation { megabytes_max: u64, days_max: u64, backups_max: u64, compress: bool } }

implements! { Note: Clone + Debug + PartialEq + Eq + Display + Send + Sync }
fields! { Note { level: NoteLevel, message: String, field: Option<(&'static str, String)> } }
const _: fn(&Note) = Note::log;

implements! { NoteLevel: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
variants! { NoteLevel { Info, Warn } }

implements! { Parsed: Debug + Send + Sync }
variants! { Parsed { Run { config: Box<Config>, notes: Vec<Note> }, Print(Printout) } }

implements! { Printout: Debug + Display + Send + Sync }
fields! { Printout { stderr: String, stdout: String } }

implements! { RegistryConfig: Clone + PartialEq + Eq + Debug + Send + Sync }
fields! { RegistryConfig {
    endpoints: Vec<String>,
    token: String,
    dial_timeout: Duration,
    request_timeout: Duration,
    keepalive_time: Duration,
    keepalive_timeout: Duration,
    tls: Option<Settings>,
    user: String,
    password: String,
} }

implements! { SrvConfig: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { SrvConfig { domain: String, service: String, resolver: Resolver } }

implements! { TlsConfig: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { TlsConfig {
    client: Settings,
    peer: Settings,
    client_auto: bool,
    peer_auto: bool,
    self_signed_years: u64,
} }

implements! { Tracing: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Tracing {
    address: String,
    service_name: String,
    instance_id: String,
    samples_per_million: u32,
} }

implements! { UsageError: Clone + Debug + PartialEq + Eq + Display + Send + Sync }
fields! { UsageError { message: String, code: u8, hint: Option<String> } }
const _: fn(&UsageError) -> bool = UsageError::goes_to_the_log;
const _: fn(&UsageError) = UsageError::tell;

const _: fn(&str) -> Result<SocketAddr, String> = bind_address;
const _: fn(&'static str) -> clap::Command = describe;
const _: fn(Vec<String>, Vec<(String, String)>) -> Result<Parsed, UsageError> = parse;
const _: fn(&str) -> Result<Vec<String>, String> = parse_urls;
const _: fn(Vec<String>, Vec<(String, String)>) -> (String, u8) = report;

impl<T: Connection> Connection for Mine<T> {
    type Stream = T::Stream;
    fn address(&self) -> Option<SocketAddr> {
        self.0.address()
    }
    fn open(self) -> impl Future<Output = io::Result<(Self::Stream, FarEnd)>> + Send {
        self.0.open()
    }
}

implements! { FarEnd: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { FarEnd { address: Option<SocketAddr>, is_secure: bool, common_name: Option<Arc<str>> } }
const _: fn(Option<SocketAddr>) -> FarEnd = FarEnd::in_clear;

implements! { OpenError: Debug + std::error::Error + Send + Sync }
variants! { OpenError {
    File { path: PathBuf, error: io::Error },
    Thread(io::Error),
    Journal { path: PathBuf, error: io::Error },
} }

const _: fn() = flush_log;
const _: fn(&Config) -> Result<(), OpenError> = start_logging;

implements! { Load: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Load {
    waiters: usize,
    streams: usize,
    watchers: usize,
    unsynced: usize,
    queued_bytes: usize,
    revision: i64,
} }

implements! { Observer: Clone + Debug + Send + Sync }
const _: fn(&Observer) -> Option<Load> = Observer::settle;

implements! { Server: Debug + Send + Sync }
async fn server_start(config: Config) -> anyhow::Result<Server> {
    Server::start(config).await
}
async fn server_start_over<A: Accept<C>, C: Connection>(
    config: Config,
    peers: Vec<Box<dyn Listen>>,
    clients: Vec<A>,
) -> anyhow::Result<Server> {
    Server::start_over(config, peers, clients).await
}
const _: fn(&Server) -> &[SocketAddr] = Server::client_addresses;
const _: fn(&Server) -> &[SocketAddr] = Server::http_addresses;
const _: fn(&Server) -> &[SocketAddr] = Server::metrics_addresses;
const _: fn(&Server) -> Vec<(&'static str, drystone_tls::Expiry)> = Server::certificate_expiries;
const _: fn(&Server) -> Observer = Server::observer;
async fn server_ready(it: &Server) {
    Server::ready(it).await
}
async fn server_removed(it: &Server) {
    Server::removed(it).await
}
async fn server_stop(it: Server) {
    Server::stop(it).await
}

const _: &str = ETCD_VERSION;
const _: fn(Vec<String>) -> ExitCode = run;
const _: fn(Vec<String>) -> ExitCode = check_config;
