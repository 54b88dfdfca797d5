//! What a leader knows of its followers beyond their logs: whether they respond, keep up, and could lead.
//!
//! Raft's own mark of activity outlives a peer by up to an election timeout, so it is not used.

use super::Node;
use drystone_raft::{Message, MessageKind, PeerStatus, Status};
use drystone_types::{LogIndex, MemberId};
use std::collections::BTreeMap;

/// A member keeps up if it has what there was so many ticks ago. It needs a round trip and a sync.
pub(super) const LAG_TICKS: usize = 3;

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
    /// The number of voters to which it has no connection.
    pub(super) unreachable_voters: u64,
}

impl Report {
    pub(super) fn of(message: &Message) -> Option<Self> {
        (message.kind == MessageKind::HeartbeatResponse)
            .then_some(Self { declines: message.reject, unreachable_voters: message.reject_hint.0 })
    }
}

/// Peers that have responded within an election timeout, and to which no message was lost since.
#[derive(Debug, Default)]
pub(super) struct Connected {
    silent_ticks: BTreeMap<MemberId, usize>,
    reports: BTreeMap<MemberId, Report>,
    /// The end of this member's log.
    last: Recent,
}

impl Connected {
    pub(super) fn responded(&mut self, peer: MemberId, report: Option<Report>) {
        self.silent_ticks.insert(peer, 0);
        if let Some(report) = report {
            self.reports.insert(peer, report);
        }
    }

    pub(super) fn lost(&mut self, peer: MemberId) {
        self.silent_ticks.remove(&peer);
    }

    pub(super) fn tick(&mut self, election_ticks: usize, last: LogIndex) {
        self.last.tick(last);
        self.silent_ticks.retain(|_, ticks| {
            *ticks += 1;
            *ticks <= election_ticks
        });
        self.reports.retain(|peer, _| self.silent_ticks.contains_key(peer));
    }

    /// `None` if it is not connected.
    pub(super) fn silent_ticks(&self, peer: MemberId) -> Option<usize> {
        self.silent_ticks.get(&peer).copied()
    }

    pub(super) fn keeps_up(&self, peer: &PeerStatus) -> bool {
        self.silent_ticks.contains_key(&peer.id) && self.last.is_reached_by(peer.matched)
    }

    /// Raft commits without the leader's own disk if that is the slowest.
    pub(super) fn leader_keeps_up(&self, leader: &Status) -> bool {
        self.last.is_reached_by(leader.persisted)
    }

    /// A follower that reaches fewer voters than the leader would cut some off, or depose the leader and then
    /// lose its election.
    pub(super) fn could_lead(&self, peer: &PeerStatus, leader: &Status) -> bool {
        let report = self.reports.get(&peer.id).copied().unwrap_or_default();
        let unreachable = other_voters(leader).filter(|it| self.silent_ticks(it.id).is_none());
        self.keeps_up(peer)
            && !report.declines
            && report.unreachable_voters <= unreachable.count() as u64
    }
}

/// The voters besides a leader.
pub(super) fn other_voters(status: &Status) -> impl Iterator<Item = &PeerStatus> {
    status.peers.iter().filter(|peer| !peer.learner && peer.id != status.id)
}

impl<R> Node<R> {
    /// Tells the leader if this member should not lead now. Otherwise the leader would find out by a transfer that
    /// fails, and holds up all writes meanwhile.
    pub(super) fn mark_responses(&self, messages: &mut [Message]) {
        if self.replica.priorities().is_default() {
            return;
        }
        for response in messages.iter_mut().filter(|it| it.kind == MessageKind::HeartbeatResponse) {
            response.reject = self.preference.report.declines;
            response.reject_hint = LogIndex(self.preference.report.unreachable_voters);
        }
    }
}
