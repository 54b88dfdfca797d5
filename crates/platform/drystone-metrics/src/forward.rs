//! Passes a registry's updates on to the recorder of the `metrics` crate, for programs that embed a server.

use crate::family::{Family, Kind};
use crate::histogram::Buckets;
use metrics::{
    Counter, CounterFn, Gauge, GaugeFn, Histogram, HistogramFn, Key, Label, Level, Metadata,
    with_recorder,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

static METADATA: Metadata<'static> = Metadata::new("drystone", Level::INFO, None);

/// These describe the whole process, whose metrics belong to the embedding program.
const OF_THE_PROCESS: [&str; 4] = ["go_", "os_", "process_", "promhttp_"];

/// A series in the recorder.
#[derive(Debug)]
pub(crate) struct Target {
    family: &'static Family,
    key: Key,
}

impl Target {
    /// `None` for a series that is not forwarded. The label `member_name` tells the servers of one process apart.
    pub(crate) fn new(family: &'static Family, values: &[String], member: &str) -> Option<Self> {
        if OF_THE_PROCESS.iter().any(|prefix| family.name.starts_with(prefix)) {
            return None;
        }

        let own =
            family.labels.iter().zip(values).map(|(name, value)| Label::new(*name, value.clone()));
        let labels = Vec::from_iter(own.chain([Label::new("member_name", member.to_owned())]));
        Some(Self { family, key: Key::from_parts(family.name, labels) })
    }

    pub(crate) fn counter(&self, own: Arc<AtomicU64>) -> Counter {
        Counter::from_arc(Arc::new(Both(own, self.register_counter())))
    }

    pub(crate) fn gauge(&self, own: Arc<AtomicU64>) -> Gauge {
        if self.family.kind == Kind::Counter {
            return Gauge::from_arc(Arc::new(Both(own, self.register_counter())));
        }

        let theirs = with_recorder(|recorder| {
            recorder.describe_gauge(self.family.name.into(), None, self.family.help.into());
            recorder.register_gauge(&self.key, &METADATA)
        });
        Gauge::from_arc(Arc::new(Both(own, theirs)))
    }

    pub(crate) fn histogram(&self, own: Arc<Buckets>) -> Histogram {
        let theirs = with_recorder(|recorder| {
            recorder.describe_histogram(self.family.name.into(), None, self.family.help.into());
            recorder.register_histogram(&self.key, &METADATA)
        });
        Histogram::from_arc(Arc::new(Both(own, theirs)))
    }

    fn register_counter(&self) -> Counter {
        with_recorder(|recorder| {
            recorder.describe_counter(self.family.name.into(), None, self.family.help.into());
            recorder.register_counter(&self.key, &METADATA)
        })
    }
}

/// The registry's own cell, and the recorder's handle.
struct Both<Own, Theirs>(Arc<Own>, Theirs);

impl CounterFn for Both<AtomicU64, Counter> {
    fn increment(&self, value: u64) {
        self.0.fetch_add(value, Ordering::Relaxed);
        self.1.increment(value);
    }

    /// The recorder gets the increase, because its count may include that of an earlier server.
    fn absolute(&self, value: u64) {
        self.1.increment(value.saturating_sub(self.0.fetch_max(value, Ordering::Relaxed)));
    }
}

/// A counter that the server sets. The recorder's counters are whole numbers.
impl GaugeFn for Both<AtomicU64, Counter> {
    fn increment(&self, value: f64) {
        self.update(|before| before + value);
    }

    fn decrement(&self, value: f64) {
        self.update(|before| before - value);
    }

    fn set(&self, value: f64) {
        self.update(|_| value);
    }
}

impl Both<AtomicU64, Counter> {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the cast saturates"
    )]
    fn update(&self, change: impl Fn(f64) -> f64) {
        let bits = |bits| Some(change(f64::from_bits(bits)).to_bits());
        let (Ok(before) | Err(before)) =
            self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, bits);
        let before = f64::from_bits(before);
        self.1.increment((change(before) as u64).saturating_sub(before as u64));
    }
}

impl GaugeFn for Both<AtomicU64, Gauge> {
    fn increment(&self, value: f64) {
        GaugeFn::increment(&*self.0, value);
        self.1.increment(value);
    }

    fn decrement(&self, value: f64) {
        self.0.decrement(value);
        self.1.decrement(value);
    }

    fn set(&self, value: f64) {
        self.0.set(value);
        self.1.set(value);
    }
}

impl HistogramFn for Both<Buckets, Histogram> {
    fn record(&self, value: f64) {
        self.record_many(value, 1);
    }

    fn record_many(&self, value: f64, count: usize) {
        // `Arc` implements the trait too, with a loop over `record`.
        Buckets::record_many(&self.0, value, count);
        self.1.record_many(value, count);
    }
}
