//! The mean load of several seconds, which shows also clients that call seldom.

use super::Load;
use crate::text::folder;
use bytes::Bytes;
use drystone_api::drystonepb::CallSample;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// Of one measurement, only so many keys are kept: those with the greatest share.
const KEYS_MAX: usize = 500;
/// Of all measurements together.
const SAMPLES_MAX: usize = 200_000;

/// The measurements of the last minutes.
#[derive(Debug, Default)]
pub struct LoadWindow {
    /// The newest first.
    measured: VecDeque<(Instant, Load)>,
}

impl LoadWindow {
    /// The longest window.
    pub const SPAN_MAX: Duration = Duration::from_secs(300);

    /// Adds a measurement of a second.
    pub fn add(&mut self, mut load: Load) {
        let total = load.total();
        let share = |it: &CallSample| (it.calls / total.calls).max(it.bytes / total.bytes);
        load.samples = merge(load.samples);
        load.samples.sort_by(|a, b| share(b).total_cmp(&share(a)));
        // The others still count for their connections, methods and prefixes.
        load.samples.iter_mut().skip(KEYS_MAX).for_each(|sample| sample.key = folder(&sample.key));
        load.samples = merge(load.samples);
        self.measured.push_front((Instant::now(), load));
        let mut samples = 0;
        self.measured.retain(|(ended, load)| {
            samples += load.samples.len();
            ended.elapsed() < Self::SPAN_MAX && samples <= SAMPLES_MAX
        });
    }

    /// The mean of the measurements in the last `span`, with at least the newest, and their number.
    #[must_use]
    pub fn mean(&self, span: Duration) -> (Load, usize) {
        let Some((newest_end, newest)) = self.measured.front() else { return Default::default() };
        let seconds = usize::try_from(span.as_secs()).unwrap_or(usize::MAX).max(1);
        let is_within = |(ended, _): &&(Instant, Load)| *newest_end - *ended <= span;
        let loads = Vec::from_iter(
            self.measured.iter().take(seconds).take_while(is_within).map(|(_, load)| load),
        );
        let weight = 1.0 / loads.len() as f64;
        let samples = loads.iter().flat_map(|load| &load.samples).map(|sample| CallSample {
            calls: weight * sample.calls,
            bytes: weight * sample.bytes,
            seconds: weight * sample.seconds,
            ..sample.clone()
        });
        (Load { samples: merge(samples), ..newest.clone() }, loads.len())
    }
}

/// One sample for each connection, method and key.
fn merge(samples: impl IntoIterator<Item = CallSample>) -> Vec<CallSample> {
    let mut sums = BTreeMap::<_, [f64; 3]>::new();
    for CallSample { address, user, method, key, calls, bytes, seconds } in samples {
        let sum = sums.entry((address, user, method, key)).or_default();
        *sum = [sum[0] + calls, sum[1] + bytes, sum[2] + seconds];
    }
    // A copy of the key does not hold on to the response.
    let sample =
        |((address, user, method, key), [calls, bytes, seconds]): ((_, _, _, Bytes), [f64; 3])| {
            CallSample {
                address,
                user,
                method,
                key: Bytes::copy_from_slice(&key),
                calls,
                bytes,
                seconds,
            }
        };
    sums.into_iter().map(sample).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Grouping, Measure, Scope};

    #[test]
    fn a_client_that_reads_much_once_in_five_seconds_is_the_first() {
        let sample = |user: &str, key: &'static str, bytes| CallSample {
            user: user.into(),
            key: key.into(),
            calls: 1.0,
            bytes,
            ..Default::default()
        };
        let mut window = LoadWindow::default();
        for second in 0..5 {
            let rare = (second == 0).then(|| sample("rare", "/big", 1e6));
            window.add(Load {
                samples: rare.into_iter().chain([sample("steady", "/small", 100.0)]).collect(),
                ..Load::default()
            });
        }
        let (mut load, seconds) = window.mean(LoadWindow::SPAN_MAX);
        let (name, rate) = load.by(Grouping::Client, Measure::Bytes).remove(0);
        assert_eq!((&*name, rate.bytes, seconds), ("rare@unix", 2e5, 5));
        load.narrow_to(&Scope { grouping: Grouping::Client, name });
        assert_eq!(
            Vec::from_iter(load.by(Grouping::Key, Measure::Share).into_iter().map(|it| it.0)),
            ["/big"]
        );
        assert_eq!(window.mean(Duration::from_secs(1)).0.total().bytes, 100.0);
    }
}
