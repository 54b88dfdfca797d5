//! Messages between members: etcd's raftpb `Message` as plain data.

mod kind;

pub use kind::MessageKind;

use crate::conf_change::{ConfChange, check_membership};
use crate::error::MessageError;
use bytes::Bytes;
use drystone_types::{ConfState, Entry, EntryKind, LogIndex, MemberId, Term};

/// The maximum size of a read context accepted from a peer, in bytes. etcd sends 8 bytes, and two
/// 8-byte nonces are added to that.
pub const READ_CONTEXT_BYTES_MAX: usize = 1024;

/// The largest term and index accepted from the wire, so that additions cannot overflow.
pub(crate) const NUMBER_MAX: u64 = 1 << 62;

/// The metadata of a snapshot. The data of the state machine is transferred separately.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// The configuration at `index`.
    pub conf_state: ConfState,
    /// The newest entry whose effects the snapshot holds.
    pub index: LogIndex,
    /// That entry's term.
    pub term: Term,
    /// Application data (etcd: the v2 store as JSON). Small; not the store itself.
    pub data: Bytes,
}

/// A message from one member to another. Which fields are used depends on the kind, as in raftpb;
/// the others are zero or empty.
///
/// Heartbeats and their responses also report stalls, in `index`, `log_term`, `reject` and `reject_hint`, which Raft
/// ignores there. `docs/internals/leadership.md` describes them. A transport must pass on every field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The kind.
    pub kind: MessageKind,
    /// The recipient.
    pub to: MemberId,
    /// The sender. For [`TransferLeader`](MessageKind::TransferLeader), the member that is to lead.
    pub from: MemberId,
    /// The sender's term, or the requested term in votes; zero for forwarded requests.
    pub term: Term,
    /// The term of the entry at `index` (rejections: at `reject_hint`).
    pub log_term: Term,
    /// The entry before `entries`, the entry acknowledged, or the end of a candidate's log.
    pub index: LogIndex,
    /// Entries to append or propose; for reads, one entry whose data is the read's context.
    pub entries: Vec<Entry>,
    /// The newest entry the sender knows to be committed and, in heartbeats, to be on the
    /// recipient.
    pub commit: LogIndex,
    /// Only with [`Snapshot`](MessageKind::Snapshot).
    pub snapshot: Option<SnapshotMeta>,
    /// The request is rejected.
    pub reject: bool,
    /// The index that the sender of a rejection suggests to try next.
    pub reject_hint: LogIndex,
    /// Returned unchanged in the response; marks votes that a leader requested.
    pub context: Bytes,
}

impl Message {
    /// An otherwise empty message.
    #[must_use]
    pub fn new(kind: MessageKind, from: MemberId, to: MemberId, term: Term) -> Self {
        Self {
            kind,
            to,
            from,
            term,
            log_term: Term(0),
            index: LogIndex(0),
            entries: Vec::new(),
            commit: LogIndex(0),
            snapshot: None,
            reject: false,
            reject_hint: LogIndex(0),
            context: Bytes::new(),
        }
    }

    /// Checks whether a correct peer could have sent this message to `local`, based on the message
    /// alone. [`Replica::step`](crate::Replica::step) runs this check before it compares the
    /// message with its own state. A transport can run it earlier to drop the connection to a
    /// faulty peer.
    ///
    /// # Errors
    /// The first rule that the message violates.
    pub fn check(&self, local: MemberId) -> Result<(), MessageError> {
        if self.kind.is_local() {
            return Err(MessageError::LocalKind(self.kind));
        }
        // A leadership transfer has the new leader as its sender. A forwarded request may come back
        // to its origin when that was mistaken for the leader.
        let returns = self.kind == MessageKind::TransferLeader || self.kind.is_termless();
        if self.from.is_none() || (self.from == local && !returns) {
            return Err(MessageError::Sender(self.from));
        }
        if self.to != local {
            return Err(MessageError::Recipient(self.to));
        }
        self.check_numbers()?;
        self.check_entries()?;
        self.check_snapshot()
    }

    fn check_numbers(&self) -> Result<(), MessageError> {
        if self.kind.is_termless() != (self.term.0 == 0) || self.term.0 > NUMBER_MAX {
            return Err(MessageError::Term { kind: self.kind, term: self.term });
        }
        for index in [self.index, self.commit, self.reject_hint] {
            if index.0 > NUMBER_MAX {
                return Err(MessageError::Index(index));
            }
        }
        let log_term = self.log_term;
        let names_an_entry =
            matches!(self.kind, MessageKind::Append | MessageKind::Vote | MessageKind::PreVote);
        // An index without a term would match a missing entry in the core.
        if names_an_entry && (log_term.0 == 0) != (self.index.0 == 0) || log_term > self.term {
            return Err(MessageError::LogTerm { index: self.index, log_term });
        }
        Ok(())
    }

    fn check_entries(&self) -> Result<(), MessageError> {
        let count = self.entries.len();
        let right_count = match self.kind {
            MessageKind::Append => true,
            MessageKind::Propose => count > 0,
            MessageKind::ReadIndex | MessageKind::ReadIndexResponse => count == 1,
            MessageKind::Hup
            | MessageKind::Beat
            | MessageKind::AppendResponse
            | MessageKind::Vote
            | MessageKind::VoteResponse
            | MessageKind::Snapshot
            | MessageKind::Heartbeat
            | MessageKind::HeartbeatResponse
            | MessageKind::Unreachable
            | MessageKind::SnapshotStatus
            | MessageKind::CheckQuorum
            | MessageKind::TransferLeader
            | MessageKind::TimeoutNow
            | MessageKind::PreVote
            | MessageKind::PreVoteResponse => count == 0,
        };
        if !right_count {
            return Err(MessageError::EntryCount { kind: self.kind, count });
        }
        if self.kind == MessageKind::Append {
            self.check_order()?;
        }
        for entry in &self.entries {
            match entry.kind {
                EntryKind::Normal => {}
                EntryKind::ConfChange => drop(ConfChange::decode(&entry.data)?),
                EntryKind::ConfChangeV2 => return Err(MessageError::EntryKind(entry.kind)),
            }
        }
        if matches!(self.kind, MessageKind::ReadIndex | MessageKind::ReadIndexResponse) {
            let entry = &self.entries[0];
            if entry.kind != EntryKind::Normal {
                return Err(MessageError::EntryKind(entry.kind));
            }
            if entry.data.len() > READ_CONTEXT_BYTES_MAX {
                return Err(MessageError::ReadContext(entry.data.len()));
            }
        }
        Ok(())
    }

    /// Appended entries have consecutive indexes after `index`, and terms that never decrease.
    fn check_order(&self) -> Result<(), MessageError> {
        let mut index = self.index;
        let mut term = self.log_term;
        for entry in &self.entries {
            let expected = index.next();
            let fits = entry.index == expected
                && entry.term.0 > 0
                && (term..=self.term).contains(&entry.term);
            if !fits {
                let Entry { index, term, .. } = *entry;
                return Err(MessageError::EntryOrder { index, term, expected });
            }
            (index, term) = (entry.index, entry.term);
        }
        Ok(())
    }

    fn check_snapshot(&self) -> Result<(), MessageError> {
        let mismatch = MessageError::Snapshot(self.kind);
        match (&self.snapshot, self.kind == MessageKind::Snapshot) {
            (None, false) => Ok(()),
            // etcd up to 3.5 puts an empty snapshot into every message.
            (Some(snapshot), false) if snapshot.index.0 == 0 => Ok(()),
            (None, true) | (Some(_), false) => Err(mismatch),
            (Some(snapshot), true) => {
                let SnapshotMeta { conf_state, index, term, .. } = snapshot;
                if index.0 == 0 || conf_state.voters.is_empty() {
                    return Err(mismatch);
                }
                if index.0 > NUMBER_MAX {
                    return Err(MessageError::Index(*index));
                }
                if term.0 == 0 || *term > self.term {
                    return Err(MessageError::LogTerm { index: *index, log_term: *term });
                }
                Ok(check_membership(conf_state)?)
            }
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
