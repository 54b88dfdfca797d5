//! Metrics of the apply thread, recorded for each batch.

use super::kinds::{ByKind, Kind};
use drystone_api::raw;
use drystone_api::raw::response_op::Response;
use drystone_machine::{Answer, Outcome};
use drystone_metrics::{Counter, Gauge, Histogram, Registry, metric};
use drystone_types::{Entry, EntryKind, EventKind, LogIndex, RevisionEvents};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Handles of the apply thread.
#[derive(Debug)]
pub struct ApplyMetrics {
    seconds: ByKind,
    batch_seconds: Histogram,
    entries: Counter,
    slow: Counter,
    ranges: Counter,
    puts: Counter,
    deletes: Counter,
    txns: Counter,
    put_bytes: Gauge,
    leases_granted: Counter,
    leases_revoked: Counter,
    leases_expired: Counter,
    lease_seconds: Histogram,
    compaction_applied: Histogram,
    compaction_step: Histogram,
    compaction: Histogram,
    compacted_at: Gauge,
}

/// An applied batch.
#[derive(Debug)]
pub struct Batch<'a> {
    pub entries: &'a [Entry],
    /// The newest entry that had been applied before.
    pub before: LogIndex,
    pub outcomes: &'a [Outcome],
    /// One for each outcome.
    pub kinds: &'a [Kind],
    pub events: &'a [RevisionEvents],
    pub took: Duration,
    /// Slower batches are counted as slow.
    pub expected: Duration,
    pub is_leader: bool,
}

impl ApplyMetrics {
    pub(super) fn new(registry: &Arc<Registry>) -> Self {
        let counter = |name| registry.counter(name, &[]);
        let histogram = |name| registry.histogram(name, &[]);
        Self {
            seconds: ByKind::new(registry, |registry, kind, success| {
                let labels = ["v3", kind, success];
                registry.histogram(metric!("etcd_server_apply_duration_seconds"), &labels)
            }),
            batch_seconds: histogram(metric!("drystone_apply_batch_duration_seconds")),
            entries: counter(metric!("drystone_apply_entries_total")),
            slow: counter(metric!("etcd_server_slow_apply_total")),
            ranges: counter(metric!("etcd_mvcc_range_total")),
            puts: counter(metric!("etcd_mvcc_put_total")),
            deletes: counter(metric!("etcd_mvcc_delete_total")),
            txns: counter(metric!("etcd_mvcc_txn_total")),
            put_bytes: registry.gauge(metric!("etcd_debugging_mvcc_total_put_size_in_bytes"), &[]),
            leases_granted: counter(metric!("etcd_debugging_lease_granted_total")),
            leases_revoked: counter(metric!("etcd_debugging_lease_revoked_total")),
            leases_expired: counter(metric!("etcd_debugging_server_lease_expired_total")),
            lease_seconds: histogram(metric!("etcd_debugging_lease_ttl_total")),
            compaction_applied: histogram(metric!(
                "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds"
            )),
            compaction_step: histogram(metric!(
                "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds"
            )),
            compaction: histogram(metric!(
                "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds"
            )),
            compacted_at: registry.gauge(metric!("etcd_debugging_mvcc_db_compaction_last"), &[]),
        }
    }

    /// Records a batch. Its time is divided equally among its entries.
    pub fn applied(&self, batch: &Batch<'_>) {
        let entries = batch.entries.iter().filter(|entry| entry.index > batch.before);
        let number = entries.clone().count();
        if number == 0 {
            return;
        }
        self.batch_seconds.record(batch.took);
        self.entries.increment(number as u64);
        if crate::slow::apply(entries.clone(), batch.took, batch.expected) {
            self.slow.increment(1);
        }
        let share = batch.took / u32::try_from(number).unwrap_or(u32::MAX);
        // A new leader's first entry is empty and has no outcome. All others have one.
        let answered =
            entries.filter(|entry| entry.kind != EntryKind::Normal || !entry.data.is_empty());
        debug_assert_eq!(batch.kinds.len(), batch.outcomes.len());
        for ((entry, outcome), kind) in answered.zip(batch.outcomes).zip(batch.kinds) {
            if entry.kind == EntryKind::Normal {
                self.outcome(kind, outcome, share, batch.is_leader);
            }
        }
        let puts = batch.events.iter().flat_map(|revision| &revision.events);
        let puts = puts.filter(|event| event.kind == EventKind::Put);
        #[expect(clippy::cast_precision_loss, reason = "a gauge is a float")]
        self.put_bytes.increment(puts.map(|event| event.kv.len()).sum::<usize>() as f64);
    }

    fn outcome(&self, kind: Kind, outcome: &Outcome, share: Duration, is_leader: bool) {
        self.seconds.of(kind, outcome.answer.is_ok()).record(share);
        let Ok(answer) = &outcome.answer else { return };
        match answer {
            Answer::Put(_) => self.puts.increment(1),
            Answer::DeleteRange(_) => self.deletes.increment(1),
            Answer::Range(_) => self.ranges.increment(1),
            Answer::Txn(response) => self.txn(response),
            Answer::LeaseGrant(response) => {
                self.leases_granted.increment(1);
                #[expect(clippy::cast_precision_loss, reason = "seconds")]
                self.lease_seconds.record(response.ttl as f64);
            }
            Answer::LeaseRevoke(_) => {
                self.leases_revoked.increment(1);
                // Expired leases are revoked by the leader, not by a request.
                if is_leader && outcome.request == 0 {
                    self.leases_expired.increment(1);
                }
            }
            Answer::Compaction(_) => self.compaction_applied.record(millis(share)),
            _ => {}
        }
    }

    fn txn(&self, response: &raw::TxnResponse) {
        let mut counts = [0; 3];
        count(response, &mut counts);
        let [ranges, puts, deletes] = counts;
        self.ranges.increment(ranges);
        self.puts.increment(puts);
        self.deletes.increment(deletes);
        if ranges + puts + deletes > 1 {
            self.txns.increment(1);
        }
    }

    /// Records a read-only transaction, which does not enter the log.
    pub fn read_only_txn(&self, response: &raw::TxnResponse) {
        self.txn(response);
    }

    /// Counts a range read.
    pub fn range(&self) {
        self.ranges.increment(1);
    }

    /// Records one step of a compaction that began at `began`. `last` is set for its last step.
    pub fn swept(&self, step: Duration, began: Instant, last: bool) {
        self.compaction_step.record(millis(step));
        if last {
            self.compaction.record(millis(began.elapsed()));
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            self.compacted_at.set(now.as_secs_f64().floor());
        }
    }
}

/// Counts the reads, puts and deletes of a transaction, including nested ones.
fn count(response: &raw::TxnResponse, counts: &mut [u64; 3]) {
    for op in &response.responses {
        match &op.response {
            Some(Response::ResponseRange(_)) => counts[0] += 1,
            Some(Response::ResponsePut(_)) => counts[1] += 1,
            Some(Response::ResponseDeleteRange(_)) => counts[2] += 1,
            Some(Response::ResponseTxn(nested)) => count(nested, counts),
            None => {}
        }
    }
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1_000.0
}
