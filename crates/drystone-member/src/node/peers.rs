//! What a leader knows of its followers beyond their logs: whether they respond, keep up, and could lead.
//!
//! Raft's own mark of activity outlives a peer by up to an election timeout, so it is not used.

use super::Node;
use drystone_raft::{Message, MessageKind, PeerStatus, Status};
use drystone_types::{LogIndex, MemberId};
use std::collections::{BTreeMap, BTreeSet};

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

/// Peers that have responded within an election timeout, and to which no message was lost since.
#[derive(Debug, Default)]
pub(super) struct Connected {
    silent_ticks: BTreeMap<MemberId, usize>,
    /// Those whose last response to a heartbeat has said that they should not lead now.
    declining: BTreeSet<MemberId>,
    /// The end of this member's log.
    last: Recent,
}

impl Connected {
    pub(super) fn responded(&mut self, peer: MemberId, kind: MessageKind, rejects: bool) {
        self.silent_ticks.insert(peer, 0);
        match (kind, rejects) {
            (MessageKind::HeartbeatResponse, true) => self.declining.insert(peer),
            (MessageKind::HeartbeatResponse, false) => self.declining.remove(&peer),
            _ => false,
        };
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
        self.declining.retain(|peer| self.silent_ticks.contains_key(peer));
    }

    /// `None` if it is not connected.
    pub(super) fn silent_ticks(&self, peer: MemberId) -> Option<usize> {
        self.silent_ticks.get(&peer).copied()
    }

    pub(super) fn keeps_up(&self, peer: &PeerStatus) -> bool {
        self.silent_ticks.contains_key(&peer.id) && self.last.is_reached_by(peer.matched)
    }

    pub(super) fn could_lead(&self, peer: &PeerStatus) -> bool {
        self.keeps_up(peer) && !self.declining.contains(&peer.id)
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
        if self.preference.declines {
            let is_response = |it: &&mut Message| it.kind == MessageKind::HeartbeatResponse;
            messages.iter_mut().filter(is_response).for_each(|response| response.reject = true);
        }
    }
}
