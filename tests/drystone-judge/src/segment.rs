//! Checks a part of a run for which there is no log, and during which others also use the cluster.

use crate::answer::revision_of;
use crate::history::{History, Outcome, StreamEnd, StreamMessage, WatchStream};
use crate::rebuild::rebuild;
use crate::verdict::Verdict;
use drystone_api::mvccpb::Event;

/// Runs [`check`](crate::check) and [`revisions`](crate::revisions()) on the clients of a prefix that was empty at
/// first.
///
/// `events` is what one watch of the prefix has received, with previous pairs. It may end anywhere, for example when
/// a restore cancels it. Only `revisions` sees the responses after its last event, which are then removed from the
/// history. The requests must suit [`rebuild_log`](crate::rebuild_log).
#[must_use]
pub fn check_segment(history: &mut History, events: &[Event]) -> Verdict {
    let mut verdict = crate::revisions(history);

    let end = events.iter().find(|event| lacks_previous(event)).map_or(i64::MAX, revision_of);
    let events = &events[..events.partition_point(|event| revision_of(event) < end)];
    let last = events.last().map_or(0, revision_of);
    history.streams.iter_mut().for_each(|stream| cut_off(stream, last));

    // Each revision that a client has seen needs a place in the log, and so does the one before each event.
    let mut stops = Vec::from_iter(events.iter().map(|event| revision_of(event) - 1));
    history.operations.retain(|operation| match &operation.outcome {
        Outcome::Answered(response) => {
            let seen = response.revision().filter(|seen| *seen <= last);
            stops.extend(seen);
            seen.is_some()
        }
        Outcome::Refused(_) => false,
        Outcome::TurnedAway(_) | Outcome::Unknown => true,
    });
    // Members may be replaced, so a client's serializable reads may go back.
    (1..).zip(&mut history.operations).for_each(|(client, it)| it.client = client);

    verdict.extend(rebuild(history, events, stops));
    verdict.extend(crate::check(history));
    verdict
}

/// A compaction takes the previous pair away. The segment does not know of compactions, so it ends there.
fn lacks_previous(event: &Event) -> bool {
    event.prev_kv.is_none() && event.kv.as_ref().is_some_and(|pair| pair.version != 1)
}

/// Ends the stream before its first response that shows a compaction, or a revision after the `last`.
fn cut_off(stream: &mut WatchStream, last: i64) {
    let mut wants_previous = false;
    let count = stream.events.iter().position(|event| match &event.what {
        StreamMessage::Create(create) => {
            wants_previous |= create.prev_kv;
            false
        }
        StreamMessage::Response { response, .. } => {
            response.header.unwrap_or_default().revision > last
                || response.compact_revision > 0
                || wants_previous && response.events.iter().any(lacks_previous)
        }
        StreamMessage::Cancel(_) | StreamMessage::Progress => false,
    });
    stream.events.truncate(count.unwrap_or(usize::MAX));
    stream.end = StreamEnd::Cut;
}
