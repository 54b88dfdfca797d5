//! Whether a switch keeps the present users, roles, tenants and quotas, and when those of the source must not replace
//! them.

use super::Refusal;
use super::incoming::Incoming;
use super::tenants::{Fate, is_whole};
use crate::Auth;
use crate::tenancy::{Phase, Tenancy as _, Tenant};
use drystone_auth::Permission;
use drystone_backend::Read;
use drystone_backend::own::{OwnRecord, meta_records};
use std::collections::BTreeSet;

/// Where the state comes from that a switch makes live.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A snapshot or a backup of this cluster.
    ThisCluster,
    /// Or this cluster before a recovery. Its clients may have seen revisions that this cluster has not reached.
    AnotherCluster,
    /// A restore or a rollback has replaced it. Making it live uses it up.
    Kept {
        /// Whether that switch replaced the users, roles, tenants and quotas too.
        accounts_were_replaced: bool,
    },
}

/// Whether the accounts stay if the operator has not said so.
pub(super) fn are_kept_by_default(
    present: &Incoming,
    source: &Incoming,
    origin: Origin,
    is_unused: bool,
) -> Result<bool, Refusal> {
    if is_unused {
        return Ok(false);
    }

    let doubt = match origin {
        Origin::ThisCluster => None,
        Origin::AnotherCluster => differing_account(present, source).map(Refusal::OtherAccounts),
        Origin::Kept { accounts_were_replaced } => lost_tenant(&present.auth, &source.auth)
            .map(|it| Refusal::OnlyCopy(it.name.clone()))
            .or_else(|| offline_tenant(&present.auth, &source.auth).map(Refusal::OfflineNow))
            .or_else(|| {
                // The operator may mean to undo that too, and cannot once the state is used up.
                let changed = differing_account(present, source)
                    .or_else(|| differing_account(source, present));
                changed.filter(|_| accounts_were_replaced).map(Refusal::ReplacedAccounts)
            }),
    };
    doubt.map_or(Ok(true), Err)
}

/// A tenant whose keys would be restored if its export or transfer were over. One that has moved away is no such tenant.
fn offline_tenant(present: &Auth, source: &Auth) -> Option<String> {
    let is_offline = |it: &Tenant| !is_whole(it) && !matches!(it.phase(), Phase::Moved { .. });
    let found = source
        .tenants()
        .find(|old| is_whole(old) && present.tenant(&old.name).is_some_and(|it| is_offline(it)));
    found.map(|it| it.name.clone())
}

fn lost_tenant<'a>(present: &Auth, source: &'a Auth) -> Option<&'a Tenant> {
    let is_lost = |old: &&Tenant| !present.tenant(&old.name).is_some_and(|it| it.is_same(old));
    source.tenants().map(|it| &**it).find(is_lost)
}

fn differing_account(present: &Incoming, source: &Incoming) -> Option<String> {
    let quota = || {
        let [now, then] = [present, source]
            .map(|it| meta_records(&it.records, OwnRecord::Quota.key()).unwrap_or_default());
        let now = BTreeSet::from_iter(now);
        then.into_iter().find(|quota| !now.contains(quota)).map(|(prefix, _)| prefix)
    };
    let (present, source) = (&present.auth, &source.auth);
    let user = || source.users().find(|name| source.user(name) != present.user(name));
    let role = || source.roles().find(|name| source.role(name) != present.role(name));

    lost_tenant(present, source)
        .map(|it| format!("tenant {}", it.name))
        .or_else(|| user().map(|name| format!("user {name}")))
        .or_else(|| role().map(|name| format!("role {name}")))
        .or_else(|| quota().map(|prefix| format!("quota on {}", prefix.escape_ascii())))
}

/// Fails if the accounts of `source` would give somebody the keys of a tenant that only one of the states has. A
/// certificate carries only a name, so a name that has passed to somebody else is reason enough.
///
/// `quotas` and `has_keys` are about the present state.
pub(crate) fn check_places(
    present: &Auth,
    quotas: &dyn Read,
    has_keys: impl Fn(&str) -> bool,
    source: &Incoming,
    fates: &[(Tenant, Fate)],
) -> Result<(), Refusal> {
    let granted_then = grants_only_in(&source.auth, present);
    for (tenant, _) in fates.iter().filter(|(it, fate)| *fate == Fate::Untouched && !source.has(it))
    {
        if !source.auth.is_enabled() {
            return Err(Refusal::TenantWithoutAuth(tenant.name.clone()));
        }
        let has_place = source.has_place_for(tenant, quotas).unwrap_or(false);
        if !has_place || user_inside(&granted_then, tenant).is_some() {
            return Err(Refusal::TakenThen(tenant.name.clone()));
        }
    }

    let granted_now = grants_only_in(present, &source.auth);
    for (tenant, _) in fates.iter().filter(|it| matches!(it.1, Fate::Returns | Fate::Departed(_))) {
        let Tenant { name, prefix, .. } = tenant;
        let obstacle = if present.user(name).is_some() {
            "another user has its name now".to_owned()
        } else if let Some(user) = user_inside(&granted_now, tenant) {
            format!("user {user} has a permission below {prefix} now")
        } else if has_keys(prefix) {
            format!("there are other keys below {prefix} now")
        } else {
            continue;
        };
        return Err(Refusal::TakenNow { tenant: name.clone(), obstacle });
    }
    Ok(())
}

/// The permissions that a user has through its roles.
pub fn permissions_of<'a>(auth: &'a Auth, user: &str) -> Vec<&'a Permission> {
    let roles = auth.user(user).map_or(&[][..], |user| user.roles());
    roles.iter().filter_map(|name| auth.role(name)).flat_map(|role| role.permissions()).collect()
}

/// The permissions that users have in `auth`, but not in `other`.
fn grants_only_in<'a>(auth: &'a Auth, other: &Auth) -> Vec<(&'a str, &'a Permission)> {
    let mut grants = Vec::new();
    for user in auth.users() {
        let shared = permissions_of(other, user);
        let own = permissions_of(auth, user).into_iter().filter(|it| !shared.contains(it));
        grants.extend(own.map(|permission| (user, permission)));
    }
    grants
}

/// A wider permission, as for all keys, does not make the prefix that user's.
fn user_inside<'a>(grants: &[(&'a str, &Permission)], tenant: &Tenant) -> Option<&'a str> {
    let inside = grants.iter().find(|(_, it)| it.key.starts_with(tenant.prefix.as_bytes()));
    inside.map(|(user, _)| *user)
}
