//! Hands leadership to a voter of higher priority, once that could have led for a while.
//!
//! Each hand-over to a member doubles the wait before the next one to the same member. So one that crashes in a
//! loop, or whose disk fails it whenever it leads, gets the leadership ever more rarely.

use super::Node;
use super::peers::{Recent, other_voters};
use drystone_probe::{mark, mutant};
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
    /// Whether this member should not get the leadership now.
    pub(super) declines: bool,
    /// Ticks for which it still declines, since it has had a reason to hand over.
    declining_ticks: usize,
    committed: Recent,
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
    #[doc(hidden)]
    pub fn set_priorities(&mut self, priorities: LeaderPriorities) {
        self.replica.set_priorities(priorities);
    }

    /// True if this member leads, and the voters that keep up are no majority without an arbiter.
    #[doc(hidden)]
    #[must_use]
    pub fn needs_arbiter(&self) -> bool {
        self.preference.needs_arbiter
    }

    /// Keeps a member that stops, stalls or is removed from getting the leadership back at once.
    pub(super) fn decline_for_a_while(&mut self) {
        self.preference.declining_ticks = WAIT_TIMEOUTS * self.replica.election_ticks();
    }

    pub(super) fn tick_priorities(&mut self) {
        let forgotten_after = 2 * WAIT_TIMEOUTS_MAX * self.replica.election_ticks();
        let own = &mut self.preference;
        own.attempts.retain(|_, attempts| {
            attempts.ticks_since_last += 1;
            attempts.ticks_since_last < forgotten_after
        });
        own.declining_ticks = own.declining_ticks.saturating_sub(1);
        own.committed.tick(self.committed);
        let has_priorities = !self.replica.priorities().is_default();
        let is_ready = own.declining_ticks == 0
            && own.committed.is_reached_by(self.applied)
            && self.replica.could_lead();
        own.declines = has_priorities && !is_ready;
        if has_priorities && self.leadership.is_leader {
            self.watch_followers();
            self.hand_over_by_priority();
        } else {
            own.ready_ticks.clear();
            own.needs_arbiter = false;
        }
    }

    fn watch_followers(&mut self) {
        let status = self.replica.status();
        let own = &mut self.preference;
        own.ready_ticks = other_voters(&status)
            .filter(|peer| self.connected.could_lead(peer))
            .map(|peer| (peer.id, own.ready_ticks.get(&peer.id).map_or(0, |ticks| ticks + 1)))
            .collect();

        let majority = other_voters(&status).count().div_ceil(2) + 1;
        let keeping_up = other_voters(&status).filter(|peer| self.connected.keeps_up(peer));
        let (arbiters, others): (Vec<_>, Vec<_>) = keeping_up
            .map(|peer| peer.id)
            .chain([status.id])
            .partition(|id| self.replica.priorities().of(*id) == LeaderPriority::ARBITER);
        own.needs_arbiter = others.len() < majority && !arbiters.is_empty();
    }

    fn hand_over_by_priority(&mut self) {
        let is_busy = self.hand_over.is_some() || self.replica.status().transferee.is_some();
        if is_busy || mutant!("member.priority_ignored") {
            return;
        }
        let Some(to) = self.successor(&[], |peer| self.is_preferred(peer)) else { return };
        mark!("member.handed_over_by_priority");
        tracing::info!(%to, "a member of higher leader priority is ready");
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
        let is_better = other > own || mutant!("member.hands_over_to_any_priority");
        is_better
            && self.preference.ready_ticks.get(&peer)
                >= Some(&wait.min(WAIT_TIMEOUTS_MAX * election_ticks))
    }
}
