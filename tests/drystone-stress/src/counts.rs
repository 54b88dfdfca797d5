//! What a run counted of its load, as tables.

use crate::recorder::Recorder;
use drystone_judge::{History, Outcome, Request, StreamMessage};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// Counts of the load of one run; [`fmt::Display`] prints the calls as tables.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    /// Calls by the kind of request.
    pub calls: BTreeMap<&'static str, Calls>,
    /// Why calls had no answer, by the kind of request, with how many had none.
    pub unanswered: BTreeMap<(&'static str, String), u64>,
    /// Watch streams.
    pub streams: u64,
    /// Events that they received.
    pub events: u64,
    /// The last revision.
    pub revisions: i64,
    /// Revision, hash, and how many members had it.
    pub hashes: Vec<(i64, u32, usize)>,
}

/// How calls of one kind ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Calls {
    /// With an answer.
    pub answered: u64,
    /// With an error that means that nothing was done.
    pub refused: u64,
    /// Without an answer: they may have been done.
    pub unknown: u64,
}

impl Counts {
    /// Counts what a history holds.
    pub(crate) fn count(&mut self, history: &History, recorder: &Recorder) {
        for operation in &history.operations {
            let calls = self.calls.entry(name(&operation.request)).or_default();
            match operation.outcome {
                Outcome::Answered(_) => calls.answered += 1,
                Outcome::Refused(_) | Outcome::TurnedAway(_) => calls.refused += 1,
                Outcome::Unknown => calls.unknown += 1,
            }
        }
        self.unanswered = recorder.unanswered();
        self.streams = history.streams.len() as u64;
        for event in history.streams.iter().flat_map(|stream| &stream.events) {
            if let StreamMessage::Response { response, .. } = &event.what {
                self.events += response.events.len() as u64;
            }
        }
    }

    /// Calls of this kind that were answered.
    pub fn answered(&self, name: &str) -> u64 {
        self.calls.get(name).map_or(0, |calls| calls.answered)
    }

    /// Names and values for a table of figures.
    pub(crate) fn rows(&self) -> Vec<(String, String)> {
        let mut rows = vec![
            ("watch streams".to_owned(), self.streams.to_string()),
            ("events received".to_owned(), self.events.to_string()),
            ("revisions".to_owned(), self.revisions.to_string()),
        ];
        for (revision, hash, members) in &self.hashes {
            let value = format!("{hash} on {members} member(s)");
            rows.push((format!("hash at revision {revision}"), value));
        }
        rows
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| calls | answered | refused | unknown |")?;
        writeln!(f, "| --- | --- | --- | --- |")?;
        for (name, Calls { answered, refused, unknown }) in &self.calls {
            writeln!(f, "| {name} | {answered} | {refused} | {unknown} |")?;
        }
        writeln!(f, "\n| calls | why there was no answer | times |")?;
        writeln!(f, "| --- | --- | --- |")?;
        for ((name, why), times) in &self.unanswered {
            writeln!(f, "| {name} | {why} | {times} |")?;
        }
        Ok(())
    }
}

pub(crate) const REVOKES: &str = "lease revokes";

/// What a request is called in tables.
pub(crate) fn name(request: &Request) -> &'static str {
    match request {
        Request::Put(_) => "puts",
        Request::DeleteRange(_) => "deletions",
        Request::Txn(_) => "guarded transactions",
        Request::Range(range) if range.serializable => "serializable reads",
        Request::Range(_) => "linearizable reads",
        Request::Compaction(_) => "compactions",
        Request::LeaseGrant(_) => "lease grants",
        Request::LeaseRevoke(_) => REVOKES,
        Request::LeaseKeepAlive(_) => "lease renewals",
        Request::LeaseTimeToLive(_) => "times to live",
        Request::LeaseLeases => "lists of leases",
        Request::Alarm(_) => "alarms",
        Request::Members(_) => "members",
        Request::Auth(_) => "permissions",
    }
}

/// Median and maximum of some times.
pub(crate) fn spread(times: &[Duration]) -> String {
    let mut sorted = times.to_vec();
    sorted.sort();
    match (sorted.get(sorted.len() / 2), sorted.last()) {
        (Some(median), Some(worst)) => format!("median {median:.2?}, worst {worst:.2?}"),
        _ => "none".into(),
    }
}
