//! Revisions never go back: a check that needs no log.

use crate::answer::{is_logged, is_serializable};
use crate::history::{History, Outcome, Request, Response};
use crate::verdict::Verdict;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

const CHECKER: &str = "revisions";

/// Checks that no linearizable answer about keys has a revision below one that a client had before
/// the call, and that every put has a revision above. It finds a store that was lost as a whole,
/// where the log knows nothing of what was before.
#[must_use]
pub fn revisions(history: &History) -> Verdict {
    let mut verdict = Verdict::default();
    let mut calls: Vec<_> = history.operations.iter().collect();
    calls.sort_by_key(|operation| operation.called_at);
    let mut returned: BinaryHeap<Reverse<(Duration, i64)>> = BinaryHeap::new();
    let mut least = 0;
    for operation in calls {
        while let Some(Reverse((at, revision))) = returned.peek().copied() {
            if at >= operation.called_at {
                break;
            }
            least = least.max(revision);
            returned.pop();
        }
        let of_keys = matches!(operation.request, Request::Range(_) | Request::Txn(_))
            || matches!(operation.request, Request::Put(_) | Request::DeleteRange(_));
        let Outcome::Answered(answer) = &operation.outcome else { continue };
        let Some(revision) = answer.revision().filter(|_| of_keys) else { continue };
        if !is_logged(&operation.request) && is_serializable(&operation.request) {
            continue;
        }
        if revision < least || (revision == least && matches!(answer, Response::Put(_))) {
            verdict.add(
                CHECKER,
                "revision-went-back",
                format_args!(
                    "{:?}, called at {:?}, was answered with revision {revision} after {least}",
                    operation.request, operation.called_at
                ),
            );
            // What follows is compared with this answer: a store that was lost is reported once.
            least = revision;
        }
        returned.push(Reverse((operation.returned_at, revision)));
    }
    verdict
}
