//! Lease queries, which are not in the log.

use super::{Describe, Sweep};
use crate::history::{Outcome, Request, Response};
use crate::replay::Replay;
use drystone_api::etcdserverpb::{LeaseLeasesResponse, LeaseTimeToLiveResponse};
use std::collections::BTreeSet;

impl Sweep<'_> {
    /// The leader answers keep-alives and time-to-live queries after it has confirmed its
    /// leadership, so there must be a state with that response between call and return. A list of
    /// leases comes from the local state of one member, which may be old.
    pub(super) fn lease_read(&mut self, describe: &Describe<'_>) {
        let operation = describe.1;
        let Outcome::Answered(answer) = &operation.outcome else { return };
        let last = self.replay.horizon(operation.returned_at).max(self.floor);
        let replay = self.replay;
        let from = self.floor;
        match (&operation.request, answer) {
            (Request::LeaseKeepAlive(request), Response::LeaseKeepAlive(answer)) => {
                if answer.id != request.id {
                    self.add(
                        describe,
                        "answer",
                        format!("has a response for another lease: {answer:?}"),
                    );
                }
                // 0 seconds may also mean that the lease has expired and waits to be revoked.
                let lives = |position| {
                    let life = replay.life(request.id, position);
                    life.is_some_and(|life| life.ttl_seconds == answer.ttl)
                };
                if answer.ttl > 0 && !(from..=last).any(lives) {
                    let text = format!(
                        "returned {} s, but the lease did not exist with this TTL \
                         between positions {from} and {last}",
                        answer.ttl
                    );
                    self.add(describe, "lease-renewed", text);
                }
            }
            (Request::LeaseTimeToLive(request), Response::LeaseTimeToLive(answer)) => {
                let answered = answer.id == request.id
                    && is_time_to_live(replay, (from, last), answer, request.keys);
                if !answered {
                    let text = format!(
                        "returned what was true at no position from {from} to {last}: \
                         {answer:?}"
                    );
                    self.add(describe, "lease-time", text);
                }
            }
            (Request::LeaseLeases, Response::LeaseLeases(answer)) => {
                if !is_list(replay, last, answer) {
                    let text = format!(
                        "returned leases that no state up to position {last} had: \
                         {answer:?}"
                    );
                    self.add(describe, "lease-list", text);
                }
            }
            _ => self.add(describe, "answer", format!("was answered by {answer:?}")),
        }
    }
}

/// True when some state from position `from` to `last` gives this response, ignoring the remaining
/// seconds.
fn is_time_to_live(
    replay: &Replay<'_>,
    (from, last): (usize, usize),
    answer: &LeaseTimeToLiveResponse,
    keys: bool,
) -> bool {
    let answered: BTreeSet<_> = answer.keys.iter().cloned().collect();
    let mut checked = None;
    (from..=last).any(|position| match replay.life(answer.id, position) {
        None => answer.ttl == -1 && answer.granted_ttl == 0 && answered.is_empty(),
        Some(_) if answer.ttl < 0 => false,
        Some(life) if life.ttl_seconds != answer.granted_ttl => false,
        Some(_) if !keys => answered.is_empty(),
        Some(_) => {
            // The attached keys only change with the revision.
            let revision = replay.point(position).revision;
            let again = checked.replace(revision) == Some(revision);
            !again
                && replay
                    .view(position)
                    .attached(answer.id)
                    .into_iter()
                    .eq(answered.iter().cloned())
        }
    })
}

/// True when some state up to position `last` had exactly these leases.
fn is_list(replay: &Replay<'_>, last: usize, answer: &LeaseLeasesResponse) -> bool {
    let answered: BTreeSet<i64> = answer.leases.iter().map(|status| status.id).collect();
    let mut alive = BTreeSet::new();
    if answered == alive {
        return true;
    }
    // Replay only the entries that change leases.
    let mut changes: Vec<(usize, i64, bool)> = Vec::new();
    for (id, life) in replay.all_lives() {
        changes.push((life.granted, id, true));
        changes.extend(life.ended.map(|ended| (ended, id, false)));
    }
    changes.sort_unstable();
    changes.iter().take_while(|(position, ..)| *position <= last).any(|(_, id, granted)| {
        if *granted {
            alive.insert(*id);
        } else {
            alive.remove(id);
        }
        answered == alive
    })
}
