//! The tenants of a cluster. They are the policy of its [`Auth`], so readers see them change together with their users.

use super::tenant::{Tenant, lease_owners, store_lease_owner};
use drystone_auth::{Auth, Policy, ROOT, User};
use drystone_backend::{BackendError, Batch, Read};
use drystone_types::KeyRange;
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Clone, Debug, Default, PartialEq)]
struct Tenants {
    by_name: RedBlackTreeMapSync<String, Arc<Tenant>>,
    /// The prefixes of the tenants that another cluster serves.
    prefixes_elsewhere: RedBlackTreeSetSync<Vec<u8>>,
}

impl Policy for Tenants {
    /// Watches continue during a restore. The caller refuses other reads by the tenant's state.
    fn allows_reads(&self, user: &str) -> bool {
        self.by_name.get(user).is_none_or(|tenant| tenant.may_watch())
    }

    fn allows_writes(&self, user: &str) -> bool {
        self.by_name.get(user).is_none_or(|tenant| tenant.is_online())
    }

    fn confines(&self, user: &str) -> bool {
        self.by_name.contains_key(user)
    }
}

impl Tenants {
    fn of(auth: &Auth) -> Option<&Self> {
        auth.policy()
    }

    fn change(auth: &mut Auth, change: impl FnOnce(&mut Self)) {
        let mut tenants = Self::of(auth).cloned().unwrap_or_default();
        change(&mut tenants);
        auth.set_policy((!tenants.by_name.is_empty()).then_some(tenants));
    }

    fn insert(&mut self, tenant: Tenant) {
        if tenant.is_elsewhere() {
            self.prefixes_elsewhere.insert_mut(tenant.prefix.clone().into());
        } else {
            self.prefixes_elsewhere.remove_mut(tenant.prefix.as_bytes());
        }
        self.by_name.insert_mut(tenant.name.clone(), Arc::new(tenant));
    }
}

/// Loads the users, roles and tenants of a store. [`Auth::open`] alone would not enforce the rules for tenants.
///
/// # Errors
/// When the store cannot be read, or a record is corrupted.
pub fn open_auth(store: &dyn Read) -> Result<Auth, BackendError> {
    let mut auth = Auth::open(store)?;
    let stored = Tenant::load_all(store)?;
    Tenants::change(&mut auth, |tenants| stored.into_iter().for_each(|it| tenants.insert(it)));
    Ok(auth)
}

/// The tenants in an [`Auth`] from [`open_auth`].
pub trait Tenancy {
    /// The tenant whose user has this name.
    fn tenant(&self, name: &str) -> Option<&Arc<Tenant>>;

    /// All tenants, by ascending name.
    fn tenants(&self) -> impl Iterator<Item = &Arc<Tenant>>;

    /// Whether there is at least one tenant.
    fn has_tenants(&self) -> bool {
        self.tenants().next().is_some()
    }

    /// Whether there are at least two tenants.
    fn has_several_tenants(&self) -> bool;

    /// Whether another cluster serves any tenant.
    fn has_tenants_elsewhere(&self) -> bool;

    /// Whether any of these keys belongs to a tenant that another cluster serves.
    fn is_served_elsewhere(&self, keys: &KeyRange) -> bool;

    /// Whether a user has the same password, permissions and tenant here as in `other`.
    fn treats_alike(&self, other: &Self, name: &str) -> bool;

    /// Adds or replaces a tenant.
    fn set_tenant(&mut self, out: &mut Batch, tenant: Tenant);

    /// Removes a tenant. Its user becomes an ordinary user.
    fn delete_tenant(&mut self, out: &mut Batch, name: &str);

    /// [`Auth::take_over_from`], which also ends the logins of a tenant that was created anew.
    fn succeed(&mut self, out: &mut Batch, old: &Self) -> Vec<String>;
}

impl Tenancy for Auth {
    fn tenant(&self, name: &str) -> Option<&Arc<Tenant>> {
        Tenants::of(self)?.by_name.get(name)
    }

    fn tenants(&self) -> impl Iterator<Item = &Arc<Tenant>> {
        Tenants::of(self).into_iter().flat_map(|tenants| tenants.by_name.values())
    }

    fn has_several_tenants(&self) -> bool {
        Tenants::of(self).is_some_and(|tenants| tenants.by_name.size() > 1)
    }

    fn has_tenants_elsewhere(&self) -> bool {
        Tenants::of(self).is_some_and(|tenants| !tenants.prefixes_elsewhere.is_empty())
    }

    fn is_served_elsewhere(&self, keys: &KeyRange) -> bool {
        let Some(Tenants { prefixes_elsewhere, .. }) = Tenants::of(self) else { return false };

        // The prefixes of tenants do not nest.
        let before = prefixes_elsewhere.range(..=keys.start.to_vec()).next_back();
        let after = prefixes_elsewhere.range(keys.start.to_vec()..).next();
        before.is_some_and(|prefix| keys.start.starts_with(prefix))
            || after.is_some_and(|prefix| keys.contains(prefix))
    }

    fn treats_alike(&self, other: &Self, name: &str) -> bool {
        let roles = self.user(name).map_or(&[][..], User::roles);
        self.is_enabled() == other.is_enabled()
            && self.user(name) == other.user(name)
            && self.tenant(name) == other.tenant(name)
            && roles.iter().all(|role| self.role(role) == other.role(role))
    }

    fn set_tenant(&mut self, out: &mut Batch, tenant: Tenant) {
        let tenant = Tenant { version: self.revision(), ..tenant };
        tenant.store(out);
        Tenants::change(self, |tenants| tenants.insert(tenant));
        self.increment_revision(out);
    }

    fn delete_tenant(&mut self, out: &mut Batch, name: &str) {
        let Some(tenant) = self.tenant(name).cloned() else { return };
        tenant.delete(out);
        Tenants::change(self, |tenants| {
            tenants.prefixes_elsewhere.remove_mut(tenant.prefix.as_bytes());
            tenants.by_name.remove_mut(name);
        });
        self.increment_revision(out);
    }

    fn succeed(&mut self, out: &mut Batch, old: &Self) -> Vec<String> {
        let new = self.clone();
        let id = |auth: &Self, name: &str| auth.tenant(name).map(|tenant| tenant.id);
        self.take_over_from(out, old, |name| id(&new, name) == id(old, name))
    }
}

/// Removes the tenants of a restored store whose users can no longer be confined to their
/// prefix, and returns their names. When etcd runs on a snapshot, it preserves the tenant
/// records but does not enforce the rules for tenant users.
///
/// # Errors
/// Any error from [`open_auth`].
pub fn delete_broken_tenants(
    store: &dyn Read,
    out: &mut Batch,
) -> Result<Vec<String>, BackendError> {
    let mut broken = Tenant::load_all(store)?;
    if broken.is_empty() {
        return Ok(Vec::new());
    }

    let auth = Auth::open(store)?;
    broken.retain(|Tenant { name, .. }| {
        let is_confined = |user: &User| user.has_role(name) && !user.has_role(ROOT);
        !auth.is_enabled() || !auth.user(name).is_some_and(is_confined)
    });
    broken.iter().for_each(|tenant| tenant.delete(out));

    let ids = BTreeSet::from_iter(broken.iter().map(|tenant| tenant.id));
    for (lease, _) in lease_owners(store)?.iter().filter(|(_, owner)| ids.contains(owner)) {
        store_lease_owner(out, *lease, None);
    }
    Ok(broken.into_iter().map(|tenant| tenant.name).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_backend::{Backend as _, MemBackend};

    #[test]
    fn a_restore_keeps_only_the_tenants_whose_users_etcd_has_left_alone() {
        let changes: [fn(&mut Auth, &mut Batch); 6] = [
            |_, _| {},
            |auth, out| assert!(auth.disable(out)),
            |auth, out| auth.delete_user(out, "ada").unwrap(),
            |auth, out| auth.delete_role(out, "ada").unwrap(),
            |auth, out| auth.revoke_role(out, "ada", "ada").unwrap(),
            |auth, out| auth.grant_role(out, "ada", "root").unwrap(),
        ];
        for (n, change) in changes.into_iter().enumerate() {
            let store = MemBackend::new();
            let mut auth = Auth::default();
            let mut out = Batch::new();
            for user in [ROOT, "ada"] {
                auth.add_user(&mut out, user, Some("h".into()), false).unwrap();
            }
            auth.grant_role(&mut out, ROOT, ROOT).unwrap();
            auth.add_role(&mut out, "ada").unwrap();
            auth.grant_role(&mut out, "ada", "ada").unwrap();
            auth.enable(&mut out).unwrap();
            // As in etcd, only the store has the tenant.
            Tenant { name: "ada".into(), prefix: "a/".into(), id: 7, ..Tenant::default() }
                .store(&mut out);
            store_lease_owner(&mut out, drystone_types::LeaseId(1), Some(7));
            change(&mut auth, &mut out);
            store.write(&out).unwrap();

            let mut out = Batch::new();
            let deleted = delete_broken_tenants(&store, &mut out).unwrap();
            store.write(&out).unwrap();
            let kept = usize::from(n == 0);
            let left =
                [Tenant::load_all(&store).unwrap().len(), lease_owners(&store).unwrap().len()];
            assert_eq!((deleted.len(), left), (1 - kept, [kept; 2]), "change {n}");
        }
    }
}
