//! The replica: takes inputs and returns [`Ready`].

mod admit;
mod challenge;
mod cold_start;
mod failover;
mod inputs;
mod invariants;
mod loss;
mod output;
mod read_index;
mod slow_votes;
mod status;

pub use loss::hard_state_after_loss;
pub use output::{ReadState, Ready, SoftState};
pub use status::{PeerState, PeerStatus, Role, Status};

use crate::conf_change::check_membership;
use crate::config::Config;
use crate::convert::{conf_state_out, entry_out};
use crate::error::RecoverError;
use crate::log::Log;
use crate::logger::logger;
use crate::reads::Reads;
use challenge::Challenge;
use cold_start::ColdStart;
use drystone_probe::mark;
use drystone_types::{Applied, ConfState, Entry, HardState, LogIndex, MemberId, Term};
use failover::RankedElection;
use loss::AckedEntries;
use raft::{RawNode, StateRole};
use rand::Rng;
use slow_votes::VoteTiming;
use std::collections::VecDeque;
use std::fmt;

/// The state that a member recovers from its disks. All empty for a new member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The newest durable hard state.
    pub hard_state: HardState,
    /// The configuration as of `applied`.
    pub conf_state: ConfState,
    /// The entry before the first one of the log: the newest compacted one, or the snapshot's.
    pub start: Applied,
    /// The durable log after `start`, without gaps.
    pub entries: Vec<Entry>,
    /// The newest entry whose effects the store holds durably. At least `start.index`.
    pub applied: LogIndex,
}

impl Recovered {
    /// Checks the state as [`Replica::new`] does.
    ///
    /// # Errors
    /// When it is inconsistent.
    pub fn check(&self) -> Result<(), RecoverError> {
        check_recovered(self).map(drop)
    }
}

/// A `Ready` that is being made durable.
#[derive(Clone, Copy, Debug)]
struct InFlight {
    number: u64,
    /// It holds a new term or vote.
    promises: bool,
    /// It holds entries or a snapshot.
    grows_log: bool,
}

/// One replica of a raft group. See the [crate's documentation](crate) for the model.
///
/// Nothing here blocks, and no method waits for another replica. Methods that change state do not
/// return the resulting work; [`ready`](Self::ready) does.
pub struct Replica {
    raw: RawNode<Log>,
    config: Config,
    rng: Box<dyn Rng + Send>,
    /// The election timeout that was drawn, and the state for which it was drawn.
    timeout_ticks: usize,
    timeout_for: (u64, StateRole, u64),
    reads: Reads,
    /// Readys that need a sync that is not done yet, in order.
    in_flight: VecDeque<InFlight>,
    last_number: u64,
    last_hard_state: HardState,
    /// The applied index as reported by the member; the core gets it only as far as it can accept
    /// it.
    applied: u64,
    /// The newest configuration change handed to `apply_conf_change`.
    conf_applied: u64,
    /// This replica must not become leader for now.
    held_back: bool,
    /// Whether the log lacks entries that were acknowledged.
    acked_entries: AckedEntries,
    has_fast_failover: bool,
    priorities: drystone_types::LeaderPriorities,
    ranked: Option<RankedElection>,
    challenge: Option<Challenge>,
    /// The term and the index of the last acknowledgement of entries.
    last_ack: (u64, u64),
    vote_timing: VoteTiming,
    cold_start: Option<ColdStart>,
    has_seen_leader: bool,
}

impl Replica {
    /// Starts a replica from the state that its member recovered.
    ///
    /// `rng` determines election timeouts and read IDs. Two runs of the same member must not get
    /// the same sequence, or a late response to the first run could confirm a read in the second.
    ///
    /// The commit index is raised to the applied index. The log is not synced when only the commit
    /// index changes, so the durable commit index may lag behind the store.
    ///
    /// # Errors
    /// When the recovered state or the settings are inconsistent; the member must not start.
    pub fn new(
        config: Config,
        recovered: Recovered,
        mut rng: Box<dyn Rng + Send>,
    ) -> Result<Self, RecoverError> {
        config.check()?;
        let hard_state = check_recovered(&recovered)?;
        let Recovered { conf_state, start, entries, applied, .. } = recovered;
        let last = entries.last().map_or(start.term, |entry| entry.term);
        let log = Log::new(start, entries, applied, (hard_state, conf_state));
        let raw = RawNode::new(&config.to_raft(applied.0), log, &logger())
            .map_err(|error| RecoverError::Core(error.to_string()))?;
        let reads = Reads::new(rng.next_u64(), config.reads_max);
        let mut replica = Self {
            timeout_ticks: config.election_ticks,
            // A state that never occurs, so that the first timeout is drawn.
            timeout_for: (u64::MAX, StateRole::Follower, 0),
            raw,
            config,
            rng,
            reads,
            in_flight: VecDeque::new(),
            last_number: 0,
            last_hard_state: hard_state,
            applied: applied.0,
            conf_applied: applied.0,
            held_back: false,
            acked_entries: AckedEntries::recovered(hard_state, last),
            has_fast_failover: false,
            priorities: drystone_types::LeaderPriorities::default(),
            ranked: None,
            challenge: None,
            last_ack: (0, 0),
            vote_timing: VoteTiming::default(),
            cold_start: None,
            has_seen_leader: false,
        };
        replica.settle();
        Ok(replica)
    }

    /// This member.
    #[must_use]
    pub fn id(&self) -> MemberId {
        self.config.id
    }

    /// The current term.
    #[must_use]
    pub fn term(&self) -> Term {
        Term(self.raw.raft.term)
    }

    /// The leader, if one is known.
    #[must_use]
    pub fn leader(&self) -> Option<MemberId> {
        let leader = MemberId(self.raw.raft.leader_id);
        (!leader.is_none()).then_some(leader)
    }

    /// The current role.
    #[must_use]
    pub fn role(&self) -> Role {
        Role::of(self.raw.raft.state)
    }

    /// The newest entry known to be committed.
    #[must_use]
    pub fn commit(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.committed)
    }

    /// The end of the log, durable or not.
    #[must_use]
    pub fn last_index(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.last_index())
    }

    /// The term of the last entry.
    #[doc(hidden)]
    #[must_use]
    pub fn last_term(&self) -> Term {
        Term(self.raw.raft.raft_log.last_term())
    }

    /// The newest entry that is durable here.
    #[must_use]
    pub fn persisted(&self) -> LogIndex {
        LogIndex(self.raw.raft.raft_log.persisted)
    }

    /// The current configuration.
    #[must_use]
    pub fn conf_state(&self) -> ConfState {
        conf_state_out(&self.raw.raft.prs().conf().to_conf_state())
    }

    /// The term of the entry at `index`, if the log still holds it.
    #[must_use]
    pub fn term_at(&self, index: LogIndex) -> Option<Term> {
        let log = &self.raw.raft.raft_log;
        let held = log.first_index() - 1..=log.last_index();
        if !held.contains(&index.0) {
            return None;
        }
        log.term(index.0).ok().map(Term)
    }

    /// Returns the entries after `index` in order, including those that are not yet durable, or
    /// `None` if the in-memory log does not go back that far. Entry data is shared, not copied. Use
    /// this method for unapplied entries: the result can be as long as the log.
    #[must_use]
    pub fn entries_after(&self, index: LogIndex) -> Option<Vec<Entry>> {
        let held = self.raw.store();
        if index.0 < held.released_to() {
            return None;
        }
        let mut entries: Vec<Entry> = held.after(index.0).cloned().collect();
        // Entries that no `Ready` has returned yet may replace some of these.
        for entry in self.raw.raft.raft_log.unstable_entries() {
            if entry.index > index.0 && entry.index > held.last() {
                entries.push(entry_out(entry.clone()));
            }
        }
        Some(entries)
    }

    /// Ticks without a message from the leader after which a follower may start an election.
    #[must_use]
    pub fn election_ticks(&self) -> usize {
        self.config.election_ticks
    }

    /// The size of the in-memory log in bytes, including per-entry overhead.
    #[must_use]
    pub fn log_bytes(&self) -> u64 {
        self.raw.store().bytes()
    }

    /// The size of the unapplied part of the in-memory log, in bytes.
    #[must_use]
    pub fn unapplied_bytes(&self) -> u64 {
        self.raw.store().unapplied_bytes()
    }

    /// True when [`ready`](Self::ready) would return work.
    #[must_use]
    pub fn has_ready(&self) -> bool {
        let log = self.raw.store();
        self.raw.has_ready() || self.reads.has_dropped() || log.has_wanted() || log.has_requested()
    }

    fn leads(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    fn is_voter(&self, id: u64) -> bool {
        self.raw.raft.prs().conf().voters().contains(id)
    }

    /// Restores what the core may have changed on its own. Called after every call into it.
    ///
    /// The core draws election timeouts from the thread's generator. Whether it has drawn one
    /// cannot be detected reliably, since it may draw the same again; but it draws only when its
    /// term, role or leader changes. So a new timeout is drawn here whenever those differ, and the
    /// one of this replica is set again in any case.
    fn settle(&mut self) {
        let raft = &mut self.raw.raft;
        self.ranked.take_if(|election| election.term != raft.term || raft.leader_id != 0);
        self.challenge.take_if(|challenge| challenge.term != raft.term || raft.leader_id == 0);
        if raft.leader_id != 0 {
            self.has_seen_leader = true;
            self.cold_start = None;
        }
        let situation = (raft.term, raft.state, raft.leader_id);
        if situation != self.timeout_for {
            self.timeout_for = situation;
            let spread = self.config.election_ticks as u64;
            let drawn = usize::try_from(self.rng.next_u64() % spread)
                .expect("less than election_ticks, a usize");
            self.timeout_ticks = self.config.election_ticks + self.by_priority(drawn);
        }
        self.raw.raft.set_randomized_election_timeout(self.timeout_ticks);
        self.withhold_vote();
        let raft = &self.raw.raft;
        let term = raft.term;
        let leads = raft.state == StateRole::Leader;
        self.reads.enter(term, leads);
        // Reads that waited for this leader's first commit can start now.
        if leads && self.reads.has_held() && self.raw.raft.commit_to_current_term() {
            for read in self.reads.take_held() {
                self.begin_read(read);
            }
        }
    }

    /// Whether the core can start an election without a panic and without violating safety.
    fn may_campaign(&self) -> bool {
        let raft = &self.raw.raft;
        let log = &raft.raft_log;
        if !self.could_lead() {
            return false;
        }
        // A single voter elects itself immediately, and counts all entries of its log as durable.
        let durable = log.persisted == log.last_index()
            && !self.in_flight.iter().any(|ready| ready.grows_log);
        if raft.prs().is_singleton() && !durable {
            return false;
        }
        // With more than one unapplied configuration change, two disjoint quorums could elect.
        let first = log.applied + 1;
        let last = log.committed;
        let unstable = log.unstable_entries().iter();
        self.raw.store().conf_change_in(first, last).is_none()
            && !unstable
                .filter(|entry| (first..=last).contains(&entry.index))
                .any(|entry| entry.get_entry_type() != raft::eraftpb::EntryType::EntryNormal)
    }

    /// Reports the applied index to the core, up to what the core accepts: committed, durable, and
    /// not beyond a configuration change that it has not processed yet.
    fn advance_applied(&mut self) {
        let log = &self.raw.raft.raft_log;
        let mut to = self.applied.min(log.committed).min(log.persisted);
        if let Some(change) = self.raw.store().conf_change_in(self.conf_applied + 1, to) {
            to = change - 1;
        }
        if to > log.applied {
            self.raw.advance_apply_to(to);
            self.raw.mut_store().applied_to(to);
        }
    }
}

impl fmt::Debug for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica")
            .field("config", &self.config)
            .field("status", &self.status())
            .finish_non_exhaustive()
    }
}

/// Checks conditions that the core would only assert, and returns the hard state with its commit
/// index raised to what is known to be committed, and its term to that of the newest entry.
///
/// A torn write may have left the entries of a new term without the hard state that was written
/// after them. No message of that term was sent then, because messages that depend on a write are
/// only sent once the hard state is durable. So the member is in that term, and has not voted.
fn check_recovered(recovered: &Recovered) -> Result<HardState, RecoverError> {
    let Recovered { hard_state, conf_state, start, entries, applied } = recovered;
    check_membership(conf_state).map_err(RecoverError::Membership)?;
    let mut last = start.index;
    let mut term = start.term;
    if (start.index.0 == 0) != (term.0 == 0) {
        return Err(RecoverError::Terms { index: last, term, at_least: Term(0) });
    }
    for entry in entries {
        let expected = last.next();
        let found = entry.index;
        if found != expected {
            return Err(RecoverError::Gap { expected, found });
        }
        if entry.term < term || entry.term.0 == 0 {
            let index = found;
            let at_least = term.max(Term(1));
            return Err(RecoverError::Terms { index, term: entry.term, at_least });
        }
        (last, term) = (found, entry.term);
    }
    if hard_state.commit > last {
        return Err(RecoverError::CommitBeyondLog { commit: hard_state.commit, last });
    }
    if *applied > last {
        return Err(RecoverError::AppliedBeyondLog { applied: *applied, last });
    }
    if *applied < start.index {
        return Err(RecoverError::AppliedBehindLog { applied: *applied, start: start.index });
    }
    let commit = hard_state.commit.max(*applied);
    if term > hard_state.term {
        mark!("raft.hard_state_torn_off");
        return Ok(HardState { term, vote: MemberId(0), commit });
    }
    Ok(HardState { commit, ..*hard_state })
}

#[cfg(test)]
mod tests;
