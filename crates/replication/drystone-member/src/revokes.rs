//! Revokes and renewals of leases that are in the log and not applied yet.

use crate::lead::{Decision, LeaderCommand};
use drystone_machine::command::{Command, Proposal};
use drystone_probe::mark;
use drystone_raft::Replica;
use drystone_types::{Entry, LeaseId, LogIndex};
use std::collections::BTreeMap;

/// The revokes at the end of a leader's log. Each entry is looked at once.
#[derive(Debug, Default)]
pub(crate) struct PendingRevokes {
    /// The newest entry that was looked at.
    seen: LogIndex,
    /// Everything up to here was forgotten.
    forgotten: LogIndex,
    /// The newest revoke of each lease.
    revoked: BTreeMap<LeaseId, LogIndex>,
    /// The newest checkpoint of zero of each lease.
    renewed: BTreeMap<LeaseId, LogIndex>,
}

impl PendingRevokes {
    /// The part of `command` that no pending revoke contradicts; `None` when nothing is left. Only
    /// the leader's own log can come before its proposal.
    ///
    /// A lease with a pending revoke is gone when the command is applied, and its id may belong to
    /// a new lease by then. A second revoke would end the new lease at once, with its keys. A
    /// checkpoint of the old lease would make the next leader end the new one early, since a new
    /// leader starts from checkpoints. A checkpoint of zero, which a renewal logs, does no harm: it
    /// stands for the whole granted time. But a remaining time that was decided earlier must not follow it.
    pub(crate) fn uphold(&mut self, replica: &Replica, command: LeaderCommand) -> Option<Decision> {
        let LeaderCommand { decision, decided_at, .. } = command;
        let entries = replica.entries_after(self.seen.max(decided_at))?;
        self.look(&entries);
        self.forget(decided_at);
        match decision {
            Decision::Revoke(id) if self.revoked.contains_key(&id) => {
                mark!("member.expired_lease_ended_meanwhile");
                None
            }
            Decision::Revoke(id) => Some(Decision::Revoke(id)),
            Decision::Checkpoint(mut due) => {
                due.retain(|(id, _)| {
                    !self.revoked.contains_key(id) && !self.renewed.contains_key(id)
                });
                (!due.is_empty()).then_some(Decision::Checkpoint(due))
            }
        }
    }

    /// Looks at the entries after `seen`.
    fn look(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.seen = entry.index;
            // What cannot be decoded ends the member when it is applied, not here.
            match Proposal::decode(entry).map(|it| it.command) {
                Ok(Command::LeaseRevoke(revoke)) => {
                    self.revoked.insert(LeaseId(revoke.id), entry.index);
                }
                Ok(Command::LeaseCheckpoint(request)) => {
                    let zeros = request.checkpoints.iter().filter(|it| it.remaining_ttl == 0);
                    self.renewed.extend(zeros.map(|it| (LeaseId(it.id), entry.index)));
                }
                _ => {}
            }
        }
    }

    /// Forgets entries up to `applied`: later decisions were made after they were applied.
    fn forget(&mut self, applied: LogIndex) {
        if applied > self.forgotten {
            self.forgotten = applied;
            self.revoked.retain(|_, at| *at > applied);
            self.renewed.retain(|_, at| *at > applied);
        }
    }
}
