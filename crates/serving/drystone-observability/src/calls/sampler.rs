//! Samples calls: many for `top` while someone asks, and always a few for the last hour.
//!
//! The first calls of a window are all taken, and later ones ever more rarely. Each sample stands for
//! the calls that were skipped, so sums are unbiased. Large calls are more likely to be taken: a few of
//! them may be the whole load.

use super::content::{first_event_key, first_key};
use super::frames::Seen;
use super::record::Record;
use super::top::top_calls;
use bytes::Bytes;
use drystone_api::drystonepb::{CallSample, LoadResponse};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::broadcast;
use tokio::time::{Instant, sleep};

const WINDOW: Duration = Duration::from_secs(1);
/// The chance of a call halves after so many samples.
const SAMPLES_PER_STEP: usize = 500;
/// The same for the samples that are always taken.
const BACKGROUND_SAMPLES_PER_STEP: usize = 50;
/// Enough for more calls than any machine serves in a window.
const STEPS_MAX: usize = 24;
/// So many bytes add the chance of one small call.
const BYTES_PER_CHANCE: u64 = 4 << 10;
const KEY_BYTES_MAX: usize = 256;

#[derive(Debug, Default)]
pub struct Sampler {
    /// One of so many small calls is taken: a power of two, or 0 for none.
    one_in: AtomicU64,
    window: Mutex<Option<Window>>,
    /// The samples since the last [`Sampler::take_top_calls`], and how often their chance has halved.
    background: Mutex<Vec<CallSample>>,
    background_steps: AtomicUsize,
}

#[derive(Debug)]
struct Window {
    samples: Vec<CallSample>,
    callers: broadcast::Sender<LoadResponse>,
}

impl Sampler {
    /// The largest groups of calls in the current interval.
    pub fn top_calls(&self) -> Vec<CallSample> {
        let samples = self.background.lock().clone();
        top_calls(samples)
    }

    /// [`Sampler::top_calls`], after which a new interval begins.
    pub fn take_top_calls(&self) -> Vec<CallSample> {
        let mut background = self.background.lock();
        let samples = std::mem::take(&mut *background);
        self.background_steps.store(0, Ordering::Relaxed);
        drop(background);
        top_calls(samples)
    }

    /// Samples for a second. Callers share a window, so several cost the calls no more than one.
    pub fn measure(self: &Arc<Self>) -> broadcast::Receiver<LoadResponse> {
        let begin = || {
            self.one_in.store(1, Ordering::Relaxed);
            tokio::spawn(self.clone().end_window(Instant::now()));
            Window { samples: Vec::new(), callers: broadcast::Sender::new(1) }
        };
        self.window.lock().get_or_insert_with(begin).callers.subscribe()
    }

    async fn end_window(self: Arc<Self>, began: Instant) {
        sleep(WINDOW).await;
        let mut window = self.window.lock();
        self.one_in.store(0, Ordering::Relaxed);
        if let Some(Window { samples, callers }) = window.take() {
            let seconds = began.elapsed().as_secs_f64();
            // All callers may have left.
            let _ = callers.send(LoadResponse { seconds, samples, ..Default::default() });
        }
    }

    /// Takes or skips a call that has ended, or messages of a stream, whose bytes are `sent`.
    #[inline]
    pub(super) fn offer(&self, record: &Record, seen: Seen, took: Duration, sent: &[u8]) {
        let chances = 1 + seen.bytes / BYTES_PER_CHANCE;
        let draw = u64::from(rand::random::<u32>());
        let weight = |one_in: u64| {
            (one_in != 0 && draw & (one_in - 1) < chances)
                .then(|| (one_in as f64 / chances as f64).max(1.0))
        };

        let in_window = weight(self.one_in.load(Ordering::Relaxed));
        let in_background = weight(1 << self.background_steps.load(Ordering::Relaxed));
        if in_window.is_some() || in_background.is_some() {
            self.take(record, seen, took, sent, [in_window, in_background]);
        }
    }

    #[cold]
    fn take(
        &self,
        record: &Record,
        seen: Seen,
        took: Duration,
        sent: &[u8],
        weights: [Option<f64>; 2],
    ) {
        let method = record.series.method;
        let event_key = first_event_key(sent);
        let short_key = |key: &[u8]| short_key(&record.key_in_store(key));
        let key = match (method.service(), method.name()) {
            ("drystonepb.Inspection", "Load") => return,
            // The pieces of a long response count for the stream's first watcher.
            (_, "Watch") if event_key.is_some() => event_key.map(short_key),
            (service, name) => {
                record.with_message(|it| first_key(service, name, it).map(short_key))
            }
        };
        let (address, user) = record.client();
        let sample = |weight: f64| CallSample {
            address: address.clone(),
            user: user.clone(),
            method: method.name().to_owned(),
            key: key.clone().unwrap_or_default(),
            calls: weight * seen.messages as f64,
            bytes: weight * seen.bytes as f64,
            seconds: weight * took.as_secs_f64(),
        };

        let [in_window, in_background] = weights;
        if let Some(weight) = in_window
            && let Some(Window { samples, .. }) = &mut *self.window.lock()
            && samples.len() < STEPS_MAX * SAMPLES_PER_STEP
        {
            samples.push(sample(weight));
            self.one_in.store(1 << (samples.len() / SAMPLES_PER_STEP), Ordering::Relaxed);
        }
        if let Some(weight) = in_background {
            let mut samples = self.background.lock();
            if samples.len() < STEPS_MAX * BACKGROUND_SAMPLES_PER_STEP {
                samples.push(sample(weight));
                self.background_steps
                    .store(samples.len() / BACKGROUND_SAMPLES_PER_STEP, Ordering::Relaxed);
            }
        }
    }
}

/// A copy of the first bytes of a key, which does not hold on to its request.
pub fn short_key(key: &[u8]) -> Bytes {
    Bytes::copy_from_slice(&key[..key.len().min(KEY_BYTES_MAX)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Calls;

    #[tokio::test(start_paused = true)]
    async fn few_samples_give_the_sum_of_many_calls_and_keep_a_large_one() {
        let calls = Calls::new(&Arc::new(drystone_metrics::Registry::new()), false);
        let counters = calls.counters("/etcdserverpb.KV/Put", &Default::default()).unwrap();
        let sampler = Arc::<Sampler>::default();
        let record = Record::new(counters.begin(), Default::default());
        let call = |bytes| sampler.offer(&record, Seen { messages: 1, bytes }, Duration::ZERO, &[]);
        let mut first = sampler.measure();
        let mut second = sampler.measure();
        (0..200_000).for_each(|_| call(100));
        call(10_000_000);
        let load = first.recv().await.unwrap();
        assert_eq!(second.recv().await.unwrap(), load);
        assert!(load.samples.len() < 5_000 && sampler.one_in.load(Ordering::Relaxed) == 0);
        assert_eq!(load.samples.last().unwrap().bytes, 1e7);
        // More than seven standard deviations.
        let sum: f64 = load.samples.iter().map(|sample| sample.calls).sum();
        assert!((160_000.0..240_000.0).contains(&sum), "{sum}");

        let [top] = &sampler.take_top_calls()[..] else { panic!("all calls are alike") };
        assert!((80_000.0..320_000.0).contains(&top.calls), "{top:?}");
        assert!(sampler.top_calls().is_empty());
    }
}
