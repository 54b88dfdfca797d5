//! Rebuilds the log of a run from the events of one watch, for clusters whose log cannot be read.
//!
//! A watch of all keys from the first revision shows what each revision changed, and the requests
//! of the clients show which command did it. Commands that changed nothing leave no event: the
//! revision in their answer shows their place among the others.

use crate::answer::{is_logged, revision_of};
use crate::history::{Committed, History, Operation, Outcome, Request, Response};
use crate::model::Model;
use crate::verdict::Verdict;
use bytes::Bytes;
use drystone_api::etcdserverpb::{
    DeleteRangeRequest, InternalRaftRequest, PutRequest, RequestHeader, RequestOp, ResponseOp,
    TxnRequest, request_op::Request as OpRequest, response_op::Response as OpResponse,
};
use drystone_api::mvccpb::{Event, event::EventType};
use drystone_types::{LogIndex, Term};
use std::collections::{HashMap, VecDeque};

const CHECKER: &str = "rebuild";
/// The proposal of operations that are not in the log.
const NOWHERE: u64 = 0;

/// Fills in the log of a history, and finds the entry of each operation, from `events`: everything
/// that a watch of all keys with previous pairs sends from the first revision on. The history must
/// have no leases and no compactions, every put a value of its own, and deletions one key each.
///
/// An event that no request can have caused at its place is a violation. The log is then left
/// empty, and the other checkers find nothing.
#[must_use]
pub fn rebuild_log(history: &mut History, events: &[Event]) -> Verdict {
    rebuild(history, events, Vec::new())
}

/// The same, but the log also skips to each of the revisions `stops` that no event has.
pub(crate) fn rebuild(history: &mut History, events: &[Event], mut stops: Vec<i64>) -> Verdict {
    let mut verdict = Verdict::default();
    let mut rebuilt = Rebuilt::new(&history.operations);
    stops.sort_unstable();
    let mut stops = stops.into_iter().peekable();
    for changes in events.chunk_by(|one, next| revision_of(one) == revision_of(next)) {
        let revision = revision_of(&changes[0]);
        while let Some(stop) = stops.next_if(|stop| *stop < revision) {
            rebuilt.skip_to(stop);
        }
        rebuilt.without_effect(revision);
        if let Err(text) = rebuilt.changes(changes) {
            verdict.add(CHECKER, "event-sequence", format_args!("{text}"));
            return verdict;
        }
    }
    rebuilt.without_effect(i64::MAX);
    let Rebuilt { log, proposals, .. } = rebuilt;
    history.log = log;
    for (operation, proposal) in history.operations.iter_mut().zip(proposals) {
        let turned_away = matches!(operation.outcome, Outcome::TurnedAway(_));
        if is_logged(&operation.request) && !turned_away {
            operation.proposal = Some(proposal);
        }
    }
    verdict
}

struct Rebuilt<'h> {
    operations: &'h [Operation],
    log: Vec<Committed>,
    model: Model,
    /// The proposal of each operation.
    proposals: Vec<u64>,
    /// Operations that may have put a value.
    puts: HashMap<&'h Bytes, usize>,
    /// Deletions by the revision of their answer and the key.
    deletions: HashMap<(i64, &'h Bytes), usize>,
    /// Deletions without an answer by key, in the order of their calls.
    unknown_deletions: HashMap<&'h Bytes, VecDeque<usize>>,
    /// Operations that went through the log and changed nothing, with the revision of their answer,
    /// in the order in which they can have been applied.
    without_effect: VecDeque<(i64, usize)>,
}

impl<'h> Rebuilt<'h> {
    fn new(operations: &'h [Operation]) -> Self {
        let mut rebuilt = Self {
            operations,
            log: Vec::new(),
            model: Model::default(),
            proposals: vec![NOWHERE; operations.len()],
            puts: HashMap::new(),
            deletions: HashMap::new(),
            unknown_deletions: HashMap::new(),
            without_effect: VecDeque::new(),
        };
        let mut numbers: Vec<usize> = (0..operations.len()).collect();
        numbers.sort_by_key(|number| operations[*number].called_at);
        for number in numbers {
            rebuilt.sort_in(number);
        }
        // A stable sort: those of one revision stay in the order of their calls.
        rebuilt.without_effect.make_contiguous().sort_by_key(|(revision, _)| *revision);
        rebuilt
    }

    /// Notes by what an operation will be found.
    fn sort_in(&mut self, number: usize) {
        let operation = &self.operations[number];
        let answered = match &operation.outcome {
            Outcome::Answered(answer) => Some(answer),
            Outcome::Unknown => None,
            Outcome::Refused(_) | Outcome::TurnedAway(_) => return,
        };
        if !is_logged(&operation.request) {
            return;
        }
        if let Some(answer) = answered.filter(|answer| !has_changes(answer)) {
            self.without_effect.push_back((answer.revision().unwrap_or(0), number));
            return;
        }
        match (&operation.request, answered) {
            (Request::Put(put), _) => {
                self.puts.insert(&put.value, number);
            }
            (Request::Txn(txn), _) => {
                for op in txn.success.iter().chain(&txn.failure) {
                    if let Some(OpRequest::RequestPut(put)) = &op.request {
                        self.puts.insert(&put.value, number);
                    }
                }
            }
            (Request::DeleteRange(delete), Some(answer)) => {
                let revision = answer.revision().unwrap_or(0);
                self.deletions.insert((revision, &delete.key), number);
            }
            (Request::DeleteRange(delete), None) => {
                self.unknown_deletions.entry(&delete.key).or_default().push_back(number);
            }
            _ => {}
        }
    }

    /// Adds the entries of operations without effect whose answers are older than `revision`.
    fn without_effect(&mut self, revision: i64) {
        while let Some((own, number)) = self.without_effect.front().copied()
            && own < revision
        {
            self.without_effect.pop_front();
            let Some(command) = self.operations[number].request.command() else { continue };
            // If it would have changed something here, its answer is wrong: it stays out of the log.
            let mut tried = self.model.clone();
            let _ = tried.apply(&command);
            if tried.revision() == self.model.revision() {
                self.push(command, Some(number));
            }
        }
    }

    fn skip_to(&mut self, revision: i64) {
        if revision > self.model.revision() {
            self.without_effect(revision);
            let _ = self.model.apply(&Model::skip_to(revision));
            self.push(Model::skip_to(revision), None);
        }
    }

    /// Adds the entry that made the changes of one revision.
    fn changes(&mut self, changes: &[Event]) -> Result<(), String> {
        let asked = self.find(changes);
        let command = match asked.and_then(|number| self.operations[number].request.command()) {
            Some(command) => command,
            // No client requested it. The witness reports that when it finds this entry.
            None => InternalRaftRequest { txn: Some(txn_of(changes)), ..Default::default() },
        };
        let _ = self.model.apply(&command);
        let made = self.model.last_events();
        let revision = revision_of(&changes[0]);
        if made != changes || self.model.revision() != revision {
            let next = self.model.revision();
            return Err(format!(
                "a watch sent {changes:?} as revision {revision}, but {command:?} makes {made:?} as \
                 revision {next}"
            ));
        }
        self.push(command, asked);
        Ok(())
    }

    /// The operation that requested the changes of one revision.
    fn find(&mut self, changes: &[Event]) -> Option<usize> {
        let first = &changes[0];
        let pair = first.kv.as_ref()?;
        let number = if first.r#type == EventType::Put as i32 {
            self.puts.get(&pair.value).copied()
        } else {
            self.deletions.get(&(pair.mod_revision, &pair.key)).copied().or_else(|| {
                // The one that was called first. If another one did it, the two cannot be
                // distinguished.
                self.unknown_deletions.get_mut(&pair.key)?.pop_front()
            })
        };
        // A request has only one entry.
        number.filter(|number| self.proposals[*number] == NOWHERE)
    }

    fn push(&mut self, mut command: InternalRaftRequest, asked: Option<usize>) {
        let index = self.log.len() as u64 + 1;
        command.header = Some(RequestHeader { id: index, ..RequestHeader::default() });
        if let Some(number) = asked {
            self.proposals[number] = index;
        }
        self.log.push(Committed {
            index: LogIndex(index),
            term: Term(1),
            command: Some(command),
            // Not before it was called.
            applied_at: asked.map(|number| self.operations[number].called_at),
        });
    }
}

/// A transaction that makes these changes.
fn txn_of(changes: &[Event]) -> TxnRequest {
    let op = |event: &Event| {
        let pair = event.kv.clone().unwrap_or_default();
        let request = if event.r#type == EventType::Put as i32 {
            let key = pair.key;
            let value = pair.value;
            let lease = pair.lease;
            OpRequest::RequestPut(PutRequest { key, value, lease, ..Default::default() })
        } else {
            OpRequest::RequestDeleteRange(DeleteRangeRequest {
                key: pair.key,
                ..Default::default()
            })
        };
        RequestOp { request: Some(request) }
    };
    TxnRequest { success: changes.iter().map(op).collect(), ..Default::default() }
}

/// Whether an answer shows that keys were changed.
fn has_changes(answer: &Response) -> bool {
    fn any(responses: &[ResponseOp]) -> bool {
        responses.iter().any(|op| match &op.response {
            Some(OpResponse::ResponsePut(_)) => true,
            Some(OpResponse::ResponseDeleteRange(answer)) => answer.deleted > 0,
            Some(OpResponse::ResponseTxn(answer)) => any(&answer.responses),
            Some(OpResponse::ResponseRange(_)) | None => false,
        })
    }
    match answer {
        Response::Put(_) => true,
        Response::DeleteRange(answer) => answer.deleted > 0,
        Response::Txn(answer) => any(&answer.responses),
        _ => false,
    }
}
