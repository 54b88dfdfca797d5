//! Metrics of proposals and reads.

use super::kinds::{ByKind, Kind};
use drystone_api::errors::EtcdError;
use drystone_machine::Answer;
use drystone_metrics::{Counter, Histogram, Registry, metric};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Reads that wait longer for the leader's confirmation are counted as slow. After the same time
/// the confirmation is repeated.
const SLOW_READ: Duration = Duration::from_millis(500);

/// Handles of the services.
#[derive(Debug)]
pub struct RequestMetrics {
    seconds: ByKind,
    failed: Counter,
    reads_failed: Counter,
    reads_slow: Counter,
    range_well: Histogram,
    range_failed: Histogram,
    for_quota: Counter,
    for_queues: Counter,
}

impl RequestMetrics {
    pub(super) fn new(registry: &Arc<Registry>) -> Self {
        let counter = |name| registry.counter(name, &[]);
        let range =
            |success| registry.histogram(metric!("etcd_server_range_duration_seconds"), &[success]);
        let refused = |reason| registry.counter(metric!("drystone_refused_total"), &[reason]);
        Self {
            seconds: ByKind::new(registry, |registry, kind, success| {
                registry
                    .histogram(metric!("etcd_server_request_duration_seconds"), &[kind, success])
            }),
            failed: counter(metric!("etcd_server_proposals_failed_total")),
            reads_failed: counter(metric!("etcd_server_read_indexes_failed_total")),
            reads_slow: counter(metric!("etcd_server_slow_read_indexes_total")),
            range_well: range("true"),
            range_failed: range("false"),
            for_quota: refused("quota"),
            for_queues: refused("queues"),
        }
    }

    /// Records a request of this kind.
    pub fn answered(&self, kind: Kind, success: bool, began: Instant) {
        self.seconds.of(kind, success).record(began.elapsed());
    }

    /// Records a proposal of this kind.
    pub fn proposed(&self, kind: Kind, outcome: &Result<Answer, EtcdError>, began: Instant) {
        self.answered(kind, outcome.is_ok(), began);
        match outcome {
            Err(EtcdError::NoSpace) => self.for_quota.increment(1),
            Err(EtcdError::Busy) => self.for_queues.increment(1),
            Err(
                EtcdError::Timeout
                | EtcdError::TimeoutDueToLeaderFail
                | EtcdError::TimeoutDueToConnectionLost
                | EtcdError::ContextDeadlineExceeded
                | EtcdError::ProposalDropped
                | EtcdError::Stopped,
            ) => self.failed.increment(1),
            // An error of the applied command is not a failed proposal.
            Ok(_) | Err(_) => {}
        }
    }

    /// Records a linearizable read that waited for its confirmation since `began`.
    pub fn read_confirmed(&self, outcome: Result<(), EtcdError>, began: Instant) {
        match outcome {
            Ok(()) => {}
            Err(EtcdError::Busy) => self.for_queues.increment(1),
            Err(_) => self.reads_failed.increment(1),
        }
        if began.elapsed() > SLOW_READ {
            self.reads_slow.increment(1);
        }
    }

    /// Records a read of the store that began at `began`.
    pub fn range_read(&self, success: bool, began: Instant) {
        let histogram = if success { &self.range_well } else { &self.range_failed };
        histogram.record(began.elapsed());
    }
}
