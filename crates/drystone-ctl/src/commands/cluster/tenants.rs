//! What the plan of a restore or a rollback says about tenants.

use bytes::Bytes;
use drystone_admin::restore::tenants::{Fate, fates};
use drystone_api::adminpb::RestoresDescription;
use drystone_auth::Tenant;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn parse(records: &[Bytes]) -> Vec<Tenant> {
    records.iter().filter_map(|record| serde_json::from_slice(record).ok()).collect()
}

/// Names each tenant that does not simply get its keys from `source`.
pub(super) fn plan(
    cluster: &RestoresDescription,
    source: &[Tenant],
    keeps_users: bool,
) -> Vec<String> {
    let state = cluster.restores.clone().unwrap_or_default();
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    let present = parse(&cluster.tenant_records);
    let prefixes = BTreeSet::from_iter(present.iter().map(|it| &it.prefix));
    for gone in source.iter().filter(|it| keeps_users && !prefixes.contains(&it.prefix)) {
        let effect =
            "come back only without --keep-users, which restores their keys but not the tenants";
        groups.entry(effect).or_default().push(gone.name.clone());
    }

    for (tenant, fate) in fates(&present, source, &state, keeps_users) {
        let effect = match fate {
            Fate::Missing if keeps_users => {
                "will lose their keys, because they did not exist in that state"
            }
            Fate::Missing => "will be deleted",
            Fate::Untouched => {
                "keep their current keys, because they were elsewhere or incomplete in that state, or are being moved here"
            }
            Fate::Returns if tenant.confirms_leases() && tenant.transfer.is_some() => {
                "will be restored and served here, and so must not have been resumed on another cluster"
            }
            Fate::Returns if tenant.confirms_leases() => "will be restored",
            Fate::Restored => continue,
            Fate::KeepsPlace if tenant.confirms_leases() => continue,
            Fate::Returns | Fate::KeepsPlace | Fate::Departed(_) => {
                "will be restored only as inactive copies, because another cluster may serve them"
            }
        };
        groups.entry(effect).or_default().push(tenant.name);
    }

    let line = |(effect, mut names): (&str, Vec<String>)| {
        names.sort();
        format!("Tenants that {effect}: {}.", names.join(", "))
    };
    groups.into_iter().map(line).collect()
}
