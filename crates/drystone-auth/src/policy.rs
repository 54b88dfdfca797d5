//! Rules that a store adds to those of roles.

use std::any::Any;
use std::fmt::Debug;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

/// Restricts users beyond their roles, for example to suspend an account.
///
/// A policy is part of an [`Auth`](crate::Auth), so readers see it change together with the users and roles. It
/// decides what log entries may do, so it must be equal on all members. `Auth` does not store it: call
/// [`Auth::set_policy`](crate::Auth::set_policy) again after each [`Auth::open`](crate::Auth::open). You can keep its
/// records in [`Table::Meta`](drystone_backend::Table::Meta) under the prefix `app/`, which no Drystone crate uses, and
/// write them with the batch that gets the new auth revision.
pub trait Policy: Any + Debug + Send + Sync + RefUnwindSafe {
    /// Whether `user` may read the keys that its roles allow. Not called for users with the `root` role.
    fn allows_reads(&self, user: &str) -> bool;

    /// Whether `user` may write the keys that its roles allow. Not called for users with the `root` role.
    fn allows_writes(&self, user: &str) -> bool;

    /// Whether `user` is tied to the role of the same name. Then neither can be deleted, the user cannot lose
    /// that role, and it cannot be granted `root`.
    fn confines(&self, _user: &str) -> bool {
        false
    }
}

/// A policy of any type that can still be compared.
#[derive(Clone, Debug)]
pub(crate) struct AnyPolicy {
    pub(crate) rules: Arc<dyn Policy>,
    equals: fn(&Self, &Self) -> bool,
}

impl AnyPolicy {
    pub(crate) fn new<P: Policy + PartialEq>(policy: P) -> Self {
        Self { rules: Arc::new(policy), equals: |one, other| one.get::<P>() == other.get::<P>() }
    }

    pub(crate) fn get<P: Policy>(&self) -> Option<&P> {
        let rules: &dyn Any = &*self.rules;
        rules.downcast_ref()
    }
}

impl PartialEq for AnyPolicy {
    fn eq(&self, other: &Self) -> bool {
        (self.equals)(self, other)
    }
}
