//! What a leader knows of its followers beyond their logs: whether they respond, keep up, and could lead.
//!
//! Raft's own mark of activity outlives a peer by up to an election timeout, so it is not used.

use super::Node;
use drystone_raft::{Message, MessageKind, PeerStatus, Status};
use drystone_types::{LogIndex, MemberId};
use std::collections::BTreeMap;

/// A member keeps up if it has what there was so many ticks ago. It needs a round trip and a sync.
pub(super) const LAG_TICKS: usize = 3;

/// How long a follower counts as new after it connects, in election timeouts. Other members may have its
/// previous address in their DNS cache for about that long.
const NEWCOMER_TIMEOUTS: usize = 60;

/// The values of an index at the last ticks, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Recent([LogIndex; LAG_TICKS + 1]);

impl Recent {
    pub(super) fn tick(&mut self, now: LogIndex) {
        self.0.rotate_left(1);
        self.0[LAG_TICKS] = now;
    }

    pub(super) fn is_reached_by(&self, index: LogIndex) -> bool {
        // Another leader may have made the log shorter.
        self.0.iter().any(|then| (1..=index.0).contains(&then.0))
    }
}

/// What a follower says of itself in its responses to heartbeats, in fields that raft ignores there.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Report {
    /// It should not lead now.
    pub(super) declines: bool,
    /// Its own log or apply side is stalled. etcd does not report it.
    pub(super) is_stalled: bool,
    /// The number of voters to which it has no connection.
    pub(super) unreachable_voters: u64,
    /// Its applied index. etcd does not report it.
    pub(super) applied: Option<LogIndex>,
}

impl Report {
    pub(super) fn of(message: &Message) -> Option<Self> {
        (message.kind == MessageKind::HeartbeatResponse).then_some(Self {
            declines: message.reject,
            is_stalled: message.log_term.0 > 0,
            unreachable_voters: message.reject_hint.0,
            applied: (message.index.0 > 0).then_some(message.index),
        })
    }
}

/// A connected follower.
#[derive(Debug, Default)]
pub(super) struct Follower {
    pub(super) silent_ticks: usize,
    /// How long it has been connected, up to [`NEWCOMER_TIMEOUTS`].
    connected_ticks: usize,
    pub(super) report: Report,
}

/// Peers that have responded within an election timeout, and to which no message was lost since.
#[derive(Debug, Default)]
pub(super) struct Connected {
    followers: BTreeMap<MemberId, Follower>,
    /// The end of this member's log.
    last: Recent,
}

impl Connected {
    pub(super) fn responded(&mut self, peer: MemberId, report: Option<Report>) {
        let follower = self.followers.entry(peer).or_default();
        follower.silent_ticks = 0;
        follower.report = report.unwrap_or(follower.report);
    }

    pub(super) fn lost(&mut self, peer: MemberId) {
        self.followers.remove(&peer);
    }

    pub(super) fn tick(&mut self, election_ticks: usize, last: LogIndex) {
        self.last.tick(last);
        self.followers.retain(|_, follower| {
            follower.silent_ticks += 1;
            follower.connected_ticks =
                (follower.connected_ticks + 1).min(NEWCOMER_TIMEOUTS * election_ticks);
            follower.silent_ticks <= election_ticks
        });
    }

    pub(super) fn get(&self, peer: MemberId) -> Option<&Follower> {
        self.followers.get(&peer)
    }

    pub(super) fn voters<'a>(
        &'a self,
        leader: &'a Status,
    ) -> impl Iterator<Item = (&'a PeerStatus, &'a Follower)> {
        other_voters(leader).filter_map(|peer| Some((peer, self.get(peer.id)?)))
    }

    /// `None` if it is not connected.
    pub(super) fn silent_ticks(&self, peer: MemberId) -> Option<usize> {
        self.get(peer).map(|follower| follower.silent_ticks)
    }

    /// The number of followers that have been connected noticeably longer than this one.
    pub(super) fn seniors_of(&self, peer: MemberId) -> usize {
        let ticks = self.get(peer).map_or(0, |follower| follower.connected_ticks);
        let responsive = self.followers.values().filter(|other| other.silent_ticks <= 1);
        responsive.filter(|other| other.connected_ticks > ticks + LAG_TICKS).count()
    }

    pub(super) fn keeps_up(&self, peer: &PeerStatus) -> bool {
        self.followers.contains_key(&peer.id) && self.last.is_reached_by(peer.matched)
    }

    /// Raft commits without the leader's own disk if that is the slowest.
    pub(super) fn leader_keeps_up(&self, leader: &Status) -> bool {
        self.last.is_reached_by(leader.persisted)
    }

    /// Whether a follower reaches as many voters as its leader. Otherwise it would cut some off, or depose the leader
    /// and then lose its election.
    pub(super) fn reaches_as_many(&self, peer: &PeerStatus, leader: &Status) -> bool {
        let unseen = other_voters(leader).filter(|it| self.get(it.id).is_none()).count();
        self.get(peer.id).is_some_and(|it| it.report.unreachable_voters <= unseen as u64)
    }

    pub(super) fn could_lead(&self, peer: &PeerStatus, leader: &Status) -> bool {
        self.keeps_up(peer)
            && self.get(peer.id).is_some_and(|it| !it.report.declines)
            && self.reaches_as_many(peer, leader)
    }
}

/// The voters besides a leader.
pub(super) fn other_voters(status: &Status) -> impl Iterator<Item = &PeerStatus> {
    status.peers.iter().filter(|peer| !peer.learner && peer.id != status.id)
}

pub(super) fn is_majority(votes: usize, leader: &Status) -> bool {
    votes > other_voters(leader).count().div_ceil(2)
}

impl<R> Node<R> {
    /// Tells the leader if this member should not lead now. Otherwise the leader would find out by a transfer that
    /// fails, and holds up all writes meanwhile.
    pub(super) fn mark_responses(&self, messages: &mut [Message]) {
        for response in messages.iter_mut().filter(|it| it.kind == MessageKind::HeartbeatResponse) {
            response.index = self.applied;
            if self.stalled_side().is_some() {
                response.log_term = response.term;
            }
            response.reject =
                self.would_take_over().map_or(self.preference.report.declines, |would| !would);
            response.reject_hint = LogIndex(self.preference.report.unreachable_voters);
        }
    }
}
