//! What consensus publishes. Only the round that is running writes it.

use drystone_member::{Leadership, StalledTicks};
use drystone_types::{LogIndex, MemberId};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// Leader, term and commit index.
#[derive(Debug, Default)]
pub(crate) struct RaftStatus {
    leader: AtomicU64,
    elected_millis: AtomicU64,
    term: AtomicU64,
    is_leader: AtomicBool,
    leader_changed: Notify,
    committed: AtomicU64,
    /// The last entry of the log, as of the last tick.
    pub(crate) log_end: parking_lot::Mutex<drystone_types::Applied>,
    has_lost_entries: AtomicBool,
    needs_arbiter: AtomicBool,
    /// As of the last tick.
    pub(crate) stalled_ticks: parking_lot::Mutex<StalledTicks>,
    rounds_with_leader: AtomicU64,
}

impl RaftStatus {
    pub(crate) fn leader(&self) -> Option<MemberId> {
        match self.leader.load(Ordering::Acquire) {
            0 => None,
            id => Some(MemberId(id)),
        }
    }

    /// When the current leader was first seen, in the time of `Cluster::now`.
    pub(crate) fn elected_at(&self) -> Duration {
        Duration::from_millis(self.elected_millis.load(Ordering::Acquire))
    }

    pub(crate) fn term(&self) -> u64 {
        self.term.load(Ordering::Acquire)
    }

    /// Whether this member leads, and may do a leader's work.
    pub(crate) fn is_leader(&self) -> bool {
        self.is_leader.load(Ordering::Acquire)
    }

    pub(crate) fn committed(&self) -> u64 {
        self.committed.load(Ordering::Acquire)
    }

    /// Whether this member withholds its vote.
    pub(crate) fn has_lost_entries(&self) -> bool {
        self.has_lost_entries.load(Ordering::Acquire)
    }

    /// Whether this member leads, and each write waits for a member of priority 0.
    pub(crate) fn needs_arbiter(&self) -> bool {
        self.needs_arbiter.load(Ordering::Acquire)
    }

    /// The number of rounds in which a proposal could leave this member.
    pub(crate) fn rounds_with_leader(&self) -> u64 {
        self.rounds_with_leader.load(Ordering::SeqCst)
    }

    /// Waits until the leader is one that is `wanted`; false after `limit`.
    pub(crate) async fn leader_becomes(
        &self,
        limit: Duration,
        wanted: impl Fn(Option<MemberId>) -> bool,
    ) -> bool {
        let seen = async {
            let mut changed = self.leader_changed.notified();
            while !wanted(self.leader()) {
                changed.await;
                changed = self.leader_changed.notified();
            }
        };
        tokio::time::timeout(limit, seen).await.is_ok()
    }

    /// Publishes leader and term as of `now`, and wakes those who wait for them.
    pub(in crate::member) fn set_leadership(&self, leadership: Leadership, now: Duration) {
        let leader = leadership.leader.0;
        let previous = self.leader.swap(leader, Ordering::AcqRel);
        if leader != previous && leader != 0 {
            let now_millis = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
            self.elected_millis.store(now_millis, Ordering::Release);
        }
        self.term.store(leadership.term.0, Ordering::Release);
        self.is_leader.store(leadership.is_leader, Ordering::Release);
        self.leader_changed.notify_waiters();
    }

    pub(in crate::member) fn set_committed(&self, index: LogIndex) {
        self.committed.store(index.0, Ordering::Release);
    }

    pub(in crate::member) fn set_lost_entries(&self, has_lost_entries: bool) {
        self.has_lost_entries.store(has_lost_entries, Ordering::Release);
    }

    pub(in crate::member) fn set_needs_arbiter(&self, needs_arbiter: bool) {
        self.needs_arbiter.store(needs_arbiter, Ordering::Release);
    }

    pub(in crate::member) fn count_round_with_leader(&self) {
        self.rounds_with_leader.fetch_add(1, Ordering::SeqCst);
    }
}
