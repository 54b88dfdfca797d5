//! The methods that the proxy knows, and what each can reach.

use drystone_api::methods::{Auth, Cluster, KV, Maintenance, Method};

/// How the proxy treats a method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Kv,
    /// Removes the history of all keys.
    Compact,
    Watch,
    Lease,
    Lock,
    Election,
    MemberList,
    /// Lists alarms, or changes them for the whole cluster.
    Alarm,
    /// Shows no keys and changes none.
    Status,
    /// Reads all keys, or manages the cluster.
    Cluster,
    /// Manages users and roles, whose permissions are for all keys.
    Users,
    /// Manages tenants, leader priorities or a migration.
    Drystone,
}

impl Kind {
    /// `None` for a method that the proxy does not serve.
    pub(crate) fn of(method: Method, has_namespace: bool) -> Option<Self> {
        Some(match method {
            Method::KV(KV::Compact) => Self::Compact,
            Method::KV(_) => Self::Kv,
            Method::Watch(_) => Self::Watch,
            Method::Lease(_) => Self::Lease,
            Method::Lock(_) => Self::Lock,
            Method::Election(_) => Self::Election,
            Method::Cluster(Cluster::MemberList) => Self::MemberList,
            Method::Maintenance(Maintenance::Alarm) => Self::Alarm,
            Method::Maintenance(Maintenance::Status)
            | Method::Auth(Auth::Authenticate | Auth::AuthStatus)
            | Method::Health(_) => Self::Status,
            Method::Cluster(_) | Method::Maintenance(_) => Self::Cluster,
            Method::Auth(_) => Self::Users,
            // Tools fall back to etcd's API when a method is missing, and that works in a namespace.
            Method::Tenancy(_)
            | Method::Transfer(_)
            | Method::Admin(_)
            | Method::Leadership(_)
            | Method::Migration(_) => (!has_namespace).then_some(Self::Drystone)?,
            // These describe one member, and each call could reach a different one.
            Method::Inspection(_) | Method::Activity(_) => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_method_of_etcd_is_served() {
        let is_own = |it: &Method| {
            ["/drystonepb.", "/activitypb.", "/transferpb.", "/adminpb."]
                .iter()
                .any(|own| it.path().starts_with(own))
        };
        let of_etcd = Vec::from_iter(Method::ALL.iter().copied().filter(|it| !is_own(it)));
        assert_eq!(of_etcd.len(), 52);

        for method in of_etcd {
            assert!(Kind::of(method, false).is_some(), "{method:?}");
            assert!(Kind::of(method, true).is_some(), "{method:?} in a namespace");
        }
    }
}
