//! From a command line and environment variables to checked [`Settings`].

use super::args::{self, Request};
use super::flags::variable;
use super::gates::{COMPACT_HASH_CHECK, INITIAL_CORRUPT_CHECK};
use super::note::Note;
use super::numbers::parse_duration;
use super::settings::Settings;
use super::urls::{default_host, parts};
use super::usage::UsageError;
use super::values::Values;
use super::{AuditConfig, AutoCompaction, ClusterState, Config, RepairConfig, log};
use super::{bootstrap, checks, config_file, environment, help};
use drystone_types::auth::{COST_MAX, COST_MIN, TokenSpec};
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// Default cost of the bcrypt hash, as in etcd.
const BCRYPT_COST_DEFAULT: u32 = 10;
const AUTH_TOKEN_HINT: &str = "--auth-token takes simple, without options, or \
                               jwt,sign-method=METHOD,pub-key=FILE,priv-key=FILE,ttl=DURATION";
/// Default quota: two GiB.
const QUOTA_BYTES_DEFAULT: i64 = 2 * 1024 * 1024 * 1024;
/// Threshold for slow unary requests if the flag is 0, as in etcd.
const WARNING_UNARY_REQUEST_DEFAULT: Duration = Duration::from_millis(300);
/// Minimum interval of progress notifications, as in etcd.
const PROGRESS_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// Minimum read and write timeout on peer connections, as in etcd: an idle stream carries a
/// heartbeat every third of it.
const RAFT_TIMEOUT_MIN: Duration = Duration::from_secs(5);

/// The output of `--help` or `--version`.
#[derive(Debug)]
pub struct Printout {
    /// The part for stderr, printed first: the usage, as Go prints it.
    pub stderr: String,
    /// The part for stdout.
    pub stdout: String,
}

impl fmt::Display for Printout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.stderr, self.stdout)
    }
}

/// What a command line requests.
#[derive(Debug)]
pub enum Invocation {
    /// Start a server.
    Run(Box<Settings>),
    /// Print this and exit with code 0.
    Print(Printout),
}

impl Settings {
    /// Reads a command line (without the program's name) and the environment, for a server inside another program.
    ///
    /// The syntax is that of Go's `flag` package: `-f v`, `--f v`, `-f=v` and `--f=v` are the same, and
    /// the value of a boolean is never a separate argument. The variable `ETCD_A_B` sets the flag
    /// `--a-b`; setting both is an error. Pass `[]` as the environment to ignore variables.
    ///
    /// # Errors
    /// [`UsageError`] names the flag or variable, its value, and valid values. `--help` and `--version` are errors too.
    pub fn parse(
        arguments: impl IntoIterator<Item = impl Into<String>>,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, UsageError> {
        match read(arguments.into_iter().map(Into::into), environment, Mode::Embedded)? {
            Invocation::Run(settings) => Ok(*settings),
            Invocation::Print(_) => {
                Err(UsageError::config("--help and --version do not start a server; remove them"))
            }
        }
    }
}

/// Reads the settings of a server that has its process to itself.
///
/// # Errors
/// [`UsageError`] names the flag or variable, its value, and valid values.
pub fn parse_process(
    arguments: impl IntoIterator<Item = String>,
    environment: impl IntoIterator<Item = (String, String)>,
) -> Result<Invocation, UsageError> {
    read(arguments, environment, Mode::Process)
}

/// Whether a server has its process to itself.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Process,
    Embedded,
}

fn read(
    arguments: impl IntoIterator<Item = String>,
    environment: impl IntoIterator<Item = (String, String)>,
    mode: Mode,
) -> Result<Invocation, UsageError> {
    let print =
        |stderr: &str, stdout| Invocation::Print(Printout { stderr: stderr.into(), stdout });
    let mut notes = Vec::new();
    let gathered = gather(arguments, &environment.into_iter().collect(), &mut notes);

    let invocation = gathered.and_then(|request| match request {
        Request::Help => Ok(print(help::USAGE, help::flags())),
        Request::Version => Ok(print("", help::version())),
        Request::Run(values) => {
            let config = build(&values, &mut notes)?;
            if mode == Mode::Embedded {
                checks::note_embedded(&values, &mut notes);
            }
            Ok(Invocation::Run(Box::new(Settings { config, notes: notes.clone() })))
        }
    });
    invocation.map_err(|error| error.after(notes))
}

/// Reads the command line and, to start a server, gathers the settings: from the configuration file
/// alone if one is named, otherwise from flags, variables and defaults, in this order.
pub(super) fn gather(
    arguments: impl IntoIterator<Item = String>,
    environment: &BTreeMap<String, String>,
    notes: &mut Vec<Note>,
) -> Result<Request, UsageError> {
    let mut values = match args::read(arguments)? {
        Request::Run(values) => values,
        other => return Ok(other),
    };
    environment::check_arch(help::arch(), environment)?;
    let named = values.text("config-file");
    let variable = environment.get(&variable("config-file")).map_or("", String::as_str);
    let path = if named.is_empty() { variable } else { named };
    if path.is_empty() {
        environment::merge(&mut values, environment, notes)?;
        crate::settings_dir::merge(&mut values, notes)?;
    } else {
        values = config_file::read(path, &values, environment, notes)?;
    }
    environment::refuse_misspelled(environment, &values)?;
    Ok(Request::Run(values))
}

/// Builds the configuration from the settings.
///
/// # Errors
/// The first invalid setting. If the error goes away without variables and keys of old names, which
/// etcd 3.7 ignores, they are ignored with a warning.
pub(super) fn build(values: &Values, notes: &mut Vec<Note>) -> Result<Config, UsageError> {
    let error = match config(values, notes) {
        Ok(config) => return Ok(config),
        Err(error) => error,
    };
    let (kept, old) = values.without_old();
    if old.is_empty() {
        return Err(error);
    }
    let config = config(&kept, notes)?;
    let message = format!(
        "ignored the deprecated settings {} because they make the configuration invalid: {}",
        old.join(", "),
        error.message
    );
    notes.push(Note::warn(message));
    Ok(config)
}

fn config(values: &Values, notes: &mut Vec<Note>) -> Result<Config, UsageError> {
    let leader_priority = values.text("leader-priority");
    let leader_priority = leader_priority.parse().map_err(|error| {
        UsageError::config(format!("invalid --leader-priority {leader_priority:?}: {error}"))
    })?;
    let join = super::join::join(values)?;
    let name = values.text("name").to_owned();
    let gates = checks::gates(values, notes)?;
    checks::check(values, &gates, notes)?;

    let heartbeat = values.uint("heartbeat-interval").max(1);
    let election = values.uint("election-timeout");
    let peer_urls = advertised(values, "initial-advertise-peer-urls", "listen-peer-urls", notes);
    let data_dir = data_dir(values, &name, notes);
    let path = |flag| Some(values.text(flag)).filter(|path| !path.is_empty());
    let interval = progress_interval(values, notes);
    let (bootstrap, initial_cluster) = bootstrap::bootstrap(values, &name, &peer_urls)?;

    Ok(Config {
        bootstrap,
        initial_cluster,
        name,
        data_dir,
        wal_dir: path("wal-dir").map(PathBuf::from),
        listen_peer_urls: values.urls("listen-peer-urls"),
        listen_client_urls: values.urls("listen-client-urls"),
        listen_client_http_urls: values.urls("listen-client-http-urls"),
        listen_metrics_urls: values.urls("listen-metrics-urls"),
        cors: values.list("cors"),
        host_whitelist: values.list("host-whitelist"),
        grpc_gateway: values.bool("enable-grpc-gateway"),
        grpc_web: values.bool("drystone-grpc-web"),
        pprof: values.bool("enable-pprof") || values.text("log-level") == "debug",
        advertise_client_urls: advertised(
            values,
            "advertise-client-urls",
            "listen-client-urls",
            notes,
        ),
        initial_advertise_peer_urls: peer_urls,
        raft_read_timeout: raft_timeout(values, "raft-read-timeout", notes),
        raft_write_timeout: raft_timeout(values, "raft-write-timeout", notes),
        reuse_port: values.bool("socket-reuse-port"),
        lock_memory: values.bool("memory-mlock"),
        initial_cluster_state: match values.text("initial-cluster-state") {
            "existing" => ClusterState::Existing,
            _ => ClusterState::New,
        },
        initial_cluster_token: values.text("initial-cluster-token").to_owned(),
        heartbeat_interval: Duration::from_millis(heartbeat),
        election_ticks: usize::try_from(election / heartbeat).unwrap_or(usize::MAX),
        initial_election_tick_advance: values.bool("initial-election-tick-advance"),
        snapshot_count: non_zero(values.uint("snapshot-count"), 10_000),
        snapshot_catchup_entries: non_zero(values.uint("snapshot-catchup-entries"), 5_000),
        defrag_threshold_bytes: values
            .uint("bootstrap-defrag-threshold-megabytes")
            .saturating_mul(1 << 20),
        quota_backend_bytes: non_zero(values.int("quota-backend-bytes"), QUOTA_BYTES_DEFAULT),
        quota_warning_percent: u8::try_from(values.uint("quota-warning-percent")).unwrap_or(100),
        max_txn_ops: values.size("max-txn-ops"),
        max_request_bytes: values.size("max-request-bytes"),
        max_concurrent_streams: u32::try_from(values.uint("max-concurrent-streams"))
            .unwrap_or(u32::MAX),
        connections_per_address_max: values.size("drystone-max-connections-per-address"),
        connections_per_second_per_address: u32::try_from(
            values.uint("drystone-connections-per-second-per-address"),
        )
        .unwrap_or(u32::MAX),
        grpc_keepalive_interval: values.duration("grpc-keepalive-interval"),
        grpc_keepalive_timeout: values.duration("grpc-keepalive-timeout"),
        compaction_batch_revisions: usize::try_from(values.int("compaction-batch-limit"))
            .ok()
            .filter(|limit| *limit > 0)
            .unwrap_or(1_000),
        compaction_sleep: match values.duration("compaction-sleep-interval") {
            Duration::ZERO => Duration::from_millis(10),
            sleep => sleep,
        },
        auto_compaction: auto_compaction(values, notes)?,
        force_new_cluster: values.bool("force-new-cluster"),
        downgrade_check_interval: values.duration("downgrade-check-time"),
        metrics_extensive: values.text("metrics") == "extensive",
        features: gates.features(),
        initial_corrupt_check: gates.is_open(INITIAL_CORRUPT_CHECK),
        compact_hash_check: gates.is_open(COMPACT_HASH_CHECK),
        compact_hash_check_interval: values.duration("compact-hash-check-time"),
        corrupt_check_interval: values.duration("corrupt-check-time"),
        backup: super::backup::backup(values),
        native_snapshot: values.bool("native-snapshot"),
        learners_max: usize::try_from(values.int("max-learners")).unwrap_or(1),
        auto_join: values.bool("auto-join"),
        strict_reconfig_check: values.bool("strict-reconfig-check"),
        tls: super::tls::tls(values)?,
        auth_token: TokenSpec::parse(values.text("auth-token"), parse_duration).map_err(
            |error| UsageError::config(error.to_string()).with_hint(AUTH_TOKEN_HINT.to_owned()),
        )?,
        auth_token_ttl: Duration::from_secs(values.uint("auth-token-ttl")),
        bcrypt_cost: bcrypt_cost(values, notes)?,
        watch_progress_interval: interval,
        warning_apply_duration: values.duration("warning-apply-duration"),
        warning_unary_request_duration: match values.duration("warning-unary-request-duration") {
            Duration::ZERO => WARNING_UNARY_REQUEST_DEFAULT,
            duration => duration,
        },
        log_level: values.text("log-level").to_owned(),
        log_format: log::format(values),
        log_outputs: log::outputs(values),
        log_rotation: log::rotation(values)?,
        access_log: log::access(values),
        access_log_one_in: values.uint("drystone-access-log-one-in").max(1),
        tracing: super::spans::tracing(values),
        value_cache_bytes: values.memory("value-cache-bytes"),
        block_cache_bytes: values.memory("block-cache-bytes"),
        write_buffer_bytes: values.memory("write-buffer-bytes"),
        repair: RepairConfig {
            is_automatic: values.bool("auto-repair"),
            scan_interval: values.duration("damage-scan-interval"),
        },
        audit: path("audit-log-path").map(|path| AuditConfig {
            path: path.into(),
            file_bytes_max: values.uint("audit-log-maxsize").saturating_mul(1 << 20),
            backups_max: values.uint("audit-log-maxbackup"),
        }),
        leader_priority,
        unsafe_no_fsync: values.bool("unsafe-no-fsync"),
        join,
        initial_auth_file: path("initial-auth-file").map(str::to_owned),
        has_settings_dir: path("settings-dir").is_some(),
    })
}

fn data_dir(values: &Values, name: &str, notes: &mut Vec<Note>) -> PathBuf {
    match values.text("data-dir") {
        "" => {
            let dir = format!("{name}.etcd");
            let message = "'data-dir' was empty; using default";
            notes.push(Note::warn(message).with("data-dir", dir.as_str()));
            PathBuf::from(dir)
        }
        dir => PathBuf::from(dir),
    }
}

fn progress_interval(values: &Values, notes: &mut Vec<Note>) -> Duration {
    match values.duration("watch-progress-notify-interval") {
        Duration::ZERO => Duration::from_secs(600),
        short if short < PROGRESS_INTERVAL_MIN => {
            notes.push(Note::warn("--watch-progress-notify-interval raised to 100ms"));
            PROGRESS_INTERVAL_MIN
        }
        interval => interval,
    }
}

/// A timeout on peer connections, raised to the minimum, as in etcd.
fn raft_timeout(values: &Values, name: &str, notes: &mut Vec<Note>) -> Duration {
    let given = values.duration(name);
    if given < RAFT_TIMEOUT_MIN {
        notes.push(Note::info(format!("{name} increased to minimum value: 5s")));
    }
    given.max(RAFT_TIMEOUT_MIN)
}

/// As in etcd, a cost below the minimum is replaced by the default, which protects more.
fn bcrypt_cost(values: &Values, notes: &mut Vec<Note>) -> Result<u32, UsageError> {
    let given = values.uint("bcrypt-cost");
    let invalid = format!("--bcrypt-cost={given} is not between 4 and 31");
    match u32::try_from(given) {
        Ok(cost @ COST_MIN..=COST_MAX) => Ok(cost),
        Ok(..COST_MIN) => {
            notes.push(Note::warn(format!("{invalid}; using 10")));
            Ok(BCRYPT_COST_DEFAULT)
        }
        _ => Err(UsageError::config(format!("{invalid}; each step doubles the work, so try 12"))),
    }
}

fn non_zero<T: Default + PartialEq>(value: T, default: T) -> T {
    if value == T::default() { default } else { value }
}

/// etcd's rule: a plain number means hours in periodic mode and revisions in revision mode, and
/// anything else is a duration. In revision mode etcd reads a duration as its number of
/// nanoseconds, which is never intended: it is accepted, as in etcd, with a warning.
fn auto_compaction(values: &Values, notes: &mut Vec<Note>) -> Result<AutoCompaction, UsageError> {
    let retention = values.text("auto-compaction-retention");
    let number = retention.parse::<i64>().ok().and_then(|number| u64::try_from(number).ok());
    let number = number.or_else(|| drystone_go::read::with_exponent(retention));
    let duration = || {
        let nanoseconds = drystone_go::read::nanoseconds(retention).map_err(|reason| {
            UsageError::config(format!("error parsing CompactionRetention: {reason}"))
                .with_hint("specify a number, or a duration such as 8h or 30m".to_owned())
        })?;
        u64::try_from(nanoseconds).map(Duration::from_nanos).map_err(|_| {
            UsageError::config("error parsing CompactionRetention: the value must not be negative")
        })
    };
    match values.text("auto-compaction-mode") {
        "revision" => {
            let revisions = match number {
                Some(revisions) => i64::try_from(revisions).unwrap_or(i64::MAX),
                None => {
                    let revisions = i64::try_from(duration()?.as_nanos()).unwrap_or(i64::MAX);
                    notes.push(Note::warn(format!(
                        "--auto-compaction-retention={retention} keeps {revisions} revisions; \
                         in revision mode, specify a number of revisions, not a duration"
                    )));
                    revisions
                }
            };
            Ok(match revisions {
                0 => AutoCompaction::Off,
                revisions => AutoCompaction::Revisions(revisions),
            })
        }
        // `checks` has refused all other modes.
        _ => {
            let period = match number {
                Some(hours) => Duration::from_secs(hours.saturating_mul(3_600)),
                None => duration()?,
            };
            Ok(if period.is_zero() {
                AutoCompaction::Off
            } else {
                AutoCompaction::Periodic(period)
            })
        }
    }
}

/// The URLs to advertise. If the flag is not set and the member listens on `0.0.0.0`, the address
/// of the default route replaces `localhost`, as in etcd.
fn advertised(
    values: &Values,
    advertise: &str,
    listen: &str,
    notes: &mut Vec<Note>,
) -> Vec<String> {
    let urls = values.urls(advertise);
    let listened = values.urls(listen);
    let open =
        listened.first().and_then(|url| parts(url)).filter(|(_, host, _)| *host == "0.0.0.0");
    let (Some((_, _, port)), false) = (open, values.is_set(advertise)) else { return urls };
    let Some(host) = default_host() else {
        notes.push(Note::info("failed to detect default host"));
        return urls;
    };
    notes.push(Note::info("detected default host for advertise").with("host", host.to_string()));
    let scheme = urls.first().and_then(|url| parts(url)).map_or("http", |(scheme, _, _)| scheme);
    vec![format!("{scheme}://{host}:{port}")]
}

#[cfg(test)]
mod tests;
