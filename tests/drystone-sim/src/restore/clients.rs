//! The locks, users and quotas of clients during a restore, beside the plan's requests.
//! Keys and leases are few, so that sources and the live state collide.

use crate::random::Draw as _;
use crate::rule::Broken;
use crate::world::World;
use drystone_api::drystonepb::Quota;
use drystone_api::etcdserverpb as pb;
use drystone_machine::command::{AuthCommand, Command, TenancyChange};
use rand::RngExt as _;
use rand::rngs::StdRng;

pub(super) const LOCK: &str = "lock/";
/// As kube-apiserver has it.
pub(super) const COMPACTOR_KEY: &str = "compact_rev_key";
/// The candidates of a Kubernetes election write it, without a lease.
pub(super) const LEASE_OBJECT: &str = "/registry/leases/kube-system/vip";
/// The leases that clients hold. All others are from a restore.
pub(super) const LEASES: std::ops::Range<i64> = 0xa0..0xa4;

/// Many of the requests are refused, for example for a lease that does not exist.
pub(super) fn act(cluster: &mut World, random: &mut StdRng) -> Result<(), Broken> {
    let id = random.random_range(LEASES);
    let key = format!("data/{}", random.random_range(0..8));
    let name = format!("user{}", random.random_range(0..3));
    let value = random.random::<u32>().to_string();
    let put = |key: String, lease| {
        Command::Put(pb::PutRequest {
            key: key.into(),
            value: value.into(),
            lease,
            ..Default::default()
        })
    };

    let command = match random.random_range(0..24) {
        0..3 => Command::LeaseGrant(pb::LeaseGrantRequest { id, ttl: 10 }, None),
        3..6 => {
            let mut leases = cluster.machine().leases();
            leases.sort();
            Command::LeaseRevoke(pb::LeaseRevokeRequest {
                id: if leases.is_empty() { id } else { random.pick(&leases).0 },
            })
        }
        6..9 => put(format!("{LOCK}{id:x}"), id),
        9..12 => put(key, id),
        12 => Command::DeleteRange(pb::DeleteRangeRequest {
            key: format!("{LOCK}{id:x}").into(),
            ..Default::default()
        }),
        13 => Command::DeleteRange(pb::DeleteRangeRequest {
            key: key.into(),
            range_end: "data0".into(),
            ..Default::default()
        }),
        14 | 15 => Command::Compact(pb::CompactionRequest {
            revision: cluster.revision() - random.random_range(0..4),
            physical: false,
        }),
        16 => Command::Auth(AuthCommand::UserAdd(pb::AuthUserAddRequest {
            name,
            ..Default::default()
        })),
        17 => Command::Auth(AuthCommand::UserDelete(pb::AuthUserDeleteRequest { name })),
        18 => Command::Tenancy(TenancyChange::SetQuota(Quota {
            prefix: "data/".into(),
            bytes: random.pick(&[1_000, 1 << 20]),
            per_folder: false,
        })),
        19 if random.percent(50) => put(COMPACTOR_KEY.to_owned(), 0),
        20 if id % 2 == 0 => put(LEASE_OBJECT.to_owned(), 0),
        _ => put(key, 0),
    };
    cluster.command("root", command).map(drop)
}
