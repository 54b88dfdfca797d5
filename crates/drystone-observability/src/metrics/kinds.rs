//! Kinds of requests, with etcd's names.

use drystone_metrics::{Histogram, Registry};
use drystone_types::varint;
use std::sync::{Arc, OnceLock};

/// Field numbers of `InternalRaftRequest` with their names.
const KINDS: [(u64, &str); 28] = [
    (3, "Range"),
    (4, "Put"),
    (5, "DeleteRange"),
    (6, "Txn"),
    (7, "Compaction"),
    (8, "LeaseGrant"),
    (9, "LeaseRevoke"),
    (10, "Alarm"),
    (11, "LeaseCheckpoint"),
    (1000, "AuthEnable"),
    (1011, "AuthDisable"),
    (1012, "Authenticate"),
    (1013, "AuthStatus"),
    (1100, "AuthUserAdd"),
    (1101, "AuthUserDelete"),
    (1102, "AuthUserGet"),
    (1103, "AuthUserChangePassword"),
    (1104, "AuthUserGrantRole"),
    (1105, "AuthUserRevokeRole"),
    (1106, "AuthUserList"),
    (1107, "AuthRoleList"),
    (1200, "AuthRoleAdd"),
    (1201, "AuthRoleDelete"),
    (1202, "AuthRoleGet"),
    (1203, "AuthRoleGrantPermission"),
    (1204, "AuthRoleRevokePermission"),
    (1300, "ClusterVersionSet"),
    (1301, "ClusterMemberAttrSet"),
];
/// Kinds that are not in that table.
const EXTRA: [&str; 3] = ["DowngradeInfoSet", "ReadonlyTxn", "unknown"];
const DOWNGRADE_TAG: u64 = 1302;
const NAMES: usize = KINDS.len() + EXTRA.len();

/// A kind of command, or of a read that never enters the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind(usize);

impl Kind {
    pub const RANGE: Self = Self(0);
    pub const READ_ONLY_TXN: Self = Self(KINDS.len() + 1);
    pub const UNKNOWN: Self = Self(NAMES - 1);

    fn of_tag(tag: u64) -> Option<Self> {
        let known = KINDS.iter().position(|(known, _)| *known == tag);
        known.or((tag == DOWNGRADE_TAG).then_some(KINDS.len())).map(Self)
    }

    /// Its name in etcd.
    pub fn name(self) -> &'static str {
        KINDS.get(self.0).map_or_else(|| EXTRA[self.0 - KINDS.len()], |(_, name)| name)
    }
}

/// The kind of an encoded `InternalRaftRequest`. Only its first fields are decoded.
pub fn kind_of(mut data: &[u8]) -> Kind {
    while let Some(key) = varint::take_truncating(&mut data) {
        if let Some(kind) = Kind::of_tag(key >> 3) {
            return kind;
        }
        let skipped = match key & 7 {
            0 => varint::take_truncating(&mut data).map(|_| 0),
            2 => varint::take_truncating(&mut data).and_then(|length| usize::try_from(length).ok()),
            _ => None,
        };
        match skipped.and_then(|length| data.get(length..)) {
            Some(rest) => data = rest,
            None => break,
        }
    }
    Kind::UNKNOWN
}

/// Histograms of one family by kind and success. Each one is created at its first use.
#[derive(Debug)]
pub(crate) struct ByKind {
    registry: Arc<Registry>,
    /// Creates the series for a kind and for success or failure.
    make: fn(&Registry, &str, &str) -> Histogram,
    cells: [[OnceLock<Histogram>; 2]; NAMES],
}

impl ByKind {
    pub(crate) fn new(
        registry: &Arc<Registry>,
        make: fn(&Registry, &str, &str) -> Histogram,
    ) -> Self {
        Self { registry: registry.clone(), make, cells: Default::default() }
    }

    pub(crate) fn of(&self, kind: Kind, success: bool) -> &Histogram {
        let label = if success { "true" } else { "false" };
        let make = || (self.make)(&self.registry, kind.name(), label);
        self.cells[kind.0][usize::from(success)].get_or_init(make)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::etcdserverpb::{
        AuthRoleListRequest, InternalRaftRequest, PutRequest, RequestHeader,
    };
    use prost::Message as _;

    #[test]
    fn the_kind_is_read_off_the_bytes() {
        let header = Some(RequestHeader { id: 7, ..RequestHeader::default() });
        let put = Some(PutRequest { key: "a".into(), ..PutRequest::default() });
        let put = InternalRaftRequest { header: header.clone(), put, ..Default::default() };
        let roles = Some(AuthRoleListRequest::default());
        let roles = InternalRaftRequest {
            id: 1 << 40,
            header,
            auth_role_list: roles,
            ..Default::default()
        };
        let names = [&put, &roles].map(|request| kind_of(&request.encode_to_vec()).name());
        assert_eq!(names, ["Put", "AuthRoleList"]);
        assert_eq!(Kind::READ_ONLY_TXN.name(), "ReadonlyTxn");
        for broken in [&b""[..], &[0xff; 20], &[0x0a, 0x7f, 1], &[0x0d, 1]] {
            assert_eq!(kind_of(broken), Kind::UNKNOWN, "{broken:?}");
        }
    }
}
