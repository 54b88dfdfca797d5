//! The replicated auth state and its changes.

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;

use crate::Error;
use crate::corrupt::corrupt;
use crate::merged::MergedRoles;
use crate::policy::{AnyPolicy, Policy};
use crate::record::{Permission, Role, User};
use crate::{name, order};
use bytes::Bytes;
use drystone_backend::{BackendError, Batch, Read, Table, try_for_each_record};
use rpds::RedBlackTreeMapSync;
use std::fmt;
use std::sync::Arc;

/// The name of the user, and of the role, with all permissions.
pub const ROOT: &str = "root";

/// Keys of [`Table::Auth`], which are etcd's.
const ENABLED_KEY: &[u8] = b"authEnabled";
const REVISION_KEY: &[u8] = b"authRevision";
/// Also in [`Table::Auth`], so that every restore carries it with the users. Its presence means that
/// [`ENABLED_KEY`] alone tells whether auth was disabled. That stays true under etcd and earlier releases.
const EXACT_FLAG_KEY: &[u8] = b"drystoneExactAuthFlag";
/// The auth revision of a new store.
const FIRST_REVISION: u64 = 1;

/// Users, roles, whether auth is enabled, and the auth revision.
///
/// A clone is cheap and does not change with the original.
#[derive(Clone)]
pub struct Auth {
    enabled: bool,
    /// `None` if the store does not say: see [`Auth::was_disabled`].
    was_disabled: Option<bool>,
    revision: u64,
    users: RedBlackTreeMapSync<String, Arc<User>>,
    roles: RedBlackTreeMapSync<String, Arc<Role>>,
    policy: Option<AnyPolicy>,
    /// The revisions at which users got their passwords. The store has no place for them, so members
    /// differ in what they know: see [`Auth::password_revision`].
    password_revisions: RedBlackTreeMapSync<String, u64>,
    /// Replaced whenever a user or a role is written.
    pub(crate) merged: MergedRoles,
}

/// Compares the replicated state.
impl PartialEq for Auth {
    fn eq(&self, other: &Self) -> bool {
        (self.enabled, self.revision) == (other.enabled, other.revision)
            && self.was_disabled == other.was_disabled
            && self.users == other.users
            && self.roles == other.roles
            && self.policy == other.policy
    }
}

/// Shows the replicated state.
impl fmt::Debug for Auth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Auth")
            .field("enabled", &self.enabled)
            .field("was_disabled", &self.was_disabled)
            .field("revision", &self.revision)
            .field("users", &self.users)
            .field("roles", &self.roles)
            .field("policy", &self.rules())
            .finish()
    }
}

impl Default for Auth {
    /// No users, no roles, auth disabled.
    fn default() -> Self {
        Self {
            enabled: false,
            was_disabled: None,
            revision: FIRST_REVISION,
            users: RedBlackTreeMapSync::new_sync(),
            roles: RedBlackTreeMapSync::new_sync(),
            policy: None,
            password_revisions: RedBlackTreeMapSync::new_sync(),
            merged: MergedRoles::default(),
        }
    }
}

impl Auth {
    /// Loads the state from a store.
    ///
    /// # Errors
    /// [`BackendError::Corrupt`] for the first invalid record.
    pub fn open(store: &dyn Read) -> Result<Self, BackendError> {
        let mut auth = Self::default();
        if let Some(flag) = store.get(Table::Auth, ENABLED_KEY)? {
            auth.enabled = match flag.as_ref() {
                [flag @ (0 | 1)] => *flag == 1,
                _ => {
                    return Err(corrupt(
                        Table::Auth,
                        ENABLED_KEY,
                        "expected a single byte, 0 or 1",
                    ));
                }
            };
            auth.was_disabled = Some(!auth.enabled);
        } else if store.get(Table::Auth, EXACT_FLAG_KEY)?.is_some() {
            auth.was_disabled = Some(false);
        }
        if let Some(revision) = store.get(Table::Auth, REVISION_KEY)? {
            let bytes = revision.as_ref().try_into();
            auth.revision = u64::from_be_bytes(
                bytes.map_err(|_| corrupt(Table::Auth, REVISION_KEY, "expected 8 bytes"))?,
            );
        }
        for (name, user) in load(store, Table::AuthUsers, User::decode)? {
            auth.password_revisions.insert_mut(name.clone(), auth.revision);
            auth.users.insert_mut(name, Arc::new(user));
        }
        for (name, role) in load(store, Table::AuthRoles, Role::decode)? {
            auth.roles.insert_mut(name, Arc::new(role));
        }
        Ok(auth)
    }

    /// True while auth is enabled.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// Whether auth is off because it was disabled, and not because it was never enabled. Unless the store has
    /// a record of that, a user `root` with the role `root` counts as one.
    #[must_use]
    pub fn was_disabled(&self) -> bool {
        self.was_disabled.unwrap_or_else(|| self.user(ROOT).is_some_and(|root| root.has_role(ROOT)))
    }

    /// [`Auth::was_disabled`], but only if the store has a record of it.
    #[must_use]
    pub fn has_record_of_disabling(&self) -> bool {
        self.was_disabled == Some(true)
    }

    /// Keeps [`Auth::was_disabled`] at the value that it had `before` the users changed. It writes a record only
    /// if that is needed, and never while auth is enabled.
    pub fn keep_was_disabled(&mut self, out: &mut Batch, before: bool) {
        if self.enabled || self.was_disabled() == before {
            return;
        }

        if before {
            out.put(Table::Auth, ENABLED_KEY, &[0][..]);
        } else {
            out.put(Table::Auth, EXACT_FLAG_KEY, &[1][..]);
        }
        self.was_disabled = Some(before);
    }

    /// The auth revision. It starts at 1 and increases with each change to users, roles or
    /// permissions.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// A user.
    #[must_use]
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name).map(Arc::as_ref)
    }

    /// The auth revision at which a user was added or its password was last changed. Earlier logins
    /// are no longer valid. For a change made before [`Auth::open`], this is the revision that was
    /// loaded.
    ///
    /// It is not equal on all members, so applying an entry must not depend on it.
    #[must_use]
    pub fn password_revision(&self, name: &str) -> Option<u64> {
        self.password_revisions.get(name).copied()
    }

    /// A role.
    #[must_use]
    pub fn role(&self, name: &str) -> Option<&Role> {
        self.roles.get(name).map(Arc::as_ref)
    }

    /// The names of all users, ascending.
    pub fn users(&self) -> impl Iterator<Item = &str> {
        self.users.keys().map(String::as_str)
    }

    /// The names of all roles, ascending.
    pub fn roles(&self) -> impl Iterator<Item = &str> {
        self.roles.keys().map(String::as_str)
    }

    /// The permissions of a role as shown to clients: `root` has all of them, independent of what
    /// was granted to it.
    ///
    /// # Errors
    /// [`Error::RoleNotFound`].
    pub fn permissions_of(&self, role: &str) -> Result<Vec<Permission>, Error> {
        let found = self.role(role).ok_or(Error::RoleNotFound)?;
        Ok(if role == ROOT { vec![Permission::everything()] } else { found.permissions().to_vec() })
    }

    /// The user that may log in with a password under this name. The caller compares the password
    /// with [`User::password_hash`].
    ///
    /// # Errors
    /// [`Error::NotEnabled`], [`Error::AuthFailed`] when there is none,
    /// [`Error::NoPasswordUser`].
    pub fn login(&self, name: &str) -> Result<&User, Error> {
        if !self.enabled {
            return Err(Error::NotEnabled);
        }
        match self.user(name) {
            None => Err(Error::AuthFailed),
            Some(user) if user.has_no_password() => Err(Error::NoPasswordUser),
            Some(user) => Ok(user),
        }
    }

    /// Enables auth. The auth revision does not change. Enabling it twice is no error.
    ///
    /// # Errors
    /// [`Error::RootUserNotExist`], [`Error::RootRoleNotExist`].
    pub fn enable(&mut self, out: &mut Batch) -> Result<(), Error> {
        if self.enabled {
            return Ok(());
        }
        let root = self.user(ROOT).ok_or(Error::RootUserNotExist)?;
        if !root.has_role(ROOT) {
            return Err(Error::RootRoleNotExist);
        }
        self.enabled = true;
        self.was_disabled = Some(false);
        out.put(Table::Auth, ENABLED_KEY, &[1][..]);
        Ok(())
    }

    /// Disables auth, and returns whether it was enabled; if not, the auth revision does not
    /// change.
    pub fn disable(&mut self, out: &mut Batch) -> bool {
        if !self.enabled {
            return false;
        }
        self.enabled = false;
        self.was_disabled = Some(true);
        out.put(Table::Auth, ENABLED_KEY, &[0][..]);
        self.increment_revision(out);
        true
    }

    /// Adds a user with a password hash, or without a password. `password` is `None` when the hash
    /// in the request cannot be read; for a user without a password it is ignored.
    ///
    /// # Errors
    /// [`Error::UserEmpty`], [`Error::UserAlreadyExist`], [`Error::NoPasswordUser`] for an
    /// unreadable hash.
    pub fn add_user(
        &mut self,
        out: &mut Batch,
        name: &str,
        password: Option<Bytes>,
        no_password: bool,
    ) -> Result<(), Error> {
        if name.is_empty() {
            return Err(Error::UserEmpty);
        }
        if self.users.contains_key(name) {
            return Err(Error::UserAlreadyExist);
        }
        let password = chosen(password, no_password)?;
        let user = User { password, roles: Vec::new(), no_password: Some(no_password) };
        self.put_user(out, name, user);
        self.increment_revision(out);
        self.password_revisions.insert_mut(name.to_owned(), self.revision);
        Ok(())
    }

    /// Removes a user.
    ///
    /// # Errors
    /// [`Error::InvalidManagement`] for `root` while auth is enabled, and for a name that the [`Policy`] confines,
    /// [`Error::UserNotFound`].
    pub fn delete_user(&mut self, out: &mut Batch, name: &str) -> Result<(), Error> {
        if self.enabled && name == ROOT || self.is_confined(name) {
            return Err(Error::InvalidManagement);
        }
        if !self.users.remove_mut(name) {
            return Err(Error::UserNotFound);
        }
        self.password_revisions.remove_mut(name);
        out.delete(Table::AuthUsers, name::to_bytes(name).into_owned());
        self.increment_revision(out);
        Ok(())
    }

    /// Sets a user's password hash; the argument is the same as for [`Auth::add_user`]. A user
    /// created without a password remains passwordless. An empty hash prevents the user from
    /// logging in.
    ///
    /// # Errors
    /// [`Error::UserNotFound`], [`Error::NoPasswordUser`] for an unreadable hash.
    pub fn change_password(
        &mut self,
        out: &mut Batch,
        name: &str,
        password: Option<Bytes>,
    ) -> Result<(), Error> {
        let mut user = self.user(name).ok_or(Error::UserNotFound)?.clone();
        user.password = chosen(password, user.has_no_password())?;
        self.put_user(out, name, user);
        self.increment_revision(out);
        self.password_revisions.insert_mut(name.to_owned(), self.revision);
        Ok(())
    }

    /// Grants a role to a user. The role must exist unless it is `root`. Granting a role that the
    /// user already has changes nothing.
    ///
    /// # Errors
    /// [`Error::UserNotFound`], [`Error::RoleNotFound`], [`Error::InvalidManagement`] for `root` to a user that the [`Policy`] confines.
    pub fn grant_role(&mut self, out: &mut Batch, name: &str, role: &str) -> Result<(), Error> {
        let mut user = self.user(name).ok_or(Error::UserNotFound)?.clone();
        if role == ROOT && self.is_confined(name) {
            return Err(Error::InvalidManagement);
        }
        if role != ROOT && !self.roles.contains_key(role) {
            return Err(Error::RoleNotFound);
        }
        if user.has_role(role) {
            return Ok(());
        }
        user.roles.push(role.to_owned());
        user.roles.sort();
        self.put_user(out, name, user);
        self.increment_revision(out);
        Ok(())
    }

    /// Revokes a role from a user.
    ///
    /// # Errors
    /// [`Error::InvalidManagement`] for the role `root` of the user `root` while auth is enabled, and for
    /// the role that the [`Policy`] confines a user to,
    /// [`Error::UserNotFound`], [`Error::RoleNotGranted`].
    pub fn revoke_role(&mut self, out: &mut Batch, name: &str, role: &str) -> Result<(), Error> {
        let is_tied = role == name && self.is_confined(name);
        if self.enabled && name == ROOT && role == ROOT || is_tied {
            return Err(Error::InvalidManagement);
        }
        let mut user = self.user(name).ok_or(Error::UserNotFound)?.clone();
        if !user.has_role(role) {
            return Err(Error::RoleNotGranted);
        }
        user.roles.retain(|has| has != role);
        self.put_user(out, name, user);
        self.increment_revision(out);
        Ok(())
    }

    /// Adds a role without permissions.
    ///
    /// # Errors
    /// [`Error::RoleEmpty`], [`Error::RoleAlreadyExist`].
    pub fn add_role(&mut self, out: &mut Batch, name: &str) -> Result<(), Error> {
        if name.is_empty() {
            return Err(Error::RoleEmpty);
        }
        if self.roles.contains_key(name) {
            return Err(Error::RoleAlreadyExist);
        }
        self.put_role(out, name, Role::default());
        self.increment_revision(out);
        Ok(())
    }

    /// Removes a role, also from the users that have it.
    ///
    /// # Errors
    /// [`Error::InvalidManagement`] for `root` while auth is enabled, and for a name that the [`Policy`] confines,
    /// [`Error::RoleNotFound`].
    pub fn delete_role(&mut self, out: &mut Batch, name: &str) -> Result<(), Error> {
        if self.enabled && name == ROOT || self.is_confined(name) {
            return Err(Error::InvalidManagement);
        }
        if !self.roles.remove_mut(name) {
            return Err(Error::RoleNotFound);
        }
        out.delete(Table::AuthRoles, name::to_bytes(name).into_owned());
        let holders = self.users.iter().filter(|(_, user)| user.has_role(name));
        let holders: Vec<(String, Arc<User>)> =
            holders.map(|(name, user)| (name.clone(), user.clone())).collect();
        for (holder, user) in holders {
            let mut user = User::clone(&user);
            user.roles.retain(|has| has != name);
            self.put_user(out, &holder, user);
        }
        self.increment_revision(out);
        Ok(())
    }

    /// Grants a permission to a role, replacing any permission on exactly the same range. etcd
    /// misses the existing permission if an earlier one starts at the same key, so downgrading
    /// write to read there leaves both in place. This method always replaces it.
    ///
    /// # Errors
    /// [`Error::InvalidManagement`] when its key is empty or its range contains no key,
    /// [`Error::RoleNotFound`].
    pub fn grant_permission(
        &mut self,
        out: &mut Batch,
        role: &str,
        permission: Permission,
    ) -> Result<(), Error> {
        let mut permissions = self.permissions_before(role, &permission)?;
        let mut replaced = false;
        for same in permissions.iter_mut().filter(|old| is_on(old, &permission)) {
            same.kind = permission.kind;
            replaced = true;
        }
        if !replaced {
            let place = permissions.partition_point(|old| old.key <= permission.key);
            permissions.insert(place, permission);
        }
        self.put_role(out, role, Role::new(permissions));
        self.increment_revision(out);
        Ok(())
    }

    /// [`Auth::grant_permission`] for a cluster with etcd members: only the first permission that
    /// starts at the key is replaced.
    ///
    /// # Errors
    /// As [`Auth::grant_permission`].
    pub fn grant_permission_as_etcd(
        &mut self,
        out: &mut Batch,
        role: &str,
        permission: Permission,
    ) -> Result<(), Error> {
        let mut permissions = self.permissions_before(role, &permission)?;
        match permissions.iter_mut().find(|old| old.key == permission.key) {
            Some(first) if is_on(first, &permission) => first.kind = permission.kind,
            _ => order::insert(&mut permissions, permission),
        }
        self.put_role(out, role, Role::new(permissions));
        self.increment_revision(out);
        Ok(())
    }

    /// The permissions of a role, if `granted` can be added to them.
    fn permissions_before(
        &self,
        role: &str,
        granted: &Permission,
    ) -> Result<Vec<Permission>, Error> {
        if granted.key.is_empty() || granted.range().is_empty() {
            return Err(Error::InvalidManagement);
        }
        Ok(self.role(role).ok_or(Error::RoleNotFound)?.permissions().to_vec())
    }

    /// Revokes a role's permission on exactly this range, given as a request's `key` and
    /// `range_end`.
    ///
    /// # Errors
    /// [`Error::RoleNotFound`], [`Error::PermissionNotGranted`].
    pub fn revoke_permission(
        &mut self,
        out: &mut Batch,
        role: &str,
        key: &[u8],
        range_end: &[u8],
    ) -> Result<(), Error> {
        let found = self.role(role).ok_or(Error::RoleNotFound)?;
        let mut permissions = found.permissions().to_vec();
        permissions.retain(|permission| permission.key != key || permission.range_end != range_end);
        if permissions.len() == found.permissions().len() {
            return Err(Error::PermissionNotGranted);
        }
        self.put_role(out, role, Role::new(permissions));
        self.increment_revision(out);
        Ok(())
    }

    fn put_user(&mut self, out: &mut Batch, name: &str, user: User) {
        // A store from elsewhere may lack it from the start, which is no reason to panic.
        debug_assert!(
            !(self.enabled && name == ROOT)
                || user.has_role(ROOT)
                || self.user(ROOT).is_none_or(|before| !before.has_role(ROOT)),
            "while auth is enabled, root keeps the role root"
        );
        out.put(Table::AuthUsers, name::to_bytes(name).into_owned(), user.encode(name));
        self.users.insert_mut(name.to_owned(), Arc::new(user));
        self.merged = MergedRoles::default();
    }

    fn put_role(&mut self, out: &mut Batch, name: &str, role: Role) {
        out.put(Table::AuthRoles, name::to_bytes(name).into_owned(), role.encode(name));
        self.roles.insert_mut(name.to_owned(), Arc::new(role));
        self.merged = MergedRoles::default();
    }

    /// Writes the auth revision, which is otherwise stored only after the first change. If etcd
    /// receives a snapshot without it, etcd counts from 0 instead of 1.
    pub fn store_revision(&self, out: &mut Batch) {
        out.put(Table::Auth, REVISION_KEY, self.revision.to_be_bytes().to_vec());
    }
}

impl Auth {
    /// Sets or removes the policy. Unless you are restoring the policy after [`Auth::open`], also call
    /// [`Auth::increment_revision`].
    pub fn set_policy<P: Policy + PartialEq>(&mut self, policy: Option<P>) {
        self.policy = policy.map(AnyPolicy::new);
    }

    /// The policy, if it has the type `P`.
    #[must_use]
    pub fn policy<P: Policy>(&self) -> Option<&P> {
        self.policy.as_ref()?.get()
    }

    /// Increments the auth revision, so that permissions that were checked earlier are checked again.
    pub fn increment_revision(&mut self, out: &mut Batch) {
        self.revision += 1;
        self.store_revision(out);
    }

    /// Prepares a restored state to replace `old` in a running cluster. Users stay logged in if their password is
    /// unchanged and `is_same_user` accepts their name. Returns the others.
    pub fn take_over_from(
        &mut self,
        out: &mut Batch,
        old: &Self,
        is_same_user: impl Fn(&str) -> bool,
    ) -> Vec<String> {
        self.revision = self.revision.max(old.revision);
        self.increment_revision(out);

        let password = |auth: &Self, name: &str| auth.user(name).map(|user| user.password.clone());
        let is_unchanged =
            |name: &str| password(self, name) == password(old, name) && is_same_user(name);
        let since = |name| old.password_revision(name).filter(|_| is_unchanged(name));

        let ended = old.users().filter(|name| !is_unchanged(name)).map(str::to_owned).collect();
        self.password_revisions = self
            .users()
            .map(|name| (name.to_owned(), since(name).unwrap_or(self.revision)))
            .collect();
        ended
    }

    pub(crate) fn rules(&self) -> Option<&dyn Policy> {
        self.policy.as_ref().map(|policy| &*policy.rules)
    }

    fn is_confined(&self, user: &str) -> bool {
        self.rules().is_some_and(|rules| rules.confines(user))
    }
}

/// The hash to be stored.
fn chosen(password: Option<Bytes>, no_password: bool) -> Result<Bytes, Error> {
    if no_password { Ok(Bytes::new()) } else { password.ok_or(Error::NoPasswordUser) }
}

fn is_on(one: &Permission, other: &Permission) -> bool {
    one.key == other.key && one.range_end == other.range_end
}

fn load<T>(
    store: &dyn Read,
    table: Table,
    decode: fn(&[u8], &[u8]) -> Result<T, &'static str>,
) -> Result<Vec<T>, BackendError> {
    let mut loaded = Vec::new();
    try_for_each_record(store, table, |key, value| {
        let record = decode(key, value).map_err(|reason| corrupt(table, key, reason));
        record.map(|record| loaded.push(record))
    })?;
    Ok(loaded)
}
