//! The faults of a run and their times, drawn from a seed before anything runs.

use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{Rng as _, SeedableRng as _};
use std::fmt;
use std::time::Duration;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// SIGKILL to one member.
    KillOne,
    /// SIGKILL to all members at once.
    KillAll,
    /// SIGSTOP to the leader.
    PauseLeader,
    /// SIGSTOP to a follower.
    PauseFollower,
    /// SIGSTOP to a majority.
    PauseMajority,
    /// No traffic between one member and all others; clients reach all.
    Isolate,
    /// Traffic from the others to one member is dropped.
    InboundCut,
    /// Traffic from one member to the others is dropped.
    OutboundCut,
    /// No traffic between two members; the third reaches both.
    PartialCut,
    /// A member loses a share of all packets that come to it.
    Lossy,
    /// No traffic between clients and one member.
    ClientsCut,
    /// The power of one member fails.
    PowerCutOne,
    /// The power of all members fails at the same instant.
    PowerCutAll,
    /// A sync of one member fails.
    SyncError,
    /// A follower's file system is full.
    FullFollower,
    /// The leader's file system is full.
    FullLeader,
    /// All file systems are full.
    FullAll,
    /// Every sync of one member takes long.
    SlowDisk,
    /// A member's file system is read-only.
    ReadOnly,
    /// A member's file system is frozen: writes and syncs do not return.
    FrozenDisk,
}

impl Kind {
    /// All of them.
    pub const ALL: [Kind; 20] = [
        Kind::KillOne,
        Kind::KillAll,
        Kind::PauseLeader,
        Kind::PauseFollower,
        Kind::PauseMajority,
        Kind::Isolate,
        Kind::InboundCut,
        Kind::OutboundCut,
        Kind::PartialCut,
        Kind::Lossy,
        Kind::ClientsCut,
        Kind::PowerCutOne,
        Kind::PowerCutAll,
        Kind::SyncError,
        Kind::FullFollower,
        Kind::FullLeader,
        Kind::FullAll,
        Kind::SlowDisk,
        Kind::ReadOnly,
        Kind::FrozenDisk,
    ];

    /// Whether it is in the network alone, so that it may coincide with any other fault. Faults of
    /// process and disk do not coincide on one member.
    pub fn is_of_network(self) -> bool {
        matches!(
            self,
            Kind::Isolate
                | Kind::InboundCut
                | Kind::OutboundCut
                | Kind::PartialCut
                | Kind::Lossy
                | Kind::ClientsCut
        )
    }

    /// How long it lasts, in milliseconds.
    fn lasts(self) -> (u64, u64) {
        match self {
            Kind::KillOne | Kind::KillAll | Kind::PowerCutOne | Kind::PowerCutAll => (50, 3_000),
            Kind::PauseLeader | Kind::PauseFollower => (500, 10_000),
            Kind::PauseMajority => (500, 6_000),
            Kind::Isolate | Kind::InboundCut | Kind::OutboundCut | Kind::PartialCut => {
                (1_000, 8_000)
            }
            Kind::Lossy | Kind::ClientsCut => (2_000, 8_000),
            // A bound: it ends with the member.
            Kind::SyncError => (6_000, 6_000),
            Kind::FullFollower | Kind::FullLeader | Kind::FullAll => (3_000, 12_000),
            Kind::SlowDisk => (3_000, 8_000),
            Kind::ReadOnly => (1_000, 4_000),
            Kind::FrozenDisk => (500, 10_000),
        }
    }

    fn target(self, random: &mut SmallRng) -> FaultTarget {
        match self {
            Kind::KillAll | Kind::PowerCutAll | Kind::FullAll => FaultTarget::All,
            Kind::PauseMajority => FaultTarget::Majority { with_leader: random.random_ratio(1, 2) },
            Kind::PauseLeader | Kind::FullLeader => FaultTarget::Leader,
            Kind::PauseFollower | Kind::FullFollower => FaultTarget::Follower,
            _ if random.random_ratio(1, 2) => FaultTarget::Leader,
            _ => FaultTarget::Follower,
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Kind::KillOne => "kill -9 of one member",
            Kind::KillAll => "kill -9 of all members",
            Kind::PauseLeader => "the leader paused",
            Kind::PauseFollower => "a follower paused",
            Kind::PauseMajority => "a majority paused",
            Kind::Isolate => "a member isolated",
            Kind::InboundCut => "inbound traffic of a member cut",
            Kind::OutboundCut => "outbound traffic of a member cut",
            Kind::PartialCut => "a cut between two members",
            Kind::Lossy => "a member that loses packets",
            Kind::ClientsCut => "clients cut from a member",
            Kind::PowerCutOne => "power cut of one member",
            Kind::PowerCutAll => "power cut of all members",
            Kind::SyncError => "a sync that fails",
            Kind::FullFollower => "a follower's disk full",
            Kind::FullLeader => "the leader's disk full",
            Kind::FullAll => "all disks full",
            Kind::SlowDisk => "a slow disk",
            Kind::ReadOnly => "a read-only disk",
            Kind::FrozenDisk => "a frozen disk",
        })
    }
}

/// The members that a fault affects. Which one leads is known when the fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultTarget {
    /// The leader.
    Leader,
    /// One of the others, chosen by [`Fault::pick`].
    Follower,
    /// The smallest majority.
    Majority {
        /// Whether the leader is in it.
        with_leader: bool,
    },
    /// All members.
    All,
}

/// One fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// Its kind.
    pub kind: Kind,
    /// The members that it affects.
    pub target: FaultTarget,
    /// Chooses where there is a choice: the follower, the other end of a cut.
    pub pick: usize,
    /// When it begins, from the beginning of its round.
    pub at: Duration,
    /// How long it lasts.
    pub lasts: Duration,
    /// Its strength: packets lost in a hundred, or milliseconds a sync takes.
    pub strength: u32,
}

/// Faults that may coincide, after a time without any. After a round all of them are undone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Round {
    /// How long the load runs without faults before it.
    pub pause: Duration,
    /// Its faults, in the order in which they begin.
    pub faults: Vec<Fault>,
}

/// All rounds of a run, without end: the same for the same seed.
#[derive(Debug)]
pub struct Schedule {
    random: SmallRng,
    /// Kinds that are left until each came once.
    deck: Vec<Kind>,
}

/// Most faults of one round.
const FAULTS_MAX: usize = 3;
/// Within this time the faults of a round begin, in milliseconds.
const BEGIN_MAX: u64 = 4_000;

impl Schedule {
    /// The schedule of a seed.
    pub fn new(seed: u64) -> Schedule {
        Schedule { random: SmallRng::seed_from_u64(seed), deck: Vec::new() }
    }

    /// The next kind: each comes once before any comes again.
    fn draw(&mut self) -> Kind {
        if self.deck.is_empty() {
            self.deck = Kind::ALL.to_vec();
            self.deck.shuffle(&mut self.random);
        }
        self.deck.pop().expect("a deck that was just filled")
    }

    fn fault(&mut self, kind: Kind, first: bool) -> Fault {
        let random = &mut self.random;
        let (shortest, longest) = kind.lasts();
        let strength = match kind {
            Kind::Lossy => random.random_range(5..=50),
            Kind::SlowDisk => random.random_range(200..=2_000),
            _ => 0,
        };
        let at = if first { 0 } else { random.random_range(0..=BEGIN_MAX) };
        Fault {
            kind,
            target: kind.target(random),
            pick: random.random_range(0..1_000),
            at: Duration::from_millis(at),
            lasts: Duration::from_millis(random.random_range(shortest..=longest)),
            strength,
        }
    }
}

impl Iterator for Schedule {
    type Item = Round;

    fn next(&mut self) -> Option<Round> {
        let pause = Duration::from_millis(self.random.random_range(500..=2_500));
        // One, two and three faults, in 4, 4 and 2 of ten rounds.
        let count = match self.random.random_range(0..10) {
            0..4 => 1,
            4..8 => 2,
            _ => FAULTS_MAX,
        };
        let mut faults: Vec<Fault> = Vec::with_capacity(count);
        for n in 0..count {
            let kind = self.draw();
            faults.push(self.fault(kind, n == 0));
        }
        faults.sort_by_key(|fault| fault.at);
        Some(Round { pause, faults })
    }
}

#[cfg(test)]
mod tests;
