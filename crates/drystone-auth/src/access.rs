//! Permission checks: the caller, the needed permissions, and the decision.

use crate::auth::{Auth, ROOT};
use crate::record::{Role, User};
use crate::spans::{self, Spans};
use crate::tenant::Tenant;
use drystone_types::KeyRange;

/// The caller of a request, as stored in an entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The user's name. Empty for a certificate without a common name, which is authenticated but has
    /// no permissions. An entry of the log with an empty name has no caller.
    pub user: String,
    /// The auth revision at which the user was authenticated. Requests for keys are refused at a
    /// later one, so that a permission that was revoked meanwhile is not used.
    pub revision: u64,
}

impl Identity {
    /// The server itself, for its own proposals: the revocation of an expired lease, an alarm, a
    /// compaction. It is the user `root`, which exists with its role as long as auth is enabled, at
    /// a revision that is never outdated: a change of permissions between a proposal and its
    /// application must not block the cluster's own work.
    #[must_use]
    pub fn server() -> Self {
        Self { user: ROOT.to_owned(), revision: u64::MAX }
    }
}

/// One permission that a request needs. A request is allowed when all its needs are met.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Need {
    /// Any authenticated caller. There need be no user of that name, as in etcd: a certificate or a
    /// signed token may contain any name.
    User,
    /// The role `root`.
    Root,
    /// To be this user, or to have the role `root`.
    SelfOrRoot(String),
    /// To have this role, or the role `root`.
    RoleOrRoot(String),
    /// To read every key of the range.
    Read(KeyRange),
    /// To write every key of the range.
    Write(KeyRange),
}

/// Why a request is refused. Reveals nothing about keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The request has no caller.
    #[error("the request is not authenticated")]
    UserEmpty,
    /// The caller is not a user (any more).
    #[error("the user does not exist any more")]
    UserNotFound,
    /// The user lacks the permission.
    #[error("permission denied")]
    PermissionDenied,
    /// Users, roles or permissions changed since the user was authenticated; authenticate again.
    #[error("users or permissions changed meanwhile; authenticate again")]
    OldRevision,
}

impl Auth {
    /// Checks whether `caller` has all of `needs`. While auth is disabled, everything is allowed; a
    /// request without needs is always allowed.
    ///
    /// Needs of keys require a current auth revision, the others do not, as in etcd: a client that
    /// manages users must be able to continue after each change. A range without keys (its end is
    /// not above its start) is granted to callers that may use the key it starts with.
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
            // Watches continue during a restore. The caller refuses other reads by the tenant's state.
            Need::Read(range) => {
                self.may_use(caller, user, range, Role::readable, Tenant::may_watch)
            }
            Need::Write(range) => {
                self.may_use(caller, user, range, Role::writable, Tenant::is_online)
            }
        }
    }

    fn may_use(
        &self,
        caller: &Identity,
        user: Option<&User>,
        range: &KeyRange,
        kind: fn(&Role) -> &Spans,
        is_served: fn(&Tenant) -> bool,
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
        if self.tenant(&caller.user).is_some_and(|tenant| !is_served(tenant)) {
            return Err(Denied::PermissionDenied);
        }
        let roles = || user.roles().iter().filter_map(|role| self.role(role)).map(kind);
        if spans::cover(roles, range) { Ok(()) } else { Err(Denied::PermissionDenied) }
    }
}

fn is_root(user: Option<&User>) -> Result<(), Denied> {
    match user {
        None => Err(Denied::UserNotFound),
        Some(user) if user.has_role(ROOT) => Ok(()),
        Some(_) => Err(Denied::PermissionDenied),
    }
}
