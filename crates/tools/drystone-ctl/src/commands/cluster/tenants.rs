//! What the plan of a restore or a rollback says about tenants.

use drystone_admin::restore::tenants::{Fate, parse};
use drystone_api::adminpb::RestoresDescription;
use drystone_machine::tenancy::Tenant;
use std::collections::{BTreeMap, BTreeSet};

/// Names each tenant that does not simply get its keys from `source`.
pub(super) fn lines(fates: &[(Tenant, Fate)], source: &[Tenant], keeps_users: bool) -> Vec<String> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    let prefixes = BTreeSet::from_iter(fates.iter().map(|(it, _)| &it.prefix));
    for gone in source.iter().filter(|it| keeps_users && !prefixes.contains(&it.prefix)) {
        let effect =
            "come back only without --keep-users, which restores their keys but not the tenants";
        groups.entry(effect).or_default().push(gone.name.clone());
    }

    for (tenant, fate) in fates {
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
        groups.entry(effect).or_default().push(tenant.name.clone());
    }

    let line = |(effect, mut names): (&str, Vec<String>)| {
        names.sort();
        format!("Tenants that {effect}: {}.", names.join(", "))
    };
    groups.into_iter().map(line).collect()
}

/// For a source from before a recovery or a total loss. The cluster has missed the moves since then, and only the other
/// cluster knows how they ended.
pub(super) fn missed_moves(
    cluster: &RestoresDescription,
    source: &[Tenant],
    keeps_users: bool,
) -> Vec<String> {
    let present = parse(&cluster.tenant_records);
    let present = BTreeMap::from_iter(present.iter().map(|it| (it.id, it)));
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for old in source {
        let now = present.get(&old.id);
        let is_newer = now.is_some_and(|now| old.version > now.version);
        let advice = match (now.map(|now| now.is_elsewhere()), old.is_elsewhere()) {
            (None, false) if !keeps_users => {
                "may have moved to another cluster since the source was saved. If another cluster \
                 serves one, run `drystone ctl tenant remove` here right after the restore"
            }
            (Some(false), true) if is_newer => {
                "had moved away in the source, but are served here. If another cluster serves \
                 one, the copy here is stale: run `drystone ctl tenant remove` here"
            }
            (Some(true), false) if is_newer => {
                "had moved back here in the source. If no other cluster serves one, the restored \
                 copy is the newest: run `drystone ctl tenant resume --force` here, and not on \
                 the other cluster"
            }
            _ => continue,
        };
        groups.entry(advice).or_default().push(old.name.as_str());
    }

    let line = |(advice, names): (&str, Vec<&str>)| {
        format!("Warning: these tenants ({}) {advice}.", names.join(", "))
    };
    groups.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_machine::tenancy::{Phase, Transfer};

    #[test]
    fn a_move_is_reported_as_missed_only_if_the_source_has_the_newer_record() {
        let tenant = |version, phase| {
            let transfer = Some(Transfer { id: 7, phase });
            Tenant { name: "shop".into(), id: 1, version, transfer, ..Tenant::default() }
        };
        let (here, moved) = (Phase::Done, Phase::Moved { revision: 5 });
        for (now, old, expected) in [
            (None, tenant(2, here), Some("may have moved")),
            (None, tenant(2, moved), None),
            (Some(tenant(1, here)), tenant(2, moved), Some("the copy here is stale")),
            (Some(tenant(1, moved)), tenant(2, here), Some("resume --force` here")),
            (Some(tenant(3, here)), tenant(2, moved), None),
            (Some(tenant(3, moved)), tenant(2, here), None),
            (Some(tenant(1, here)), tenant(2, here), None),
        ] {
            let records = now.iter().map(|it| serde_json::to_vec(it).unwrap().into());
            let cluster =
                RestoresDescription { tenant_records: records.collect(), ..Default::default() };
            let lines = missed_moves(&cluster, &[old], false);
            assert_eq!(lines.len(), usize::from(expected.is_some()), "{now:?}: {lines:?}");
            assert!(
                lines.iter().zip(expected).all(|(line, part)| line.contains(part)),
                "{lines:?}"
            );
        }
    }
}
