//! The times of revisions, from all members: one that lagged or was away has applied them late.

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::time::format_time;
use drystone_api::drystonepb::TimesRequest;
use drystone_mvcc::RevisionTimes;

/// When revisions were written, in milliseconds since 1970.
#[derive(Clone, Debug, Default)]
pub struct Times(Vec<RevisionTimes>);

impl Cluster {
    pub(crate) async fn times(&self) -> Result<Times> {
        let asked = self
            .inspect_all(TimesRequest {}, |mut it, request| async move { it.times(request).await });
        let (answers, _) = asked.await.map_err(|error| match error {
            reason @ (Error::Unreadable(_) | Error::NeedsRoot) => {
                Error::NotKept(format!("the times of revisions are unknown: {reason}"))
            }
            error => error,
        })?;
        Ok(Times(answers.iter().filter_map(|(_, it)| RevisionTimes::decode(&it.times)).collect()))
    }
}

impl Times {
    /// When a revision was written, if that is known.
    #[must_use]
    pub fn of(&self, revision: i64) -> Option<u64> {
        self.0.iter().filter_map(|times| times.time_of(revision)).min()
    }

    /// The revision at a time, and when it was last known to be current.
    pub(crate) fn revision_at(&self, time_ms: u64) -> Result<(i64, u64)> {
        let resolution_ms = self.0.iter().map(|times| times.resolution_ms(time_ms)).max();
        let known = match self.0.iter().filter_map(|times| times.revision_at(time_ms)).max() {
            Some(found) if Some(time_ms - found.1) <= resolution_ms => return Ok(found),
            Some((revision, until_ms)) => format!("at {} it was {revision}", format_time(until_ms)),
            None => "their records begin later".to_owned(),
        };
        Err(Error::NotKept(format!(
            "the members do not know the revision at {}: {known}",
            format_time(time_ms)
        )))
    }
}
