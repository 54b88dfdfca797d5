//! Hands leadership to a voter of higher priority, once that could have led for a while.
//!
//! Each hand-over to a member doubles the wait before the next one to the same member. So one that crashes in a
//! loop, or whose disk fails it whenever it leads, gets the leadership ever more rarely.

use super::Node;
use super::peers::{LAG_TICKS, Recent, Report, other_voters};
use bytes::Bytes;
use drystone_probe::{mark, mutant};
use drystone_raft::{Message, MessageKind};
use drystone_types::{LeaderPriorities, LeaderPriority, MemberId};
use std::collections::BTreeMap;

/// The first wait, in election timeouts.
const WAIT_TIMEOUTS: usize = 10;
/// The first wait of an arbiter, in ticks: all writes are slow while it leads.
const ARBITER_WAIT_TICKS: usize = 1;
/// The longest wait, in election timeouts. After twice as long without a hand-over, the first wait applies again.
const WAIT_TIMEOUTS_MAX: usize = 600;

#[derive(Debug, Default)]
pub(super) struct Preference {
    /// For how many ticks each follower could have led.
    ready_ticks: BTreeMap<MemberId, usize>,
    attempts: BTreeMap<MemberId, Attempts>,
    pub(super) report: Report,
    /// Ticks for which this member still declines, since it has had a reason to hand over.
    declining_ticks: usize,
    committed: Recent,
    /// An append that is being synced, and for how many ticks.
    timed_sync: Option<(u64, usize)>,
    /// Ticks for which it still declines, unless a sync is faster than the last one. Afterwards the leader
    /// tests its disk again.
    slow_disk_ticks: usize,
    needs_arbiter: bool,
}

/// The hand-overs to one member.
#[derive(Debug, Default)]
struct Attempts {
    count: u32,
    ticks_since_last: usize,
}

impl<R> Node<R> {
    /// Sets the priorities of the cluster. Any but the default ones need
    /// [`FeatureLevel::LEADER_PRIORITIES`](drystone_machine::FeatureLevel::LEADER_PRIORITIES).
    pub fn set_priorities(&mut self, priorities: LeaderPriorities) {
        self.replica.set_priorities(priorities);
    }

    /// Sets the number of other voters to which the transport has no connection. Raft cannot tell, since followers
    /// send each other no messages.
    pub fn set_unreachable_voters(&mut self, count: usize) {
        self.preference.report.unreachable_voters = count as u64;
    }

    /// A follower asks for the leadership before it removes the leader. With priorities, another one may be better.
    pub(super) fn is_request_to_hand_over(&self, message: &Message) -> bool {
        message.kind == MessageKind::TransferLeader
            && message.term == self.replica.term()
            && !self.replica.priorities().is_default()
    }

    /// True if this member leads, and the voters that keep up are no majority without an arbiter.
    #[must_use]
    pub fn needs_arbiter(&self) -> bool {
        self.preference.needs_arbiter
    }

    /// Keeps a member that stops, stalls or is removed from getting the leadership back at once.
    pub(super) fn decline_for_a_while(&mut self) {
        self.preference.declining_ticks = WAIT_TIMEOUTS * self.replica.election_ticks();
    }

    pub(super) fn sync_began(&mut self, append: u64) {
        self.preference.timed_sync.get_or_insert((append, 0));
    }

    pub(super) fn sync_ended(&mut self, append: u64) {
        let own = &mut self.preference;
        let ended = own.timed_sync.take_if(|(timed, _)| *timed <= append);
        if ended.is_some_and(|(_, ticks)| ticks <= LAG_TICKS) {
            own.slow_disk_ticks = 0;
        }
    }

    pub(super) fn tick_priorities(&mut self) {
        let wait_max = WAIT_TIMEOUTS_MAX * self.replica.election_ticks();
        let own = &mut self.preference;
        own.attempts.retain(|_, attempts| {
            attempts.ticks_since_last += 1;
            attempts.ticks_since_last < 2 * wait_max
        });
        own.declining_ticks = own.declining_ticks.saturating_sub(1);
        own.slow_disk_ticks = own.slow_disk_ticks.saturating_sub(1);
        if let Some((_, ticks)) = &mut own.timed_sync {
            *ticks += 1;
            if *ticks > LAG_TICKS {
                own.slow_disk_ticks = WAIT_TIMEOUTS * self.replica.election_ticks();
            }
        }
        own.committed.tick(self.committed);
        let has_priorities = !self.replica.priorities().is_default();
        let is_ready = own.declining_ticks == 0
            && own.slow_disk_ticks == 0
            && own.committed.is_reached_by(self.applied)
            && self.replica.could_lead();
        own.report.declines = !is_ready;
        if has_priorities && self.leadership.is_leader {
            self.watch_followers();
            self.test_disks();
            self.hand_over_by_priority();
        } else {
            own.ready_ticks.clear();
            own.needs_arbiter = false;
            // Any leader is better than an arbiter, so that counts only the hand-overs that have failed.
            if self.replica.priorities().of(self.replica.id()) == LeaderPriority::ARBITER
                && let Some(leader) = self.replica.leader()
            {
                own.attempts.remove(&leader);
            }
        }
    }

    fn watch_followers(&mut self) {
        let status = self.replica.status();
        let own = &mut self.preference;
        own.ready_ticks = other_voters(&status)
            .filter(|peer| self.connected.could_lead(peer, &status))
            .map(|peer| (peer.id, own.ready_ticks.get(&peer.id).map_or(0, |ticks| ticks + 1)))
            .collect();

        let majority = other_voters(&status).count().div_ceil(2) + 1;
        let is_arbiter = |id| self.replica.priorities().of(id) == LeaderPriority::ARBITER;
        let keeping_up = other_voters(&status).filter(|peer| self.connected.keeps_up(peer));
        let leader = self.connected.leader_keeps_up(&status).then_some(status.id);
        let others = keeping_up.map(|peer| peer.id).chain(leader).filter(|id| !is_arbiter(*id));
        let has_arbiter = status.peers.iter().any(|peer| !peer.learner && is_arbiter(peer.id));
        own.needs_arbiter = has_arbiter && others.count() < majority;
    }

    /// Without writes, a follower keeps up whatever its disk does. So it gets an empty entry early in its wait.
    fn test_disks(&mut self) {
        let priorities = self.replica.priorities();
        let is_due = |(peer, ticks): (&MemberId, &usize)| {
            *ticks == self.replica.election_ticks()
                && priorities.of(*peer) > priorities.of(self.replica.id())
        };
        if self.preference.ready_ticks.iter().any(is_due) {
            // It is refused only while there are other entries to sync, or the leadership is transferred.
            let _ = self.replica.propose(Bytes::new());
        }
    }

    fn hand_over_by_priority(&mut self) {
        let is_busy = self.hand_over.is_some() || self.replica.status().transferee.is_some();
        if is_busy || mutant!("member.priority_ignored") {
            return;
        }
        let Some(to) = self.successor(&[], |peer| self.is_preferred(peer)) else { return };
        mark!("member.handed_over_by_priority");
        tracing::info!(%to, "a member with a higher leader priority is ready to take over as leader");
        let attempts = self.preference.attempts.entry(to).or_default();
        *attempts = Attempts { count: attempts.count.saturating_add(1), ticks_since_last: 0 };
        self.preference.ready_ticks.remove(&to);
        self.hand_over_only_to(to);
    }

    /// Whether a follower has a higher priority than this leader, and its wait is over.
    fn is_preferred(&self, peer: MemberId) -> bool {
        let [own, other] = [self.replica.id(), peer].map(|id| self.replica.priorities().of(id));
        let election_ticks = self.replica.election_ticks();
        let first_wait = match own {
            LeaderPriority::ARBITER => ARBITER_WAIT_TICKS,
            _ => WAIT_TIMEOUTS * election_ticks,
        };
        let attempts = self.preference.attempts.get(&peer).map_or(0, |attempts| attempts.count);
        let wait = first_wait.saturating_mul(2_usize.saturating_pow(attempts));
        other > own
            && self.preference.ready_ticks.get(&peer)
                >= Some(&wait.min(WAIT_TIMEOUTS_MAX * election_ticks))
    }
}
