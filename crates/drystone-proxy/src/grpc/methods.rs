//! The methods that the proxy knows, and what each can reach.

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
}

impl Kind {
    /// The kind of the method with this path; `None` for an unknown one.
    pub(crate) fn of(path: &str) -> Option<Self> {
        Some(match path.strip_prefix('/')?.split_once('/')? {
            ("etcdserverpb.KV", "Range" | "RangeStream" | "Put" | "DeleteRange" | "Txn") => {
                Self::Kv
            }
            ("etcdserverpb.KV", "Compact") => Self::Compact,
            ("etcdserverpb.Watch", "Watch") => Self::Watch,
            (
                "etcdserverpb.Lease",
                "LeaseGrant" | "LeaseRevoke" | "LeaseKeepAlive" | "LeaseTimeToLive" | "LeaseLeases",
            ) => Self::Lease,
            ("v3lockpb.Lock", "Lock" | "Unlock") => Self::Lock,
            (
                "v3electionpb.Election",
                "Campaign" | "Proclaim" | "Leader" | "Observe" | "Resign",
            ) => Self::Election,
            ("etcdserverpb.Cluster", "MemberList") => Self::MemberList,
            ("etcdserverpb.Maintenance", "Alarm") => Self::Alarm,
            ("etcdserverpb.Maintenance", "Status")
            | ("etcdserverpb.Auth", "Authenticate" | "AuthStatus")
            | ("grpc.health.v1.Health", "Check" | "List" | "Watch") => Self::Status,
            (
                "etcdserverpb.Cluster",
                "MemberAdd" | "MemberRemove" | "MemberUpdate" | "MemberPromote",
            )
            | (
                "etcdserverpb.Maintenance",
                "Defragment" | "Hash" | "HashKV" | "Snapshot" | "MoveLeader" | "Downgrade",
            ) => Self::Cluster,
            ("etcdserverpb.Auth", method) if USERS.contains(&method) => Self::Users,
            _ => return None,
        })
    }
}

const USERS: [&str; 15] = [
    "AuthEnable",
    "AuthDisable",
    "UserAdd",
    "UserGet",
    "UserList",
    "UserDelete",
    "UserChangePassword",
    "UserGrantRole",
    "UserRevokeRole",
    "RoleAdd",
    "RoleGet",
    "RoleList",
    "RoleDelete",
    "RoleGrantPermission",
    "RoleRevokePermission",
];

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message as _;

    #[test]
    fn every_method_of_the_api_is_known_by_its_exact_path() {
        let set =
            prost_types::FileDescriptorSet::decode(drystone_api::FILE_DESCRIPTOR_SET).unwrap();
        let mut count = 0;
        for file in &set.file {
            for service in &file.service {
                for method in &service.method {
                    let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                    assert!(Kind::of(&path).is_some(), "{path}");
                    for other in [&path[1..], &format!("{path}/"), &format!("/{path}")] {
                        assert_eq!(Kind::of(other), None, "{other}");
                    }
                    count += 1;
                }
            }
        }
        assert_eq!(count, 52);
    }
}
