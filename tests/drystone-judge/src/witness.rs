//! Checks strict serializability, with the log as the witness.
//!
//! The log is replayed through the model. Operations that went through it have the position of
//! their entry; reads get the earliest position that real time and their response allow. Then the
//! operations are processed once in the order of their calls: an operation that returned before a
//! call must have an earlier position. The earliest positions are the best choice for all later
//! operations, so no search is needed.
//!
//! Some reads may be answered from a member's local state, with weaker rules: serializable reads
//! must not go back in time for one client at one member, and a list of leases must not be from the
//! future.

mod leases;
mod place;

use crate::answer::{agrees, is_logged, is_refused_unseen, is_serializable};
use crate::history::{History, Operation, Outcome, Request, Response};
use crate::replay::Replay;
use crate::verdict::Verdict;
use drystone_api::errors::EtcdError;
use drystone_types::{LogIndex, MemberId};
pub(crate) use place::id_of;
use place::{Place, Places};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::fmt::Debug;
use std::time::Duration;

const CHECKER: &str = "witness";

/// Checks all operations of a history by its log. Without a log nothing is checked.
#[must_use]
pub fn witness(history: &History) -> Verdict {
    check(history, &Replay::new(history))
}

pub(crate) fn check(history: &History, replay: &Replay<'_>) -> Verdict {
    let mut verdict = Verdict::default();
    if replay.log.is_empty() {
        return verdict;
    }
    log(replay, &mut verdict);
    let mut sweep = Sweep {
        replay,
        places: Places::new(history, replay),
        returned: BinaryHeap::new(),
        floor: 0,
        seen: BTreeMap::new(),
        verdict,
    };
    let mut calls: Vec<usize> = (0..history.operations.len()).collect();
    calls.sort_by_key(|number| history.operations[*number].called_at);
    for number in calls {
        sweep.operation(number, &history.operations[number]);
    }
    let Sweep { places, mut verdict, .. } = sweep;
    places.unrequested_changes(history, replay, &mut verdict);
    verdict
}

/// Checks the log itself: no gaps, no decreasing terms, no proposal applied twice.
fn log(replay: &Replay<'_>, verdict: &mut Verdict) {
    for pair in replay.log.windows(2) {
        let before = &pair[0];
        let after = &pair[1];
        if after.index != before.index.next() || after.term < before.term {
            verdict.add(
                CHECKER,
                "log-order",
                format_args!(
                    "entry {} of term {} follows entry {} of term {}",
                    after.index, after.term, before.index, before.term
                ),
            );
        }
    }
    let mut ids: BTreeMap<u64, LogIndex> = BTreeMap::new();
    for entry in replay.log {
        let Some(id) = id_of(entry) else { continue };
        if let Some(first) = ids.insert(id, entry.index) {
            verdict.add(
                CHECKER,
                "applied-twice",
                format_args!("proposal {id} is entry {first} and entry {}", entry.index),
            );
        }
    }
}

/// Processes the operations in real-time order.
struct Sweep<'h> {
    replay: &'h Replay<'h>,
    places: Places,
    /// Positions of returned operations that are not part of the floor yet, earliest first.
    returned: BinaryHeap<Reverse<(Duration, usize)>>,
    /// The highest position of all operations that returned before the current call.
    floor: usize,
    /// The newest position that a client's serializable reads at a member returned.
    seen: BTreeMap<(u64, MemberId), usize>,
    verdict: Verdict,
}

impl Sweep<'_> {
    fn operation(&mut self, number: usize, operation: &Operation) {
        while let Some(Reverse((at, position))) = self.returned.peek().copied() {
            if at >= operation.called_at {
                break;
            }
            self.floor = self.floor.max(position);
            self.returned.pop();
        }
        let position = if is_logged(&operation.request) {
            self.logged(number, operation)
        } else {
            self.read(number, operation)
        };
        let known = matches!(operation.outcome, Outcome::Answered(_) | Outcome::Refused(_));
        if let Some(position) = position.filter(|_| known) {
            self.returned.push(Reverse((operation.returned_at, position)));
        }
    }

    /// Checks an operation that goes through the log; returns its position if it is there.
    fn logged(&mut self, number: usize, operation: &Operation) -> Option<usize> {
        let place = self.places.find(self.replay, number, operation, self.floor);
        let describe = &Describe(number, operation);
        let position = match place {
            Place::At(position) => position,
            missing => {
                self.not_placed(describe, missing);
                return None;
            }
        };
        self.logged_answer(describe, position);
        self.logged_time(describe, position);
        Some(position)
    }

    fn not_placed(&mut self, describe: &Describe<'_>, place: Place) {
        let (rule, text) = match (place, &describe.1.outcome) {
            (Place::Shared(at), _) => ("shared-entry", format!("shares entry {at} with another")),
            (Place::Other(at), _) => {
                let command = &self.replay.entry(at).command;
                ("command", format!("is not the command of its entry: {command:?}"))
            }
            (_, Outcome::Answered(answer)) => {
                ("lost", format!("was answered and is not in the log: {answer:?}"))
            }
            (_, Outcome::Refused(error)) if !is_refused_unseen(&describe.1.request, *error) => {
                ("refusal", format!("was refused by a state that it never met: {error:?}"))
            }
            _ => return,
        };
        self.add(describe, rule, text);
    }

    fn logged_answer(&mut self, describe: &Describe<'_>, position: usize) {
        let expected = self.replay.answer(position);
        let (rule, found): (_, &dyn Debug) = match (&describe.1.outcome, expected) {
            (Outcome::Answered(answer), Ok(Some(expected))) if agrees(answer, expected) => return,
            (Outcome::Refused(error), Err(expected)) if error == expected => return,
            (Outcome::Unknown, _) => return,
            (Outcome::Answered(answer), _) => ("answer", answer),
            (Outcome::Refused(error), _) => ("refusal", error),
            (Outcome::TurnedAway(error), _) => ("turned-away", error),
        };
        self.add(describe, rule, format!("at position {position}: {found:?}, not {expected:?}"));
    }

    fn logged_time(&mut self, describe: &Describe<'_>, position: usize) {
        let operation = describe.1;
        let floor = self.floor;
        if position <= floor {
            let text = format!("is at position {position}, but what returned before is at {floor}");
            self.add(describe, "real-time", text);
        }
        let Some(applied_at) = self.replay.entry(position).applied_at else { return };
        let known = matches!(operation.outcome, Outcome::Answered(_) | Outcome::Refused(_));
        if applied_at < operation.called_at {
            self.add(describe, "effect-before-call", format!("was applied at {applied_at:?}"));
        } else if known && applied_at > operation.returned_at {
            self.add(describe, "answer-before-effect", format!("was applied at {applied_at:?}"));
        }
    }

    /// Checks an operation that is not in the log; returns its earliest possible position, if that
    /// restricts later operations.
    fn read(&mut self, number: usize, operation: &Operation) -> Option<usize> {
        match &operation.request {
            Request::LeaseKeepAlive(_) | Request::LeaseTimeToLive(_) | Request::LeaseLeases => {
                self.lease_read(&Describe(number, operation));
                None
            }
            Request::Members(_) => None,
            request if is_serializable(request) => {
                let key = (operation.client, operation.member);
                let floor = self.seen.get(&key).copied().unwrap_or(0);
                let position = self.place_read(&Describe(number, operation), floor);
                if let Some(position) = position {
                    self.seen.insert(key, position);
                }
                None
            }
            _ => self.place_read(&Describe(number, operation), self.floor),
        }
    }

    /// The earliest position from `floor` on at which a read has its response.
    fn place_read(&mut self, describe: &Describe<'_>, floor: usize) -> Option<usize> {
        let operation = describe.1;
        // No client can see an entry before it is applied, but the floor comes from actual
        // responses.
        let last = self.replay.horizon(operation.returned_at).max(floor);
        match &operation.outcome {
            Outcome::Answered(answer) => {
                let Some(revision) = answer.revision() else {
                    self.add(describe, "answer", format!("has no header: {answer:?}"));
                    return None;
                };
                let from = self.replay.reached(revision);
                if revision < self.replay.point(floor).revision {
                    let rule = if is_serializable(&operation.request) {
                        "serializable-went-back"
                    } else {
                        "stale-read"
                    };
                    let least = self.replay.point(floor).revision;
                    let text = format!("saw revision {revision}, where at least {least} was due");
                    self.add(describe, rule, text);
                    return None;
                }
                if from > last {
                    let most = self.replay.point(last).revision;
                    let text = format!("saw revision {revision}, where {most} was the newest");
                    self.add(describe, "future-read", text);
                    return None;
                }
                let position = from.max(floor);
                let expected = read_at(self.replay, &operation.request, position);
                if expected.as_ref().is_ok_and(|expected| agrees(answer, expected)) {
                    return Some(position);
                }
                let text = format!("at position {position}: {answer:?}, not {expected:?}");
                self.add(describe, "answer", text);
                None
            }
            Outcome::Refused(error) if !is_refused_unseen(&operation.request, *error) => {
                let refused = (floor..=last).find(|position| {
                    read_at(self.replay, &operation.request, *position) == Err(*error)
                });
                if refused.is_none() {
                    let text = format!(
                        "was refused with {error:?} by no state from position {floor} \
                         to {last}"
                    );
                    self.add(describe, "refusal", text);
                }
                refused
            }
            Outcome::Refused(_) | Outcome::TurnedAway(_) | Outcome::Unknown => None,
        }
    }

    fn add(&mut self, describe: &Describe<'_>, rule: &'static str, text: String) {
        self.verdict.add(CHECKER, rule, format_args!("{describe} {text}"));
    }
}

/// The response to a read at a position.
fn read_at(replay: &Replay<'_>, request: &Request, position: usize) -> Result<Response, EtcdError> {
    let view = replay.view(position);
    match request {
        Request::Range(range) => view.range(range).map(Response::Range),
        Request::Txn(txn) => view.read_txn(txn).map(Response::Txn),
        _ => unreachable!("only reads of keys are placed"),
    }
}

/// The description of an operation in a violation.
struct Describe<'o>(usize, &'o Operation);

impl std::fmt::Display for Describe<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self(number, Operation { client, member, called_at, returned_at, request, .. }) = self;
        write!(
            f,
            "operation {number} of client {client} at member {member}, called at {called_at:?} \
             and over at {returned_at:?}, {request:?},"
        )
    }
}
