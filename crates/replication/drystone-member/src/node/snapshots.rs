//! Snapshots for members that need entries before the start of the log: requested, made, offered,
//! sent.

use super::Node;
use drystone_probe::{mark, mutant};
use drystone_raft::{MessageKind, Ready, SnapshotError, SnapshotMeta};
use drystone_types::{LogIndex, MemberId};

/// How far a snapshot for a member is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transfer {
    /// It is being made.
    Making,
    /// The replica has it on offer for so many ticks. It may find that the member does not need
    /// it any more, and then sends nothing.
    Offered { ticks: usize },
    /// It is on its way; the end of that will be reported.
    Sent,
    /// It arrived. The member installs it, and then needs what follows.
    Arrived { ticks: usize, silent_ticks: usize, round: Round },
}

/// A part of catching up after a snapshot: up to the entry that was the last one when the round began.
/// The entries that come meanwhile are the next round, which is shorter if the member is faster than
/// the writers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Round {
    upto: LogIndex,
    number: usize,
}

impl Round {
    /// The first round of a log that ends at `last`.
    fn first(last: LogIndex) -> Self {
        Self { upto: last, number: 1 }
    }

    /// Whether a member that has `matched` still needs more of the log than other followers.
    fn goes_on(&mut self, matched: LogIndex, last: LogIndex, catchup_entries: u64) -> bool {
        if matched < self.upto {
            return true;
        }
        // The log always keeps so many entries. With half of them left, the member can pause.
        let is_near = last.0.saturating_sub(matched.0) <= catchup_entries / 2;
        *self = Self { upto: last, number: self.number + 1 };
        !is_near && self.number <= ROUNDS_MAX
    }
}

/// Ticks after which an offer that was not taken no longer holds the log.
const OFFER_TICKS_MAX: usize = 20;
/// Ticks after which a member that got a snapshot no longer holds the log, although it answers: an
/// hour at etcd's ticks of 100 ms. Larger stores do not take longer to install.
const INSTALL_TICKS_MAX: usize = 36_000;
/// A member that needs more rounds is slower than the writers, and would never catch up.
const ROUNDS_MAX: usize = 10;
/// Failed snapshots before the first hand-over, and the most between two.
const FAILURES_MIN: u64 = 4;
const FAILURES_MAX: u64 = 256;

impl<R> Node<R> {
    /// A snapshot is ready to be streamed to `to`.
    ///
    /// # Errors
    /// [`SnapshotError`] when the log does not go on from it; another will be requested.
    pub fn snapshot_ready(
        &mut self,
        to: MemberId,
        meta: SnapshotMeta,
    ) -> Result<(), SnapshotError> {
        if self.snapshots_under_way.get(&to) == Some(&Transfer::Sent) {
            // Another snapshot is on its way. Only that one may hold the log, and for as long as it
            // takes; an offer would lapse before.
            return Ok(());
        }
        self.snapshots_failed = 0;
        if self.is_quarantined {
            self.snapshots_under_way.remove(&to);
            return Ok(());
        }
        self.replica.offer_snapshot(meta, &[to]).inspect_err(|_| {
            self.snapshots_under_way.remove(&to);
        })?;
        self.snapshots_under_way.insert(to, Transfer::Offered { ticks: 0 });
        Ok(())
    }

    /// Forgets transfers that no longer keep the log from being compacted.
    pub(super) fn age_snapshots(&mut self) {
        if self.snapshots_under_way.is_empty() {
            return;
        }
        let peers = self.replica.status().peers;
        let hold_ticks = self.config.snapshot_hold_ticks;
        let last = self.replica.last_index();
        let catchup_entries = self.config.catchup_entries;
        self.snapshots_under_way.retain(|to, transfer| match transfer {
            Transfer::Offered { ticks } if *ticks >= OFFER_TICKS_MAX => {
                mark!("member.snapshot_offer_lapsed");
                false
            }
            Transfer::Offered { ticks } => {
                *ticks += 1;
                true
            }
            Transfer::Arrived { ticks, silent_ticks, round } => {
                // The list is empty when another member leads by now.
                let Some(peer) = peers.iter().find(|peer| peer.id == *to) else { return false };
                *ticks += 1;
                *silent_ticks = if peer.recently_active { 0 } else { *silent_ticks + 1 };
                let waits = *silent_ticks < hold_ticks && *ticks < INSTALL_TICKS_MAX;
                waits && round.goes_on(peer.matched, last, catchup_entries)
            }
            Transfer::Making | Transfer::Sent => true,
        });
    }

    /// Tracks the snapshots that a `Ready` requests and sends.
    pub(super) fn track_snapshots(&mut self, ready: &Ready) {
        for peer in &ready.snapshots_wanted {
            // An offer that is too old for the member is replaced: the member had caught up when
            // the offer came, and the log has been truncated since.
            let is_under_way = matches!(
                self.snapshots_under_way.get(peer),
                Some(Transfer::Making | Transfer::Sent)
            );
            if !is_under_way && !self.is_quarantined {
                mark!("member.snapshot_wanted");
                self.snapshots_under_way.insert(*peer, Transfer::Making);
                self.pending.snapshots_wanted.push(*peer);
            }
        }
        let messages = ready.messages.iter().chain(&ready.messages_after_persist);
        for message in messages.filter(|message| message.kind == MessageKind::Snapshot) {
            self.snapshots_under_way.insert(message.to, Transfer::Sent);
            // One snapshot is made for one member: the next one gets its own.
            self.replica.withdraw_snapshot();
        }
    }

    /// No snapshot for `to` could be made; it is requested again while `to` needs one. After several
    /// failures in a row this member hands its leadership over, since another may be able to make one.
    pub fn snapshot_failed(&mut self, to: MemberId) {
        self.snapshots_under_way.remove(&to);
        self.snapshots_failed += 1;
        let failures = self.snapshots_failed;
        // The intervals grow, because all members may have the same fault.
        let interval = failures.next_power_of_two().clamp(FAILURES_MIN, FAILURES_MAX);
        if failures.is_multiple_of(interval) && self.hand_over().is_some() {
            tracing::warn!(
                failures,
                "this member cannot create snapshots; stepping down as leader"
            );
        }
    }

    /// A snapshot's transfer to `to` ended.
    pub fn snapshot_sent(&mut self, to: MemberId, delivered: bool) {
        if !mutant!("member.snapshot_sent_once") {
            self.snapshots_under_way.remove(&to);
        }
        if delivered {
            let round = Round::first(self.replica.last_index());
            let arrived = Transfer::Arrived { ticks: 0, silent_ticks: 0, round };
            self.snapshots_under_way.entry(to).or_insert(arrived);
        } else {
            mark!("member.snapshot_lost");
        }
        self.replica.report_snapshot(to, delivered);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_is_held_until_a_member_is_near_its_end() {
        let mut round = Round::first(LogIndex(10_000));
        let mut goes_on = |matched, last| round.goes_on(LogIndex(matched), LogIndex(last), 1_000);
        assert!(goes_on(9_000, 12_000), "the first round");
        assert!(goes_on(10_000, 15_000), "5,000 entries came meanwhile");
        assert!(goes_on(14_999, 15_400), "the second round");
        assert!(!goes_on(15_000, 15_400), "the log keeps 400 entries for every follower");
    }

    #[test]
    fn the_log_is_not_held_for_a_member_that_is_too_slow() {
        let mut round = Round::first(LogIndex(10_000));
        let last = |round: usize| 10_000 + 10_000 * round as u64;
        let rounds =
            (1..).take_while(|n| round.goes_on(LogIndex(last(n - 1)), LogIndex(last(*n)), 1_000));
        assert_eq!(rounds.count(), ROUNDS_MAX - 1);
    }
}
