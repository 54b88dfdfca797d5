//! The last hour of all members, added up.

use crate::error::Result;
use crate::members::{Member, ask_each};
use drystone_api::activitypb::activity_client::ActivityClient;
use drystone_api::activitypb::{Durations, Interval, RecentRequest, RecentResponse, SlowCall};
use std::cmp::Reverse;
use std::collections::BTreeMap;

const INTERVAL_MS: u64 = 10_000;
/// A shorter interval has no meaningful rate.
const INTERVAL_MS_MIN: u64 = 500;

/// What members have recorded.
#[derive(Clone, Debug, Default)]
pub struct Recent {
    /// The oldest first.
    pub moments: Vec<Moment>,
    /// With their times, the oldest first.
    pub marks: Vec<(u64, Mark)>,
    /// With the names of their members, the newest first.
    pub slow_calls: Vec<(String, SlowCall)>,
    /// Why members are not included.
    pub missing: Vec<String>,
}

/// The figures of ten seconds. A duration is `None` if nothing was measured.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Moment {
    /// When they ended.
    pub time_ms: u64,
    /// Unary calls.
    pub calls_per_second: f64,
    /// Those of them that failed for a reason in the cluster.
    pub failures_per_second: f64,
    /// The median of their durations.
    pub p50_ms: Option<f64>,
    /// The 99th percentile.
    pub p99_ms: Option<f64>,
    /// The same of the log's syncs, on the slowest member.
    pub sync_p99_ms: Option<f64>,
}

/// Something that happened in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// This term began.
    Election(u64),
    /// This revision was compacted.
    Compaction(i64),
}

/// Counts by bucket.
#[derive(Default)]
struct Histogram(BTreeMap<u32, u64>);

impl Histogram {
    fn add(&mut self, durations: Option<&Durations>) {
        if let Some(Durations { first_bucket, counts }) = durations {
            for (bucket, count) in (*first_bucket..u32::MAX).zip(counts) {
                *self.0.entry(bucket).or_default() += u64::from(*count);
            }
        }
    }

    /// The end of the bucket that has this percentile.
    fn percentile_ms(&self, percent: u64) -> Option<f64> {
        let mut left = (self.0.values().sum::<u64>() * percent).div_ceil(100);
        let (bucket, _) = self.0.iter().find(|(_, count)| {
            left = left.saturating_sub(**count);
            left == 0
        })?;
        Some(f64::from(5 + bucket % 4) / 4.0 * f64::from(bucket / 4).exp2() / 1e3)
    }
}

impl Recent {
    /// Asks these members.
    ///
    /// # Errors
    /// If none of them answers, or the user is not root.
    pub async fn of(members: &[Member]) -> Result<Self> {
        let attempt = |transport, request| async move {
            ActivityClient::new(transport).recent(request).await
        };
        let answered = ask_each(members, RecentRequest::default(), attempt).await?;
        Ok(Self { missing: answered.missing, ..Self::merge(answered.answers) })
    }

    fn merge(answers: Vec<(String, RecentResponse)>) -> Self {
        let mut slots = BTreeMap::<u64, (Moment, Histogram)>::new();
        let (mut marks, mut slow_calls) = (BTreeMap::<Mark, u64>::new(), Vec::new());
        for (name, RecentResponse { intervals, slow_calls: calls }) in answers {
            for interval in intervals
                .iter()
                .filter(|it| it.start_ms > 0 && it.end_ms >= it.start_ms + INTERVAL_MS_MIN)
            {
                // Timers are a little early or late.
                let (moment, calls) = slots
                    .entry(interval.start_ms.midpoint(interval.end_ms) / INTERVAL_MS)
                    .or_default();
                add(moment, calls, interval);
            }
            for (mark, time_ms) in
                intervals.windows(2).flat_map(|pair| marks_between(&pair[0], &pair[1]))
            {
                marks
                    .entry(mark)
                    .and_modify(|first_ms| *first_ms = time_ms.min(*first_ms))
                    .or_insert(time_ms);
            }
            slow_calls.extend(calls.into_iter().map(|call| (name.clone(), call)));
        }
        let finish = |(moment, calls): (Moment, Histogram)| Moment {
            p50_ms: calls.percentile_ms(50),
            p99_ms: calls.percentile_ms(99),
            ..moment
        };
        let mut marks = Vec::from_iter(marks.into_iter().map(|(mark, time_ms)| (time_ms, mark)));
        marks.sort_unstable();
        slow_calls.sort_by_key(|(_, call)| Reverse(call.time_ms));
        Self {
            moments: slots.into_values().map(finish).collect(),
            marks,
            slow_calls,
            missing: Vec::new(),
        }
    }
}

fn add(moment: &mut Moment, calls: &mut Histogram, interval: &Interval) {
    let seconds = (interval.end_ms - interval.start_ms) as f64 / 1e3;
    let counts = interval.calls.iter().flat_map(|calls| &calls.counts);
    moment.time_ms = moment.time_ms.max(interval.end_ms);
    moment.calls_per_second += counts.map(|count| f64::from(*count)).sum::<f64>() / seconds;
    moment.failures_per_second += f64::from(interval.failed_calls) / seconds;
    calls.add(interval.calls.as_ref());
    let mut syncs = Histogram::default();
    syncs.add(interval.log_syncs.as_ref());
    moment.sync_p99_ms =
        moment.sync_p99_ms.into_iter().chain(syncs.percentile_ms(99)).reduce(f64::max);
}

fn marks_between(before: &Interval, after: &Interval) -> impl Iterator<Item = (Mark, u64)> {
    let election = (after.term > before.term).then_some(Mark::Election(after.term));
    let compaction = (after.compact_revision > before.compact_revision.max(0))
        .then_some(Mark::Compaction(after.compact_revision));
    let time_ms = after.start_ms.midpoint(after.end_ms);
    election.into_iter().chain(compaction).map(move |mark| (mark, time_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_calls_of_all_members_make_one_percentile_and_an_election_one_mark() {
        let member = |first_bucket, count| {
            let calls = Some(Durations { first_bucket, counts: vec![count] });
            let first = Interval {
                start_ms: 10_001,
                end_ms: 20_001,
                calls,
                term: 2,
                ..Interval::default()
            };
            let second =
                Interval { start_ms: 20_001, end_ms: 30_001, term: 3, ..Interval::default() };
            (
                String::new(),
                RecentResponse { intervals: vec![first, second], slow_calls: Vec::new() },
            )
        };
        let recent = Recent::merge(vec![member(40, 980), member(80, 20)]);
        let Moment { calls_per_second, p50_ms, p99_ms, .. } = recent.moments[0];
        assert_eq!((calls_per_second, p50_ms, p99_ms), (100.0, Some(1.28), Some(1_310.72)));
        assert_eq!(
            (recent.moments[1].p99_ms, recent.marks),
            (None, vec![(25_001, Mark::Election(3))])
        );
    }
}
