//! What the plan of a restore or a rollback says about tenants.

use super::access::list;
use drystone_admin::restore::plan::Plan;
use drystone_admin::restore::tenants::Fate;
use drystone_admin::source::Source;
use drystone_common::text::shell_word;
use drystone_machine::Auth;
use drystone_machine::tenancy::{Tenancy as _, Tenant};
use std::collections::BTreeMap;

/// Names each tenant that does not simply get its keys from the source.
pub(super) fn lines(plan: &Plan) -> Vec<String> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (tenant, fate) in &plan.tenants {
        let title = match fate {
            Fate::KeepsPlace | Fate::Restored => continue,
            Fate::Untouched => {
                "Tenants that keep their current keys, because this cluster does not serve a \
                 complete copy in both states"
            }
            Fate::LeftOut { .. } => {
                "Tenants whose keys are not restored, because this cluster no longer has them"
            }
            Fate::Missing => "Tenants that will be deleted",
            Fate::Returns if tenant.confirms_leases() && tenant.transfer.is_some() => {
                "Tenants that will be restored and served here, and so must not have been resumed \
                 on another cluster"
            }
            Fate::Returns if tenant.confirms_leases() => "Tenants that will be restored",
            Fate::Returns | Fate::Departed(_) => {
                "Tenants that will be restored only as inactive copies, because another cluster \
                 may serve them"
            }
        };
        groups.entry(title).or_default().push(match (fate, tenant.status()) {
            (Fate::Returns, status) if status != "active" => format!("{} ({status})", tenant.name),
            _ => tenant.name.clone(),
        });
    }
    groups.into_iter().filter_map(|(title, names)| list(title, names)).collect()
}

/// The source of a restore as a file.
pub(super) struct SnapshotOfSource {
    /// As a word for the shell.
    pub(super) file: String,
    /// Creates the file, if the source is a backup.
    pub(super) command: Option<String>,
}

/// The commands that bring back each purged tenant.
pub(super) fn how_to_bring_back(
    plan: &Plan,
    source: &Source,
    snapshot: &SnapshotOfSource,
) -> Vec<String> {
    let purged = plan.tenants.iter().filter(|it| it.1 == Fate::LeftOut { has_left: false });
    let (whole, incomplete): (Vec<_>, Vec<_>) =
        purged.map(|(tenant, _)| tenant).partition(|it| it.state.import().is_none());

    // A revision stands for the last state that had it, in which a purge may already have begun.
    let mut lines = Vec::from_iter(list(
        "Tenants that were being purged, imported or restored in the source, and so can be brought \
         back only from an earlier snapshot or an earlier time of the backup",
        incomplete.into_iter().map(|it| &it.name),
    ));
    if let Some(command) = snapshot.command.as_ref().filter(|_| !whole.is_empty()) {
        lines.push(
            "To bring back a purged tenant, first save the source to a file. It has all keys and \
             accounts, so delete it afterward:"
                .to_owned(),
        );
        lines.push(format!("  {command}"));
    }

    let file = &snapshot.file;
    for Tenant { name, prefix, .. } in whole {
        let quota = source.quotas.iter().find(|it| it.prefix == *prefix);
        let quota = quota.map_or_else(|| "SIZE".to_owned(), |it| it.bytes.to_string());

        // Whoever has the name or the prefix now must not get these keys.
        let (new_name, place) = if is_free(&plan.present, name, prefix) {
            (name.clone(), format!(" --prefix {}", shell_word(prefix)))
        } else {
            let mut names = (1_u32..).map(|number| format!("{name}-restored-{number}"));
            let free = names.find(|it| plan.present.user(it).is_none());
            (free.expect("there are more names than users"), String::new())
        };
        lines.extend([
            format!("To bring back tenant {name}, run:"),
            format!("  drystone ctl tenant export {name} {new_name}.db --snapshot {file}"),
            format!("  drystone ctl tenant add {new_name} --quota {quota}{place}"),
            format!("  drystone ctl tenant import {new_name} {new_name}.db"),
        ]);
    }
    lines
}

fn is_free(auth: &Auth, name: &str, prefix: &str) -> bool {
    let overlaps = |other: &str| other.starts_with(prefix) || prefix.starts_with(other);
    auth.user(name).is_none()
        && auth.role(name).is_none()
        && !auth.tenants().any(|it| overlaps(&it.prefix))
}

/// For a source from before a recovery or a total loss. The cluster has missed the moves since then, and only the other
/// cluster knows how they ended.
pub(super) fn missed_moves(present: &Auth, source: &Auth, keeps_users: bool) -> Vec<String> {
    let present = BTreeMap::from_iter(present.tenants().map(|it| (it.id, it)));
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for old in source.tenants() {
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
                "had moved back here in the source. If no other cluster serves one, the source \
                 has the newest copy: remove and purge the tenant here, restore with \
                 --restore-users, and run `drystone ctl tenant resume --force` here, and not on \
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

    /// A record gets the revision of its `Auth` as its version.
    fn auth(tenant: Option<Tenant>) -> Auth {
        let mut auth = Auth::default();
        if let Some(tenant) = tenant {
            for _ in 0..tenant.version {
                auth.set_tenant(&mut drystone_auth::backend::Batch::new(), tenant.clone());
            }
        }
        auth
    }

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
            let lines = missed_moves(&auth(now.clone()), &auth(Some(old)), false);
            assert_eq!(lines.len(), usize::from(expected.is_some()), "{now:?}: {lines:?}");
            assert!(
                lines.iter().zip(expected).all(|(line, part)| line.contains(part)),
                "{lines:?}"
            );
        }
    }
}
