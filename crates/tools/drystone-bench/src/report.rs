//! The result of a run.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::Ordering;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;

use crate::load::Recorder;
use crate::process::ServerUse;

/// The result of one run.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Report {
    /// The kind of load, by its name on the command line.
    pub bench: String,
    /// Concurrent requests.
    pub clients: u32,
    /// Connections.
    pub connections: u32,
    /// Requests, or delivered events, with their latencies.
    pub load: Load,
    /// The puts that caused the events of a watch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub puts: Option<Load>,
    /// Complete passes over all pages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub walks: Option<Load>,
    /// Guarded updates that failed because the key had changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conflicts: Option<u64>,
    /// Events that were not received.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub events_missing: Option<u64>,
    /// What happened beside the updates of pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updates: Option<Updates>,
    /// Whether pods were listed in pages, because the server has no RangeStream.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paged: Option<bool>,
    /// Processor time of this process, in seconds.
    pub generator_cpu_seconds: f64,
    /// The resources that the given servers used.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<ServerUse>,
    /// Failed requests by error.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub error_texts: BTreeMap<String, u64>,
}

/// What happened beside the updates of pods.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Updates {
    /// The renewals of the nodes' leases.
    pub leases: Load,
    /// The reads of the current revision, if any were asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gets: Option<Load>,
    /// The events of all watchers, timed from their writes. Wrong events and ended watches are errors.
    pub events: Load,
    /// Watchers that lacked an event a second after its write was acknowledged.
    pub watchers_behind: u64,
    /// The compactions, if any were asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compactions: Option<Compactions>,
}

/// Compactions, and their effect on the updates of pods. Times and rates are `None` if the first
/// endpoint does not serve `/metrics`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Compactions {
    /// Successful requests.
    pub done: u64,
    /// Failed requests.
    pub errors: u64,
    /// The time in which a compaction was running, in seconds.
    pub seconds: Option<f64>,
    /// Updates per second in that time.
    pub per_second_during: Option<f64>,
    /// Updates per second in the rest of the run.
    pub per_second_outside: Option<f64>,
}

/// Counts, throughput and latency.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Load {
    /// Successful requests.
    pub done: u64,
    /// Failed requests.
    pub errors: u64,
    /// The time from the first to the last, in seconds.
    pub seconds: f64,
    /// Successful requests per second.
    pub per_second: f64,
    /// Received key-value pairs, where responses contain them; or written pods.
    #[serde(skip_serializing_if = "is_zero")]
    pub items: u64,
    /// Bytes of responses, where they contain pairs; or of written pods.
    #[serde(skip_serializing_if = "is_zero")]
    pub bytes: u64,
    /// Latencies of the successful requests.
    pub latency_us: Latency,
    /// The same as a histogram, so that runs can be added up: the upper bound of each bucket in
    /// microseconds, and its count. A bound is 2 % above the last; empty buckets are left out.
    pub latency_buckets_us: Vec<(u64, u64)>,
}

/// Latencies in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[expect(missing_docs, reason = "the names are self-explanatory")]
pub struct Latency {
    pub mean: f64,
    pub p50: f64,
    pub p90: f64,
    pub p99: f64,
    pub p999: f64,
    pub max: f64,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Report {
    /// Whether no request succeeded, or the events of pods were wrong or incomplete.
    pub(crate) fn has_failed(&self) -> bool {
        let has_faults = |it: &Updates| it.events.errors > 0 || self.events_missing != Some(0);
        (self.load.done == 0 && self.load.errors > 0)
            || self.updates.as_ref().is_some_and(has_faults)
    }
}

impl Load {
    pub(crate) fn new(recorder: &Recorder, took: Duration) -> Load {
        let done = recorder.done.load(Ordering::Relaxed);
        let seconds = took.as_secs_f64();
        let histogram = recorder.histogram();
        Load {
            done,
            errors: recorder.failed(),
            seconds,
            per_second: if seconds > 0.0 { done as f64 / seconds } else { 0.0 },
            items: recorder.items.load(Ordering::Relaxed),
            bytes: recorder.bytes.load(Ordering::Relaxed),
            latency_us: Latency::new(&histogram),
            latency_buckets_us: buckets(&histogram),
        }
    }
}

fn buckets(histogram: &Histogram<u64>) -> Vec<(u64, u64)> {
    // From 50 µs on, 2 % are at least a microsecond.
    let all = histogram.iter_log(50_000, 1.02);
    all.map(|bucket| (bucket.value_iterated_to() / 1_000, bucket.count_since_last_iteration()))
        .filter(|(_, count)| *count > 0)
        .collect()
}

impl Latency {
    fn new(histogram: &Histogram<u64>) -> Latency {
        let micros = |nanos: u64| nanos as f64 / 1e3;
        let at = |quantile| micros(histogram.value_at_quantile(quantile));
        Latency {
            mean: histogram.mean() / 1e3,
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            p999: at(0.999),
            max: micros(histogram.max()),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, unit) = match self.bench.as_str() {
            "watch" => ("events", "events/s"),
            "page" => ("pages", "pages/s"),
            _ => ("requests", "ops/s"),
        };
        writeln!(
            f,
            "{}: {} {what} in {:.3} s, {} errors ({} clients, {} connections)",
            self.bench,
            self.load.done,
            self.load.seconds,
            self.load.errors,
            self.clients,
            self.connections
        )?;
        self.load.write(f, unit)?;
        if let Some(puts) = &self.puts {
            writeln!(f, "puts: {} in {:.3} s, {} errors", puts.done, puts.seconds, puts.errors)?;
            puts.write(f, "puts/s")?;
        }
        if let Some(walks) = &self.walks {
            writeln!(f, "walks: {}", walks.done)?;
            walks.write(f, "walks/s")?;
        }
        if let Some(updates) = &self.updates {
            updates.write(f)?;
        }
        if self.paged == Some(true) {
            writeln!(f, "  listed in pages: the server has no RangeStream")?;
        }
        if let Some(conflicts) = self.conflicts {
            writeln!(f, "  conflicts   {conflicts}")?;
        }
        if let Some(missing) = self.events_missing.filter(|&missing| missing > 0) {
            writeln!(f, "  missing     {missing} events")?;
        }
        let share = 100.0 * self.generator_cpu_seconds / self.load.seconds.max(1e-9);
        writeln!(f, "  generator   {:.2} s cpu ({share:.0} %)", self.generator_cpu_seconds)?;
        for server in &self.servers {
            writeln!(
                f,
                "  server {}  {:.2} s cpu, {:.0} per cpu second, {:.1} MB memory, at most {:.1} MB",
                server.pid,
                server.cpu_seconds,
                server.ops_per_cpu_second,
                server.rss_bytes as f64 / 1e6,
                server.rss_peak_bytes as f64 / 1e6
            )?;
        }
        for (text, count) in &self.error_texts {
            writeln!(f, "  error       {count} x {text}")?;
        }
        Ok(())
    }
}

impl Updates {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Updates { leases, gets, events, watchers_behind, compactions } = self;
        writeln!(f, "leases: {}, {} errors", leases.done, leases.errors)?;
        leases.write(f, "renewals/s")?;
        if let Some(gets) = gets {
            writeln!(f, "gets: {}, {} errors", gets.done, gets.errors)?;
            gets.write(f, "gets/s")?;
        }
        writeln!(
            f,
            "events: {}, {} errors, {watchers_behind} watchers fell behind",
            events.done, events.errors
        )?;
        events.write(f, "events/s")?;
        let Some(compactions) = compactions else { return Ok(()) };
        let known = |figure: Option<f64>| figure.map_or("unknown".into(), |it| format!("{it:.1}"));
        writeln!(f, "compactions: {}, {} errors", compactions.done, compactions.errors)?;
        writeln!(f, "  seconds     {}", known(compactions.seconds))?;
        writeln!(
            f,
            "  updates/s   {} during them, {} outside",
            known(compactions.per_second_during),
            known(compactions.per_second_outside)
        )
    }
}

impl Load {
    fn write(&self, f: &mut fmt::Formatter<'_>, unit: &str) -> fmt::Result {
        writeln!(f, "  throughput  {:.1} {unit}", self.per_second)?;
        if self.items > 0 {
            let per_second = self.items as f64 / self.seconds.max(1e-9);
            let megabytes = self.bytes as f64 / 1e6 / self.seconds.max(1e-9);
            writeln!(f, "  pairs       {per_second:.0} /s, {megabytes:.1} MB/s")?;
        }
        let ms = |micros: f64| micros / 1e3;
        let l = &self.latency_us;
        writeln!(
            f,
            "  latency ms  p50 {:.3}  p90 {:.3}  p99 {:.3}  p99.9 {:.3}  max {:.3}  mean {:.3}",
            ms(l.p50),
            ms(l.p90),
            ms(l.p99),
            ms(l.p999),
            ms(l.max),
            ms(l.mean)
        )
    }
}
