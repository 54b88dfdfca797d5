//! The states of a member's data, and what a member does in each (`docs/concepts/repair.md`).
//!
//! [`Health::of`] names the state, and [`Situation::next_step`] decides. The server and the simulator
//! only gather the facts and carry out the step.
//!
//! A member gives up its data in three cases. It *repairs* itself under its id if the data is damaged (below). It
//! *rejoins* under a new id if a part is lost (`rejoin.rs`). Neither happens with `--force-new-cluster`. And it
//! installs a *snapshot* from the leader, which has all that the member has committed. The old store is deleted
//! once the log has recorded that snapshot, or at the next start.
//!
//! A repair moves the log and the store aside. They stay there until the next repair, which deletes them. The member
//! has no vote until it has caught up. So everything that a repair relies on is proved before:
//!
//! * **Quorum.** The member asks each other voter to propose an entry. A majority of the voters, without this
//!   member, has synced and applied such an entry, under one leader that is among them. So their disks work,
//!   they have every committed entry, and they can elect a leader again.
//! * **Ownership.** They have the history id of this member. The ids of the cluster and its members prove
//!   nothing: a cluster that was restored or founded again with the same flags has them too. Members that were
//!   started from old copies even have the history id, so their committed entries must not contradict this member's.
//! * **Agreement.** They have equal hashes. Otherwise the copy would decide which of them is right.
//! * **Room.** The leader's store fits beside the files that are moved aside.
//!
//! A fact that is missing is never taken as fine: the member keeps its data, and asks again. It also keeps its data
//! without `--auto-repair`, if it cannot know in which terms it has voted, and after three repairs within a day.

mod history;
mod terms;
#[cfg(test)]
mod tests;

pub use history::{History, Mismatch};
pub use terms::CommittedTerms;

use crate::repair::{self, REPAIRS_MAX};
use crate::start::Loss;
use drystone_machine::HistoryId;
use drystone_mvcc::HashKv;
use drystone_probe::{mark, mutant};
use drystone_types::{ConfState, MemberId};
use std::collections::BTreeMap;

/// The state of a member's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Health {
    /// No damage is known. It serves and votes.
    Sound,
    /// Its log is damaged. It serves and votes, but could not start again.
    Degraded,
    /// Its store is damaged, or differs from the majority's. It votes, but does not serve.
    Quarantined,
    /// It cannot start from its files.
    Damaged,
    /// It is moving its files away, and must finish that before it starts.
    Repairing,
    /// It lacks entries that it had acknowledged, and does not vote until a leader has sent them.
    CatchingUp,
    /// A part of its data is missing, so it cannot start under its id.
    Lost(Loss),
    /// It returns under a new id, as a learner.
    Rejoining,
}

/// What is known about a member's data. Several of these can hold at once.
#[derive(Clone, Copy, Debug, Default)]
pub struct Findings {
    /// A repair has begun to move files.
    pub is_moving_files: bool,
    /// A start has found damage, or data that differs from the majority's.
    pub fails_to_start: bool,
    /// A start has found this missing.
    pub loss: Option<Loss>,
    /// Its store is quarantined.
    pub is_quarantined: bool,
    /// A scan has found damage in its log.
    pub is_log_damaged: bool,
    /// It withholds its vote, or has not served since its repair.
    pub lacks_entries: bool,
    /// `--auto-join` has not finished.
    pub is_rejoining: bool,
}

impl Health {
    /// The states in which a member runs.
    pub const RUNNING: [Self; 5] =
        [Self::Sound, Self::Degraded, Self::Quarantined, Self::CatchingUp, Self::Rejoining];

    /// The state with these findings: the most severe one decides.
    #[must_use]
    pub fn of(findings: Findings) -> Self {
        if findings.is_moving_files {
            Self::Repairing
        } else if findings.fails_to_start {
            Self::Damaged
        } else if let Some(loss) = findings.loss {
            Self::Lost(loss)
        } else if findings.is_quarantined {
            Self::Quarantined
        } else if findings.is_log_damaged {
            Self::Degraded
        } else if findings.lacks_entries {
            Self::CatchingUp
        } else if findings.is_rejoining {
            Self::Rejoining
        } else {
            Self::Sound
        }
    }

    /// The word for the state in the manual, the log and the metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// All that a member knows when it decides.
#[derive(Clone, Debug)]
pub struct Situation {
    /// The member.
    pub member: MemberId,
    /// Its state.
    pub health: Health,
    /// Whether it may repair itself (`--auto-repair`).
    pub may_repair: bool,
    /// Whether it may return under a new id (`--auto-join`).
    pub may_rejoin: bool,
    /// The id of its data's history; [`HistoryId::NONE`] if that is unknown.
    pub history: HistoryId,
    /// What it has committed.
    pub terms: CommittedTerms,
    /// Whether it knows a term that it has never exceeded ([`TermLimit`](crate::TermLimit)).
    pub knows_term: bool,
    /// Its repairs within the last [`PERIOD`](repair::PERIOD).
    pub repairs: usize,
    /// The disk space for a new store; `None` if that is unknown.
    pub room_bytes: Option<u64>,
    /// The other members that call themselves sound.
    pub peers: BTreeMap<MemberId, Peer>,
}

/// What another member has answered.
#[derive(Clone, Debug)]
pub struct Peer {
    /// The members that it counts.
    pub members: ConfState,
    /// Its proof that it works; `None` if it has given none.
    pub commit: Option<Commit>,
    /// Its hash at a revision that is the same for all peers.
    pub hash: Option<HashKv>,
    /// What it has committed.
    pub terms: CommittedTerms,
}

/// A member has synced and applied an entry that it proposed after it was asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The leader that committed it.
    pub leader: MemberId,
    /// The id of its history.
    pub history: HistoryId,
    /// The size of its store.
    pub store_bytes: u64,
}

/// What a member does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// It starts, or goes on.
    Run,
    /// It transfers its leadership, and then decides again.
    HandOver,
    /// It moves its log and its store away, and gets both from the leader.
    BeginRepair,
    /// It moves the rest of its files.
    FinishRepair,
    /// It asks to be replaced by a learner ([`rejoin`](crate::rejoin)).
    Rejoin,
    /// It keeps its data, and runs if it can.
    Keep(Obstacle),
    /// It keeps its data and stops: the others can do without it, and its disk is failing.
    Exit,
}

/// Why a member keeps data that is damaged or incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// Its flags leave the decision to an operator.
    NotAllowed,
    /// It could vote twice in one term.
    UnknownTerm,
    /// The other members that call themselves sound are no majority.
    NoSoundMajority,
    /// They have not shown that they commit entries without this member.
    NoCommit,
    /// It cannot tell whether they have its history.
    UnknownHistory,
    /// They have another history, so its data may be the only copy.
    OtherHistory,
    /// They have committed other entries than this member, so it may have the only copy of its own.
    Forked,
    /// Their hashes differ, or could not be compared.
    NoAgreement,
    /// A new store needs so much disk space.
    NoRoom {
        /// The size of the largest store of the others, and a tenth more.
        needed_bytes: u64,
    },
}

/// The history that a member's data belongs to, and what it has committed in it.
#[derive(Clone, Copy, Debug)]
pub struct Committed<'a> {
    /// The ID of the history.
    pub history: HistoryId,
    /// The terms of its committed entries.
    pub terms: &'a CommittedTerms,
}

/// Checks that a member may give up its data for that of a peer, as far as their histories show.
///
/// # Errors
/// Why its data may be the only copy.
pub fn check_same_history(own: Committed<'_>, peer: Committed<'_>) -> Result<(), Obstacle> {
    if own.history == HistoryId::NONE || peer.history == HistoryId::NONE {
        return Err(Obstacle::UnknownHistory);
    }
    if own.history != peer.history && !mutant!("member.repaired_from_other_history") {
        return Err(Obstacle::OtherHistory);
    }
    if own.terms.contradicts(peer.terms) {
        return Err(Obstacle::Forked);
    }
    Ok(())
}

impl Situation {
    /// A member that is allowed nothing, and knows nothing but its state.
    #[must_use]
    pub fn new(member: MemberId, health: Health) -> Self {
        Self {
            member,
            health,
            may_repair: false,
            may_rejoin: false,
            history: HistoryId::NONE,
            terms: CommittedTerms::default(),
            knows_term: false,
            repairs: 0,
            room_bytes: None,
            peers: BTreeMap::new(),
        }
    }

    /// Decides. The obstacles are tried in the order of their declaration, so a caller need only gather
    /// the expensive facts when their lack is the obstacle.
    #[must_use]
    pub fn next_step(&self) -> Step {
        match self.health {
            Health::Sound | Health::CatchingUp | Health::Rejoining => Step::Run,
            Health::Repairing => Step::FinishRepair,
            // The running cluster has never had what this member acknowledged alone.
            Health::Lost(Loss::History) => Step::Keep(Obstacle::OtherHistory),
            Health::Lost(_) if self.may_rejoin => Step::Rejoin,
            Health::Lost(_) => Step::Keep(Obstacle::NotAllowed),
            Health::Degraded | Health::Quarantined | Health::Damaged => {
                self.repair().unwrap_or_else(Step::Keep)
            }
        }
    }

    fn repair(&self) -> Result<Step, Obstacle> {
        if !self.may_repair {
            return Err(Obstacle::NotAllowed);
        }
        if !self.knows_term {
            return Err(Obstacle::UnknownTerm);
        }
        if !self.is_majority(|_| true) {
            return Err(Obstacle::NoSoundMajority);
        }
        if mutant!("member.last_copy_discarded") {
            return Ok(Step::BeginRepair);
        }
        let leader = self.working_leader().ok_or(Obstacle::NoCommit)?;
        self.check_history()?;
        if leader == self.member {
            // They reach this member. That does not show that they reach each other.
            return Ok(Step::HandOver);
        }
        self.check_agreement(leader)?;
        if self.repairs >= REPAIRS_MAX {
            return Ok(Step::Exit);
        }
        self.check_room()?;
        Ok(Step::BeginRepair)
    }

    /// Whether the peers that are `counted` are a majority of the voters.
    fn is_majority(&self, counted: impl Fn(&Peer) -> bool) -> bool {
        let counts_all = mutant!("member.repaired_without_commit");
        let counted = self.peers.iter().filter(|(_, peer)| counts_all || counted(peer));
        let counted = counted.map(|(id, peer)| (*id, peer.members.clone())).collect();
        repair::decide(self.member, &counted, 0).is_ok()
    }

    fn commits(&self) -> impl Iterator<Item = Commit> {
        self.peers.values().filter_map(|peer| peer.commit)
    }

    /// The leader under which a majority has committed: this member, or one of them.
    fn working_leader(&self) -> Option<MemberId> {
        let mut leaders = self.commits().map(|commit| commit.leader);
        let leader = leaders.find(|leader| {
            let follows = |peer: &Peer| peer.commit.is_some_and(|commit| commit.leader == *leader);
            let has_answered =
                *leader == self.member || self.peers.get(leader).is_some_and(follows);
            has_answered && self.is_majority(follows)
        });
        if leader.is_none() {
            mark!("member.repair_lacks_commit");
        }
        leader
    }

    fn check_history(&self) -> Result<(), Obstacle> {
        for peer in self.peers.values() {
            if let Some(commit) = peer.commit {
                let own = Committed { history: self.history, terms: &self.terms };
                check_same_history(own, Committed { history: commit.history, terms: &peer.terms })?;
            }
        }
        Ok(())
    }

    /// A majority has the leader's hash, and nobody is known to have another: any of them may lead next.
    fn check_agreement(&self, leader: MemberId) -> Result<(), Obstacle> {
        let expected = self.peers.get(&leader).and_then(|peer| peer.hash);
        let expected = expected.ok_or(Obstacle::NoAgreement)?;
        let differs = |hash: HashKv| {
            let is_comparable = hash.revision == expected.revision
                && hash.compact_revision == expected.compact_revision;
            is_comparable && hash.hash != expected.hash
        };
        let any_differs = self.peers.values().filter_map(|peer| peer.hash).any(differs);
        if any_differs || !self.is_majority(|peer| peer.hash == Some(expected)) {
            return Err(Obstacle::NoAgreement);
        }
        Ok(())
    }

    fn check_room(&self) -> Result<(), Obstacle> {
        let store_bytes = self.commits().map(|commit| commit.store_bytes).max().unwrap_or_default();
        // The store grows while it is copied.
        let needed_bytes = store_bytes.saturating_add(store_bytes / 10);
        if self.room_bytes.is_none_or(|room_bytes| room_bytes < needed_bytes) {
            return Err(Obstacle::NoRoom { needed_bytes });
        }
        Ok(())
    }
}
