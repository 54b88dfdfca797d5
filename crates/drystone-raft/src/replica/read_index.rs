//! Finds the index that a linearizable read must wait for.
//!
//! The commit index of the leader of term T covers every write that was acknowledged before a read began, provided
//! that the leader has committed an entry in T, and that a quorum had not gone beyond T when the read began. A round
//! of heartbeats shows the latter (Raft thesis, 6.4).
//!
//! If the leader and the asking follower are a quorum, the request shows it too, so the leader responds at once. The
//! leader is in T after the read began. So is the follower, because it drops a response from any other term. No clock
//! is involved.
//!
//! * **Membership changes.** The quorum is one of the leader's applied configuration, as for heartbeats. A learner, or
//!   one follower among four or more voters, still needs the round.
//! * **Forwarded requests** keep their sender. The member that is counted is the one that checks the response's term.
//! * **Repeated and late requests** are harmless. A response only confirms the read that it names, and names are never
//!   reused.
//! * **A follower that has lost its disk** is repaired in a term beyond all its earlier ones. One that starts from an
//!   old copy may have forgotten a later term. A heartbeat would tell it of the entries that it lacks, so the response
//!   does that too. If it lacks none of this leader's, neither detects the loss.
//! * **etcd** also drops responses from earlier terms, and needs no change. It notices lost entries
//!   only at the next heartbeat.

use super::Replica;
use crate::convert::{entry_in, message_in};
use crate::error::ReadError;
use crate::message::{Message, MessageKind, READ_CONTEXT_BYTES_MAX};
use crate::reads::HeldRead;
use bytes::Bytes;
use drystone_probe::{mark, mutant};
use drystone_types::{Entry, LogIndex, MemberId};
use raft::ProgressState;
use raft::eraftpb as pb;

impl Replica {
    /// Requests a read index: the result is a [`ReadState`](super::ReadState) with this context in
    /// a later [`Ready`](super::Ready). Every read that began before this call may be served once
    /// its index is applied, so batch many reads into one call.
    ///
    /// A context may be reused at any time: a result always belongs to a call made after the last
    /// one with the same context was answered or dropped. A request or its response may be lost;
    /// retry after a timeout. Reads that can no longer be answered are returned in
    /// [`Ready::reads_dropped`](super::Ready::reads_dropped).
    ///
    /// # Errors
    /// When there is no leader, or too many pending reads for a quorum.
    pub fn read_index(&mut self, context: Bytes) -> Result<(), ReadError> {
        // Peers add their own nonce to ours.
        if context.len() > READ_CONTEXT_BYTES_MAX - 16 {
            return Err(ReadError::Context(context.len()));
        }
        if self.leader().is_none() {
            return Err(ReadError::NoLeader);
        }
        if self.leads() && self.reads.is_full(self.raw.raft.pending_read_count()) {
            return Err(ReadError::Full);
        }
        let name = self.reads.begin(context);
        self.hold_or_begin_read(HeldRead { from: None, name });
        self.settle();
        Ok(())
    }

    /// A peer's read. On a leader it gets a name of its own; a follower forwards it. A read of this
    /// member that comes back was dropped when the leader changed.
    pub(super) fn step_read(&mut self, mut message: Message) {
        if message.from == self.id() {
            return;
        }
        if self.leads() {
            if self.reads.is_full(self.raw.raft.pending_read_count()) {
                return;
            }
            let name = self.reads.name(&message.entries[0].data);
            self.hold_or_begin_read(HeldRead { from: Some(message.from), name });
        } else {
            message.entries.truncate(1);
            // Without a leader the core drops it, and the peer retries.
            let _ = self.raw.step(message_in(message));
        }
    }

    /// Before a leader has committed an entry in its term, it does not know the commit index (Raft,
    /// section 8). The core drops reads until then.
    fn hold_or_begin_read(&mut self, read: HeldRead) {
        let is_rash = mutant!("raft.read_answered_before_first_commit")
            && read.from.is_some_and(|peer| self.answers_at_once(peer));
        if self.leads() && !self.raw.raft.commit_to_current_term() && !is_rash {
            self.reads.hold(read);
        } else {
            self.begin_read(read);
        }
    }

    pub(super) fn begin_read(&mut self, read: HeldRead) {
        let entry = Entry { data: read.name, ..Entry::default() };
        if let Some(peer) = read.from.filter(|peer| self.answers_at_once(*peer)) {
            return self.answer_read(peer, entry);
        }

        let mut message = pb::Message::default();
        message.set_msg_type(pb::MessageType::MsgReadIndex);
        message.from = read.from.unwrap_or_default().0;
        message.set_entries(vec![entry_in(entry)].into());
        // The core returns no error for reads.
        let _ = self.raw.step(message);
    }

    /// Whether this leader can answer a peer's read without a round of heartbeats.
    fn answers_at_once(&self, peer: MemberId) -> bool {
        let (raft, is_voter) = (&self.raw.raft, self.is_voter(peer.0));
        let is_quorum = raft.prs().has_quorum(&[raft.id, peer.0].into_iter().collect())
            || mutant!("raft.read_confirmed_by_learner") && !is_voter
            || mutant!("raft.read_confirmed_by_minority") && is_voter;

        // The read waits for entries, and a peer that gets none would wait for the next heartbeat.
        let progress = raft.prs().get(peer.0);
        is_quorum
            && progress.is_some_and(|it| it.state == ProgressState::Replicate && !it.is_paused())
    }

    fn answer_read(&mut self, peer: MemberId, name: Entry) {
        let raft = &self.raw.raft;
        debug_assert!(
            self.leads() && raft.commit_to_current_term()
                || mutant!("raft.read_answered_before_first_commit"),
            "only a leader that has committed in its term knows the commit index"
        );
        mark!("raft.read_answered_at_once");
        if raft.has_pending_conf() {
            mark!("raft.read_answered_during_change");
        }
        if raft.lead_transferee.is_some() {
            mark!("raft.read_answered_during_hand_over");
        }

        let matched = LogIndex(raft.prs().get(peer.0).map_or(0, |it| it.matched));
        let response = Message {
            index: self.commit(),
            commit: self.commit().min(matched),
            entries: vec![name],
            ..Message::new(MessageKind::ReadIndexResponse, self.id(), peer, self.term())
        };
        self.raw.raft.msgs.push(message_in(response));
    }
}
