//! The world: members, disks, links and clients under one clock.

mod apply;
mod birth;
mod calm;
mod client;
mod drill;
mod fault;
mod fork;
pub(crate) mod gray;
mod life;
mod live;
mod load;
mod log;
mod members;
mod node;
mod old_disk;
mod partial_restore;
mod priority;
mod quarantine;
mod quiet;
mod rejoin;
mod repair;
mod replace;
pub(crate) mod script;
mod segments;
mod serve;
mod settle;
pub(crate) mod survey;
pub(crate) mod tasks;
mod upgrade;
mod watch;

pub(crate) use birth::Past;
pub use live::{LiveCall, LiveCluster};
pub(crate) use serve::response;

use crate::attempt::PANIC;
use crate::checkers::Checkers;
use crate::clock::Micros;
use crate::host::{Actor, Host, Input, Sender};
use crate::knobs::Knobs;
use crate::network::{Fate, Network};
use crate::panics;
use crate::plan::Plan;
use crate::random::{Draw, Purpose, stream};
use crate::report::{Counts, Report};
use crate::trace::Trace;
use client::{Call, Client};
use drystone_backend::MemBackend;
use drystone_judge::{History, LeaseClock, Outcome};
use drystone_member::Founding;
use drystone_member::rejoin::Note;
use drystone_raft::{Message, MessageKind};
use drystone_types::{LogIndex, MemberId};
use rand::RngExt;
use rand::rngs::StdRng;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use watch::Stream;

/// How long a sender waits before it learns that a snapshot did not get through.
const SNAPSHOT_LOST: Micros = 300_000;
/// Steps after which a run is given up: something goes round in circles.
const EVENTS_MAX: u64 = 3_000_000;

/// Something that is to happen.
#[derive(Debug)]
pub(crate) enum Event {
    /// For a member, unless its process is no longer that incarnation.
    Process(usize, u64, Local),
    /// A message of a member arrives, with the store that a snapshot brings.
    Deliver(Box<Envelope>),
    /// An outcome reaches a client.
    Answer(u64, Box<Outcome>),
    Deadline(u64),
    Retry(usize, Box<crate::plan::Ask>),
    /// A piece of a stream arrives.
    Piece(usize, u64),
    /// A stream's client reads on.
    Read(usize),
    Step(usize),
    Start(usize, u64),
    /// A member that was added starts for the first time.
    Join(usize),
    /// A member's disks are replaced by an old copy.
    PutBack(usize),
    /// A member that lost its data, a part of which may be left, takes its next step with
    /// `--auto-join`.
    Rejoin(usize, bool, Option<Note>),
    /// `member replace` takes its next step.
    Replace(Box<replace::Replacement>),
    Settle,
}

/// Something that is to happen in one process.
#[derive(Debug)]
pub(crate) enum Local {
    /// A thread of a process has something to do.
    Run(Actor),
    Synced,
    /// A thread may have waited for as long as it wanted.
    Timer(Actor),
    /// A batch that was applied is reported.
    Report,
    /// A long read ends.
    LongRead(u64),
    Flushed,
    SnapshotLost(MemberId),
    /// A member finds that the connections of another one have closed.
    Disconnected(usize),
    /// A request arrives at a member.
    Request(u64),
    /// A member tries a request again.
    Again(u64),
    /// The leader's answer to what a member passed on to it.
    Relayed(u64, Box<Outcome>),
    /// The next request on a stream arrives at its member.
    Command(usize),
    /// A member that does not serve clients yet publishes its name again.
    Announce,
    /// A member that was removed ends.
    Retire,
}

/// A message on its way.
#[derive(Debug)]
pub(crate) struct Envelope {
    pub(crate) from: usize,
    pub(crate) from_incarnation: u64,
    pub(crate) sender: Option<Sender>,
    pub(crate) to: usize,
    pub(crate) message: Message,
    pub(crate) store: Option<MemBackend>,
}

/// Everything there is in one run.
pub(crate) struct World {
    pub(crate) now: Micros,
    pub(crate) seed: u64,
    pub(crate) knobs: Knobs,
    /// As how many entries one counts for the rules of low and high load.
    load_weight: u16,
    plan: Plan,
    /// By time, then in the order in which they were scheduled.
    queue: BTreeMap<(Micros, u64), Event>,
    next_event: u64,
    pub(crate) hosts: Vec<Host>,
    numbers: BTreeMap<MemberId, usize>,
    founding: Founding,
    pub(crate) network: Network,
    timing: StdRng,
    disk_rng: StdRng,
    elections: StdRng,
    clients: Vec<Client>,
    calls: BTreeMap<u64, Call>,
    /// How long after it was added a member starts, for those that a plan added.
    join_ms: BTreeMap<MemberId, u64>,
    /// The newest membership in any answer to an operator, by the entry that made it.
    members_seen: u64,
    /// Requests on their way to a member.
    relays: BTreeMap<u64, crate::host::PendingRequest>,
    streams: Vec<Stream>,
    next_id: u64,
    /// The renewals that have proposed a checkpoint.
    checkpointed: BTreeSet<u64>,
    next_client: u64,
    /// Stores that are on their way as snapshots, by sender and index.
    offered: BTreeMap<(usize, LogIndex), MemBackend>,
    pub(crate) history: History,
    pub(crate) checkers: Checkers,
    pub(crate) trace: Trace,
    pub(crate) counts: Counts,
    settle: settle::Settle,
    best_leader: priority::BestLeader,
    calm: calm::Calm,
    proposals: script::Proposals,
    segments: Vec<segments::Segment>,
    /// What members have to tell their archivers, and when.
    pub(crate) notices: Vec<(Micros, usize, tasks::Notice)>,
    finished: bool,
}

impl World {
    pub(crate) fn new(plan: Plan, keep_trace: bool) -> Self {
        Self::with_past(plan, keep_trace, &Past::default())
    }

    pub(crate) fn with_past(plan: Plan, keep_trace: bool, past: &Past) -> Self {
        let seed = plan.seed;
        let knobs = plan.knobs.clone();
        let names: Vec<_> = (0..knobs.members)
            .map(|n| (format!("m{n}"), vec![format!("http://m{n}:2380")]))
            .collect();
        let founding = Founding::new(&names, "sim").expect("names and URLs differ");
        let mut world = Self {
            now: 0,
            seed,
            network: Network::new(seed, &knobs),
            timing: stream(seed, Purpose::Timing),
            disk_rng: stream(seed, Purpose::Disk),
            elections: stream(seed, Purpose::Elections),
            clients: (0..usize::from(knobs.clients)).map(Client::new).collect(),
            checkers: Checkers::new(&knobs, seed),
            knobs,
            load_weight: 0,
            plan,
            queue: BTreeMap::new(),
            next_event: 0,
            hosts: Vec::new(),
            numbers: BTreeMap::new(),
            founding,
            calls: BTreeMap::new(),
            join_ms: BTreeMap::new(),
            members_seen: 0,
            relays: BTreeMap::new(),
            streams: Vec::new(),
            next_id: 1,
            checkpointed: BTreeSet::new(),
            next_client: 1_000,
            offered: BTreeMap::new(),
            history: History {
                lease_clock: LeaseClock { fastest: fault::FASTEST, ..LeaseClock::default() },
                ..History::default()
            },
            trace: Trace::new(keep_trace),
            counts: Counts::default(),
            settle: settle::Settle::default(),
            best_leader: priority::BestLeader::default(),
            calm: calm::Calm::default(),
            proposals: script::Proposals::default(),
            segments: Vec::new(),
            notices: Vec::new(),
            finished: false,
        };
        world.found(past);
        world
    }

    /// Runs the plan to its end and checks what happened.
    pub(crate) fn run(mut self) -> Report {
        self.schedule_steps();
        self.at(self.knobs.duration_ms * 1_000, Event::Settle);
        while self.run_event() {}
        self.report()
    }

    /// The plan's times count from now.
    pub(crate) fn schedule_steps(&mut self) {
        for n in 0..self.plan.steps.len() {
            self.after(self.plan.steps[n].at_ms * 1_000, Event::Step(n));
        }
    }

    /// Runs the next event; false if the run is over.
    fn run_event(&mut self) -> bool {
        if self.finished || self.checkers.is_full() {
            return false;
        }
        let Some(((at, _), event)) = self.queue.pop_first() else { return false };

        self.now = at;
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| self.happen(event))) {
            self.checkers.add_violation(PANIC, "no panic", panics::caught(panic.as_ref()));
        }
        if self.next_event > EVENTS_MAX {
            self.checkers.add_violation(
                "liveness",
                "the run ends",
                "nothing comes to rest".to_owned(),
            );
        }
        true
    }

    pub(crate) fn at(&mut self, at: Micros, event: Event) {
        self.next_event += 1;
        self.queue.insert((at.max(self.now), self.next_event), event);
    }

    fn next_at(&self) -> Option<Micros> {
        self.queue.first_key_value().map(|((at, _), _)| *at)
    }

    pub(crate) fn after(&mut self, micros: Micros, event: Event) {
        self.at(self.now + micros, event);
    }

    /// An event for the member's present process.
    fn for_process(&self, m: usize, event: Local) -> Event {
        Event::Process(m, self.hosts[m].incarnation, event)
    }

    /// Reports a rule that a member has broken just now.
    fn blame(&mut self, m: usize, checker: &'static str, rule: &'static str, text: impl Display) {
        self.checkers.add_violation(checker, rule, format!("m{m} at {} us: {text}", self.now));
    }

    fn between(&mut self, span: (u64, u64)) -> Micros {
        self.timing.random_range(span.0..=span.1)
    }

    fn fresh_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Process(m, incarnation, event) => self.happen_in(m, incarnation, event),
            Event::Deliver(envelope) => self.deliver(*envelope),
            Event::Answer(call, outcome) => self.answer_arrives(call, *outcome),
            Event::Deadline(call) => self.deadline(call),
            Event::Retry(client, ask) => self.retry(client, *ask),
            Event::Piece(stream, at) => self.piece_arrives(stream, at),
            Event::Read(stream) => self.read_stream(stream),
            Event::Step(n) => self.step(n),
            Event::Start(m, incarnation) => self.start_again(m, incarnation),
            Event::Join(m) => self.join(m),
            Event::PutBack(m) => self.put_back(m),
            Event::Rejoin(m, has_leftovers, note) => self.rejoin(m, has_leftovers, note),
            Event::Replace(replacement) => self.replace(*replacement),
            Event::Settle => self.settle(),
        }
    }

    fn happen_in(&mut self, m: usize, incarnation: u64, event: Local) {
        let host = &self.hosts[m];
        if host.incarnation != incarnation || host.process.is_none() {
            return;
        }
        if self.now < host.paused_until {
            // The disk works on while the process is suspended; the process learns of it later.
            return self.at(host.paused_until, Event::Process(m, incarnation, event));
        }

        match event {
            Local::Run(actor) => self.run_actor(m, actor),
            Local::Synced => self.synced(m),
            Local::Timer(actor) => self.timer(m, actor),
            Local::Report => self.report_applied(m),
            Local::LongRead(id) => self.long_read_ends(m, id),
            Local::Flushed => self.store_flushed(m),
            Local::SnapshotLost(to) => self.input(m, Input::SnapshotSent(to, false)),
            Local::Disconnected(from) => self.input(m, Input::disconnected(self.hosts[from].id)),
            Local::Request(call) => self.request_arrives(m, call),
            Local::Again(id) => self.retry_request(m, id),
            Local::Relayed(id, outcome) => self.relayed(m, id, *outcome),
            Local::Command(stream) => self.hub_command(m, stream),
            Local::Announce => self.confirm_start(m),
            Local::Retire => self.retire(m),
        }
    }

    fn run_actor(&mut self, m: usize, actor: Actor) {
        if let Some(process) = &mut self.hosts[m].process {
            process.awake[actor as usize] = false;
        }
        match actor {
            Actor::Node => self.run_node(m),
            Actor::Log => self.run_log(m),
            Actor::Apply => self.run_apply(m),
            Actor::Hub => self.run_hub(m),
        }
    }

    /// Lets an actor run soon, once, however often it is woken.
    fn wake(&mut self, m: usize, actor: Actor) {
        let delay = self.between(self.knobs.thread_us);
        let Some(process) = &mut self.hosts[m].process else { return };
        if !std::mem::replace(&mut process.awake[actor as usize], true) {
            self.after(delay, self.for_process(m, Local::Run(actor)));
        }
    }

    /// Lets an actor run after `pause` of its member's time. It replaces an earlier timer.
    fn set_timer(&mut self, m: usize, actor: Actor, pause: Duration) {
        let host = &mut self.hosts[m];
        let Some(process) = &mut host.process else { return };
        let due = self.now + host.clock.span_of(pause);
        let timer = &mut process.timers[actor as usize];
        timer.due = Some(due);
        // An event that comes earlier looks at the time again, which keeps events few.
        if timer.event_at.is_none_or(|at| at > due) {
            timer.event_at = Some(due);
            self.at(due, self.for_process(m, Local::Timer(actor)));
        }
    }

    fn timer(&mut self, m: usize, actor: Actor) {
        let now = self.now;
        let host = &mut self.hosts[m];
        let Some(process) = &mut host.process else { return };
        let timer = &mut process.timers[actor as usize];
        timer.event_at = timer.event_at.filter(|at| *at > now);
        match timer.due {
            Some(due) if due > now && timer.event_at.is_none() => {
                timer.event_at = Some(due);
                self.at(due, self.for_process(m, Local::Timer(actor)));
            }
            // The event for it is under way.
            Some(due) if due > now => {}
            Some(_) => {
                timer.due = None;
                match actor {
                    Actor::Log => self.log_idle(m),
                    Actor::Node | Actor::Apply | Actor::Hub => self.wake(m, actor),
                }
            }
            None => {}
        }
    }

    /// Sends messages of a member.
    fn send(&mut self, m: usize, messages: Vec<Message>) {
        let in_send = self.hosts[m].scheduled_crash.is_some_and(|scheduled_crash| {
            scheduled_crash.moment == crate::plan::Moment::InSend && messages.len() > 1
        });
        let keep = if in_send { messages.len() / 2 } else { messages.len() };
        for message in messages.into_iter().take(keep) {
            self.send_one(m, message);
        }
        if in_send {
            self.crash_as_scheduled(m);
        }
    }

    fn send_one(&mut self, m: usize, message: Message) {
        let Some(&to) = self.numbers.get(&message.to) else { return };
        self.checkers.raft.sent(self.now, m, &message);
        self.counts.messages += 1;
        let snapshot = message.snapshot.as_ref().map(|snapshot| snapshot.index);
        let store = snapshot.and_then(|index| self.offered.get(&(m, index)).cloned());
        let mut fate = self.network.fate(m, to, self.now, message.kind == MessageKind::Propose);
        let has_data = message.kind == MessageKind::Append
            && message.entries.iter().any(|it| !it.data.is_empty());
        if has_data || snapshot.is_some() {
            fate = self.network.fate_if_large(m, to, self.now, fate);
        }
        self.trace.record(
            self.now,
            format_args!(
                "m{m} to m{to} {:?} term {} index {} entries {} commit {}{} {fate:?}",
                message.kind,
                message.term,
                message.index,
                message.entries.len(),
                message.commit,
                if message.reject { " reject" } else { "" },
            ),
        );
        let from_incarnation = self.hosts[m].incarnation;
        match fate {
            Fate::Lost => {
                self.counts.messages_lost += 1;
                if snapshot.is_some() {
                    let lost =
                        Event::Process(m, from_incarnation, Local::SnapshotLost(self.hosts[to].id));
                    self.after(SNAPSHOT_LOST, lost);
                } else if self.timing.percent(20) {
                    self.unreachable(m, to);
                }
            }
            Fate::Arrives(times) => {
                let sender = self.sender(m);
                self.counts.messages_doubled += times.len() as u64 - 1;
                for at in times {
                    let store = store.as_ref().map(MemBackend::fork);
                    let message = message.clone();
                    let envelope =
                        Envelope { from: m, from_incarnation, sender, to, message, store };
                    self.at(at, Event::Deliver(Box::new(envelope)));
                }
            }
        }
    }

    fn unreachable(&mut self, m: usize, to: usize) {
        let id = self.hosts[to].id;
        self.input(m, Input::Unreachable(id));
    }

    fn deliver(&mut self, envelope: Envelope) {
        let Envelope { from, from_incarnation, sender, to, message, store } = envelope;
        let host = &self.hosts[to];
        if host.process.is_some() && self.now < host.paused_until {
            let until = host.paused_until;
            let envelope = Envelope { from, from_incarnation, sender, to, message, store };
            self.at(until, Event::Deliver(Box::new(envelope)));
            return;
        }
        // Before a new cluster is forced, the others are stopped for good.
        if self.hosts[from].is_retired && self.hosts[from].disks.is_none() {
            return;
        }
        if self.refuses_removed(to, from) {
            return self.reject_removed(from, from_incarnation, to);
        }
        if let Some(sender) = sender {
            self.check_history(from, sender, to);
        }
        let snapshot = message.snapshot.as_ref().map(|snapshot| snapshot.index);
        let arrived = self.receive(to, message, store);
        let sender_lives = self.hosts[from].incarnation == from_incarnation;
        if snapshot.is_some() && sender_lives {
            let id = self.hosts[to].id;
            self.input(from, Input::SnapshotSent(id, arrived));
        }
    }

    fn receive(&mut self, to: usize, message: Message, store: Option<MemBackend>) -> bool {
        let Host { process: Some(process), disks: Some(disks), .. } = &mut self.hosts[to] else {
            return false;
        };
        if process.inbox.len() >= self.knobs.inbox_max {
            self.counts.messages_lost += 1;
            return false;
        }
        if let Some(snapshot) = &message.snapshot {
            let Some(store) = store else { return false };
            disks.received.insert(snapshot.index, store);
        }
        self.run_round_or_wake(to, Input::Peer(message));
        true
    }

    /// Puts something into a member's inbox and wakes it.
    fn input(&mut self, m: usize, input: Input) {
        if let Some(process) = &mut self.hosts[m].process {
            process.inbox.push(input);
            self.wake(m, Actor::Node);
        }
    }

    /// The member that leads in the highest term, if it still thinks so.
    pub(crate) fn leader(&self) -> Option<usize> {
        self.hosts
            .iter()
            .enumerate()
            .filter_map(|(m, host)| Some((m, host.process.as_ref()?.leadership)))
            .filter(|(_, leadership)| leadership.is_leader)
            .max_by_key(|(_, leadership)| leadership.term)
            .map(|(m, _)| m)
    }
}
