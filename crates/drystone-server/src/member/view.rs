//! The applied state, as readers see it.

use drystone_access::Authority;
use drystone_api::adminpb;
use drystone_api::errors::EtcdError;
use drystone_auth::Auth;
use drystone_backend::Backend;
use drystone_machine::{Alarms, AuthReader, Machine, Membership, SharedLeases};
use drystone_mvcc::Reader;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// Everything that readers need. It is replaced as a whole when a snapshot is installed.
#[derive(Clone, Debug)]
pub(crate) struct View {
    reader: Reader,
    backend: Option<Arc<dyn Backend>>,
    auth: AuthReader,
    pub(crate) leases: SharedLeases,
    pub(crate) apply_progress: Arc<AtomicU64>,
    pub(crate) membership: Arc<Membership>,
    pub(crate) alarms: Arc<Alarms>,
    pub(crate) restores: adminpb::Restores,
    pub(crate) former_members: Vec<adminpb::Member>,
    /// Set while a snapshot is installed: there are no keys then, and this was their revision.
    keys_left_at: Option<i64>,
}

impl View {
    pub(crate) fn of(machine: &Machine) -> Self {
        Self {
            reader: machine.reader(),
            backend: Some(machine.backend().clone()),
            auth: machine.auth_reader(),
            leases: machine.shared_leases().clone(),
            apply_progress: machine.progress().clone(),
            membership: Arc::new(machine.membership().clone()),
            alarms: Arc::new(machine.alarms().clone()),
            restores: machine.restores().clone(),
            former_members: machine.former_members().to_vec(),
            keys_left_at: None,
        }
    }

    /// The same view with the empty store of `nothing` instead of its own.
    pub(crate) fn without_keys(self, nothing: &Machine) -> Self {
        Self {
            keys_left_at: Some(self.revision()),
            reader: nothing.reader(),
            backend: None,
            ..self
        }
    }

    /// False while a snapshot is installed.
    pub(crate) fn has_keys(&self) -> bool {
        self.keys_left_at.is_none()
    }

    /// The newest published revision.
    pub(crate) fn revision(&self) -> i64 {
        self.keys_left_at.unwrap_or_else(|| self.reader.revision())
    }

    /// Users, roles and permissions, as this member has applied them.
    pub(crate) fn auth(&self) -> Arc<Auth> {
        self.auth.latest()
    }

    /// The keys. Requests of clients use the member's `Reader::snapshot`,
    /// which also checks that their permissions still hold.
    ///
    /// # Errors
    /// As [`Self::backend`].
    pub(crate) fn reader(&self, _: &Authority) -> Result<&Reader, EtcdError> {
        self.has_keys().then_some(&self.reader).ok_or(EtcdError::TimeoutWaitAppliedIndex)
    }

    /// [`Self::reader`] for statistics, and for reads at a revision, which an empty store refuses.
    pub(crate) fn reader_or_empty(&self, _: &Authority) -> &Reader {
        &self.reader
    }

    /// The whole store.
    ///
    /// # Errors
    /// [`EtcdError::TimeoutWaitAppliedIndex`], which clients retry, while a snapshot is installed.
    pub(crate) fn backend(&self, _: &Authority) -> Result<Arc<dyn Backend>, EtcdError> {
        self.backend.clone().ok_or(EtcdError::TimeoutWaitAppliedIndex)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_backend::MemBackend;

    #[test]
    fn a_view_without_keys_has_no_store() {
        let machine = Machine::open(Arc::new(MemBackend::new()), Default::default()).unwrap();
        let own = Authority::of_this_member();
        let errors = |view: &View| [view.backend(&own).err(), view.reader(&own).err()];

        let view = View::of(&machine);
        assert_eq!(errors(&view), [None; 2]);
        assert_eq!(
            errors(&view.without_keys(&machine)),
            [Some(EtcdError::TimeoutWaitAppliedIndex); 2]
        );
    }
}
