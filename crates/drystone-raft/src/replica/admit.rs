//! Filters the messages for the core.
//!
//! The core panics on many messages that no correct peer sends. Here each message is first compared
//! with the replica's own state. A message that breaks a rule is an error and does not reach the
//! core; one that is merely late is dropped.

use super::Replica;
use crate::error::StepError;
use crate::message::{Message, MessageKind};
use drystone_probe::{mark, mutant};
use drystone_types::{LogIndex, MemberId, Term};
use raft::{ProgressState, StateRole};

impl Replica {
    /// The message to pass to the core; `None` when it is outdated and can be dropped.
    pub(super) fn admit(&mut self, mut message: Message) -> Result<Option<Message>, StepError> {
        let raft = &self.raw.raft;
        if message.kind.is_response() && raft.prs().get(message.from.0).is_none() {
            return Err(StepError::UnknownPeer(message.from));
        }
        let here = message.term.0 == raft.term;
        let wanted = match message.kind {
            MessageKind::Append | MessageKind::Heartbeat | MessageKind::Snapshot => {
                self.check_leader(&message)?;
                // Outdated messages are answered with the current term and not processed further.
                message.term.0 < raft.term || self.takes_from_leader(&message)?
            }
            MessageKind::AppendResponse => {
                !here || !self.leads() || self.admit_append_response(&mut message)?
            }
            // Rejections carry the term of the member that rejects.
            MessageKind::PreVoteResponse | MessageKind::VoteResponse
                if self.held_back && !message.reject =>
            {
                mark!("raft.vote_passed_over");
                false
            }
            // The core assumes that votes are requested only with a durable log.
            MessageKind::VoteResponse => {
                raft.state != StateRole::Candidate
                    || raft.raft_log.persisted == raft.raft_log.last_index()
                        && !self.in_flight.iter().any(|ready| ready.grows_log)
            }
            MessageKind::TimeoutNow => {
                here && raft.leader_id == message.from.0 && self.may_campaign()
            }
            // A follower would forward this message, which the core cannot do when it has a term.
            MessageKind::TransferLeader => here && self.leads(),
            MessageKind::ReadIndexResponse => {
                if !here {
                    mark!("raft.read_answered_in_other_term");
                }
                here && raft.leader_id == message.from.0 && self.takes_from_leader(&message)?
            }
            MessageKind::PreVote if self.is_syncing_vote_slowly() => false,
            // Candidates count this replica as one that does not respond.
            MessageKind::Vote | MessageKind::PreVote => {
                (!self.has_lost_entries() || mutant!("raft.vote_given_after_loss"))
                    && (!self.has_fast_failover || self.rank_candidate(&message))
            }
            // Its sender proposes it again once it knows that its term has ended without it.
            MessageKind::Propose => {
                let is_current =
                    message.entries.iter().all(|it| [0, raft.term].contains(&it.term.0));
                if !is_current {
                    mark!("raft.old_proposal_dropped");
                }
                is_current || mutant!("raft.old_proposal_taken")
            }
            MessageKind::ReadIndex
            | MessageKind::HeartbeatResponse
            | MessageKind::PreVoteResponse => true,
            // `Message::check` has refused these.
            MessageKind::Hup
            | MessageKind::Beat
            | MessageKind::Unreachable
            | MessageKind::SnapshotStatus
            | MessageKind::CheckQuorum => false,
        };
        Ok(wanted.then_some(message))
    }

    /// A term has only one leader, and a single voter has none but itself.
    fn check_leader(&self, message: &Message) -> Result<(), StepError> {
        let raft = &self.raw.raft;
        let leader = raft.leader_id;
        // A leader that has removed itself still sends in the term in which this member follows it.
        let is_new = message.term.0 > raft.term || message.term.0 == raft.term && self.leads();
        // A member that is being repaired may have applied only the first entries, in which it is alone.
        if is_new && raft.prs().is_singleton() && raft.promotable() && !self.has_lost_entries() {
            let log = self.raw.store();
            if log.conf_change_in(self.conf_applied + 1, log.last()).is_none() {
                return Err(StepError::UnknownLeader { leader: message.from, term: message.term });
            }
        }
        if message.term.0 == raft.term && leader != 0 && leader != message.from.0 {
            return Err(StepError::TwoLeaders {
                term: message.term,
                claims: message.from,
                leads: MemberId(leader),
            });
        }
        Ok(())
    }

    fn takes_from_leader(&self, message: &Message) -> Result<bool, StepError> {
        let last = self.last_index();
        match message.kind {
            // Their commit index never exceeds what this replica acknowledged.
            MessageKind::Heartbeat | MessageKind::ReadIndexResponse if message.commit > last => {
                Err(StepError::LogLost { commit: message.commit, last })
            }
            // Applying has fallen too far behind: without a response, the leader sends the message
            // again. This does not hold if there is nothing to apply: uncommitted entries may
            // depend on just this message, since a new leader commits nothing before an entry of
            // its own term. Memory stays bounded, because leaders with that much unapplied log
            // accept no proposals.
            MessageKind::Append => {
                let full = self.has_apply_backlog();
                if full {
                    mark!("raft.append_refused_unapplied");
                }
                Ok(!full || message.entries.is_empty())
            }
            _ => Ok(true),
        }
    }

    /// Only on a leader, for a response of its own term. Keeps the peer's next entry above its
    /// matched one, which the core fails to do for a late rejection (raft-rs pull request 557).
    fn admit_append_response(&mut self, message: &mut Message) -> Result<bool, StepError> {
        let raft = &mut self.raw.raft;
        let last = LogIndex(raft.raft_log.last_index());
        if !message.reject {
            let from = message.from;
            let index = message.index;
            return if index > last {
                Err(StepError::AckBeyondLog { from, index, last })
            } else {
                Ok(true)
            };
        }
        mark!("raft.append_was_rejected");
        // The index at which the core would continue, computed as in the core.
        let hint = message.reject_hint.0.min(last.0);
        let probe = match message.log_term.0 {
            0 => hint,
            term => raft.raft_log.find_conflict_by_term(hint, term).0,
        };
        let Some(peer) = raft.mut_prs().get_mut(message.from.0) else { return Ok(false) };
        peer.recent_active = true;
        // The peer has acknowledged this entry since it sent the rejection.
        if message.index.0 <= peer.matched {
            mark!("raft.rejection_came_late");
            return Ok(false);
        }
        // The core would continue below the matched entry.
        if peer.state != ProgressState::Replicate && probe < peer.matched {
            mark!("raft.probe_kept_above_match");
            message.reject_hint = LogIndex(peer.matched);
            message.log_term = Term(0);
        }
        Ok(true)
    }
}
