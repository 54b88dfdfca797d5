//! A leader ends a lease only after a quorum has confirmed its leadership since the decision.

use crate::checkers::members::MembershipHistory;
use crate::clock::Micros;
use crate::host::Process;
use drystone_api::etcdserverpb::InternalRaftRequest;
use drystone_judge::Verdict;
use drystone_member::{Decision, Effects, LeaderCommand};
use drystone_raft::{Message, MessageKind};
use drystone_types::{LeaseId, MemberId, Term};
use prost::Message as _;
use std::collections::{BTreeMap, BTreeSet};

const CHECKER: &str = "expiry";

/// Leases that a member decided to end, with the members that have confirmed its leadership since.
type Decided = BTreeMap<(Term, LeaseId), BTreeSet<MemberId>>;

/// The checker.
#[derive(Debug, Default)]
pub(crate) struct Expiry {
    pub(crate) verdict: Verdict,
    members: Vec<Decided>,
}

impl Expiry {
    /// Adds a machine.
    pub(crate) fn joined(&mut self) {
        self.members.push(Decided::new());
    }

    /// A member started: it has decided nothing.
    pub(crate) fn started(&mut self, m: usize) {
        self.members[m].clear();
    }

    /// A member's node gets a decision that was made by its clock.
    pub(crate) fn decided(&mut self, m: usize, command: &LeaderCommand) {
        if let Decision::Revoke(lease) = command.decision {
            self.members[m].entry((command.term, lease)).or_default();
        }
    }

    /// A member's node gets a message.
    pub(crate) fn received(&mut self, m: usize, message: &Message) {
        // Only the answers to heartbeats that confirm leadership have a context.
        if message.kind != MessageKind::HeartbeatResponse || message.context.is_empty() {
            return;
        }
        for ((term, _), confirmed_by) in &mut self.members[m] {
            if *term == message.term {
                confirmed_by.insert(message.from);
            }
        }
    }

    /// A member's node finished a round: checks the ends of leases that it put into its log.
    pub(crate) fn round<R>(
        &mut self,
        now: Micros,
        m: usize,
        (process, memberships): (&Process, &MembershipHistory),
        effects: &Effects<R>,
    ) {
        let node = process.consensus.node();
        let leadership = node.leadership();
        // A member that votes alone, or did before the newest change, needs no confirmation.
        let by = memberships.before(process.consensus.reported().applied.0 + 1);
        let alone = node.is_alone() || by.iter().any(|members| members.voters().count() <= 1);
        let decided = &mut self.members[m];
        decided.retain(|(term, _), _| *term == leadership.term);
        if decided.is_empty() || !leadership.is_leader || alone {
            return;
        }
        let entries = effects.append.iter().flat_map(|append| &append.entries);
        for entry in entries.filter(|entry| entry.term == leadership.term) {
            let request = InternalRaftRequest::decode(entry.data.clone()).unwrap_or_default();
            // Only decisions of a leader have no caller.
            if request.header.is_some_and(|header| header.id != 0) {
                continue;
            }
            let Some(revoke) = request.lease_revoke else { continue };
            let confirmed_by = decided.remove(&(entry.term, LeaseId(revoke.id)));
            if confirmed_by.is_some_and(|members| members.is_empty()) {
                self.verdict.add(
                    CHECKER,
                    "a lease ends after a quorum has confirmed the leader",
                    format_args!("at {now} us m{m} ends lease {} in {}", revoke.id, entry.index),
                );
            }
        }
    }
}
