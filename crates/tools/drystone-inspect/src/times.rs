//! The times of revisions, from all members. One that lagged has applied them late, and one with a wrong
//! clock has recorded wrong times, so no member is believed against the others.

use crate::cluster::{Cluster, inspection};
use crate::error::{Error, Result};
use crate::members::{Member, ask_each};
use crate::time::{format_time, now_ms};
use drystone_api::activitypb::IdentifyRequest;
use drystone_api::activitypb::activity_client::ActivityClient;
use drystone_api::drystonepb::TimesRequest;
use drystone_mvcc::RevisionTimes;
use futures::future::join_all;
use std::collections::BTreeMap;

/// Clocks that differ by more count as wrong.
const CLOCK_OFFSET_MS_MAX: i64 = 1_000;

/// When revisions were written, in milliseconds since 1970.
#[derive(Clone, Debug, Default)]
pub struct Times {
    /// Of the members whose clocks are believed, with their names.
    members: Vec<(String, RevisionTimes)>,
    /// How far those clocks are ahead of this machine's, if that is too far.
    pub(crate) offset_ms: Option<i64>,
}

impl Member {
    /// How far its clock is certainly ahead of this machine's; negative if it is behind.
    pub async fn clock_offset_ms(&self) -> Option<i64> {
        let client = &self.reached.as_ref().ok()?.client;
        let attempt = |transport, request| async move {
            ActivityClient::new(transport).identify(request).await
        };
        let sent_ms = now_ms();
        let time_ms = client.read_with("identify", IdentifyRequest {}, attempt).await.ok()?.time_ms;
        // A right clock shows a time between the request and the response.
        Some(time_ms.cast_signed() - time_ms.min(now_ms()).max(sent_ms).cast_signed())
    }
}

impl Cluster {
    pub(crate) async fn times(&self) -> Result<Times> {
        let unknown = |error| match error {
            reason @ (Error::Unreadable(_) | Error::NeedsRoot) => {
                Error::NotKept(format!("cannot look up revisions by time: {reason}"))
            }
            error => error,
        };
        let members = self.members().await.map_err(unknown)?;
        let attempt =
            |transport, request| async move { inspection(transport).times(request).await };
        let offsets = join_all(members.iter().map(Member::clock_offset_ms));
        let (asked, offsets) = tokio::join!(ask_each(&members, TimesRequest {}, attempt), offsets);
        let offsets =
            members.iter().zip(offsets).filter_map(|(member, it)| Some((member.name.clone(), it?)));
        let records = asked.map_err(unknown)?.answers.into_iter();
        let records =
            records.filter_map(|(name, it)| Some((name, RevisionTimes::decode(&it.times)?)));
        Ok(Times::new(records.collect(), &offsets.collect()))
    }
}

/// The lower one of two in the middle.
fn median<T: Ord + Copy>(values: impl IntoIterator<Item = T>) -> Option<T> {
    let mut values = Vec::from_iter(values);
    values.sort_unstable();
    values.get(values.len().checked_sub(1)? / 2).copied()
}

impl Times {
    /// Believes the clocks that agree with this machine's, or else those that agree with the middle one.
    fn new(mut members: Vec<(String, RevisionTimes)>, offsets: &BTreeMap<String, i64>) -> Self {
        let is_near =
            |offset_ms: i64, other_ms: i64| (offset_ms - other_ms).abs() <= CLOCK_OFFSET_MS_MAX;
        let is_any_right = offsets.values().any(|offset_ms| is_near(*offset_ms, 0));
        let offset_ms = if is_any_right { None } else { median(offsets.values().copied()) };
        members.retain(|(name, _)| {
            offsets.get(name).is_none_or(|it| is_near(*it, offset_ms.unwrap_or(0)))
        });
        Self { members, offset_ms }
    }

    /// When a revision was written, if that is known.
    #[must_use]
    pub fn of(&self, revision: i64) -> Option<u64> {
        let known = self.members.iter().filter_map(|(_, times)| times.time_of(revision));
        let middle_ms = median(known.clone())?;
        let resolution_ms = self.resolution_ms(middle_ms);
        known.filter(|time_ms| time_ms + resolution_ms >= middle_ms).min()
    }

    /// [`Times::of`], or else until when the revision was current: the first one was never written.
    pub(crate) fn began(&self, revision: i64) -> Option<u64> {
        self.of(revision).or_else(|| self.of(revision + 1))
    }

    /// Whether any member has told its times.
    pub(crate) fn is_known(&self) -> bool {
        !self.members.is_empty()
    }

    fn resolution_ms(&self, time_ms: u64) -> u64 {
        self.members.iter().map(|(_, times)| times.resolution_ms(time_ms)).max().unwrap_or(0)
    }

    /// The revision at a time, and when it was last known to be current.
    pub(crate) fn revision_at(&self, time_ms: u64) -> Result<(i64, u64)> {
        let resolution_ms = self.resolution_ms(time_ms);
        let last =
            self.members.iter().filter_map(|member| Some((member, member.1.revision_at(time_ms)?)));
        let known = Vec::from_iter(
            last.clone().filter(|(_, (_, until_ms))| time_ms - until_ms <= resolution_ms),
        );
        let Some(middle) = median(known.iter().map(|(_, (revision, _))| *revision)) else {
            let before = match last.map(|(_, found)| found).max() {
                Some((revision, until_ms)) => {
                    format!(
                        "the closest earlier record is from {}, at revision {revision}",
                        format_time(until_ms)
                    )
                }
                None => "the members' records do not go back that far".to_owned(),
            };
            return Err(Error::NotKept(format!(
                "the members have no record of the revision at {}: {before}",
                format_time(time_ms)
            )));
        };
        // A clock may have been wrong then, although it is right now.
        let agrees = |times: &RevisionTimes| {
            let at = |time_ms| times.revision_at(time_ms).map_or(0, |(revision, _)| revision);
            (at(time_ms.saturating_sub(resolution_ms))..=at(time_ms + resolution_ms))
                .contains(&middle)
        };
        let agreeing = Vec::from_iter(
            known.iter().filter(|((_, times), _)| agrees(times)).map(|(_, found)| *found),
        );
        // Followers apply a revision after the client has its answer, so the highest counts.
        match agreeing.iter().max() {
            Some(found) if 2 * agreeing.len() > known.len() => Ok(*found),
            _ => {
                let each =
                    known.iter().map(|((name, _), (revision, _))| format!("{name} had {revision}"));
                Err(Error::Invalid(format!(
                    "the members disagree on the revision at {}: {}. A clock was wrong, or a \
                     member was lagging. Specify a revision instead of a time",
                    format_time(time_ms),
                    Vec::from_iter(each).join(", ")
                )))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Revision n is written at second 100 + n. Each member has an error of its clock then, and one now.
    fn times(clocks: &[(i64, i64)]) -> Times {
        let record = |then_ms: i64| {
            let mut times = RevisionTimes::default();
            (1..100).for_each(|n| times.record(n, (100_000 + 1_000 * n + then_ms).unsigned_abs()));
            times
        };
        let members =
            clocks.iter().enumerate().map(|(at, (then_ms, _))| (at.to_string(), record(*then_ms)));
        let offsets = clocks.iter().enumerate().map(|(at, (_, now_ms))| (at.to_string(), *now_ms));
        Times::new(members.collect(), &offsets.collect())
    }

    #[test]
    fn one_wrong_clock_moves_no_time() {
        let right = (0, 0);
        for wrong in [(-20_000, -20_000), (20_000, 20_000), (-20_000, 0), (20_000, 0)] {
            let times = times(&[right, wrong, right]);
            assert_eq!((times.revision_at(150_500).unwrap().0, times.of(50)), (50, Some(150_000)));
        }
        assert_eq!(times(&[right, (-20_000, -20_000)]).revision_at(150_500).unwrap().0, 50);
        let undecided = times(&[right, (-20_000, 0)]).revision_at(150_500).unwrap_err();
        assert!(undecided.to_string().contains("0 had 50, 1 had 70"), "{undecided}");
        assert_eq!(times(&[(5_000, 5_000); 3]).offset_ms, Some(5_000));
    }
}
