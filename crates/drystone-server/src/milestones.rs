//! Log lines for the phases of a server from start to shutdown. Messages and fields are etcd's,
//! since tools wait for them and read the configuration from them.

use drystone_auth::TokenSpec;
use drystone_backend::Size;
use drystone_config::{AutoCompaction, Bootstrap, ClusterState, Config};
use drystone_go::format_bytes;
use drystone_go::format_duration;
use drystone_go::format_nanoseconds;
use drystone_machine::Membership;
use drystone_types::{ClusterId, MemberId};
use std::path::Path;

/// Logs the configuration. `initialized` is true if this member has run before.
pub(crate) fn starting(config: &Config, initialized: bool) {
    let shown = |path: &Path| path.display().to_string();
    let wal_dir = config.wal_dir.as_deref().map(shown).unwrap_or_default();
    let clusters = config.initial_cluster.iter();
    let members = clusters.flat_map(|(name, urls)| urls.iter().map(move |url| (name, url)));
    let initial_cluster: Vec<String> = members.map(|(name, url)| format!("{name}={url}")).collect();
    let gates: Vec<String> =
        config.features.iter().map(|gate| format!("{}={}", gate.name, gate.open)).collect();
    let (mode, retention) = compaction(&config.auto_compaction);
    // Discovery makes its secret token that of the cluster.
    let token = match config.bootstrap {
        Bootstrap::Registry(_) => "...",
        Bootstrap::Listed { .. } | Bootstrap::Srv(_) => &config.initial_cluster_token,
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    tracing::info!(
        "etcd-version" = drystone_config::ETCD_VERSION,
        "git-sha" = format!("drystone-{}", drystone_common::version::get()),
        "go-version" = "none",
        "go-os" = std::env::consts::OS,
        "go-arch" = drystone_config::arch(),
        "max-cpu-set" = drystone_go::process::processors(),
        "max-cpu-available" = cores,
        "member-initialized" = initialized,
        name = config.name,
        "data-dir" = shown(&config.data_dir),
        "wal-dir" = wal_dir,
        "wal-dir-dedicated" = wal_dir,
        "member-dir" = shown(&config.data_dir.join("member")),
        "force-new-cluster" = config.force_new_cluster,
        "heartbeat-interval" = format_duration(config.heartbeat_interval),
        "election-timeout" = format_duration(config.election_timeout()),
        "initial-election-tick-advance" = config.initial_election_tick_advance,
        "snapshot-count" = config.snapshot_count,
        "snapshot-catchup-entries" = config.snapshot_catchup_entries,
        "initial-advertise-peer-urls" = ?config.initial_advertise_peer_urls,
        "listen-peer-urls" = ?config.listen_peer_urls,
        "advertise-client-urls" = ?config.advertise_client_urls,
        "listen-client-urls" = ?config.listen_client_urls,
        "listen-metrics-urls" = ?config.listen_metrics_urls,
        "local-address" = "",
        cors = ?config.cors,
        "host-whitelist" = ?config.host_whitelist,
        "initial-cluster" = initial_cluster.join(","),
        "initial-cluster-state" = state(config.initial_cluster_state),
        "initial-cluster-token" = token,
        "quota-backend-bytes" = config.quota_backend_bytes,
        "max-request-bytes" = config.max_request_bytes,
        "max-concurrent-streams" = config.max_concurrent_streams,
        "pre-vote" = true,
        "feature-gates" = gates.join(","),
        "initial-corrupt-check" = config.initial_corrupt_check,
        "corrupt-check-time-interval" = format_duration(config.corrupt_check_interval),
        "compact-check-time-interval" = format_duration(config.compact_hash_check_interval),
        "auto-compaction-mode" = mode,
        "auto-compaction-retention" = retention,
        "auto-compaction-interval" = retention,
        "downgrade-check-interval" = format_duration(config.downgrade_check_interval),
        "max-learners" = config.learners_max,
        "v2-deprecation" = "write-only",
        "starting an etcd server"
    );
    if config.auth_token == TokenSpec::Simple {
        tracing::warn!("simple token is not cryptographically signed");
    }
}

/// Mode and retention as etcd logs them: a number of revisions is shown as nanoseconds.
fn compaction(compaction: &AutoCompaction) -> (&'static str, String) {
    match compaction {
        AutoCompaction::Off => ("periodic", format_duration(std::time::Duration::ZERO)),
        AutoCompaction::Periodic(period) => ("periodic", format_duration(*period)),
        AutoCompaction::Revisions(revisions) => ("revision", format_nanoseconds(*revisions)),
    }
}

fn state(state: ClusterState) -> &'static str {
    match state {
        ClusterState::New => "new",
        ClusterState::Existing => "existing",
    }
}

/// Listeners are about to be bound.
pub(crate) fn configuring_listeners(config: &Config) {
    tracing::info!(
        "listen-peer-urls" = ?config.listen_peer_urls,
        "configuring peer listeners"
    );
    tracing::info!(
        "listen-client-urls" = ?config.listen_client_urls,
        "configuring client listeners"
    );
}

/// What is known of a member when its threads run.
pub(crate) struct Started<'a> {
    pub(crate) config: &'a Config,
    pub(crate) cluster: ClusterId,
    pub(crate) member: MemberId,
    pub(crate) membership: &'a Membership,
    /// The newest applied entry.
    pub(crate) applied: u64,
    pub(crate) store: Size,
}

/// The member was restored or made, and its threads run.
pub(crate) fn started(started: &Started<'_>, initialized: bool) {
    let Started { config, cluster, member, membership, applied, store } = started;
    let verb = if initialized { "restarting" } else { "starting" };
    tracing::info!(
        "local-member-id" = %member,
        "cluster-id" = %cluster,
        "applied-index" = applied,
        "{verb} local member"
    );
    if config.defrag_threshold_bytes > 0 {
        skipping_defragmentation(*store, config.defrag_threshold_bytes);
    }
    let version = drystone_datadir::version::cluster(membership);
    let version = version.map_or("to_be_decided".to_owned(), |version| version.to_string());
    tracing::info!(
        "local-member-id" = %member,
        "local-server-version" = drystone_config::ETCD_VERSION,
        "cluster-id" = %cluster,
        "cluster-version" = version,
        "starting etcd server"
    );
}

/// The store is never defragmented at start; this logs etcd's line for that case.
fn skipping_defragmentation(size: Size, threshold: u64) {
    tracing::info!(
        "current-db-size-bytes" = size.allocated_bytes,
        "current-db-size" = format_bytes(size.allocated_bytes),
        "current-db-size-in-use-bytes" = size.in_use_bytes,
        "current-db-size-in-use" = format_bytes(size.in_use_bytes),
        "bootstrap-defrag-threshold-bytes" = threshold,
        "bootstrap-defrag-threshold" = format_bytes(threshold),
        "Skipping defragmentation"
    );
}

/// All listeners are bound. Clients are served once the member is published to the cluster.
pub(crate) fn serving(config: &Config, member: MemberId) {
    tracing::info!(
        "local-member-id" = %member,
        "initial-advertise-peer-urls" = ?config.initial_advertise_peer_urls,
        "listen-peer-urls" = ?config.listen_peer_urls,
        "advertise-client-urls" = ?config.advertise_client_urls,
        "listen-client-urls" = ?config.listen_client_urls,
        "listen-metrics-urls" = ?config.listen_metrics_urls,
        "now serving peer/client/metrics"
    );
}

/// Shutdown begins (`closing`) or is complete (`closed`).
pub(crate) fn shutdown(config: &Config, state: &str) {
    tracing::info!(
        name = config.name,
        "data-dir" = %config.data_dir.display(),
        "advertise-peer-urls" = ?config.initial_advertise_peer_urls,
        "advertise-client-urls" = ?config.advertise_client_urls,
        "{state} etcd server"
    );
}

/// Why leadership is not transferred at shutdown.
pub(crate) fn keeps_leadership(member: MemberId, leader: Option<MemberId>, alone: bool) {
    let leader = leader.map_or("0".to_owned(), |leader| leader.to_string());
    let why =
        if alone { "for single voting member cluster" } else { "; local server is not leader" };
    let gap = if alone { " " } else { "" };
    tracing::info!(
        "local-member-id" = %member,
        "current-leader-member-id" = leader,
        "skipped leadership transfer{gap}{why}"
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_config::{LogFormat, Settings};
    use drystone_go::format_bytes;
    use drystone_logging::testing::logged;

    /// The line that etcd 3.7.1 writes for these sizes.
    #[test]
    fn the_start_logs_that_nothing_is_defragmented() {
        let size = Size { allocated_bytes: 20_480, in_use_bytes: 16_384 };
        let lines = logged(LogFormat::Json, || skipping_defragmentation(size, 1_000 << 20));
        let line: serde_json::Value = serde_json::from_str(&lines[0]).unwrap();
        for (key, value) in [
            ("msg", serde_json::json!("Skipping defragmentation")),
            ("current-db-size-bytes", 20_480.into()),
            ("current-db-size", "20 kB".into()),
            ("current-db-size-in-use-bytes", 16_384.into()),
            ("current-db-size-in-use", "16 kB".into()),
            ("bootstrap-defrag-threshold-bytes", 1_048_576_000.into()),
            ("bootstrap-defrag-threshold", "1.0 GB".into()),
        ] {
            assert_eq!(line[key], value, "{key} in {line}");
        }
        assert_eq!(
            (format_bytes(0), format_bytes(9), format_bytes(999)),
            ("0 B".into(), "9 B".into(), "999 B".into())
        );
    }

    #[test]
    fn the_discovery_token_is_not_logged_as_that_of_the_cluster() {
        let args = ["--discovery-endpoints=http://127.0.0.1:1", "--discovery-token=s3cret"];
        let mut config = Settings::parse(args, []).unwrap().into_config();
        config.initial_cluster_token = "s3cret".to_owned();
        let lines = logged(LogFormat::Json, || starting(&config, false)).concat();
        assert!(lines.contains(r#""initial-cluster-token":"...""#), "{lines}");
        assert!(!lines.contains("s3cret"), "{lines}");
    }

    #[test]
    fn the_first_line_holds_the_configuration_and_no_secret() {
        let args = [
            "--name=a",
            "--data-dir=/tmp/a",
            "--initial-advertise-peer-urls=http://127.0.0.1:1,http://127.0.0.1:2",
            "--initial-cluster=b=http://127.0.0.1:3,a=http://127.0.0.1:1,a=http://127.0.0.1:2",
            "--auto-compaction-mode=revision",
            "--auto-compaction-retention=1000",
            "--snapshot-catchup-entries=77",
        ];
        let config = Settings::parse(args, []).unwrap().into_config();
        let lines = logged(LogFormat::Json, || starting(&config, true));
        let line: serde_json::Value = serde_json::from_str(&lines[0]).unwrap();
        for (key, value) in [
            ("msg", serde_json::json!("starting an etcd server")),
            ("etcd-version", drystone_config::ETCD_VERSION.into()),
            ("member-initialized", true.into()),
            ("name", "a".into()),
            ("data-dir", "/tmp/a".into()),
            ("member-dir", "/tmp/a/member".into()),
            ("heartbeat-interval", "100ms".into()),
            ("election-timeout", "1s".into()),
            ("snapshot-count", 10_000.into()),
            ("snapshot-catchup-entries", 77.into()),
            ("listen-client-urls", serde_json::json!(["http://localhost:2379"])),
            (
                "initial-cluster",
                "a=http://127.0.0.1:1,a=http://127.0.0.1:2,b=http://127.0.0.1:3".into(),
            ),
            ("initial-cluster-state", "new".into()),
            ("auto-compaction-mode", "revision".into()),
            ("auto-compaction-retention", "1µs".into()),
            ("v2-deprecation", "write-only".into()),
        ] {
            assert_eq!(line[key], value, "{key} in {line}");
        }
        let warned: serde_json::Value = serde_json::from_str(&lines[1]).unwrap();
        assert_eq!(warned["msg"], "simple token is not cryptographically signed");
    }
}
