//! Handwritten histories: correct until a test changes them.

use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, InternalRaftRequest, LeaseGrantRequest,
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseRevokeRequest,
    LeaseStatus, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, PutRequest, RangeRequest,
    RequestHeader, RequestOp, ResponseHeader, TxnRequest, request_op,
};
use drystone_api::mvccpb::Event;
use drystone_judge::{Committed, History, Model, Operation, Outcome, Request, Response};
use drystone_types::{LogIndex, MemberId, Term};
use std::time::Duration;

pub(crate) const MEMBER: MemberId = MemberId(1);

/// The header of a response at this revision.
pub(crate) fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { cluster_id: 7, member_id: 1, revision, raft_term: 1 })
}

pub(crate) fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

pub(crate) fn put(key: &str, value: &str) -> PutRequest {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    PutRequest { key, value, ..PutRequest::default() }
}

pub(crate) fn leased(key: &str, lease: i64) -> Request {
    Request::Put(PutRequest { lease, ..put(key, "v") })
}

pub(crate) fn range(key: &str) -> RangeRequest {
    RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() }
}

pub(crate) fn delete(key: &str) -> DeleteRangeRequest {
    DeleteRangeRequest { key: key.to_owned().into(), ..DeleteRangeRequest::default() }
}

pub(crate) fn txn_of(puts: &[(&str, &str)]) -> TxnRequest {
    let op = |(key, value): &(&str, &str)| RequestOp {
        request: Some(request_op::Request::RequestPut(put(key, value))),
    };
    TxnRequest { success: puts.iter().map(op).collect(), ..TxnRequest::default() }
}

pub(crate) fn grant(id: i64, ttl: i64) -> Request {
    Request::LeaseGrant(LeaseGrantRequest { id, ttl })
}

pub(crate) fn revoke(id: i64) -> Request {
    Request::LeaseRevoke(LeaseRevokeRequest { id })
}

pub(crate) fn keep_alive(id: i64) -> Request {
    Request::LeaseKeepAlive(LeaseKeepAliveRequest { id })
}

pub(crate) fn time_to_live(id: i64) -> Request {
    Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: true })
}

pub(crate) fn compact(revision: i64) -> Request {
    Request::Compaction(CompactionRequest { revision, physical: false })
}

/// The response of a state to a read-only request.
pub(crate) fn read(model: &Model, request: &Request) -> Result<Response, EtcdError> {
    let header = header(model.revision());
    Ok(match request {
        Request::Range(range) => Response::Range(model.range(range)?),
        Request::Txn(txn) => Response::Txn(model.read_txn(txn)?),
        Request::LeaseKeepAlive(request) => Response::LeaseKeepAlive(LeaseKeepAliveResponse {
            header,
            id: request.id,
            ttl: model.lease(request.id).map_or(0, |lease| lease.ttl_seconds),
        }),
        Request::LeaseTimeToLive(request) => {
            let lease = model.lease(request.id);
            let ttl = lease.map_or(-1, |lease| lease.ttl_seconds);
            Response::LeaseTimeToLive(LeaseTimeToLiveResponse {
                header,
                id: request.id,
                ttl,
                granted_ttl: ttl.max(0),
                keys: if request.keys { model.attached(request.id) } else { Vec::new() },
            })
        }
        Request::LeaseLeases => {
            let leases = model.leases().map(|(id, _)| LeaseStatus { id }).collect();
            Response::LeaseLeases(LeaseLeasesResponse { header, leases })
        }
        other => panic!("{other:?} is no read"),
    })
}

pub(crate) fn outcome_of(answer: Result<Response, EtcdError>) -> Outcome {
    match answer {
        Ok(response) => Outcome::Answered(response),
        Err(error) => Outcome::Refused(error),
    }
}

/// A run of sequential operations: each is called, applied a millisecond later, returned after
/// another millisecond, and the next call follows a millisecond after that.
#[derive(Debug, Default)]
pub(crate) struct Run {
    pub(crate) history: History,
    pub(crate) model: Model,
    /// All changes.
    pub(crate) events: Vec<Event>,
    now: Duration,
}

impl Run {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    /// The current time of the run.
    pub(crate) fn now(&self) -> Duration {
        self.now
    }

    /// Advances the time.
    pub(crate) fn wait(&mut self, time: Duration) {
        self.now += time;
    }

    fn tick(&mut self) -> Duration {
        self.now += Duration::from_millis(1);
        self.now
    }

    /// Adds a command to the log, and returns its response.
    fn apply(&mut self, command: InternalRaftRequest) -> Result<Option<Response>, EtcdError> {
        let index = LogIndex(self.history.log.len() as u64 + 1);
        let answer = self.model.apply(&command);
        self.events.extend_from_slice(self.model.last_events());
        let (command, applied_at) = (Some(command), Some(self.now));
        self.history.log.push(Committed { index, term: Term(1), command, applied_at });
        answer
    }

    /// Adds a command to the log that belongs to no request.
    pub(crate) fn log(&mut self, command: InternalRaftRequest) {
        self.tick();
        let _ = self.apply(command);
    }

    /// Client 1 makes a request and gets its response; returns the index of the operation.
    pub(crate) fn ask(&mut self, request: Request) -> usize {
        let called_at = self.tick();
        self.tick();
        let id = self.history.operations.len() as u64 + 100;
        let (proposal, outcome) = match request.command() {
            Some(mut command) => {
                command.header = Some(RequestHeader { id, ..RequestHeader::default() });
                (Some(id), outcome_of(self.apply(command).map(Option::unwrap)))
            }
            None => (None, outcome_of(read(&self.model, &request))),
        };
        let returned_at = self.tick();
        self.history.operations.push(Operation {
            client: 1,
            member: MEMBER,
            proposal,
            called_at,
            returned_at,
            request,
            outcome,
        });
        self.history.operations.len() - 1
    }

    /// The same with an unknown outcome.
    pub(crate) fn ask_unknown(&mut self, request: Request) -> usize {
        let number = self.ask(request);
        self.history.operations[number].outcome = Outcome::Unknown;
        number
    }

    pub(crate) fn put(&mut self, key: &str, value: &str) -> usize {
        self.ask(Request::Put(put(key, value)))
    }

    pub(crate) fn range(&mut self, key: &str) -> usize {
        self.ask(Request::Range(range(key)))
    }

    pub(crate) fn operation(&mut self, number: usize) -> &mut Operation {
        &mut self.history.operations[number]
    }

    /// The response to an operation.
    pub(crate) fn response(&mut self, number: usize) -> &mut Response {
        let Outcome::Answered(response) = &mut self.operation(number).outcome else {
            panic!("operation {number} has no response")
        };
        response
    }

    /// Sets the revision in the header of the response to a put or a read.
    pub(crate) fn set_revision(&mut self, number: usize, revision: i64) {
        match self.response(number) {
            Response::Range(answer) => answer.header = header(revision),
            Response::Put(answer) => answer.header = header(revision),
            other => panic!("no answer of keys: {other:?}"),
        }
    }

    /// Removes the proposal ids, as for a driver that cannot see them.
    pub(crate) fn forget_proposals(&mut self) {
        for operation in &mut self.history.operations {
            operation.proposal = None;
        }
    }
}
