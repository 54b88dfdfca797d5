//! The log and the apply side of a leader make progress.
//!
//! The checker counts a member's own ticks, so that neither a clock that drifts nor a process that
//! was stopped matters. It counts them while the log or the apply side has work and finishes none.

use crate::clock::Micros;
use crate::host::Process;
use drystone_judge::Verdict;
use drystone_member::Effects;
use drystone_raft::{Message, MessageKind};

const CHECKER: &str = "stall";
/// After so many election timeouts without a leader, a member needs only a working log to campaign.
const LAST_RESORT_TIMEOUTS: usize = 3;

/// Work that was handed to one side and work that it finished, by numbers that grow.
#[derive(Clone, Copy, Debug, Default)]
struct Side {
    given: u64,
    done: u64,
    ticks_without_progress: usize,
}

impl Side {
    fn done(&mut self, number: u64) {
        if number > self.done {
            *self = Self { done: number, ticks_without_progress: 0, ..*self };
        }
    }

    fn tick(&mut self) {
        self.ticks_without_progress =
            if self.given > self.done { self.ticks_without_progress + 1 } else { 0 };
    }
}

/// One member's log and apply side.
#[derive(Clone, Copy, Debug, Default)]
struct Sides {
    log: Side,
    apply: Side,
    /// Whether its last request was a pre-vote.
    has_pre_voted: bool,
    /// Its ticks since it has last led, or responded to a heartbeat.
    leaderless_ticks: usize,
}

impl Sides {
    fn ticks_without_progress(self) -> usize {
        self.log.ticks_without_progress.max(self.apply.ticks_without_progress)
    }
}

/// What a round did before its tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tick {
    Alone,
    AfterInputs,
}

/// The checker.
#[derive(Debug)]
pub(crate) struct Stall {
    pub(crate) verdict: Verdict,
    members: Vec<Sides>,
    election_ticks: usize,
    /// Whether the followers are known to be healthy. Otherwise a stalled leader may be the best there is.
    expects_failover: bool,
}

impl Stall {
    pub(crate) fn new(election_ticks: usize) -> Self {
        Self {
            verdict: Verdict::default(),
            members: Vec::new(),
            election_ticks,
            expects_failover: false,
        }
    }

    /// From now on, only the leader has a fault.
    pub(crate) fn expect_failover(&mut self) {
        self.expects_failover = true;
    }

    /// Adds a machine.
    pub(crate) fn joined(&mut self) {
        self.members.push(Sides::default());
    }

    /// A member started: nothing is under way.
    pub(crate) fn started(&mut self, m: usize) {
        self.members[m] = Sides::default();
    }

    /// A member's node finished a round, in which Raft's clock may have ticked.
    pub(crate) fn round<R>(
        &mut self,
        now: Micros,
        m: usize,
        process: &Process,
        effects: &Effects<R>,
        tick: Option<Tick>,
    ) {
        let reported = process.consensus.reported();
        let sides = &mut self.members[m];
        // What was reported to the node: the other loops may be further.
        sides.log.done(reported.persisted);
        sides.apply.done(reported.applied.0);
        if tick.is_some() {
            sides.log.tick();
            sides.apply.tick();
            sides.leaderless_ticks += 1;
        }
        let ticks_without_progress = sides.ticks_without_progress();
        if let Some(append) = effects.append.last() {
            sides.log.given = append.number;
        }
        sides.apply.given = process.consensus.node().committed().0;
        let leads = process.consensus.node().leadership().is_leader;
        if leads && self.expects_failover && ticks_without_progress > 2 * self.election_ticks {
            self.verdict.add(
                CHECKER,
                "a stalled leader gives up within two election timeouts",
                format_args!(
                    "at {now} us m{m} leads after {ticks_without_progress} ticks: {:?}",
                    *sides
                ),
            );
        }
        let later = effects.append.iter().flat_map(|append| &append.then_send);
        let is_last_resort = sides.leaderless_ticks >= LAST_RESORT_TIMEOUTS * self.election_ticks;
        let stalled_ticks =
            if is_last_resort { sides.log.ticks_without_progress } else { ticks_without_progress };
        // An input may have started the election before the tick.
        let is_stalled =
            stalled_ticks > self.election_ticks + usize::from(tick == Some(Tick::AfterInputs));
        let asks = |message: &Message| match message.kind {
            MessageKind::PreVote => is_stalled,
            // The answers to a pre-vote from before the stall may come after it.
            MessageKind::Vote => is_stalled && !self.members[m].has_pre_voted,
            _ => false,
        };
        let mut sent = effects.send.iter().chain(later);
        if sent.clone().any(asks) {
            self.verdict.add(
                CHECKER,
                "a stalled member does not stand for election",
                format_args!("at {now} us m{m} requests votes: {:?}", self.members[m]),
            );
        }
        if leads || sent.clone().any(|it| it.kind == MessageKind::HeartbeatResponse) {
            self.members[m].leaderless_ticks = 0;
        }
        if let Some(last) =
            sent.rfind(|it| matches!(it.kind, MessageKind::PreVote | MessageKind::Vote))
        {
            self.members[m].has_pre_voted = last.kind == MessageKind::PreVote;
        }
    }
}
