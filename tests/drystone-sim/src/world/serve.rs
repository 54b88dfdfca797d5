//! Requests at a member: checked, proposed or read, forwarded, answered, as the server's services
//! do it.

use super::node::START;
use super::{Event, Local, World};
use crate::clock::MILLISECOND;
use crate::host::{ApplyInput, Input, Origin, PendingRequest, Stage, Token};
use crate::random::Draw;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    self as etcd, InternalRaftRequest, LeaseCheckpoint, LeaseCheckpointRequest, ResponseHeader,
};
use drystone_api::limits::{TXN_DEPTH_MAX, TXN_OPS_MAX, txn_depth};
use drystone_judge::{Outcome, Request, Response};
use drystone_lease::{Renewed, TimeToLive};
use drystone_machine::{Answer, Identity, NotPrimary, convert, header};
use drystone_mvcc::{OpError, Snapshot, validate};
use drystone_types::LeaseId;
use prost::Message as _;
use rand::RngExt;

/// How long a member waits before it looks for the leader again, as the server's lease service.
const FORWARD_PAUSE: u64 = 50 * MILLISECOND;
/// How long a long read takes at most.
const LONG_READ_MAX: u64 = 1_000 * MILLISECOND;
/// Entries that applying may lag behind before commands are refused.
const APPLY_LAG_ENTRIES_MAX: u64 = drystone_api::limits::APPLY_LAG_ENTRIES_MAX;

impl World {
    /// Serves a request at a member.
    pub(super) fn serve(&mut self, m: usize, id: u64, pending: PendingRequest) {
        let request = pending.request.clone();
        let Some(process) = &mut self.hosts[m].process else { return };
        process.requests.insert(id, pending);
        let is_for_learners =
            matches!(&request, Request::Range(it) if it.serializable || self.knobs.learners_read);
        if !is_for_learners && self.is_learner(m) {
            drystone_probe::mark!("sim.learner_refused");
            return self.turn_away(m, id, EtcdError::NotSupportedForLearner);
        }
        if let Err(error) = check(&request) {
            return self.turn_away(m, id, error);
        }
        match request {
            Request::Range(range) if range.serializable => self.read_now(m, id),
            Request::Range(_) => self.confirm(m, id),
            Request::Txn(txn) if convert::txn(txn.clone()).is_read_only() => {
                if convert::is_serializable(&txn) {
                    self.read_now(m, id)
                } else {
                    self.confirm(m, id)
                }
            }
            Request::LeaseKeepAlive(_) | Request::LeaseTimeToLive(_) => self.serve_at_leader(m, id),
            Request::LeaseLeases => {
                self.apply_input(m, ApplyInput::Leases(Some(Identity::server()), id))
            }
            Request::Put(_)
            | Request::DeleteRange(_)
            | Request::Txn(_)
            | Request::Compaction(_)
            | Request::LeaseGrant(_)
            | Request::LeaseRevoke(_)
            | Request::Alarm(_)
            | Request::Auth(_) => {
                self.propose_request(m, id, request.command().expect("it is no read"))
            }
            Request::Members(request) => self.serve_members(m, id, &request),
        }
    }

    /// Proposes the command of a request, under the request's number and the name of its user.
    fn propose_request(&mut self, m: usize, id: u64, mut command: InternalRaftRequest) {
        command.header = Some(header(id, self.identity_of(m, id).as_ref()));
        let Some(process) = &self.hosts[m].process else { return };
        let lag = process.consensus.node().committed().0.saturating_sub(process.applied);
        // Clients have half of the inbox.
        if lag > APPLY_LAG_ENTRIES_MAX || process.inbox.len() >= self.knobs.inbox_max / 2 {
            return self.turn_away(m, id, EtcdError::RequestTooManyRequests);
        }
        let settings = process.settings;
        if let Some(PendingRequest { origin: Origin::Client, .. }) = process.requests.get(&id) {
            self.proposed(id, settings);
        }
        let data = settings.map_or_else(|| command.encode_to_vec(), |it| it.encode(&command));
        self.run_round_or_wake(m, Input::Propose { id, data: data.into() });
    }

    pub(super) fn confirm(&mut self, m: usize, id: u64) {
        let Some(process) = &self.hosts[m].process else { return };
        if process.inbox.len() >= self.knobs.inbox_max / 2 {
            return self.turn_away(m, id, EtcdError::RequestTooManyRequests);
        }
        self.input(m, Input::Read(id));
    }

    /// Reads may go on.
    pub(super) fn release(&mut self, m: usize, tokens: Vec<Token>) {
        for id in tokens {
            let Some(process) = &mut self.hosts[m].process else { return };
            if id == START {
                process.serving = true;
                continue;
            }
            let Some(pending) = process.requests.get(&id) else { continue };
            match &pending.request {
                Request::LeaseKeepAlive(request) => {
                    let lease = LeaseId(request.id);
                    self.renew(m, id, lease);
                }
                Request::LeaseTimeToLive(request) => {
                    let lease = LeaseId(request.id);
                    let keys = request.keys;
                    self.apply_input(m, ApplyInput::TimeToLive(lease, keys, id));
                }
                Request::Members(_) => self.list_members(m, id),
                _ => self.read_now(m, id),
            }
        }
    }

    /// Answers a read from what is published. A long read holds its snapshot for a while, which
    /// compaction must leave in place.
    fn read_now(&mut self, m: usize, id: u64) {
        let long = self.timing.percent(self.knobs.long_reads_percent);
        let span = self.timing.random_range(0..=LONG_READ_MAX);
        let Some(process) = &mut self.hosts[m].process else { return };
        let snapshot = process.apply.machine().reader().snapshot();
        if long {
            process.long_reads.insert(id, snapshot);
            self.after(span, self.for_process(m, Local::LongRead(id)));
            return;
        }
        self.answer_read(m, id, &snapshot);
    }

    pub(super) fn long_read_ends(&mut self, m: usize, id: u64) {
        let Some(process) = &mut self.hosts[m].process else { return };
        if let Some(snapshot) = process.long_reads.remove(&id) {
            self.answer_read(m, id, &snapshot);
        }
    }

    fn answer_read(&mut self, m: usize, id: u64, snapshot: &Snapshot) {
        let Some(process) = &self.hosts[m].process else { return };
        let Some(pending) = process.requests.get(&id) else { return };
        let result: Result<Response, OpError> = match &pending.request {
            Request::Range(range) => snapshot
                .range(&convert::range(range.clone()))
                .map(|result| Response::Range(plain(&convert::range_response(result)))),
            Request::Txn(txn) => snapshot
                .txn_read_only(&convert::txn(txn.clone()))
                .map(|outcome| Response::Txn(plain(&convert::txn_response(outcome)))),
            other => unreachable!("{other:?} is not read"),
        };
        let outcome = match result {
            Ok(response) => Outcome::Answered(response),
            Err(error) => match convert::refusal(error) {
                Ok(refusal) => Outcome::Refused(refusal),
                Err(failure) => return self.give_up(m, &format!("a read: {failure}")),
            },
        };
        self.finish_request(m, id, outcome);
    }

    /// A command of this member was applied.
    pub(super) fn command_applied(&mut self, m: usize, id: u64, answer: Result<Answer, EtcdError>) {
        let Some(process) = &mut self.hosts[m].process else { return };
        process.waiters.remove(&id);
        if let Some(is_applied) = process.proofs.get_mut(&id) {
            *is_applied = answer.is_ok();
        }
        if process.announcement == Some(id) {
            process.serving = true;
        }
        let Some(pending) = process.requests.get(&id) else { return };
        if let (Request::Members(_), Ok(_)) = (&pending.request, &answer) {
            return self.list_members(m, id);
        }
        if let Stage::Checkpoint(lease) = pending.stage {
            return match answer {
                Ok(_) => self.renew(m, id, lease),
                Err(_) => self.renewal_done(m, id, None),
            };
        }
        let physical = matches!(&pending.request, Request::Compaction(request) if request.physical);
        let outcome = match answer {
            Ok(answer) => match response(answer) {
                Some(response) => Outcome::Answered(response),
                None => return self.give_up(m, "a client's command has an answer of its own"),
            },
            Err(error) => Outcome::Refused(error),
        };
        if physical && let Outcome::Answered(_) = &outcome {
            return self.apply_input(m, ApplyInput::Swept(id));
        }
        self.finish_request(m, id, outcome);
    }

    pub(super) fn swept(&mut self, m: usize, id: u64) {
        let header = self.header(m);
        let response = Response::Compaction(etcd::CompactionResponse { header });
        self.finish_request(m, id, Outcome::Answered(response));
    }

    /// The header of a member's own answers.
    pub(super) fn header(&self, m: usize) -> Option<ResponseHeader> {
        let process = self.hosts[m].process.as_ref()?;
        let revision = process.apply.machine().reader().revision();
        Some(ResponseHeader { revision, ..ResponseHeader::default() })
    }

    /// Renewals, times to live and promotions are served by the leader: passes them on to it.
    pub(super) fn serve_at_leader(&mut self, m: usize, id: u64) {
        let Some(process) = &self.hosts[m].process else { return };
        let Some(pending) = process.requests.get(&id) else { return };
        if process.leadership.is_leader {
            return match pending.request {
                Request::Members(_) => self.check_learner(m, id),
                Request::LeaseKeepAlive(request) => {
                    self.confirm_renewal(m, id, LeaseId(request.id))
                }
                _ => self.confirm(m, id),
            };
        }
        let leader = process.leadership.leader;
        let passed_on = pending.origin != Origin::Client;
        let Some(&to) = self.numbers.get(&leader).filter(|_| !passed_on) else {
            return self.try_later(m, id);
        };
        let now = self.now;
        let request = pending.request.clone();
        let until = pending.until;
        let Some(process) = &mut self.hosts[m].process else { return };
        if let Some(pending) = process.requests.get_mut(&id) {
            pending.stage = Stage::Forwarded;
        }
        // The next try also covers a lost request or a lost answer.
        self.try_later(m, id);
        if let crate::network::Fate::Arrives(times) = self.network.fate(m, to, now, true) {
            let call = self.fresh_id();
            let origin = Origin::Member(m, id);
            let pending = PendingRequest { origin, request, until, stage: Stage::Waiting };
            self.relays.insert(call, pending);
            self.at(times[0], self.for_process(to, Local::Request(call)));
        }
    }

    pub(super) fn try_later(&mut self, m: usize, id: u64) {
        let pause = FORWARD_PAUSE.max(self.knobs.link_us.1 * 4);
        self.after(pause, self.for_process(m, Local::Again(id)));
    }

    pub(super) fn retry_request(&mut self, m: usize, id: u64) {
        let now = self.now;
        let Some(process) = &mut self.hosts[m].process else { return };
        let Some(pending) = process.requests.get_mut(&id) else { return };
        if now >= pending.until {
            process.requests.remove(&id);
            return;
        }
        pending.stage = Stage::Waiting;
        self.serve_at_leader(m, id);
    }

    /// The leader answered what was passed on to it.
    pub(super) fn relayed(&mut self, m: usize, id: u64, outcome: Outcome) {
        let Some(process) = &self.hosts[m].process else { return };
        let Some(pending) = process.requests.get(&id) else { return };
        let is_final = match &outcome {
            Outcome::Answered(_) => true,
            Outcome::Refused(_) => matches!(pending.request, Request::Members(_)),
            _ => false,
        };
        if is_final {
            self.finish_request(m, id, outcome);
        }
        // Anything else is tried again when the next try is due.
    }

    /// The lease is kept alive at once, but the answer waits for the confirmation.
    fn confirm_renewal(&mut self, m: usize, id: u64, lease: LeaseId) {
        let _ = self.reset_clock(m, lease);
        if let Some(process) = &mut self.hosts[m].process {
            process.consensus.confirm_renewal(vec![lease], id);
            self.input(m, Input::Wake);
        }
    }

    fn reset_clock(&self, m: usize, lease: LeaseId) -> Result<Option<Renewed>, NotPrimary> {
        let process = self.hosts[m].process.as_ref().ok_or(NotPrimary)?;
        let now = process.lease_clock.read(self.hosts[m].clock.duration(self.now));
        let leases = process.apply.machine().shared_leases();
        leases.try_lock().expect("there is one thread").renew(lease, now)
    }

    fn renew(&mut self, m: usize, id: u64, lease: LeaseId) {
        let renewed = self.reset_clock(m, lease);
        let Some(process) = &mut self.hosts[m].process else { return };
        let Some(pending) = process.requests.get_mut(&id) else { return };
        match renewed {
            Err(_) => self.not_primary(m, id),
            Ok(None) => self.renewal_done(m, id, None),
            Ok(Some(renewed)) if renewed.checkpoint_zero => {
                // A server gives a second proposal another id. Here a request has only one.
                if !self.checkpointed.insert(id) {
                    return self.turn_away(m, id, EtcdError::NotPrimaryLessor);
                }
                let Request::LeaseKeepAlive(request) = &pending.request else { return };
                let checkpoints = vec![LeaseCheckpoint { id: request.id, remaining_ttl: 0 }];
                pending.stage = Stage::Checkpoint(LeaseId(request.id));
                let request = LeaseCheckpointRequest { checkpoints };
                self.propose_request(
                    m,
                    id,
                    InternalRaftRequest { lease_checkpoint: Some(request), ..Default::default() },
                );
            }
            Ok(Some(renewed)) => self.renewal_done(m, id, Some(renewed.ttl_seconds)),
        }
    }

    fn not_primary(&mut self, m: usize, id: u64) {
        let Some(process) = &mut self.hosts[m].process else { return };
        match process.requests.get(&id).map(|pending| pending.origin) {
            Some(Origin::Client) => self.try_later(m, id),
            _ => self.turn_away(m, id, EtcdError::NotPrimaryLessor),
        }
    }

    fn renewal_done(&mut self, m: usize, id: u64, ttl: Option<i64>) {
        let header = self.header(m);
        let Some(process) = &self.hosts[m].process else { return };
        let Some(PendingRequest { request: Request::LeaseKeepAlive(request), .. }) =
            process.requests.get(&id)
        else {
            return;
        };
        let response =
            etcd::LeaseKeepAliveResponse { header, id: request.id, ttl: ttl.unwrap_or(0) };
        self.finish_request(m, id, Outcome::Answered(Response::LeaseKeepAlive(response)));
    }

    pub(super) fn time_to_live_found(&mut self, m: usize, id: u64, found: Option<TimeToLive>) {
        let header = self.header(m);
        let Some(process) = &self.hosts[m].process else { return };
        let Some(PendingRequest { request: Request::LeaseTimeToLive(request), .. }) =
            process.requests.get(&id)
        else {
            return;
        };
        let response = convert::time_to_live_response(header, request.id, found);
        self.finish_request(m, id, Outcome::Answered(Response::LeaseTimeToLive(response)));
    }

    pub(super) fn leases_listed(&mut self, m: usize, id: u64, leases: Vec<LeaseId>) {
        let header = self.header(m);
        let leases = leases.into_iter().map(|lease| etcd::LeaseStatus { id: lease.0 }).collect();
        let response = etcd::LeaseLeasesResponse { header, leases };
        self.finish_request(m, id, Outcome::Answered(Response::LeaseLeases(response)));
    }

    /// Sends an outcome to the caller.
    pub(super) fn finish_request(&mut self, m: usize, id: u64, mut outcome: Outcome) {
        let member = self.hosts[m].id.0;
        let Some(process) = &mut self.hosts[m].process else { return };
        let Some(pending) = process.requests.remove(&id) else { return };
        let term = process.applied_term;
        if let Outcome::Answered(response) = &mut outcome {
            complete(response, member, term);
        }
        match pending.origin {
            Origin::Client => {
                if let Some(at) = self.network.client(m, self.now) {
                    self.at(at, Event::Answer(id, Box::new(outcome)));
                }
            }
            Origin::Member(to, theirs) => {
                let fate = self.network.fate(m, to, self.now, true);
                if let crate::network::Fate::Arrives(times) = fate {
                    self.at(times[0], self.for_process(to, Local::Relayed(theirs, outcome.into())));
                }
            }
        }
    }
}

/// Refuses what the server's services refuse before they propose anything.
fn check(request: &Request) -> Result<(), EtcdError> {
    let checked = match request {
        Request::Range(range) => validate::range(&convert::range(range.clone())),
        Request::Put(put) => validate::put(&convert::put(put.clone())),
        Request::DeleteRange(delete) => {
            validate::delete_range(&convert::delete_range(delete.clone()))
        }
        Request::Txn(txn) if txn_depth(txn) > TXN_DEPTH_MAX => return Err(EtcdError::TooManyOps),
        Request::Txn(txn) => validate::txn(&convert::txn(txn.clone()), TXN_OPS_MAX),
        _ => Ok(()),
    };
    checked.map_err(convert::invalid)
}

/// A response with encoded pairs as one with plain ones: the same bytes on the wire.
fn plain<P: prost::Message + Default>(raw: &impl prost::Message) -> P {
    P::decode(raw.encode_to_vec().as_slice()).expect("both are one message on the wire")
}

/// The machine's answer as a client reads it; `None` for commands that no client sends.
pub(crate) fn response(answer: Answer) -> Option<Response> {
    Some(match answer {
        Answer::Range(range) => Response::Range(plain(&range)),
        Answer::Put(put) => Response::Put(plain(&put)),
        Answer::DeleteRange(delete) => Response::DeleteRange(plain(&delete)),
        Answer::Txn(txn) => Response::Txn(plain(&txn)),
        Answer::Compaction(compaction) => Response::Compaction(compaction),
        Answer::LeaseGrant(grant) => Response::LeaseGrant(grant),
        Answer::LeaseRevoke(revoke) => Response::LeaseRevoke(revoke),
        Answer::Alarm(alarm) => Response::Alarm(alarm),
        Answer::Auth { header, .. } => Response::Auth(header),
        Answer::LeaseCheckpoint(_) | Answer::Empty => return None,
    })
}

/// Fills in what the machine leaves open in a response's header.
fn complete(response: &mut Response, member: u64, term: u64) {
    let header = match response {
        Response::Put(response) => &mut response.header,
        Response::DeleteRange(response) => &mut response.header,
        Response::Txn(response) => &mut response.header,
        Response::Range(response) => &mut response.header,
        Response::Compaction(response) => &mut response.header,
        Response::LeaseGrant(response) => &mut response.header,
        Response::LeaseRevoke(response) => &mut response.header,
        Response::LeaseKeepAlive(response) => &mut response.header,
        Response::LeaseTimeToLive(response) => &mut response.header,
        Response::LeaseLeases(response) => &mut response.header,
        Response::Alarm(response) => &mut response.header,
        Response::Members(response) => &mut response.header,
        Response::Auth(header) => header,
    };
    if let Some(header) = header {
        (header.member_id, header.raft_term) = (member, term);
    }
}
