//! Read access to users, roles and permissions, for checks before a call is proposed.

use arc_swap::ArcSwap;
use drystone_auth::Auth;
use std::sync::Arc;

/// A handle for reading the applied users, roles and permissions, from any thread. It never waits
/// for the writer.
///
/// They are published *before* the keys of the same entries. A reader that takes its snapshot of
/// the keys first, and the permissions here afterwards, never uses permissions that are older than
/// the keys: a value written after a permission was revoked is not shown to the user that had it.
#[derive(Clone, Debug)]
pub struct AuthReader {
    published: Arc<ArcSwap<Auth>>,
}

impl AuthReader {
    pub(crate) fn new(auth: Auth) -> Self {
        Self { published: Arc::new(ArcSwap::from_pointee(auth)) }
    }

    /// The published state, frozen. Costs a reference count.
    #[must_use]
    pub fn latest(&self) -> Arc<Auth> {
        self.published.load_full()
    }

    pub(crate) fn publish(&self, auth: &Auth) {
        self.published.store(Arc::new(auth.clone()));
    }
}
