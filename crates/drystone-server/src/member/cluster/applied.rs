//! What the apply thread publishes. Every call reads some of it, and need not take the view's lock for that.

use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::{FeatureLevel, Machine, Membership, Migration};
use drystone_member::Position;
use drystone_types::{Applied, LeaderPriorities, MemberId, Term};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::sync::{Notify, watch};

/// The newest applied entry, and what follows from the state after it.
#[derive(Debug, Default)]
pub(crate) struct AppliedStatus {
    index: AtomicU64,
    term: AtomicU64,
    position: Mutex<Position>,
    answered_term: AtomicU64,
    live_bytes: AtomicU64,
    is_learner: AtomicBool,
    has_migrated: AtomicBool,
    is_auth_enabled: AtomicBool,
    has_tenants: AtomicBool,
    has_tenants_changed: Notify,
    has_fast_failover: AtomicBool,
    priorities: Mutex<LeaderPriorities>,
}

impl AppliedStatus {
    /// The status of the member `own`, which starts with `machine`.
    pub(super) fn of(machine: &Machine, own: MemberId) -> Self {
        let status = Self::default();
        status.set_live_bytes(machine);
        status.set_applied(machine.applied(), machine);
        status.set_membership(machine.membership(), own);
        status
    }

    pub(crate) fn index(&self) -> u64 {
        self.index.load(Ordering::Acquire)
    }

    pub(crate) fn term(&self) -> u64 {
        self.term.load(Ordering::Acquire)
    }

    /// The newest applied entry with its revision.
    pub(crate) fn position(&self) -> Position {
        *self.position.lock()
    }

    /// The term of the last entry whose caller was answered.
    pub(crate) fn answered_term(&self) -> Term {
        Term(self.answered_term.load(Ordering::Acquire))
    }

    /// The bytes that count against the quota.
    pub(crate) fn live_bytes(&self) -> u64 {
        self.live_bytes.load(Ordering::Acquire)
    }

    pub(crate) fn is_learner(&self) -> bool {
        self.is_learner.load(Ordering::Acquire)
    }

    pub(crate) fn is_auth_enabled(&self) -> bool {
        self.is_auth_enabled.load(Ordering::Acquire)
    }

    pub(crate) fn has_tenants(&self) -> bool {
        self.has_tenants.load(Ordering::Acquire)
    }

    /// Lets a periodic task sleep while there are no tenants. False if the server stops first.
    pub(crate) async fn wait_for_tenants(&self, stop: &mut watch::Receiver<bool>) -> bool {
        let changed = self.has_tenants_changed.notified();
        if self.has_tenants() {
            return true;
        }
        tokio::select! {
            () = changed => true,
            _ = stop.changed() => false,
        }
    }

    /// Whether the cluster is or was open to etcd.
    pub(crate) fn has_migrated(&self) -> bool {
        self.has_migrated.load(Ordering::Acquire)
    }

    /// Whether the cluster has that feature level.
    pub(crate) fn has_fast_failover(&self) -> bool {
        self.has_fast_failover.load(Ordering::Acquire)
    }

    pub(crate) fn priorities(&self) -> LeaderPriorities {
        self.priorities.lock().clone()
    }

    pub(in crate::member) fn set_applied(&self, applied: Applied, machine: &Machine) {
        *self.position.lock() =
            Position { index: machine.applied().index, revision: machine.reader().revision() };
        self.is_auth_enabled.store(machine.auth().is_enabled(), Ordering::Release);
        let has_tenants = machine.auth().has_tenants();
        if has_tenants != self.has_tenants() {
            self.has_tenants.store(has_tenants, Ordering::Release);
            self.has_tenants_changed.notify_waiters();
        }
        self.term.store(applied.term.0, Ordering::Release);
        self.index.store(applied.index.0, Ordering::Release);
    }

    /// Returns the term that was set before.
    pub(in crate::member) fn set_answered_term(&self, term: Term) -> Term {
        Term(self.answered_term.swap(term.0, Ordering::AcqRel))
    }

    pub(in crate::member) fn set_live_bytes(&self, machine: &Machine) {
        self.live_bytes.store(machine.live_bytes(), Ordering::Release);
    }

    pub(in crate::member) fn set_membership(&self, membership: &Membership, own: MemberId) {
        // A removed member keeps its last role, which decides when it may exit.
        if let Some(member) = membership.member(own) {
            self.is_learner.store(member.is_learner, Ordering::Release);
        }
        let has_migrated = membership.migration() != Migration::Never;
        self.has_migrated.store(has_migrated, Ordering::Release);
        let has_fast_failover = membership.feature_level() >= FeatureLevel::FAST_FAILOVER;
        self.has_fast_failover.store(has_fast_failover, Ordering::Release);
        *self.priorities.lock() = membership.priorities().current();
    }
}
