//! The server's metrics: its registry, and the handles of all counters.
//!
//! Handles are created at start, so that counting needs no lookup. Metrics that follow from the
//! server's state are sampled for each scrape (the server's `http/metrics/sample.rs`).

mod apply;
mod grpc;
mod kinds;
mod log_disk;
pub mod peers;
mod probes;
pub mod process;
mod recent;
mod requests;
mod store;
mod watches;

pub use apply::Batch;
pub(crate) use grpc::shows_latency;
pub(crate) use grpc::{CANCELED, CODES, Series};
pub use grpc::{CallCounters, Calls, UNKNOWN};
pub use kinds::Kind;
pub use log_disk::LogDisk;
pub use recent::INTERVAL_MS;
pub use store::{MeasuredStore, StoreMetrics};
pub use watches::{PendingResponses, Sent};

use apply::ApplyMetrics;
use drystone_metrics::{Counter, Gauge, Histogram, Registry, metric};
use log_disk::LogMetrics;
use parking_lot::Mutex;
use probes::ProbeMetrics;
use requests::RequestMetrics;
use std::collections::BTreeSet;
use std::sync::Arc;
use watches::WatchMetrics;

/// The metrics of one server.
#[derive(Debug)]
pub struct Metrics {
    pub registry: Arc<Registry>,
    pub apply: ApplyMetrics,
    pub calls: Arc<Calls>,
    pub log: LogMetrics,
    pub probes: ProbeMetrics,
    pub requests: RequestMetrics,
    pub store: StoreMetrics,
    pub watches: WatchMetrics,
    pub leader_changes: Counter,
    pub late_ticks: Counter,
    pub installing: Gauge,
    pub leases_renewed: Counter,
    pub promoted: Counter,
    hash: Histogram,
    hash_kv: Histogram,
    pub scrapes: Scrapes,
    /// Series that were set to 1 for a current state. They are set to 0 when it ends.
    pub shown: Mutex<BTreeSet<(&'static str, Vec<String>)>>,
}

/// Metrics about scrapes.
#[derive(Debug)]
pub struct Scrapes {
    pub in_flight: Gauge,
    pub answered: Counter,
    pub failed: Counter,
    pub seconds: Gauge,
}

impl Metrics {
    /// Registers metrics with value 0 in an empty registry. With `extensive` there are histograms of calls too.
    pub fn new(registry: Registry, extensive: bool) -> Arc<Self> {
        let registry = Arc::new(registry);
        let scrapes = Scrapes {
            in_flight: registry.gauge(metric!("promhttp_metric_handler_requests_in_flight"), &[]),
            answered: registry.counter(metric!("promhttp_metric_handler_requests_total"), &["200"]),
            failed: registry.counter(metric!("promhttp_metric_handler_requests_total"), &["500"]),
            seconds: registry
                .counted_elsewhere(metric!("drystone_scrape_sampling_seconds_total"), &[]),
        };
        let _ = registry.counter(metric!("promhttp_metric_handler_requests_total"), &["503"]);
        register_idle(&registry);
        let calls = Calls::new(&registry, extensive);
        Arc::new(Self {
            apply: ApplyMetrics::new(&registry),
            log: LogMetrics::new(&registry, calls.recent.clone()),
            calls,
            probes: ProbeMetrics::new(&registry),
            requests: RequestMetrics::new(&registry),
            store: StoreMetrics::new(&registry),
            watches: WatchMetrics::new(&registry),
            leader_changes: registry.counter(metric!("etcd_server_leader_changes_seen_total"), &[]),
            late_ticks: registry.counter(metric!("etcd_server_heartbeat_send_failures_total"), &[]),
            installing: registry
                .gauge(metric!("etcd_server_snapshot_apply_in_progress_total"), &[]),
            leases_renewed: registry.counter(metric!("etcd_debugging_lease_renewed_total"), &[]),
            promoted: registry.counter(metric!("etcd_server_learner_promote_successes"), &[]),
            hash: registry.histogram(metric!("etcd_mvcc_hash_duration_seconds"), &[]),
            hash_kv: registry.histogram(metric!("etcd_mvcc_hash_rev_duration_seconds"), &[]),
            scrapes,
            shown: Mutex::default(),
            registry,
        })
    }

    /// Records the time for hashing the whole store.
    pub fn timed_hash<T>(&self, hash: impl FnOnce() -> T) -> T {
        timed(&self.hash, hash)
    }

    /// Records the time for hashing the keys at a revision.
    pub fn timed_hash_kv<T>(&self, hash: impl FnOnce() -> T) -> T {
        timed(&self.hash_kv, hash)
    }

    /// Counts a learner that this member, as the leader, did not promote.
    pub fn not_promoted(&self, reason: &str) {
        self.registry
            .counter(metric!("etcd_server_learner_promote_failures"), &[reason])
            .increment(1);
    }

    /// Records the start or end of a snapshot's transfer.
    pub fn transferred(&self, transfer: &drystone_peer::Transfer) {
        peers::transferred(&self.registry, transfer);
    }

    /// Counts connections that the server closed or refused for this reason.
    pub fn connection_ended(&self, reason: &'static str) -> Counter {
        self.registry.counter(metric!("drystone_client_connections_ended_total"), &[reason])
    }

    /// Counts a client's stream that failed while it was read.
    pub fn stream_broke(&self, api: &'static str) {
        let labels = ["receive", api];
        self.registry
            .counter(metric!("etcd_network_server_stream_failures_total"), &labels)
            .increment(1);
    }
}

fn timed<T>(histogram: &Histogram, work: impl FnOnce() -> T) -> T {
    let began = std::time::Instant::now();
    let done = work();
    histogram.record(began.elapsed());
    done
}

/// Registers all series without labels, including those that never change here.
fn register_idle(registry: &Registry) {
    use drystone_metrics::{Kind, TABLE};
    let families = TABLE.iter().flat_map(|section| section.iter());
    for family in families.filter(|family| family.labels.is_empty()) {
        let idle = matches!(family.here, drystone_metrics::Here::Idle(_));
        match family.kind {
            Kind::Counter if idle => drop(registry.counter(family.name, &[])),
            Kind::Gauge if idle => drop(registry.gauge(family.name, &[])),
            Kind::Histogram => drop(registry.histogram(family.name, &[])),
            Kind::Summary => registry.summary(family.name),
            Kind::Counter | Kind::Gauge => {}
        }
    }
    // etcd still keeps its members in its v2 store, and so always has these series.
    for (family, actions) in [
        (metric!("etcd_debugging_store_reads_total"), &["getRecursive"][..]),
        (metric!("etcd_debugging_store_writes_total"), &["create", "set"]),
    ] {
        for action in actions {
            drop(registry.counter(family, &[action]));
        }
    }
}
