//! A simulated cluster whose clients are not in a plan: its caller sends requests and moves the time.

use super::World;
use crate::generate::draw_passing_fault;
use crate::host::HubCommand;
use crate::plan::Fault;
use crate::{Knobs, Plan};
use drystone_api::etcdserverpb::WatchResponse;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_judge::{Outcome, Request, StreamMessage};
use drystone_watch::WatchId;
use rand::rngs::StdRng;
use std::fmt;
use std::time::Duration;

/// The server's limit for a request, with its default election timeout.
const REQUEST_TIMEOUT_MS: u64 = 7_000;
/// All calls and streams are recorded as those of this client.
const CLIENT: usize = 0;

/// A cluster with the server's default settings, for `drystone-testing`. Members are numbered from 0.
/// It keeps all requests and answers until it is dropped.
pub struct LiveCluster(World);

/// A request that was sent.
#[derive(Clone, Copy, Debug)]
pub struct LiveCall {
    id: u64,
    pub(super) operation: usize,
}

impl World {
    pub(crate) fn call(&mut self, member: usize, request: Request) -> LiveCall {
        let operation = self.history.operations.len();
        LiveCall { id: self.send_call(CLIENT, member, request, None), operation }
    }

    pub(crate) fn outcome(&self, call: LiveCall) -> Option<Outcome> {
        let outcome = &self.history.operations[call.operation].outcome;
        (!self.calls.contains_key(&call.id)).then(|| outcome.clone())
    }
}

impl fmt::Debug for LiveCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveCluster").field("seed", &self.0.seed).finish_non_exhaustive()
    }
}

impl LiveCluster {
    /// A new cluster at time zero, which has no leader yet.
    #[must_use]
    pub fn new(seed: u64, members: u8) -> Self {
        let knobs = Knobs { members, request_timeout_ms: REQUEST_TIMEOUT_MS, ..Knobs::default() };
        Self(World::new(Plan { seed, knobs, steps: Vec::new() }, false))
    }

    /// Runs everything up to `now`, and returns when the next event is due.
    pub fn advance(&mut self, now: Duration) -> Option<Duration> {
        let world = &mut self.0;
        let now = u64::try_from(now.as_micros()).unwrap_or(u64::MAX);
        while world.next_at().is_some_and(|at| at <= now)
            && let Some(((at, _), event)) = world.queue.pop_first()
        {
            world.now = at;
            world.happen(event);
        }
        world.now = world.now.max(now);
        world.next_at().map(Duration::from_micros)
    }

    /// Injects a fault now.
    pub fn inject(&mut self, fault: Fault) {
        self.0.strike(fault);
    }

    /// A random fault from which the cluster recovers without an operator.
    pub fn draw_fault(&self, rng: &mut StdRng) -> Fault {
        draw_passing_fault(rng, &self.0.knobs)
    }

    /// A hash of everything that has happened.
    #[must_use]
    pub fn trace_hash(&self) -> u64 {
        self.0.trace.hash()
    }

    /// The member that leads.
    #[must_use]
    pub fn leader(&self) -> Option<usize> {
        self.0.leader()
    }

    /// Whether a member knows of a leader.
    #[must_use]
    pub fn has_leader(&self, member: usize) -> bool {
        self.0.hosts[member].process.as_ref().is_some_and(|it| it.leadership.leader.0 != 0)
    }

    /// A number for a member's process while it serves clients. Each restart changes it.
    #[must_use]
    pub fn process(&self, member: usize) -> Option<u64> {
        let host = &self.0.hosts[member];
        host.process.as_ref().filter(|process| process.serving).map(|_| host.incarnation)
    }

    /// False while a member is paused, or cut off from clients.
    #[must_use]
    pub fn is_reachable(&self, member: usize) -> bool {
        let World { now, hosts, network, .. } = &self.0;
        *now >= hosts[member].paused_until && !network.is_client_cut(member, *now)
    }

    /// Sends a request.
    pub fn call(&mut self, member: usize, mut request: Request) -> LiveCall {
        if let Request::LeaseGrant(grant) = &mut request
            && grant.id == 0
        {
            // High, so that it differs from the ids that a program chooses.
            grant.id = (1 << 60 | self.0.fresh_id()).cast_signed();
        }
        self.0.call(member, request)
    }

    /// The outcome of a call, once it has one.
    #[must_use]
    pub fn outcome(&self, call: LiveCall) -> Option<Outcome> {
        self.0.outcome(call)
    }

    /// Opens a watch stream; `None` if the member does not serve.
    pub fn open_watch(&mut self, member: usize) -> Option<usize> {
        self.0.open_stream(CLIENT, 0, member)
    }

    /// Sends a request on a watch stream.
    pub fn send_watch(&mut self, stream: usize, request: RequestUnion) {
        let command = match request {
            RequestUnion::CreateRequest(create) => HubCommand::Create(stream, create),
            RequestUnion::CancelRequest(cancel) => {
                HubCommand::Cancel(stream, WatchId(cancel.watch_id))
            }
            RequestUnion::ProgressRequest(_) => HubCommand::Progress(stream),
        };
        self.0.send_to_hub(stream, command);
    }

    /// Takes the responses that have arrived on a watch stream.
    pub fn receive_watch(&mut self, stream: usize) -> Vec<WatchResponse> {
        let events = self.0.history.streams[self.0.streams[stream].record].events.drain(..);
        events
            .filter_map(|event| match event.what {
                StreamMessage::Response { response, .. } => Some(response),
                _ => None,
            })
            .collect()
    }

    /// Closes a watch stream.
    pub fn close_watch(&mut self, stream: usize) {
        self.0.send_to_hub(stream, HubCommand::Close(stream));
        self.0.cut_stream(stream);
    }
}
