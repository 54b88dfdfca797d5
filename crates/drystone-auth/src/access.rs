//! Permission checks: the caller, the needed permissions, and the decision.

use crate::auth::{Auth, ROOT};
use crate::merged::UNMERGED_ROLES_MAX;
use crate::policy::Policy;
use crate::record::{Role, User};
use crate::spans::{self, Spans};
use drystone_types::KeyRange;

/// The caller of a request, as stored in a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The user's name. Empty for a certificate without a common name, which is authenticated but
    /// has no permissions. A log entry with an empty name has no caller.
    pub user: String,
    /// The auth revision at which the user was authenticated. Key requests are rejected once the
    /// auth revision is higher, so that a revoked permission cannot be used.
    pub revision: u64,
}

impl Identity {
    /// The identity of the server itself, used for its own proposals: revoking expired leases,
    /// alarms and compactions. It is the user `root`, which always has the `root` role while auth
    /// is enabled. Its revision is never outdated, because a permission change between proposing
    /// and applying must not block the cluster's own work.
    #[must_use]
    pub fn server() -> Self {
        Self { user: ROOT.to_owned(), revision: u64::MAX }
    }
}

/// One permission that a request needs. A request is allowed when all its needs are met.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Need {
    /// Any authenticated caller. As in etcd, the user does not have to exist: a certificate or a
    /// signed token may contain any name.
    User,
    /// The role `root`.
    Root,
    /// The caller must be this user, or have the `root` role.
    SelfOrRoot(String),
    /// The caller must have this role, or the `root` role.
    RoleOrRoot(String),
    /// Permission to read every key in the range.
    Read(KeyRange),
    /// Permission to write every key in the range.
    Write(KeyRange),
}

/// Why a request is refused. Reveals nothing about keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The request has no caller.
    #[error("the request is not authenticated")]
    UserEmpty,
    /// The request needs the `root` role, and the caller is not a known user or has been deleted. For a read or a
    /// write, such a caller gets [`Denied::OldRevision`] or [`Denied::PermissionDenied`] instead, as in etcd.
    #[error("the user no longer exists")]
    UserNotFound,
    /// The user lacks the permission.
    #[error("permission denied")]
    PermissionDenied,
    /// Users, roles or permissions changed since the user was authenticated; authenticate again.
    #[error("users or permissions have changed since authentication; authenticate again")]
    OldRevision,
}

impl Auth {
    /// Checks whether `caller` has all of `needs`. While auth is disabled, everything is allowed; a
    /// request without needs is always allowed.
    ///
    /// As in etcd, only key permissions require a current auth revision, so that a client that
    /// manages users can continue after each change. An empty range (whose end is not above its
    /// start) is allowed if the caller may use its start key.
    ///
    /// # Errors
    /// The reason, from the first need that is not met.
    pub fn decide(&self, caller: Option<&Identity>, needs: &[Need]) -> Result<(), Denied> {
        if !self.is_enabled() || needs.is_empty() {
            return Ok(());
        }
        let caller = caller.ok_or(Denied::UserEmpty)?;
        let user = self.user(&caller.user);
        needs.iter().try_for_each(|need| self.meets(caller, user, need))
    }

    /// True when `caller` may do everything, so that the needs of a request need not be computed:
    /// auth is disabled, or `caller` has the role `root` at a current revision.
    #[must_use]
    pub fn is_open_to(&self, caller: Option<&Identity>) -> bool {
        !self.is_enabled()
            || caller.is_some_and(|caller| {
                caller.revision >= self.revision()
                    && self.user(&caller.user).is_some_and(|user| user.has_role(ROOT))
            })
    }

    fn meets(&self, caller: &Identity, user: Option<&User>, need: &Need) -> Result<(), Denied> {
        match need {
            Need::User => Ok(()),
            Need::Root | Need::SelfOrRoot(_) | Need::RoleOrRoot(_) if caller.user.is_empty() => {
                Err(Denied::UserEmpty)
            }
            Need::Root => is_root(user),
            Need::SelfOrRoot(name) if *name == caller.user => Ok(()),
            Need::SelfOrRoot(_) => is_root(user),
            Need::RoleOrRoot(role) if user.is_some_and(|user| user.has_role(role)) => Ok(()),
            Need::RoleOrRoot(_) => is_root(user),
            Need::Read(range) => {
                self.may_use(caller, user, range, Role::readable, Policy::allows_reads)
            }
            Need::Write(range) => {
                self.may_use(caller, user, range, Role::writable, Policy::allows_writes)
            }
        }
    }

    fn may_use(
        &self,
        caller: &Identity,
        user: Option<&User>,
        range: &KeyRange,
        kind: fn(&Role) -> &Spans,
        is_allowed: fn(&dyn Policy, &str) -> bool,
    ) -> Result<(), Denied> {
        if caller.revision == 0 {
            return Err(Denied::UserEmpty);
        }
        if caller.revision < self.revision() {
            return Err(Denied::OldRevision);
        }
        let user = user.ok_or(Denied::PermissionDenied)?;
        if user.has_role(ROOT) {
            return Ok(());
        }
        if self.rules().is_some_and(|rules| !is_allowed(rules, &caller.user)) {
            return Err(Denied::PermissionDenied);
        }

        let roles = || user.roles().iter().filter_map(|role| self.role(role));
        let has_many = user.roles().len() > UNMERGED_ROLES_MAX;
        let merged = if has_many { self.merged.of(&caller.user, roles()) } else { None };
        let is_covered = match merged.as_deref() {
            Some(merged) => spans::cover(|| std::iter::once(kind(merged)), range),
            None => spans::cover(|| roles().map(kind), range),
        };
        if is_covered { Ok(()) } else { Err(Denied::PermissionDenied) }
    }
}

fn is_root(user: Option<&User>) -> Result<(), Denied> {
    match user {
        None => Err(Denied::UserNotFound),
        Some(user) if user.has_role(ROOT) => Ok(()),
        Some(_) => Err(Denied::PermissionDenied),
    }
}
