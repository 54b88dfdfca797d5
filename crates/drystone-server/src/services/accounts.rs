//! The accounts and connections of tenants, and when those connections are closed.
//!
//! A connection is closed if its tenant is removed or served elsewhere, or if it exceeds the tenant's share of
//! connections. It is first drained, so that a working
//! client gets its responses. A hung client ignores that, so the remaining calls are then canceled. A connection
//! that several users share stays open, and loses only that tenant's calls.

use crate::member::cluster::Cluster;
use crate::periodic::sleep_unless_stopped;
use drystone_auth::Auth;
use drystone_limits::account::Account;
use drystone_limits::memory::Payer;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::Tenant;
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// Sweeps between draining a connection and canceling its calls.
const GRACE_SWEEPS: u32 = 2;

/// Whose a call is, as far as its headers tell.
#[derive(Debug, Default)]
pub(crate) struct Identity {
    pub(crate) payer: Payer,
    /// Set for a tenant.
    pub(crate) group: Option<Arc<CallGroup>>,
}

impl Identity {
    pub(crate) fn account(&self) -> Option<&Arc<Account>> {
        self.group.as_ref().map(|group| &group.account)
    }

    pub(crate) fn is_canceled(&self) -> bool {
        self.group.as_ref().is_some_and(|group| group.is_canceled())
    }
}

/// Tells the task of a connection to close it.
#[derive(Debug, Default)]
pub(crate) struct CloseSignal {
    pub(crate) waker: AtomicWaker,
    is_shared: AtomicBool,
    is_draining: AtomicBool,
    has_canceled: AtomicBool,
}

impl CloseSignal {
    /// Notes that the connection has several users.
    pub(crate) fn set_shared(&self) {
        self.is_shared.store(true, Ordering::Release);
    }

    fn is_shared(&self) -> bool {
        self.is_shared.load(Ordering::Acquire)
    }

    /// Closes the connection after its open calls, unless it is shared.
    pub(crate) fn drain(&self) {
        if !self.is_shared() {
            self.is_draining.store(true, Ordering::Release);
            self.waker.wake();
        }
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Acquire)
    }

    /// Whether a [`CallGroup`] was canceled since this was last asked.
    pub(crate) fn take_canceled(&self) -> bool {
        self.has_canceled.swap(false, Ordering::AcqRel)
    }
}

/// The calls of one tenant on one connection.
#[derive(Debug)]
pub(crate) struct CallGroup {
    account: Arc<Account>,
    signal: Arc<CloseSignal>,
    /// Whether the connection exceeded the tenant's share.
    is_excess: bool,
    draining_sweeps: AtomicU32,
    is_canceled: AtomicBool,
}

impl CallGroup {
    /// Whether new calls may join. Otherwise they need a new group, with its own grace period.
    pub(crate) fn is_open(&self) -> bool {
        self.draining_sweeps.load(Ordering::Acquire) == 0 && !self.is_canceled()
    }

    pub(crate) fn is_canceled(&self) -> bool {
        self.is_canceled.load(Ordering::Acquire)
    }

    fn sweep(&self, is_served: bool, is_alone: bool) {
        if is_served && (!self.is_excess || is_alone || self.signal.is_shared()) {
            self.draining_sweeps.store(0, Ordering::Release);
        } else if self.draining_sweeps.fetch_add(1, Ordering::AcqRel) < GRACE_SWEEPS {
            self.signal.drain();
        } else {
            self.cancel();
        }
    }

    fn cancel(&self) {
        self.signal.drain();
        self.is_canceled.store(true, Ordering::Release);
        self.signal.has_canceled.store(true, Ordering::Release);
        self.signal.waker.wake();
    }
}

#[derive(Debug)]
struct Entry {
    name: String,
    account: Arc<Account>,
    groups: Vec<Weak<CallGroup>>,
}

impl Entry {
    fn new(tenant: &Tenant) -> Self {
        Self { name: tenant.name.clone(), account: Arc::default(), groups: Vec::new() }
    }

    fn connections(&self) -> usize {
        self.groups.iter().filter(|group| group.strong_count() > 0).count()
    }
}

/// The tenants that have used this member, by ID. A purged tenant is forgotten with its last connection.
#[derive(Debug, Default)]
pub(crate) struct Accounts {
    tenants: Mutex<HashMap<i64, Entry>>,
}

impl Accounts {
    pub(crate) fn of(&self, tenant: &Tenant) -> Arc<Account> {
        self.tenants.lock().entry(tenant.id).or_insert_with(|| Entry::new(tenant)).account.clone()
    }

    /// A tenant's account and the number of its connections, if it has used this member.
    pub(crate) fn usage(&self, tenant: &Tenant) -> Option<(Arc<Account>, usize)> {
        self.tenants
            .lock()
            .get(&tenant.id)
            .map(|entry| (entry.account.clone(), entry.connections()))
    }

    /// Registers a connection of a tenant. It will be closed if the tenant has more than `connections_max` others.
    pub(crate) fn join(
        &self,
        tenant: &Tenant,
        signal: Arc<CloseSignal>,
        connections_max: Option<usize>,
    ) -> Arc<CallGroup> {
        let mut entries = self.tenants.lock();
        let entry = entries.entry(tenant.id).or_insert_with(|| Entry::new(tenant));
        let group = Arc::new(CallGroup {
            account: entry.account.clone(),
            signal,
            is_excess: connections_max.is_some_and(|max| entry.connections() > max),
            draining_sweeps: AtomicU32::new(0),
            is_canceled: AtomicBool::new(false),
        });
        entry.groups.push(Arc::downgrade(&group));
        group
    }

    pub(crate) async fn sweep_periodically(
        self: Arc<Self>,
        cluster: Arc<Cluster>,
        mut stop: watch::Receiver<bool>,
    ) {
        while sleep_unless_stopped(SWEEP_INTERVAL, &mut stop).await {
            self.sweep(|| cluster.auth());

            // The connections of the last tenant must still be closed after it is purged.
            let is_unused = self.tenants.lock().is_empty();
            if is_unused && !cluster.applied.wait_for_tenants(&mut stop).await {
                return;
            }
        }
    }

    fn sweep(&self, auth: impl FnOnce() -> Arc<Auth>) {
        let mut entries = self.tenants.lock();
        // Read under the lock, or a tenant that was just added would look purged.
        let auth = auth();

        entries.retain(|id, entry| {
            let tenant = auth.tenant(&entry.name).filter(|tenant| tenant.id == *id);
            let is_served = tenant
                .map(|it| it.lifecycle())
                .is_some_and(|it| !it.is_removed() && !it.is_elsewhere());
            entry.groups.retain(|group| {
                let group = group.upgrade().filter(|it| !it.is_canceled());
                group.inspect(|it| it.sweep(is_served, !auth.has_several_tenants())).is_some()
            });
            tenant.is_some() || !entry.groups.is_empty()
        });
    }
}

#[cfg(test)]
mod tests;
