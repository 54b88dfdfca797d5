//! Operator rights that a role can have without being root.
//!
//! A privilege is stored as a permission on one reserved key. So etcd's tools can grant it, and snapshots keep it. A
//! range that merely contains the key does not count.

use crate::tenancy::Tenancy as _;
use drystone_auth::Auth;
use std::str::FromStr;

/// The right to make certain requests that otherwise require the `root` role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Privilege {
    /// Take a snapshot, which has all keys and password hashes.
    Snapshot,
    /// Compact and defragment.
    Maintenance,
    /// Read the cluster's status, hashes and metrics.
    Monitor,
}

impl Privilege {
    fn name(self) -> &'static str {
        match self {
            Self::Snapshot => "snapshot",
            Self::Maintenance => "maintenance",
            Self::Monitor => "monitor",
        }
    }

    /// The reserved key.
    #[must_use]
    pub fn key(self) -> String {
        format!("drystone:privilege:{}", self.name())
    }

    /// A role that gives `user` this privilege. Tenants have no privileges, because privileges
    /// reach beyond a tenant's prefix.
    #[must_use]
    pub fn role_of<'a>(self, auth: &'a Auth, user: &str) -> Option<&'a String> {
        let key = self.key();
        let grants = |name: &&String| {
            let permissions = auth.role(name).map_or(&[][..], |role| role.permissions());
            permissions
                .iter()
                .any(|permission| permission.key == key && permission.range_end.is_empty())
        };
        auth.user(user).filter(|_| auth.tenant(user).is_none())?.roles().iter().find(grants)
    }
}

impl FromStr for Privilege {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = [Self::Snapshot, Self::Maintenance, Self::Monitor]
            .into_iter()
            .find(|it| it.name() == name);
        found.ok_or_else(|| {
            format!("unknown privilege {name:?}: use snapshot, maintenance or monitor")
        })
    }
}
