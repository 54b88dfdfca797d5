//! Drives the watch loop, and the streams between it and clients.

use super::client::STREAMS;
use super::{Event, Local, World};
use crate::clock::{MILLISECOND, Micros};
use crate::host::{Actor, HubCommand, Outlet, Process};
use crate::knobs::Knobs;
use crate::plan::Op;
use crate::requests;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{ResponseHeader, WatchCancelRequest, WatchResponse};
use drystone_judge::{StreamEnd, StreamEvent, StreamMessage, WatchStream};
use drystone_machine::{Auth, Identity, Machine};
use drystone_member::drive::{Ending, Room, WATCH_TICK, WatchDriver, WatchLoop};
use drystone_member::{EventBatch, Feed, LazyHistory, watch_response};
use drystone_mvcc::Snapshot;
use drystone_watch::{Allowance, History, Response, WatchId};
use prost::Message as _;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// A response on its way to a client, and the state of the member when it left.
#[derive(Debug)]
struct InFlightResponse {
    response: WatchResponse,
    applied_revision: i64,
    compacted_revision: i64,
}

/// One stream between a client and a member.
#[derive(Debug)]
pub(super) struct Stream {
    client: usize,
    slot: usize,
    member: usize,
    incarnation: u64,
    /// Its place in the history.
    pub(super) record: usize,
    open: bool,
    /// The member has closed it. What is on its way still arrives.
    is_ended: bool,
    /// Pieces on their way, in order, each with when it arrives.
    travelling: VecDeque<(Micros, Vec<InFlightResponse>)>,
    /// Pieces that arrived and wait to be read.
    arrived: VecDeque<Vec<InFlightResponse>>,
    reading: bool,
    stalled_until: Micros,
    last_arrival: Micros,
    /// Requests on their way, in order.
    requests: VecDeque<HubCommand>,
    /// When the last of them arrives at the member.
    last_request: Micros,
}

impl World {
    pub(super) fn run_hub(&mut self, m: usize) {
        if self.is_hub_paused(m) {
            return;
        }
        let clock = self.hosts[m].clock.duration(self.now);
        let member = self.hosts[m].id.0;
        let Some(process) = &mut self.hosts[m].process else { return };
        let Process { watches, feed, apply, commands, outlets, .. } = process;
        let machine = apply.machine();
        let knobs = &self.knobs;
        let mut driver = HubDriver {
            member,
            feed,
            machine,
            outlets,
            knobs,
            pieces: Vec::new(),
            ended: Vec::new(),
        };
        for command in std::mem::take(commands) {
            driver.take(watches, command, clock);
        }
        let round = watches.round(&mut driver, clock);
        let wait = watches.wait(clock).min(WATCH_TICK);
        let responses = driver.pieces.iter().flat_map(|(_, piece)| piece);
        let responses = responses.filter(|it| !it.response.events.is_empty()).count();
        for stream in driver.ended {
            self.streams[stream].is_ended = true;
        }
        for (stream, piece) in driver.pieces {
            self.travel(stream, piece);
        }
        self.checkers.bounds.hub(self.now, m, self.hosts[m].process.as_ref(), &self.knobs);
        match round {
            Ok(true) => self.wake(m, Actor::Hub),
            Ok(false) => {
                self.pause_hub(m, responses);
                self.set_timer(m, Actor::Hub, wait);
            }
            Err(error) => self.give_up(m, &format!("a watcher's history: {error}")),
        }
    }

    /// Sends a piece. Pieces of a stream arrive in order; while clients are cut off they wait, as
    /// on a TCP connection.
    fn travel(&mut self, stream: usize, piece: Vec<InFlightResponse>) {
        let member = self.streams[stream].member;
        let span = self.between(self.knobs.client_us);
        let free = self.now.max(self.network.clients_back_at(member));
        let entry = &mut self.streams[stream];
        let at = (free + span).max(entry.last_arrival);
        entry.last_arrival = at;
        entry.travelling.push_back((at, piece));
        self.at(at, Event::Piece(stream, at));
    }

    pub(super) fn piece_arrives(&mut self, stream: usize, at: Micros) {
        let entry = &mut self.streams[stream];
        if !entry.open {
            return;
        }
        if entry.travelling.front().is_some_and(|(due, _)| *due <= at)
            && let Some((_, piece)) = entry.travelling.pop_front()
        {
            entry.arrived.push_back(piece);
        }
        if !std::mem::replace(&mut entry.reading, true) {
            let span = self.reading_span();
            self.after(span, Event::Read(stream));
        }
    }

    /// A stream's client reads one piece.
    pub(super) fn read_stream(&mut self, stream: usize) {
        let at = self.duration();
        let entry = &mut self.streams[stream];
        if !entry.open {
            return;
        }
        if self.now < entry.stalled_until {
            let until = entry.stalled_until;
            self.at(until, Event::Read(stream));
            return;
        }
        let client = entry.client;
        let slot = entry.slot;
        let record = entry.record;
        let m = entry.member;
        let incarnation = entry.incarnation;
        let Some(piece) = entry.arrived.pop_front() else {
            entry.reading = false;
            return;
        };
        let more = !entry.arrived.is_empty();
        entry.reading = more;
        for InFlightResponse { response, applied_revision, compacted_revision } in piece {
            let pairs = response.events.iter().filter_map(|event| event.kv.as_ref());
            let newest = pairs.map(|kv| kv.mod_revision).max().unwrap_or(0);
            let revision = response.header.as_ref().map_or(0, |header| header.revision);
            let state = &mut self.clients[client];
            state.seen.revision = state.seen.revision.max(revision);
            state.received[slot] = state.received[slot].max(newest);
            self.counts.watch_responses += 1;
            self.counts.watch_events += response.events.len() as u64;
            self.trace.record(
                self.now,
                format_args!("c{client} receives on stream {stream}: {}", summary(&response)),
            );
            let what = StreamMessage::Response {
                response,
                applied_revision: Some(applied_revision),
                compacted_revision: Some(compacted_revision),
            };
            self.history.streams[record].events.push(StreamEvent { at, what });
        }
        // The hub is woken when the client has read all pieces.
        let host = &mut self.hosts[m];
        if host.incarnation == incarnation
            && let Some(process) = &mut host.process
            && let Some(outlet) = process.outlets.get_mut(&stream)
        {
            outlet.pieces -= 1;
            if outlet.pieces == 0 {
                self.send_to_hub(stream, HubCommand::Drained(stream));
            }
        }
        if more {
            let span = self.reading_span();
            self.after(span, Event::Read(stream));
        }
    }

    /// Sends a command from a stream's client to the hub, in order.
    pub(super) fn send_to_hub(&mut self, stream: usize, command: HubCommand) {
        let span = self.between(self.knobs.client_us);
        let entry = &mut self.streams[stream];
        let free = self.now.max(self.network.clients_back_at(entry.member));
        let at = (free + span).max(entry.last_request);
        entry.last_request = at;
        entry.requests.push_back(command);
        let m = entry.member;
        let incarnation = entry.incarnation;
        self.at(at, Event::Process(m, incarnation, Local::Command(stream)));
    }

    /// Whichever event comes first brings the first request: a member that was stopped finds
    /// what came meanwhile in order.
    pub(super) fn hub_command(&mut self, m: usize, stream: usize) {
        let Some(command) = self.streams[stream].requests.pop_front() else { return };
        if let Some(process) = &mut self.hosts[m].process {
            process.commands.push_back(command);
            self.wake(m, Actor::Hub);
        }
    }

    /// What a client does on one of its streams.
    pub(super) fn stream_op(&mut self, client: usize, m: usize, op: &Op) {
        let slot = match op {
            Op::Watch { stream, .. }
            | Op::CancelWatch { stream, .. }
            | Op::RequestProgress { stream }
            | Op::CloseStream { stream }
            | Op::StallStream { stream, .. } => usize::from(*stream) % STREAMS,
            _ => return,
        };
        let is_usable = |stream: &Stream| stream.open && !stream.is_ended;
        let open = self.clients[client].streams[slot].filter(|it| is_usable(&self.streams[*it]));
        let stream = match (open, op) {
            (Some(stream), _) => stream,
            (None, Op::Watch { .. }) => match self.open_stream(client, slot, m) {
                Some(stream) => stream,
                None => return,
            },
            (None, _) => return,
        };
        let at = self.duration();
        let seen = self.seen_on(client, slot);
        let record = self.streams[stream].record;
        let (what, command) = match op {
            Op::Watch { watch, .. } => {
                if Self::resumes(op) {
                    drystone_probe::mark!("sim.watch_resumed");
                }
                let create = requests::watch(watch, &seen);
                (StreamMessage::Create(create.clone()), HubCommand::Create(stream, create))
            }
            Op::CancelWatch { watch_id, .. } => {
                let request = WatchCancelRequest { watch_id: *watch_id };
                (StreamMessage::Cancel(request), HubCommand::Cancel(stream, WatchId(*watch_id)))
            }
            Op::RequestProgress { .. } => (StreamMessage::Progress, HubCommand::Progress(stream)),
            Op::CloseStream { .. } => {
                self.send_to_hub(stream, HubCommand::Close(stream));
                return self.cut_stream(stream);
            }
            Op::StallStream { ms, .. } => {
                self.streams[stream].stalled_until = self.now + ms * MILLISECOND;
                return;
            }
            _ => return,
        };
        self.counts.watch_requests += 1;
        self.trace.record(self.now, format_args!("c{client} on stream {stream}: {what:?}"));
        self.history.streams[record].events.push(StreamEvent { at, what });
        self.send_to_hub(stream, command);
    }

    pub(super) fn open_stream(&mut self, client: usize, slot: usize, m: usize) -> Option<usize> {
        let serving = self.hosts[m].process.as_ref().is_some_and(|process| process.serving);
        // A learner serves no watches.
        if !serving || self.is_learner(m) || self.network.is_client_cut(m, self.now) {
            return None;
        }
        let stream = self.streams.len();
        self.streams.push(Stream {
            client,
            slot,
            member: m,
            incarnation: self.hosts[m].incarnation,
            record: self.history.streams.len(),
            open: true,
            is_ended: false,
            travelling: VecDeque::new(),
            arrived: VecDeque::new(),
            reading: false,
            stalled_until: 0,
            last_arrival: 0,
            requests: VecDeque::new(),
            last_request: 0,
        });
        self.history.streams.push(WatchStream {
            member: self.hosts[m].id,
            events: Vec::new(),
            end: StreamEnd::Cut,
        });
        self.clients[client].streams[slot] = Some(stream);
        self.counts.streams += 1;
        self.send_to_hub(stream, HubCommand::Open(stream));
        Some(stream)
    }

    /// A stream ends for its client: nothing more arrives.
    pub(super) fn cut_stream(&mut self, stream: usize) {
        let entry = &mut self.streams[stream];
        entry.open = false;
        entry.travelling.clear();
        entry.arrived.clear();
    }

    /// All streams of a member that died end.
    pub(super) fn streams_cut(&mut self, m: usize) {
        for stream in 0..self.streams.len() {
            if self.streams[stream].member == m {
                self.cut_stream(stream);
            }
        }
    }

    /// Clients read again, whatever held them up.
    pub(super) fn unstall_streams(&mut self) {
        for stream in 0..self.streams.len() {
            let stalled = std::mem::take(&mut self.streams[stream].stalled_until) > self.now;
            if stalled && self.streams[stream].reading {
                self.after(1, Event::Read(stream));
            }
        }
    }

    /// Open streams on which events are on their way.
    pub(super) fn events_travel(&self) -> usize {
        self.streams.iter().filter(|stream| stream.open && stream.brings_events()).count()
    }

    /// How long a client takes to read a piece; at the end of a run, not long.
    fn reading_span(&mut self) -> Micros {
        let span = self.between(self.knobs.read_us);
        if self.settle.has_begun() { span.min(MILLISECOND) } else { span }
    }

    /// Marks the streams that are open at the end: they must have got everything.
    pub(super) fn drain_streams(&mut self) {
        for stream in &self.streams {
            if stream.open && !stream.is_ended && !stream.brings_events() {
                self.history.streams[stream.record].end = StreamEnd::Drained;
            }
        }
    }
}

impl Stream {
    fn brings_events(&self) -> bool {
        let travelling = self.travelling.iter().map(|(_, piece)| piece);
        let mut pieces = travelling.chain(&self.arrived).flatten();
        pieces.any(|in_flight| !in_flight.response.events.is_empty())
    }
}

/// The store of a member and the ends of its streams, which its watch loop works with.
struct HubDriver<'a> {
    member: u64,
    feed: &'a mut Feed,
    machine: &'a Machine,
    outlets: &'a mut BTreeMap<usize, Outlet>,
    knobs: &'a Knobs,
    /// What leaves in this round, by stream.
    pieces: Vec<(usize, Vec<InFlightResponse>)>,
    ended: Vec<usize>,
}

impl HubDriver<'_> {
    fn take(&mut self, watches: &mut WatchLoop<usize>, command: HubCommand, clock: Duration) {
        let (HubCommand::Open(stream)
        | HubCommand::Close(stream)
        | HubCommand::Create(stream, _)
        | HubCommand::Cancel(stream, _)
        | HubCommand::Progress(stream)
        | HubCommand::Drained(stream)) = command;
        if let HubCommand::Open(_) = command {
            let id = watches.open(stream, clock);
            // Some streams are paced like a tenant's, and must receive the same events.
            if stream % 4 == 3 {
                let allowance =
                    Allowance { tenant: 1, bytes_per_second: 20_000_000, free_watchers: 1 };
                watches.set_allowance(id, allowance);
            }
            self.outlets.insert(stream, Outlet { id, pieces: 0 });
            return;
        }
        let Some(Outlet { id, .. }) = self.outlets.get(&stream) else { return };
        let id = *id;
        match command {
            HubCommand::Open(_) => {}
            HubCommand::Close(_) => {
                self.outlets.remove(&stream);
                watches.close(id);
            }
            HubCommand::Create(_, create) => {
                // Permissions of watchers are not simulated.
                watches.create(self, id, Some(Identity::server().user), create);
            }
            HubCommand::Cancel(_, watch) => watches.cancel(self, id, watch),
            HubCommand::Progress(_) => watches.request_progress(self, id),
            HubCommand::Drained(_) => watches.pump(self, id),
        }
    }
}

impl WatchDriver for HubDriver<'_> {
    type Outlet = usize;

    fn take_events(&mut self) -> EventBatch {
        self.feed.take()
    }

    fn history(&self) -> Option<impl History> {
        let reader = self.machine.reader();
        Some(LazyHistory::new(move || reader.snapshot()))
    }

    fn auth(&self) -> Arc<Auth> {
        self.machine.auth_reader().latest()
    }

    fn cancel_reason(&self, error: EtcdError) -> String {
        error.message().to_owned()
    }

    fn room(&self, stream: &usize) -> Room {
        match self.outlets.get(stream) {
            Some(outlet) if outlet.pieces < self.knobs.pieces_max => {
                Room::Bytes(self.knobs.piece_bytes)
            }
            Some(_) => Room::Full,
            None => Room::Closed,
        }
    }

    fn deliver(&mut self, stream: &usize, responses: Vec<Response>, _: usize) {
        if let Some(outlet) = self.outlets.get_mut(stream) {
            outlet.pieces += 1;
        }
        let snapshot = self.machine.reader().snapshot();
        let member_id = self.member;
        let header =
            |revision| Some(ResponseHeader { revision, member_id, ..ResponseHeader::default() });
        let piece = responses.into_iter().map(|response| in_flight(response, header, &snapshot));
        self.pieces.push((*stream, piece.collect()));
    }

    fn end(&mut self, stream: &usize, _: Ending) {
        self.outlets.remove(stream);
        self.ended.push(*stream);
    }
}

fn in_flight(
    response: Response,
    header: impl Fn(i64) -> Option<ResponseHeader>,
    snapshot: &Snapshot,
) -> InFlightResponse {
    let header = header(response.header_revision);
    let encoded = watch_response(response, header).encode_to_vec();
    InFlightResponse {
        response: WatchResponse::decode(encoded.as_slice()).expect("it has just been encoded"),
        applied_revision: snapshot.revision(),
        compacted_revision: snapshot.compacted(),
    }
}

/// A response in a line.
fn summary(response: &WatchResponse) -> String {
    let revisions: Vec<i64> = response
        .events
        .iter()
        .filter_map(|event| event.kv.as_ref().map(|kv| kv.mod_revision))
        .collect();
    format!(
        "watch {} header {} created {} canceled {} compact {} fragment {} events {revisions:?}",
        response.watch_id,
        response.header.as_ref().map_or(0, |header| header.revision),
        response.created,
        response.canceled,
        response.compact_revision,
        response.fragment,
    )
}
