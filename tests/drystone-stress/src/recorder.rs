//! Records what clients ask and how they are answered, as a history for the checkers.

use crate::counts::name;
use crate::state::RunState;
use drystone_api::errors::EtcdError;
use drystone_client::{Client, Error};
use drystone_judge::{Operation, Outcome, Request, Response};
use drystone_types::MemberId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Why calls had no answer, by the kind of request, with how many had none.
pub(crate) type Unanswered = BTreeMap<(&'static str, String), u64>;

/// Records the calls of all clients of a run.
#[derive(Debug)]
pub(crate) struct Recorder {
    pub(crate) state: Arc<RunState>,
    /// The members' ids, in the order of the endpoints.
    members: Vec<u64>,
    operations: Mutex<Vec<Operation>>,
    unanswered: Mutex<Unanswered>,
    clients: AtomicU64,
    serials: AtomicU64,
}

impl Recorder {
    pub(crate) fn new(state: Arc<RunState>, members: Vec<u64>) -> Recorder {
        Recorder {
            state,
            members,
            operations: Mutex::default(),
            unanswered: Mutex::default(),
            clients: AtomicU64::new(1),
            serials: AtomicU64::new(1),
        }
    }

    /// A new number, which makes a request unlike all others.
    pub(crate) fn serial(&self) -> u64 {
        self.serials.fetch_add(1, Ordering::Relaxed)
    }

    fn client_id(&self) -> u64 {
        self.clients.fetch_add(1, Ordering::Relaxed)
    }

    /// A client of one member, or of all.
    pub(crate) fn client(self: &Arc<Self>, member: Option<usize>) -> RecordedClient {
        RecordedClient {
            client: self.state.client(member),
            recorder: self.clone(),
            member,
            id: self.client_id(),
            restarts: 0,
        }
    }

    /// The id of a member.
    pub(crate) fn member(&self, n: usize) -> MemberId {
        MemberId(self.members[n])
    }

    fn record_unanswered(&self, request: &Request, error: &Error) {
        let why = match error {
            Error::Server { message, .. } => message.clone(),
            Error::Unreachable { .. } => "not sent: no connection".into(),
            Error::Lost { .. } => "connection lost".into(),
            error => error.to_string(),
        };
        *self.unanswered.lock().entry((name(request), why)).or_default() += 1;
    }

    pub(crate) fn unanswered(&self) -> Unanswered {
        self.unanswered.lock().clone()
    }

    /// Takes all operations out, in the order of their calls.
    pub(crate) fn take_operations(&self) -> Vec<Operation> {
        let mut operations = std::mem::take(&mut *self.operations.lock());
        operations.sort_by_key(|operation| operation.called_at);
        operations
    }
}

/// One client that makes one call after another, each recorded.
#[derive(Clone, Debug)]
pub(crate) struct RecordedClient {
    pub(crate) recorder: Arc<Recorder>,
    client: Client,
    member: Option<usize>,
    id: u64,
    /// Restarts of its member so far: a new process may be behind the old one.
    restarts: u64,
}

impl RecordedClient {
    /// Another client over the same connections.
    pub(crate) fn another(&self) -> RecordedClient {
        RecordedClient { id: self.recorder.client_id(), ..self.clone() }
    }

    pub(crate) fn state(&self) -> &RunState {
        &self.recorder.state
    }

    /// Makes a call and records it. `None` without an answer.
    pub(crate) async fn call(&mut self, request: Request) -> Option<Response> {
        let state = self.recorder.state.clone();
        let restarts =
            self.member.map_or(0, |member| state.restarts[member].load(Ordering::Acquire));
        if restarts != self.restarts {
            // Serializable reads are compared within one client, and may go back after a restart.
            (self.restarts, self.id) = (restarts, self.recorder.client_id());
        }
        let called_at = state.epoch.elapsed();
        let done = drystone_cluster::call(&self.client, request.clone()).await;
        let returned_at = state.epoch.elapsed();
        if let Err(error) = &done {
            self.recorder.record_unanswered(&request, error);
        }
        let outcome = outcome(done)?;
        let member = self.member.map_or(0, |member| self.recorder.members[member]);
        let (member, answer) = match &outcome {
            Outcome::Answered(response) => {
                self.update_state(&request, response);
                let answered_by = response.header().map_or(member, |header| header.member_id);
                (answered_by, Some(response.clone()))
            }
            _ => (member, None),
        };
        let client = self.id;
        if outcome == Outcome::Unknown {
            // The call may still take effect, beside the next one.
            self.id = self.recorder.client_id();
        }
        self.recorder.operations.lock().push(Operation {
            client,
            member: MemberId(member),
            proposal: None,
            called_at,
            returned_at,
            request,
            outcome,
        });
        answer
    }

    /// Notes for the other tasks how far the store is, and that writes are acknowledged.
    fn update_state(&self, request: &Request, response: &Response) {
        if !matches!(request, Request::Range(range) if range.serializable) {
            self.state().saw_revision(revision(response));
        }
        if matches!(response, Response::Put(_)) {
            self.state().count_write();
        }
    }
}

/// The outcome of a call; `None` if it was never sent.
fn outcome(done: Result<Response, Error>) -> Option<Outcome> {
    let error = match done {
        Ok(response) => return Some(Outcome::Answered(response)),
        Err(error) => error,
    };
    let known = match &error {
        Error::Unreachable { .. } | Error::NoEndpoints | Error::RequestTooLarge { .. } => {
            return None;
        }
        Error::Server { message, .. } => EtcdError::from_message(message),
        _ => None,
    };
    Some(match known {
        Some(error @ EtcdError::RequestTooManyRequests) => Outcome::TurnedAway(error),
        Some(
            error @ (EtcdError::LeaseNotFound
            | EtcdError::LeaseExist
            | EtcdError::Compacted
            | EtcdError::FutureRev),
        ) => Outcome::Refused(error),
        _ => Outcome::Unknown,
    })
}

/// The revision in an answer's header, 0 without one.
pub(crate) fn revision(response: &Response) -> i64 {
    response.header().map_or(0, |header| header.revision)
}
