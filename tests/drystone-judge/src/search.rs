//! Checks linearizability without a log: searches an order of the operations that explains all
//! responses.
//!
//! The algorithm is that of Wing and Gong with Lowe's cache: operations are tried in every order
//! that real time allows, and a set of operations is not tried again if it led to an equal state
//! before. It only uses the operations, so it shares nothing with the witness but the model, and
//! the two can be compared.
//!
//! * The history must begin with an empty cluster.
//! * Serializable reads and lease queries may return old data and are left out. Reads of old
//!   revisions are included: states share the versions of their keys, so that each can answer them.
//! * An operation with an unknown outcome may happen at any time after its call, or never.
//! * A lease may expire at any time after its TTL has passed since the call of its grant. No other
//!   changes by the cluster are considered: use the witness for a cluster that compacts or raises
//!   alarms by itself, or has auth enabled.

use crate::answer::{agrees, is_logged, is_refused_unseen, is_serializable};
use crate::history::{History, Operation, Outcome, Request, Response};
use crate::model::Model;
use crate::replay::ttl_seconds_min;
use drystone_api::etcdserverpb::{InternalRaftRequest, LeaseRevokeRequest};
use std::collections::HashSet;
use std::rc::Rc;
use std::time::Duration;

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchResult {
    /// There is an order that explains every response.
    Linearizable,
    /// There is no such order.
    NotLinearizable,
    /// The step limit was reached; or auth was enabled, and a history does not contain the users of
    /// its clients.
    Undecided,
}

/// Searches for an order that explains a history, with at most `steps_max` evaluations of an
/// operation. Memory grows with the number of steps.
#[must_use]
pub fn search(history: &History, steps_max: usize) -> SearchResult {
    let asks = |operation: &Operation| matches!(operation.request, Request::Auth(_));
    if history.operations.iter().any(asks) {
        return SearchResult::Undecided;
    }
    let candidates = candidates(history);
    let mut unknown: Vec<usize> = (0..candidates.len()).collect();
    unknown.retain(|number| candidates[*number].known.is_none());
    unknown.sort_by_key(|number| candidates[*number].called_at);
    let mut search = Search {
        list: List::new(&candidates),
        state: Rc::new(Model::new(ttl_seconds_min(history))),
        taken: vec![0; candidates.len().div_ceil(64)],
        seen: HashSet::new(),
        path: Vec::new(),
        known_left: candidates.len() - unknown.len(),
        unknown,
        candidates: &candidates,
    };
    search.run(steps_max)
}

/// The position at which the search looks for the next operation.
#[derive(Clone, Copy)]
enum At {
    /// At a call or a return of an operation with a known outcome.
    Known(usize),
    /// Among the operations with an unknown outcome, in the order of their calls: they are tried
    /// last, because the known outcomes show which of them happened.
    Unknown(usize),
}

struct Search<'c> {
    candidates: &'c [Candidate],
    /// Candidates with an unknown outcome, in the order of their calls.
    unknown: Vec<usize>,
    list: List,
    state: Rc<Model>,
    /// A bit for each candidate that has happened.
    taken: Vec<u64>,
    /// Sets of operations with the resulting states that were tried before.
    seen: HashSet<(Vec<u64>, u64)>,
    /// The operations so far in order, each with the state before it and its position in the
    /// search.
    path: Vec<(usize, Rc<Model>, At)>,
    /// How many candidates with a known outcome are left.
    known_left: usize,
}

impl Search<'_> {
    fn run(&mut self, steps_max: usize) -> SearchResult {
        let mut steps = 0;
        let mut at = At::Known(self.list.first());
        while self.known_left > 0 {
            let number = match at {
                At::Known(event) if self.list.is_call(event) => Some(event / 2),
                At::Known(_) => {
                    // This operation must have happened by now, after one with an unknown outcome.
                    at = At::Unknown(0);
                    continue;
                }
                At::Unknown(place) => self
                    .unknown
                    .get(place)
                    .copied()
                    .filter(|number| self.candidates[*number].called_at <= self.first_return()),
            };
            let Some(number) = number else {
                // The last choice was wrong.
                let Some(found) = self.take_back() else { return SearchResult::NotLinearizable };
                at = self.after(found);
                continue;
            };
            if steps == steps_max {
                return SearchResult::Undecided;
            }
            steps += 1;
            at = if self.take(number, at) { At::Known(self.list.first()) } else { self.after(at) };
        }
        SearchResult::Linearizable
    }

    fn after(&self, at: At) -> At {
        match at {
            At::Known(event) => At::Known(self.list.next[event]),
            At::Unknown(place) => At::Unknown(place + 1),
        }
    }

    /// The earliest return of the remaining operations. There is one as long as operations with a
    /// known outcome are left.
    fn first_return(&self) -> Duration {
        let mut event = self.list.first();
        while self.list.is_call(event) {
            event = self.list.next[event];
        }
        self.candidates[event / 2].returned_at
    }

    fn flip(&mut self, number: usize) {
        self.taken[number / 64] ^= 1 << (number % 64);
    }

    /// Executes a candidate, if that is possible and leads to a new state.
    fn take(&mut self, number: usize, at: At) -> bool {
        if self.taken[number / 64] >> (number % 64) & 1 == 1 {
            return false;
        }
        let candidate = &self.candidates[number];
        let Some(next) = candidate.step(&self.state) else { return false };
        self.flip(number);
        if !self.seen.insert((self.taken.clone(), next.fingerprint())) {
            self.flip(number);
            return false;
        }
        self.path.push((number, std::mem::replace(&mut self.state, next), at));
        if candidate.known.is_some() {
            self.known_left -= 1;
            self.list.lift(number);
        }
        true
    }

    /// Reverts the last operation, and returns its position in the search.
    fn take_back(&mut self) -> Option<At> {
        let (number, before, at) = self.path.pop()?;
        self.state = before;
        self.flip(number);
        if self.candidates[number].known.is_some() {
            self.known_left += 1;
            self.list.unlift(number);
        }
        Some(at)
    }
}

/// An operation that may have happened.
struct Candidate {
    called_at: Duration,
    returned_at: Duration,
    what: What,
    /// The known outcome; `None` when it is unknown, or for the expiry of a lease.
    known: Option<Outcome>,
}

enum What {
    Command(Box<InternalRaftRequest>),
    Read(Request),
}

impl Candidate {
    /// The state after it, if it can happen now with its known outcome.
    fn step(&self, state: &Rc<Model>) -> Option<Rc<Model>> {
        match &self.what {
            What::Read(request) => {
                let answer = match request {
                    Request::Range(range) => state.range(range).map(Response::Range),
                    Request::Txn(txn) => state.read_txn(txn).map(Response::Txn),
                    _ => return None,
                };
                let known = match (&self.known, &answer) {
                    (Some(Outcome::Answered(known)), Ok(answer)) => agrees(known, answer),
                    (Some(Outcome::Refused(known)), Err(error)) => known == error,
                    _ => false,
                };
                known.then(|| state.clone())
            }
            What::Command(command) => {
                if !self.is_near(state.revision()) {
                    return None;
                }
                let mut next = Model::clone(state);
                let answer = next.apply(command);
                let can_be = match (&self.known, &answer) {
                    (Some(Outcome::Answered(known)), Ok(Some(answer))) => agrees(known, answer),
                    (Some(Outcome::Refused(known)), Err(error)) => known == error,
                    // An operation that changes nothing can be left out.
                    (None, Ok(_)) => next.fingerprint() != state.fingerprint(),
                    _ => false,
                };
                can_be.then(|| Rc::new(next))
            }
        }
    }

    /// False when the revision of the response cannot be reached yet, which is cheaper to check
    /// than executing the operation.
    fn is_near(&self, current: i64) -> bool {
        match &self.known {
            Some(Outcome::Answered(Response::Compaction(_))) => true,
            Some(Outcome::Answered(answer)) => {
                answer.revision().is_some_and(|known| known == current || known == current + 1)
            }
            _ => true,
        }
    }
}

/// All operations that have, or may have, a place in the order.
fn candidates(history: &History) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    // No client sees the change of rules, which may have come at any time.
    let rules = Model::etcd_rules();
    if history.log.iter().any(|entry| entry.command.as_ref() == Some(&rules)) {
        let what = What::Command(Box::new(rules));
        let called_at = Duration::ZERO;
        candidates.push(Candidate { called_at, returned_at: Duration::MAX, what, known: None });
    }
    for operation in &history.operations {
        let Operation { called_at, returned_at, request, outcome, .. } = operation;
        let called_at = *called_at;
        let returned_at = *returned_at;
        let known = match outcome {
            Outcome::TurnedAway(_) => continue,
            Outcome::Refused(error) if is_refused_unseen(request, *error) => continue,
            Outcome::Unknown => None,
            known => Some(known.clone()),
        };
        let is_read = match request {
            Request::Range(_) => true,
            Request::Txn(_) => !is_logged(request),
            _ => false,
        };
        if is_read && known.is_some() && !is_serializable(request) {
            let what = What::Read(request.clone());
            candidates.push(Candidate { called_at, returned_at, what, known });
        } else if let Some(command) = command(request, outcome) {
            candidates.extend(expiry(history, operation, &command));
            let what = What::Command(Box::new(command));
            candidates.push(Candidate { called_at, returned_at, what, known });
        }
    }
    candidates
}

/// The log entry for a request. A lease whose id is unknown to all clients can be ignored.
fn command(request: &Request, outcome: &Outcome) -> Option<InternalRaftRequest> {
    let mut command = request.command()?;
    if let Outcome::Answered(Response::LeaseGrant(answer)) = outcome {
        command.lease_grant.iter_mut().for_each(|grant| grant.id = answer.id);
    }
    command.lease_grant.is_none_or(|grant| grant.id != 0).then_some(command)
}

/// The possible expiry of a granted lease.
fn expiry(
    history: &History,
    operation: &Operation,
    command: &InternalRaftRequest,
) -> Option<Candidate> {
    let grant = command.lease_grant?;
    let seconds = match &operation.outcome {
        Outcome::Answered(Response::LeaseGrant(answer)) => answer.ttl,
        Outcome::Unknown => grant.ttl.max(1),
        _ => return None,
    };
    let ttl = Duration::from_secs(u64::try_from(seconds).unwrap_or(0));
    let revoke = LeaseRevokeRequest { id: grant.id };
    let command = InternalRaftRequest { lease_revoke: Some(revoke), ..Default::default() };
    Some(Candidate {
        called_at: operation.called_at + ttl.div_f64(history.lease_clock.fastest.max(1.0)),
        returned_at: Duration::MAX,
        what: What::Command(Box::new(command)),
        known: None,
    })
}

/// The calls and returns of the remaining operations with a known outcome, ordered by time. Event
/// `2n` is the call of candidate `n`, `2n + 1` its return, and the head is before the first and
/// after the last one.
struct List {
    next: Vec<usize>,
    before: Vec<usize>,
    head: usize,
}

impl List {
    fn new(candidates: &[Candidate]) -> Self {
        let head = candidates.len() * 2;
        let mut events: Vec<(Duration, bool, usize)> = Vec::new();
        for (number, candidate) in candidates.iter().enumerate() {
            if candidate.known.is_some() {
                events.push((candidate.called_at, false, number * 2));
                events.push((candidate.returned_at, true, number * 2 + 1));
            }
        }
        // At equal times calls come first, so that either operation may have been first.
        events.sort_unstable();
        let mut list = Self { next: vec![head; head + 1], before: vec![head; head + 1], head };
        for (.., event) in events {
            let last = list.before[head];
            (list.next[last], list.before[event]) = (event, last);
            (list.next[event], list.before[head]) = (head, event);
        }
        list
    }

    fn first(&self) -> usize {
        self.next[self.head]
    }

    /// The head is neither a call nor a return: it is reached when nothing is left.
    fn is_call(&self, event: usize) -> bool {
        event != self.head && event.is_multiple_of(2)
    }

    /// Removes a candidate.
    fn lift(&mut self, number: usize) {
        for event in [number * 2, number * 2 + 1] {
            let before = self.before[event];
            let next = self.next[event];
            (self.next[before], self.before[next]) = (next, before);
        }
    }

    /// Inserts the candidate that was removed last again.
    fn unlift(&mut self, number: usize) {
        for event in [number * 2 + 1, number * 2] {
            let before = self.before[event];
            let next = self.next[event];
            (self.next[before], self.before[next]) = (event, event);
        }
    }
}
