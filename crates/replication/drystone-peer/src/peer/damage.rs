//! Rejects and reports damaged messages from one peer.

use super::{LogPace, Peer};
use drystone_raft::{Message, MessageKind};
use parking_lot::Mutex;

/// What one peer has sent in a damaged state.
#[derive(Debug, Default)]
pub(crate) struct Damage {
    /// A hash of the damaged entries in the last rejected message.
    rejected: Mutex<Option<u32>>,
    rejection_pace: LogPace,
    acceptance_pace: LogPace,
}

impl Peer {
    /// Counts and logs a message that has not arrived as it was sent.
    pub(crate) fn report_damage(&self, what: &'static str) {
        self.health.counters.received_failures.add(1);
        if self.damage.rejection_pace.is_due() {
            tracing::warn!(
                peer = %self.id,
                what,
                "rejected corrupted data from a peer. If this recurs, check the network hardware \
                 between the two members, and their memory"
            );
        }
    }

    /// Whether the entries of a message may enter the log. `is_checked`: the message had a checksum.
    ///
    /// If the same damage arrives twice, it is in the leader's log. Rejecting it forever would stop this member
    /// if the entry is committed, and could stop the cluster if the leader is too old to step down for lack of
    /// progress. In those two cases the leader's log is the cluster's history, as in etcd.
    pub(crate) fn accepts_entries(&self, message: &Message, is_checked: bool) -> bool {
        if !matches!(message.kind, MessageKind::Append | MessageKind::Propose) {
            return true;
        }
        let handler = &self.shared.handler;
        let damaged =
            Vec::from_iter(message.entries.iter().filter(|it| handler.inbox.is_damaged(it)));
        let Some(last) = damaged.last() else { return true };

        let hash = damaged.iter().fold(0, |hash, entry| crc32c::crc32c_append(hash, &entry.data));
        let is_repeated = self.damage.rejected.lock().replace(hash) == Some(hash);
        let is_final = !is_checked || last.index <= message.commit;
        if !(message.kind == MessageKind::Append && is_repeated && is_final) {
            self.report_damage("a log entry");
            return false;
        }

        if self.damage.acceptance_pace.is_due() {
            tracing::error!(
                peer = %self.id,
                index = last.index.0,
                "the leader's log contains an entry that differs from what was proposed; this \
                 member follows the leader. Verify the keys that were written at this time"
            );
        }
        true
    }
}
