//! The overview's charts, from the members' counters at each refresh.

use drystone_metrics::Scrape;
use maud::{Markup, html};
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

const SPAN_MAX: Duration = Duration::from_secs(300);
const SPAN_MIN: Duration = Duration::from_secs(20);
/// Refreshes of several tabs add no points in between.
const STEP_MIN: Duration = Duration::from_secs(1);

const COUNTERS: [&str; 5] = [
    "grpc_server_started_total",
    "etcd_server_request_duration_seconds_sum",
    "etcd_server_request_duration_seconds_count",
    "etcd_disk_wal_fsync_duration_seconds_sum",
    "etcd_disk_wal_fsync_duration_seconds_count",
];
/// Title, unit and decimal places.
const CHARTS: [(&str, &str, usize); 3] = [
    ("Calls", "/s", 0),
    ("Mean request latency", " ms", 2),
    ("Mean log sync, slowest member", " ms", 2),
];

#[derive(Default)]
pub(crate) struct Charts {
    /// The counters of the last point, by member.
    counters: BTreeMap<u64, [f64; 5]>,
    /// A value for each chart; NaN where there was nothing to measure.
    points: VecDeque<(Instant, [f64; 3])>,
    /// The mean time of a sync before the last point, by member.
    pub(crate) sync_ms: BTreeMap<u64, f64>,
}

impl Charts {
    pub(crate) fn add(&mut self, scrapes: &BTreeMap<u64, Scrape>) {
        self.points.retain(|(at, _)| at.elapsed() < SPAN_MAX);
        let step = self.points.back().map(|(at, _)| at.elapsed());
        if step.is_some_and(|step| step < STEP_MIN) {
            return;
        }
        let counters =
            scrapes.iter().map(|(id, scrape)| (*id, COUNTERS.map(|name| scrape.total(name))));
        let before = std::mem::replace(&mut self.counters, counters.collect());
        let rise = |(id, now): (&u64, &[f64; 5])| {
            // The counters of a member that has restarted begin anew.
            let before = step
                .and(before.get(id))
                .filter(|before| before.iter().zip(now).all(|(a, b)| a <= b))?;
            Some((*id, std::array::from_fn(|at| now[at] - before[at])))
        };
        let rises: BTreeMap<u64, [f64; 5]> = self.counters.iter().filter_map(rise).collect();
        self.sync_ms =
            rises.iter().map(|(id, [.., seconds, syncs])| (*id, 1e3 * seconds / syncs)).collect();
        let [calls, seconds, requests] = [0, 1, 2]
            .map(|at| rises.values().map(|rise| rise[at]).reduce(|a, b| a + b).unwrap_or(f64::NAN));
        let slowest = self.sync_ms.values().copied().fold(f64::NAN, f64::max);
        let values =
            [calls / step.unwrap_or_default().as_secs_f64(), 1e3 * seconds / requests, slowest];
        self.points.push_back((Instant::now(), values));
    }

    pub(crate) fn render(&self) -> Markup {
        html! { .columns.narrow { @for at in 0..CHARTS.len() { (self.chart(at)) } } }
    }

    fn chart(&self, at: usize) -> Markup {
        let (title, unit, places) = CHARTS[at];
        let text = |value: f64| {
            if value.is_finite() { format!("{value:.places$}{unit}") } else { "–".to_owned() }
        };
        let span = self.points.get(1).map_or(SPAN_MIN, |(time, _)| time.elapsed().max(SPAN_MIN));
        let points: Vec<_> = self
            .points
            .iter()
            .map(|(time, values)| {
                (100.0 - 100.0 * time.elapsed().div_duration_f64(span), values[at])
            })
            .collect();
        let peak = points.iter().map(|(_, value)| *value).fold(f64::NAN, f64::max);
        let place = |(x, value): &(f64, f64)| {
            format!("{x:.2},{:.2} ", 98.0 - 88.0 * value / peak.max(f64::MIN_POSITIVE))
        };
        html! {
            section.card.chart {
                h2 { (title) }
                strong { (text(points.last().map_or(f64::NAN, |(_, value)| *value))) }
                svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true" {
                    @for run in points.split(|(_, value)| !value.is_finite()).filter(|run| !run.is_empty()) {
                        @let line = String::from_iter(run[..1].iter().chain(run).map(place));
                        polygon points=(format!("{:.2},100 {line}{:.2},100", run[0].0, run[run.len() - 1].0)) {}
                        polyline points=(line) {}
                    }
                }
                p.muted {
                    @if peak.is_finite() { "peak " (text(peak)) " in the last " (span.as_secs()) " s" } @else { "nothing measured yet" }
                }
            }
        }
    }
}
