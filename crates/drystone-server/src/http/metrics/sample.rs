//! Metrics that are sampled from the server's state for each scrape.

use crate::member::cluster::Cluster;
use crate::member::proposer::Proposer;
use crate::services::Services;
use drystone_admin::findings::{Check, Scope, is_failing, of_member};
use drystone_api::adminpb::{Member, Report};
use drystone_machine::tenancy::Tenancy as _;
use drystone_member::health::Health;
use drystone_metrics::{Registry, metric};
use drystone_observability::metrics::{peers, process};
use std::collections::{BTreeMap, BTreeSet};

/// Updates all sampled metrics. May take milliseconds. Those that need files, which may hang, were set for the report.
pub(super) fn sample(services: &Services, report: Report) {
    let metrics = &services.cluster.metrics;
    let registry = &*metrics.registry;
    member(&services.cluster, registry);
    raft(&services.proposer, registry);
    queues(services, registry);
    keys(&services.cluster, registry);
    cluster(&services.cluster, report, registry);
    #[cfg(feature = "rocksdb")]
    engine(metrics, registry);
    if let Some(transport) = services.cluster.transport.get() {
        for peer in transport.peers() {
            peers::sample(registry, services.cluster.member, &peer);
        }
    }
    process::sample(registry);
}

/// The metrics of quotas on prefixes. They have a registry for each scrape, so that a removed quota leaves no series.
pub(super) fn prefixes(cluster: &Cluster) -> Registry {
    let registry = Registry::new();
    let auth = cluster.auth();
    let tenants = BTreeMap::from_iter(auth.tenants().map(|it| (it.prefix.as_bytes(), &*it.name)));
    for used in cluster.own_keys().into_iter().flat_map(|keys| keys.prefix_uses()) {
        let prefix = drystone_common::text::escape(&used.prefix);
        let labels = [&*prefix, tenants.get(&used.prefix[..]).copied().unwrap_or_default()];
        for (name, bytes) in [
            (metric!("drystone_prefix_quota_bytes"), used.quota_bytes),
            (metric!("drystone_prefix_used_bytes"), used.used_bytes),
            (metric!("drystone_prefix_live_bytes"), used.live_bytes),
        ] {
            #[expect(clippy::cast_precision_loss, reason = "Prometheus has only floats")]
            registry.gauge(name, &labels).set(bytes as f64);
        }
    }
    for tenant in auth.tenants() {
        let rates = cluster.rates_of(tenant);
        for (limit, rate) in [
            ("max-write-rate", &rates.writes),
            ("max-write-rate", &rates.bulk_writes),
            ("max-read-rate", &rates.reads),
        ] {
            let name = metric!("drystone_tenant_delayed_calls_total");
            registry.counter(name, &[&tenant.name, limit]).increment(rate.delayed());
        }
    }
    registry
}

fn level(registry: &Registry, name: &'static str, value: f64) {
    registry.gauge(name, &[]).set(value);
}

fn flag(registry: &Registry, name: &'static str, value: bool) {
    level(registry, name, f64::from(u8::from(value)));
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus has only floats")]
fn number(registry: &Registry, name: &'static str, value: u64) {
    level(registry, name, value as f64);
}

fn size(registry: &Registry, name: &'static str, value: usize) {
    number(registry, name, value as u64);
}

fn member(cluster: &Cluster, registry: &Registry) {
    flag(registry, metric!("etcd_server_has_leader"), cluster.raft.leader().is_some());
    flag(registry, metric!("etcd_server_is_leader"), cluster.raft.is_leader());
    flag(registry, metric!("etcd_server_is_learner"), cluster.applied.is_learner());
    let priority = cluster.applied.priorities().of(cluster.member);
    number(registry, metric!("drystone_leader_priority"), priority.get().into());
    flag(registry, metric!("drystone_quorum_needs_arbiter"), cluster.raft.needs_arbiter());
    #[expect(clippy::cast_precision_loss, reason = "Prometheus has only floats")]
    let quota = cluster.config.quota_backend_bytes as f64;
    level(registry, metric!("etcd_server_quota_backend_bytes"), quota);
    for (name, label) in [
        (metric!("etcd_server_version"), drystone_config::ETCD_VERSION),
        (metric!("etcd_server_go_version"), process::COMPILER),
        (metric!("etcd_server_id"), &*cluster.member.to_string()),
        (metric!("drystone_build_info"), drystone_common::version::get()),
    ] {
        registry.gauge(name, &[label]).set(1.0);
    }
    for feature in &cluster.config.features {
        let labels = [feature.name, feature.stage];
        let open = f64::from(u8::from(feature.open));
        registry.gauge(metric!("etcd_server_feature_enabled"), &labels).set(open);
    }
    flag(registry, metric!("drystone_stopping"), cluster.lifecycle.is_stopping());
    number(
        registry,
        metric!("drystone_feature_level"),
        cluster.membership().feature_level().0.into(),
    );
    flag(registry, metric!("drystone_migration_open"), cluster.is_open_to_etcd());
    let health = cluster.health();
    for state in Health::RUNNING {
        let is_current = f64::from(u8::from(state == health));
        registry.gauge(metric!("drystone_health"), &[state.name()]).set(is_current);
    }
    let unconfirmed_seconds = cluster.unconfirmed_for().as_secs_f64();
    level(registry, metric!("drystone_digest_unconfirmed_seconds"), unconfirmed_seconds);
    let refused = cluster.mismatches().len() as u64;
    number(registry, metric!("drystone_members_of_other_history"), refused);
    flag(registry, metric!("drystone_log_damaged"), cluster.integrity.is_log_damaged());
    let quarantine = cluster.quarantine.get().map_or(0, |quarantine| quarantine.revision);
    flag(registry, metric!("drystone_digest_set_aside"), cluster.quarantine.get().is_some());
    let revision = u64::try_from(quarantine).unwrap_or_default();
    number(registry, metric!("drystone_digest_differing_revision"), revision);
}

fn raft(proposer: &Proposer, registry: &Registry) {
    let cluster = &proposer.cluster;
    // Read `applied` first, so that it is never ahead of `committed`.
    let applied = cluster.applied.index();
    let committed = cluster.raft.committed().max(applied);
    number(registry, metric!("etcd_server_proposals_committed_total"), committed);
    number(registry, metric!("etcd_server_proposals_applied_total"), applied);
    size(registry, metric!("etcd_server_proposals_pending"), proposer.consensus.waiters.len());
    size(registry, metric!("drystone_waiters"), proposer.consensus.waiters.len());
    number(registry, metric!("drystone_apply_lag_entries"), committed - applied);
    number(registry, metric!("drystone_raft_term"), cluster.raft.term());
    number(registry, metric!("drystone_flushed_index"), cluster.durable.flushed());
}

fn queues(services: &Services, registry: &Registry) {
    size(registry, metric!("drystone_inbox_depth"), services.proposer.consensus.waiting());
    size(registry, metric!("drystone_inbox_depth_max"), crate::member::inbox::INBOX_MAX);
    size(registry, metric!("drystone_apply_queue_depth"), services.proposer.consensus.apply.len());
    let usage = services.memory.usage();
    size(registry, metric!("drystone_request_bytes"), usage.calls);
    size(registry, metric!("drystone_client_bytes"), usage.bytes());
    size(registry, metric!("drystone_request_bytes_max"), services.memory.limit());
    size(registry, metric!("drystone_client_bytes_max"), services.memory.limit());
    let (reading, waiting) = services.reader.range_pool.load();
    size(registry, metric!("drystone_lists_reading"), reading);
    size(registry, metric!("drystone_lists_waiting"), waiting);
    size(registry, metric!("drystone_snapshot_downloads"), services.downloads.of_whole_store());
}

fn keys(cluster: &Cluster, registry: &Registry) {
    number(registry, metric!("etcd_debugging_auth_revision"), cluster.auth().revision());
    let (allocated_bytes, in_use_bytes) = cluster.db_bytes();
    number(registry, metric!("etcd_mvcc_db_total_size_in_bytes"), allocated_bytes);
    number(registry, metric!("etcd_mvcc_db_total_size_in_use_in_bytes"), in_use_bytes);
    number(registry, metric!("drystone_live_bytes"), cluster.applied.live_bytes());
    size(registry, metric!("drystone_value_cache_bytes_max"), cluster.config.value_cache_bytes);

    // While a snapshot is installed, the rest keep their last values.
    let Some(reader) = cluster.own_keys() else { return };
    size(registry, metric!("drystone_value_cache_bytes"), reader.cached_bytes());
    let snapshot = reader.snapshot();
    size(registry, metric!("etcd_debugging_mvcc_keys_total"), snapshot.keys());
    for (name, revision) in [
        (metric!("etcd_debugging_mvcc_current_revision"), snapshot.revision()),
        (metric!("etcd_debugging_mvcc_compact_revision"), snapshot.compacted()),
    ] {
        #[expect(clippy::cast_precision_loss, reason = "Prometheus has only floats")]
        level(registry, name, revision as f64);
    }
}

fn cluster(cluster: &Cluster, report: Report, registry: &Registry) {
    let (membership, alarms) = {
        let view = cluster.view();
        (view.membership.clone(), view.alarms.clone())
    };
    let mut shown = cluster.metrics.shown.lock();
    let keep = |name, labels: Vec<String>, now: &mut BTreeSet<(&'static str, Vec<String>)>| {
        registry.gauge(name, &labels.iter().map(String::as_str).collect::<Vec<_>>()).set(1.0);
        now.insert((name, labels));
    };
    let mut now = BTreeSet::new();
    if let Some(version) = drystone_datadir::version::cluster(&membership) {
        keep(
            metric!("etcd_cluster_version"),
            vec![format!("{}.{}", version.major, version.minor)],
            &mut now,
        );
    }
    for (member, alarm) in alarms.list(None) {
        let labels = vec![member.to_string(), alarm.name().to_owned()];
        keep(metric!("etcd_debugging_server_alarms"), labels, &mut now);
    }
    let local = cluster.member.to_string();

    // Alerts tell a healthy member from one that is too old for this metric by its series with 0.
    let finding = metric!("drystone_finding");
    for check in Check::all().filter(|it| it.scope() != Scope::Survey && *it != Check::LinkFailing)
    {
        drop(registry.gauge(finding, &[check.name(), &local]));
    }
    for link in report.details.iter().flat_map(|it| &it.links).filter(|it| is_failing(it)) {
        let labels = vec![Check::LinkFailing.name().to_owned(), format!("{:x}", link.to)];
        keep(finding, labels, &mut now);
    }
    for found in of_member(&Member { report: Some(report), ..Member::default() }) {
        keep(finding, vec![found.check.name().to_owned(), local.clone()], &mut now);
    }

    let mut voters = 0;
    let mut learners = 0;
    for member in membership.members() {
        if member.is_learner {
            learners += 1
        } else {
            voters += 1
        }
        let labels = vec![local.clone(), member.member_id().to_string()];
        keep(metric!("etcd_network_known_peers"), labels, &mut now);
    }
    // Series that no longer apply are set to 0.
    for (name, labels) in shown.difference(&now) {
        registry.gauge(name, &labels.iter().map(String::as_str).collect::<Vec<_>>()).set(0.0);
    }
    *shown = now;
    for (role, count) in [("voter", voters), ("learner", learners)] {
        registry.gauge(metric!("drystone_members"), &[role]).set(f64::from(count));
    }
}

#[cfg(feature = "rocksdb")]
fn engine(metrics: &drystone_observability::metrics::Metrics, registry: &Registry) {
    let Some(engine) = metrics.store.engine() else { return };
    number(registry, metric!("etcd_mvcc_db_open_read_transactions"), engine.views);
    number(registry, metric!("drystone_store_memory_table_bytes"), engine.memory_table_bytes);
    number(registry, metric!("drystone_store_file_bytes"), engine.file_bytes);
    number(registry, metric!("drystone_store_block_cache_bytes"), engine.block_cache_bytes);
    let backlog = engine.compaction_backlog_bytes;
    number(registry, metric!("drystone_store_compaction_backlog_bytes"), backlog);
    number(registry, metric!("drystone_store_compactions_running"), engine.compactions_running);
    number(registry, metric!("drystone_store_flushes_running"), engine.flushes_running);
    let rate = engine.slowed_to_bytes_per_second;
    number(registry, metric!("drystone_store_write_rate_bytes_per_second"), rate);
    flag(registry, metric!("drystone_store_writes_stopped"), engine.writes_stopped);
    number(registry, metric!("drystone_store_background_errors"), engine.background_errors);
}
