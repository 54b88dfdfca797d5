//! The facts about a member's health that it has in memory. [`drystone_admin::findings`] judges them.

use super::Surveyor;
use crate::member::times::Times;
use drystone_api::activitypb::Interval;
use drystone_api::adminpb as pb;
use drystone_metrics::metric;
use drystone_observability::calls::OTHER_CLIENTS;
use std::sync::atomic::Ordering;
use std::time::Duration;

const ELECTIONS_SPAN_MS: u64 = 15 * 60_000;

impl Surveyor {
    pub(super) fn with_health_facts(&self, others: pb::Details) -> pb::Details {
        let cluster = &self.cluster;
        let stalled = *cluster.raft.stalled_ticks.lock();
        let backup = cluster.backup.lock().clone();
        let backup_age = backup.report.lag + cluster.now().saturating_sub(backup.reported_at);
        let recent = &cluster.metrics.calls.recent;
        let holder = self.memory.largest_holder_at_limit();
        let is_mixed = cluster.is_open_to_etcd();
        // The audit log and the migration publish their state only as gauges.
        let gauge = |name| whole(cluster.metrics.registry.value(name));

        pb::Details {
            wal_stalled_ms: ms(cluster.time_of_ticks(stalled.log)),
            apply_stalled_ms: ms(cluster.time_of_ticks(stalled.apply)),
            commit_stalled_ms: ms(cluster.time_of_ticks(stalled.commits)),
            wal_sync_ms: cluster.metrics.log.typical_sync().map_or(0, ms),
            is_left_behind: cluster.is_left_behind(),
            #[cfg(feature = "rocksdb")]
            is_store_stopped: cluster.metrics.store.engine().is_some_and(|it| it.writes_stopped),
            links: cluster.transport.get().map(|it| it.links()).unwrap_or_default(),
            elections: recent.elections_since(Times::now_ms().saturating_sub(ELECTIONS_SPAN_MS)),
            needs_arbiter: cluster.raft.needs_arbiter(),
            memory_holder: holder.map(|(client, bytes)| pb::MemoryHolder {
                client: client.to_string(),
                bytes: bytes as u64,
            }),
            clients: recent.last_ended().map(busiest_clients).unwrap_or_default(),

            is_quarantined: cluster.quarantine.get().is_some(),
            is_wal_corrupted: cluster.integrity.is_log_damaged(),
            unconfirmed_seconds: if is_mixed { 0 } else { cluster.unconfirmed_for().as_secs() },
            has_peers_of_other_lineage: !cluster.mismatches().is_empty(),
            has_differing_peers: gauge(metric!("drystone_migration_differing_members")) > 0,
            is_mixed_without_etcd: is_mixed && cluster.can_finish_migration.load(Ordering::Relaxed),

            backup_age_seconds: cluster.config.backup.as_ref().map(|_| backup_age.as_secs()),
            backup_usual_age_seconds: backup.report.usual_lag.as_secs(),
            backup_error: backup.error,
            backup_gap_age_seconds: age_seconds(backup.report.gap_ms / 1_000),
            backup_image_overdue_seconds: backup.report.base_overdue.as_secs(),
            is_audit_failing: gauge(metric!("drystone_audit_failing")) > 0,
            audit_gap_age_seconds: age_seconds(gauge(metric!("drystone_audit_gap_seconds"))),
            ..others
        }
    }
}

/// Keys stay out, because the monitor privilege does not cover them.
fn busiest_clients(interval: Interval) -> Vec<pb::ClientLoad> {
    let span_ms = interval.end_ms.saturating_sub(interval.start_ms).max(1);
    let known = interval.top_calls.into_iter().filter(|it| it.address != OTHER_CLIENTS);
    Vec::from_iter(known.map(|it| pb::ClientLoad {
        user: it.user,
        host: it.address.trim_end_matches(':').to_owned(),
        method: it.method,
        calls_per_second: whole(1e3 * it.calls) / span_ms,
        bytes_per_second: whole(1e3 * it.bytes) / span_ms,
    }))
}

/// The time since a Unix time. 0 stands for never.
pub(super) fn age_seconds(unix_seconds: u64) -> Option<u64> {
    (unix_seconds > 0).then(|| (Times::now_ms() / 1_000).saturating_sub(unix_seconds))
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[expect(clippy::cast_possible_truncation, reason = "fractions do not matter here")]
fn whole(value: f64) -> u64 {
    value as u64
}
