//! The merged ranges of users with many roles, so that a check does not take longer with each role.
//!
//! etcd merges the ranges of every user after each change. Here that happens at a user's first check, so users
//! that share a large role do not each get a copy of it. A decision is the same with and without this cache.

use crate::record::Role;
use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

/// Up to so many roles are searched one by one.
pub(crate) const UNMERGED_ROLES_MAX: usize = 8;
/// The limit for all users together. An interval takes 64 bytes, and shares its keys with its role.
const INTERVALS_MAX: usize = 128 << 10;

/// Valid for one state of users and roles. Clones share it, so a change must replace it instead of clearing it.
#[derive(Clone, Default)]
pub(crate) struct MergedRoles(Arc<RwLock<Cache>>);

#[derive(Default)]
struct Cache {
    /// `None` for a user whose ranges did not fit, so that they are not merged again.
    by_user: BTreeMap<String, Option<Arc<Role>>>,
    intervals: usize,
}

impl MergedRoles {
    /// One role that allows what all `roles` of `user` allow. `None` if the cache has no room for it.
    pub(crate) fn of<'a>(
        &self,
        user: &str,
        roles: impl Iterator<Item = &'a Role>,
    ) -> Option<Arc<Role>> {
        if let Some(known) = self.0.read().unwrap_or_else(PoisonError::into_inner).by_user.get(user)
        {
            return known.clone();
        }

        // Other users' checks do not wait for this.
        let merged = Role::merged(&Vec::from_iter(roles));
        let added = merged.readable().intervals() + merged.writable().intervals();

        let mut cache = self.0.write().unwrap_or_else(PoisonError::into_inner);
        let Cache { by_user, intervals } = &mut *cache;
        let entry = by_user.entry(user.to_owned()).or_insert_with(|| {
            if *intervals + added > INTERVALS_MAX {
                return None;
            }
            *intervals += added;
            Some(Arc::new(merged))
        });
        entry.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Permission, PermissionKind};

    #[test]
    fn roles_are_merged_once_per_user_and_only_up_to_the_limit() {
        let key = |number: usize| Permission::new(PermissionKind::Read, number.to_string(), "");
        let role = Role::new((0..INTERVALS_MAX / 16).map(key).collect());
        let cache = MergedRoles::default();
        let has_room = |user: &usize| cache.of(&user.to_string(), [&role].into_iter()).is_some();
        assert_eq!((0..20).filter(has_room).count(), 16);

        // The roles are not read again.
        assert_eq!(cache.of("0", std::iter::empty()).unwrap().readable(), role.readable());
        assert_eq!(cache.of("19", std::iter::empty()), None);
    }
}
