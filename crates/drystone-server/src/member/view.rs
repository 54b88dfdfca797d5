//! The applied state, as readers see it.

use drystone_api::adminpb;
use drystone_api::errors::EtcdError;
use drystone_auth::Auth;
use drystone_backend::Backend;
use drystone_machine::{Alarms, AuthReader, Machine, Membership, SharedLeases};
use drystone_mvcc::Reader;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// Marks access to the live store as the member's own work. A client's request has an `Authority` instead, which only
/// the member's `Reader` accepts, and which it checks after it has taken the data.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ThisMember;

#[derive(Clone, Debug)]
enum Store {
    Open(Reader, Arc<dyn Backend>),
    /// A snapshot is being installed. The keys had this revision.
    Replaced(i64),
}

/// Everything that readers need. It is replaced as a whole when a snapshot is installed.
#[derive(Clone, Debug)]
pub(crate) struct View {
    store: Store,
    auth: AuthReader,
    pub(crate) leases: SharedLeases,
    pub(crate) apply_progress: Arc<AtomicU64>,
    pub(crate) membership: Arc<Membership>,
    pub(crate) alarms: Arc<Alarms>,
    pub(crate) restores: adminpb::Restores,
    pub(crate) former_members: Vec<adminpb::Member>,
}

impl View {
    pub(crate) fn of(machine: &Machine) -> Self {
        Self {
            store: Store::Open(machine.reader(), machine.backend().clone()),
            auth: machine.auth_reader(),
            leases: machine.shared_leases().clone(),
            apply_progress: machine.progress().clone(),
            membership: Arc::new(machine.membership().clone()),
            alarms: Arc::new(machine.alarms().clone()),
            restores: machine.restores().clone(),
            former_members: machine.former_members().to_vec(),
        }
    }

    pub(crate) fn without_keys(self) -> Self {
        Self { store: Store::Replaced(self.revision()), ..self }
    }

    /// False while a snapshot is installed.
    pub(crate) fn has_keys(&self) -> bool {
        matches!(self.store, Store::Open(..))
    }

    /// The newest published revision.
    pub(crate) fn revision(&self) -> i64 {
        match &self.store {
            Store::Open(reader, _) => reader.revision(),
            Store::Replaced(revision) => *revision,
        }
    }

    /// Users, roles and permissions, as this member has applied them.
    pub(crate) fn auth(&self) -> Arc<Auth> {
        self.auth.latest()
    }

    /// The keys.
    ///
    /// # Errors
    /// As [`Self::backend`].
    pub(crate) fn reader(&self, _: ThisMember) -> Result<&Reader, EtcdError> {
        match &self.store {
            Store::Open(reader, _) => Ok(reader),
            Store::Replaced(_) => Err(EtcdError::TimeoutWaitAppliedIndex),
        }
    }

    /// The whole store.
    ///
    /// # Errors
    /// [`EtcdError::TimeoutWaitAppliedIndex`], which clients retry, while a snapshot is installed.
    pub(crate) fn backend(&self, _: ThisMember) -> Result<Arc<dyn Backend>, EtcdError> {
        match &self.store {
            Store::Open(_, backend) => Ok(backend.clone()),
            Store::Replaced(_) => Err(EtcdError::TimeoutWaitAppliedIndex),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_backend::MemBackend;

    #[test]
    fn a_view_without_keys_has_no_store() {
        let machine = Machine::open(Arc::new(MemBackend::new()), Default::default()).unwrap();
        let errors = |view: &View| [view.backend(ThisMember).err(), view.reader(ThisMember).err()];

        let view = View::of(&machine);
        assert_eq!(errors(&view), [None; 2]);
        assert_eq!(errors(&view.without_keys()), [Some(EtcdError::TimeoutWaitAppliedIndex); 2]);
    }
}
