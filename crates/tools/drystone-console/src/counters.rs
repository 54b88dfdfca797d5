//! Means from the members' counters at each refresh. They make the charts of etcd, which keeps no past.

use drystone_inspect::now_ms;
use drystone_metrics::Scrape;
use std::collections::{BTreeMap, VecDeque};

const SPAN_MS_MAX: u64 = 3_600_000;
/// Refreshes of several tabs add no points in between.
const STEP_MS_MIN: u64 = 1_500;

const COUNTERS: [&str; 5] = [
    "grpc_server_started_total",
    "etcd_server_request_duration_seconds_sum",
    "etcd_server_request_duration_seconds_count",
    "etcd_disk_wal_fsync_duration_seconds_sum",
    "etcd_disk_wal_fsync_duration_seconds_count",
];

/// The means since the point before; NaN where there was nothing to measure.
#[derive(Clone, Copy)]
pub(crate) struct Means {
    pub(crate) time_ms: u64,
    pub(crate) calls_per_second: f64,
    pub(crate) call_ms: f64,
    /// On the slowest member.
    pub(crate) sync_ms: f64,
}

#[derive(Default)]
pub(crate) struct Counters {
    /// Those of the last point, by member.
    last: BTreeMap<u64, [f64; 5]>,
    /// The oldest first.
    pub(crate) points: VecDeque<Means>,
}

impl Counters {
    pub(crate) fn add(&mut self, scrapes: &BTreeMap<u64, Scrape>) {
        let time_ms = now_ms();
        self.points.retain(|point| (point.time_ms..point.time_ms + SPAN_MS_MAX).contains(&time_ms));
        let step_ms = self.points.back().map(|point| time_ms - point.time_ms);
        if step_ms.is_some_and(|step_ms| step_ms < STEP_MS_MIN) {
            return;
        }
        let counters =
            scrapes.iter().map(|(id, scrape)| (*id, COUNTERS.map(|name| scrape.total(name))));
        let before = std::mem::replace(&mut self.last, counters.collect());
        let rise = |(id, now): (&u64, &[f64; 5])| {
            // The counters of a member that has restarted begin anew.
            let before = step_ms
                .and(before.get(id))
                .filter(|before| before.iter().zip(now).all(|(a, b)| a <= b))?;
            Some((*id, std::array::from_fn(|at| now[at] - before[at])))
        };
        let rises: BTreeMap<u64, [f64; 5]> = self.last.iter().filter_map(rise).collect();
        let sync_ms = rises.values().map(|[.., seconds, syncs]| 1e3 * seconds / syncs);
        let [calls, seconds, requests] = [0, 1, 2]
            .map(|at| rises.values().map(|rise| rise[at]).reduce(|a, b| a + b).unwrap_or(f64::NAN));
        self.points.push_back(Means {
            time_ms,
            calls_per_second: 1e3 * calls / step_ms.unwrap_or_default() as f64,
            call_ms: 1e3 * seconds / requests,
            sync_ms: sync_ms.fold(f64::NAN, f64::max),
        });
    }
}
