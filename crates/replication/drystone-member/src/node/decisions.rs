//! What a leader decided by its clock: confirmed by a quorum, then proposed before anything else.

use super::Node;
use crate::lead::{Decision, LeaderCommand};
use drystone_probe::{mark, mutant};
use drystone_raft::{ProposeError, Role};
use drystone_types::{LeaseId, LogIndex};

/// Decisions that may wait for a quorum or for room in the log. What is refused is decided again.
const DECISIONS_MAX: usize = 4_096;

/// What waits for a confirmation of leadership.
#[derive(Debug)]
pub(super) enum Waiter<R> {
    /// A linearizable read.
    Read(R),
    /// A renewal of these leases.
    Renewal(Vec<LeaseId>, R),
    /// The end of a lease.
    Decision(LeaderCommand),
}

impl<R> Waiter<R> {
    pub(super) fn read(self) -> Option<R> {
        match self {
            Self::Read(read) | Self::Renewal(_, read) => Some(read),
            Self::Decision(_) => None,
        }
    }
}

impl<R> Node<R> {
    /// Takes what this member decided as a leader by its clock; it is proposed only while this
    /// member leads in that term: a successor must be free to decide otherwise.
    ///
    /// A revoke waits until a quorum has confirmed this leader after the call, in a round that it
    /// shares with reads. A leader that was partitioned or suspended learns of its successor before
    /// it ends any lease (etcd issue 15247). Then the revoke is proposed before clients' commands,
    /// as soon as there is room. Leases that were revoked meanwhile are left out, since their ids
    /// may belong to new leases.
    ///
    /// The outcome is not reported: the apply side decides again if the lease still exists.
    ///
    /// # Errors
    /// [`ProposeError::Dropped`] when the command has been overtaken already,
    /// [`ProposeError::Full`] when too many wait.
    pub fn propose_as_leader(&mut self, command: LeaderCommand) -> Result<(), ProposeError> {
        let upheld = self.upheld(command.clone()).ok_or(ProposeError::Dropped)?;
        if self.unconfirmed + self.decided.len() >= DECISIONS_MAX {
            return Err(ProposeError::Full);
        }
        match upheld {
            Decision::Checkpoint(_) => self.replica.propose(upheld.encode()),
            Decision::Revoke(_) if mutant!("member.lease_ended_unconfirmed") => {
                self.decided.push(command);
                Ok(())
            }
            Decision::Revoke(_) => {
                self.unconfirmed += 1;
                self.reads.add(Waiter::Decision(command));
                Ok(())
            }
        }
    }

    /// A round was answered: its reads may be served, its decisions proposed.
    pub(super) fn confirmed(&mut self, context: &[u8], index: LogIndex) {
        let Some((index, waiters)) = self.reads.confirmed(context, index) else { return };
        let mut reads = Vec::with_capacity(waiters.len());
        for waiter in waiters {
            match waiter {
                Waiter::Read(read) => reads.push(read),
                Waiter::Renewal(leases, renewal) => {
                    let awaited = self.renewal_index(&leases, index);
                    self.served.push_back((awaited, vec![renewal]));
                }
                Waiter::Decision(command) => {
                    self.unconfirmed -= 1;
                    self.decided.push(command);
                }
            }
        }
        if !reads.is_empty() {
            self.served.push_back((index, reads));
        }
    }

    /// Proposes all confirmed decisions together; true when something was proposed. Without room
    /// they wait, in front of everything that comes later.
    pub(super) fn propose_decided(&mut self) -> bool {
        if self.decided.is_empty() {
            return false;
        }
        let commands = std::mem::take(&mut self.decided);
        let upheld =
            Vec::from_iter(commands.iter().filter_map(|command| self.upheld(command.clone())));
        let batch = Vec::from_iter(upheld.into_iter().map(|it| self.with_author(0, it.encode())));
        if batch.is_empty() {
            return false;
        }
        match self.replica.propose_batch(batch) {
            Ok(()) => true,
            Err(ProposeError::Full | ProposeError::Transferring) => {
                mark!("member.lease_ends_waited_for_room");
                self.decided = commands;
                false
            }
            Err(error) => {
                tracing::debug!(%error, "failed to propose the revocation of expired leases");
                false
            }
        }
    }

    /// What of `command` still holds, if this member leads in its term.
    fn upheld(&mut self, command: LeaderCommand) -> Option<Decision> {
        if self.replica.role() != Role::Leader || self.replica.term() != command.term {
            mark!("member.leader_command_came_late");
            return None;
        }
        self.revokes.uphold(&self.replica, command)
    }
}
