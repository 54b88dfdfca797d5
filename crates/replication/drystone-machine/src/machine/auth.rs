//! Permission checks of entries, and entries that change users and roles.

use super::Machine;
use crate::call::{Attachments as _, Call, NoAttachments, needs};
use crate::command::{AuthCommand, Command, Permission};
use crate::convert;
use crate::outcome::{Answer, AuthReply, Output, TokenChange};
use crate::tenancy::Tenancy as _;
use crate::tenancy::tenant_of;
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use drystone_auth::{Error, Identity, Need, ROOT, decode_hash};
use drystone_probe::mark;
use drystone_types::{LeaseId, LogIndex};

impl Machine {
    /// Checks whether `caller` may make `call` now, by the applied users, roles, permissions and
    /// keys of leases.
    ///
    /// # Errors
    /// The error to answer when it may not. Nothing was changed.
    pub fn permit(&self, caller: Option<&Identity>, call: &Call<'_>) -> Result<(), EtcdError> {
        self.leases.lock().permit(&self.auth, caller, call)
    }

    pub(super) fn permit_command(
        &self,
        caller: Option<&Identity>,
        command: &Command,
    ) -> Result<(), EtcdError> {
        match command.permission() {
            Permission::Unchecked => Ok(()),
            Permission::Root => self.auth.decide(caller, &[Need::Root]).map_err(convert::denial),
            Permission::Call(call) => {
                self.permit_entry(caller, &call)?;
                if self.auth.has_tenants_elsewhere() && self.writes_to_stale_copy(&call) {
                    return Err(EtcdError::TenantElsewhere);
                }
                Ok(())
            }
            Permission::Tenant(id, call) => match tenant_of(&self.auth, caller) {
                Some(tenant) if tenant.id == id => self.permit(caller, &call),
                None if self.has_floors() && self.auth.is_open_to(caller) => Ok(()),
                _ => Err(EtcdError::PermissionDenied),
            },
        }
    }

    /// Such a write would succeed and never reach the tenant, so not even root may make it.
    #[cold]
    fn writes_to_stale_copy(&self, call: &Call<'_>) -> bool {
        let is_stale =
            |need: &Need| matches!(need, Need::Write(keys) if self.auth.is_served_elsewhere(keys));
        needs(call, &NoAttachments).iter().any(is_stale)
    }

    /// [`Machine::permit`] for an entry. etcd checks less there than before it proposes, and its own
    /// entries name no user.
    fn permit_entry(&self, caller: Option<&Identity>, call: &Call<'_>) -> Result<(), EtcdError> {
        if self.auth.is_open_to(caller) {
            return Ok(());
        }
        let user = caller.map(|caller| self.auth.user(&caller.user));
        match (call, self.has_etcd_rules()) {
            _ if tenant_of(&self.auth, caller).is_some() => self.permit(caller, call),
            (Call::LeaseGrant(_) | Call::LeaseRevoke(_), false) if user == Some(None) => {
                Err(EtcdError::PermissionDenied)
            }
            (Call::Alarm(_) | Call::Compact(_) | Call::LeaseGrant(_), true) => Ok(()),
            (Call::LeaseRevoke(revoke), true)
                if user.flatten().is_some_and(|user| user.has_role(ROOT))
                    || self.leases.lock().lessor.attached(LeaseId(revoke.id)).is_empty() =>
            {
                Ok(())
            }
            _ => self.permit(caller, call),
        }
    }

    pub(super) fn apply_auth(
        &mut self,
        command: &AuthCommand,
        output: &mut Output,
    ) -> Result<Answer, EtcdError> {
        let before = (self.auth.is_enabled(), self.auth.revision());
        let was_disabled = self.auth.was_disabled();
        let reply = self.run_auth(command, output);

        if self.has_safe_defaults() && !matches!(command, AuthCommand::AuthDisable(_)) {
            self.auth.keep_was_disabled(&mut self.batch, was_disabled);
        }
        if before != (self.auth.is_enabled(), self.auth.revision()) {
            mark!("machine.auth_changed");
            output.auth_changed = true;
        }
        Ok(Answer::Auth { header: convert::header(self.store.revision()), reply: reply? })
    }

    fn run_auth(
        &mut self,
        command: &AuthCommand,
        output: &mut Output,
    ) -> Result<AuthReply, EtcdError> {
        let auth = &mut self.auth;
        let out = &mut self.batch;
        let changed = match command {
            AuthCommand::AuthStatus(_) => {
                let revision = auth.revision();
                return Ok(AuthReply::Status { enabled: auth.is_enabled(), revision });
            }
            AuthCommand::UserGet(user) => return self.user_get(&user.name),
            AuthCommand::UserList(_) => return Ok(names(auth.users())),
            AuthCommand::RoleGet(role) => return self.role_get(&role.role),
            AuthCommand::RoleList(_) => return Ok(names(auth.roles())),
            AuthCommand::Login(it) => return self.login(&it.name, &it.simple_token, output),

            AuthCommand::AuthEnable(_) => auth.enable(out),
            // All tenants would then share the keys that each takes for its own.
            AuthCommand::AuthDisable(_) if auth.has_tenants() => Err(Error::InvalidManagement),
            AuthCommand::AuthDisable(_) => {
                if auth.disable(out) {
                    output.tokens.push(TokenChange::AllDropped);
                }
                Ok(())
            }
            AuthCommand::UserAdd(add) => {
                let password = hash(&add.password, &add.hashed_password);
                let no_password = add.options.is_some_and(|options| options.no_password);
                auth.add_user(out, &add.name, password, no_password)
            }
            AuthCommand::UserDelete(user) => {
                let deleted = auth.delete_user(out, &user.name);
                deleted.map(|()| output.tokens.push(TokenChange::UserDropped(user.name.clone())))
            }
            // The cluster that serves the tenant would keep the old password.
            AuthCommand::UserChangePassword(change)
                if auth.tenant(&change.name).is_some_and(|it| it.is_elsewhere()) =>
            {
                return Err(EtcdError::TenantElsewhere);
            }
            AuthCommand::UserChangePassword(change) => {
                let password = hash(&change.password, &change.hashed_password);
                let changed = auth.change_password(out, &change.name, password);
                changed.map(|()| output.tokens.push(TokenChange::UserDropped(change.name.clone())))
            }
            AuthCommand::UserGrantRole(grant) => auth.grant_role(out, &grant.user, &grant.role),
            AuthCommand::UserRevokeRole(revoke) => {
                auth.revoke_role(out, &revoke.name, &revoke.role)
            }
            AuthCommand::RoleAdd(role) => auth.add_role(out, &role.name),
            AuthCommand::RoleDelete(role) => auth.delete_role(out, &role.role),
            AuthCommand::RoleGrantPermission(grant) => match grant.perm.clone() {
                None => return Err(EtcdError::PermissionNotGiven),
                Some(given) if self.membership.is_open_to_etcd() => {
                    auth.grant_permission_as_etcd(out, &grant.name, convert::permission(given))
                }
                Some(given) => auth.grant_permission(out, &grant.name, convert::permission(given)),
            },
            AuthCommand::RoleRevokePermission(revoke) => {
                auth.revoke_permission(out, &revoke.role, &revoke.key, &revoke.range_end)
            }
        };
        changed.map(|()| AuthReply::Done).map_err(convert::auth_refusal)
    }

    fn user_get(&self, name: &str) -> Result<AuthReply, EtcdError> {
        let user = self.auth.user(name).ok_or(EtcdError::UserNotFound)?;
        Ok(AuthReply::Names(user.roles().to_vec()))
    }

    fn role_get(&self, name: &str) -> Result<AuthReply, EtcdError> {
        let permissions = self.auth.permissions_of(name).map_err(convert::auth_refusal)?;
        let messages = permissions.into_iter().map(convert::permission_message);
        Ok(AuthReply::Permissions(messages.collect()))
    }

    /// A login whose password was verified before it was proposed. Its simple token consists of the
    /// proposer's random part and the index of the previous entry, as on etcd's members since 3.5,
    /// so that it is valid on all of them.
    fn login(
        &self,
        user: &str,
        made_up: &str,
        output: &mut Output,
    ) -> Result<AuthReply, EtcdError> {
        self.auth.login(user).map_err(convert::auth_refusal)?;
        let LogIndex(before) = self.applied.index;
        let token = format!("{made_up}.{before}");
        if !made_up.is_empty() {
            let user = user.to_owned();
            let token = token.clone();
            output.tokens.push(TokenChange::Issued { user, token });
        }
        Ok(AuthReply::Token(token))
    }
}

fn names<'a>(names: impl Iterator<Item = &'a str>) -> AuthReply {
    AuthReply::Names(names.map(str::to_owned).collect())
}

/// The hash in a request; `None` when it cannot be read. Passwords are hashed before they are
/// proposed. A log of an old etcd may contain a plaintext one: hashing it here would give a
/// different hash on every member, so it counts as unreadable.
fn hash(password: &str, hashed: &str) -> Option<Bytes> {
    if !password.is_empty() && hashed.is_empty() {
        return None;
    }
    decode_hash(hashed).map(Bytes::from)
}
