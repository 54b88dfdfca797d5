//! `tenant export`, `tenant import` and `tenant restore`.

use std::path::Path;

use drystone_admin::revisions::{is_bounded_by_clock, limited_bump};
use drystone_api::drystonepb::Tenant;
use drystone_common::text::{shell_path, shell_word};
use drystone_inspect::tenancy::{self, Contents, Exported, Purpose, TenantSite, TenantState};
use drystone_inspect::{Inspector, KeySelection, Point, View, now_ms};

use super::replacement::{Replacement, import_command, require_current};
use super::{BEHIND_CLOCK, USUAL_BUMP, given_bump, name};
use crate::commands::exact_args;
use crate::commands::inspect::{
    Field, Sources, Waiter, keys, open_with_settings, required_point, warn_of,
};
use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure};
use crate::tree::{ExportFlags, ImportFlags, TenantRestoreFlags};

pub(crate) async fn export(
    context: &mut Context<'_>,
    flags: &ExportFlags,
) -> Result<Exit, Failure> {
    let [name, file] =
        exact_args(context, "expected two arguments: a tenant name and the file to create")?;
    let point = required_point("at", Some(&flags.at))?;
    let sources = Sources::new(&flags.snapshot, &flags.backup);
    let ((inspector, mut waiter, mut records), _) =
        open_with_settings(context, sources, Limit::Transfer).await?;
    let mut leaving = None;
    if point == Point::Now && inspector.cluster().is_ok() {
        leaving = waiter.wait(site_if_frozen(context, &inspector, &name)).await?;
    }

    let purpose =
        leaving.as_ref().map_or(Purpose::Copy, |(site, version)| Purpose::Leave(site, *version));
    let (view, exported) =
        export_at(context, &inspector, &mut waiter, &name, &point, file.as_ref(), purpose).await?;
    if leaving.is_some() && exported.leases > 0 {
        context.err(format!(
            "Note: this cluster no longer renews the leases of tenant {name}, so that another \
             cluster can take over those leases."
        ));
    }

    // A resume is limited in the same way, and must still pass the copy's revision.
    let bump = limited_bump(view.revision, USUAL_BUMP, now_ms());
    if leaving.is_some() && bump < USUAL_BUMP {
        context.err(format!(
            "Note: this cluster was recently recovered or restored. If you restore the file with \
             etcdutl, pass --bump-revision={bump}, so that the tenant can safely come back."
        ));
    }

    let Exported { keys: count, leases, .. } = exported;
    let text = format!("Exported {} of tenant {name} at {view} to {file}.\n", keys(count));
    let fields = vec![
        Field::new("tenant", name),
        Field::new("revision", view.revision),
        Field::new("keys", count),
        Field::new("leases", leases),
    ];
    records.summary(context, "exported", fields, &text).map(|()| Exit::SUCCESS)
}

/// A tenant that is frozen and then exported is usually leaving. Returns it with its version, if it can be fenced.
async fn site_if_frozen(
    context: &mut Context<'_>,
    inspector: &Inspector,
    name: &str,
) -> Result<Option<(TenantSite, u64)>, Failure> {
    let cluster = inspector.cluster()?;
    let tenancy = cluster.tenancy().await?;
    let tenant = tenancy.local_tenant(name)?;
    match tenancy::state(tenant) {
        TenantState::Active => context.err(format!(
            "Note: tenant {name} is not frozen, so it may make writes that this export does not \
             include."
        )),
        TenantState::Frozen => {
            let found = cluster.describe_tenant(name, false).await?;
            if found.is_supported {
                let mut site = TenantSite::new(cluster, &tenancy, tenant, inspector.progress());
                site.id_tag = is_bounded_by_clock(found.revision, now_ms()).then_some(BEHIND_CLOCK);
                return Ok(Some((site, tenant.version)));
            }
            context.err(format!(
                "Warning: some members have not started since this cluster was restored, so it \
                 keeps renewing the leases of tenant {name}. Run `drystone ctl tenant remove \
                 {name}` before you import the file elsewhere."
            ));
        }
        TenantState::Importing { .. } | TenantState::Removed { .. } => {}
    }
    Ok(None)
}

async fn export_at(
    context: &mut Context<'_>,
    inspector: &Inspector,
    waiter: &mut Waiter,
    name: &str,
    point: &Point,
    file: &Path,
    purpose: Purpose<'_>,
) -> Result<(View, Exported), Failure> {
    // A backup or a snapshot may have a tenant that the cluster no longer has.
    let mut prefix = inspector.prefix_in_snapshot(name)?.unwrap_or_default();
    if let (Ok(cluster), Point::Now | Point::Revision(_) | Point::Time(_)) =
        (inspector.cluster(), point)
    {
        let tenancy = waiter.wait(cluster.tenancy()).await?;
        prefix.clone_from(&tenancy.tenant(name)?.prefix);
    }
    let view = waiter.wait(inspector.view(point, &KeySelection::new(prefix, Vec::new()))).await?;
    require_current(&view)?;
    warn_of(context, &view);
    let exported = waiter.wait(tenancy::export(&view, name, file, purpose)).await?;
    if exported.expired_keys > 0 {
        let count = keys(exported.expired_keys);
        context.err(format!(
            "Note: skipped {count} with leases that have since expired or been revoked."
        ));
    }
    Ok((view, exported))
}

pub(crate) async fn import(
    context: &mut Context<'_>,
    flags: &ImportFlags,
) -> Result<Exit, Failure> {
    let [name, file] =
        exact_args(context, "expected two arguments: a tenant name and a snapshot file")?;
    let bump = given_bump(context, flags.bump_revision);
    let folder = flags.folder.as_deref().unwrap_or_default();
    if !folder.is_empty() && flags.all_folders {
        return Err(Failure::arguments("--folder and --all-folders cannot be used together"));
    }
    if folder.is_empty() && flags.folder.is_some() {
        return Err(Failure::arguments("--folder is empty: specify a folder, such as /team-a/"));
    }
    if !folder.is_empty() && !folder.ends_with('/') {
        return Err(Failure::arguments(format!("--folder must end with a slash: use {folder}/")));
    }

    let ((inspector, waiter, records), _) =
        open_with_settings(context, Sources::default(), Limit::Transfer).await?;
    let mut replacement = Replacement {
        inspector,
        waiter,
        records,
        name,
        folder: flags.folder.clone().or(flags.all_folders.then(String::new)),
        save_to: flags.save_to.clone(),
        confirmation: flags.confirmation,
        has_begun: false,
    };
    replacement.run(context, file.as_ref(), &file, bump).await
}

pub(crate) async fn restore(
    context: &mut Context<'_>,
    flags: &TenantRestoreFlags,
) -> Result<Exit, Failure> {
    let name = name(context)?;
    let point = required_point("to", flags.to.as_deref())?;
    let sources = Sources { snapshot: None, backup: Some(&flags.backup), points: &[&point] };
    let ((inspector, mut waiter, records), _) =
        open_with_settings(context, sources, Limit::Transfer).await?;
    let tenant = waiter.wait(inspector.cluster()?.tenancy()).await?.local_tenant(&name)?.clone();

    // The point may be compacted, or mean another time, when an interrupted restore is run again. So the wanted keys
    // go into a file that the next run finds.
    let save_to = flags.save_to.as_deref().unwrap_or_default();
    let path = Path::new(save_to).with_file_name(format!("{name}-restore.db"));
    let typed = flags.to.clone().unwrap_or_default();
    let resumed = waiter.wait(interrupted_restore(&inspector, &tenant, &path, &typed)).await?;
    let source = match resumed {
        Some(revision) => Ok(format!("revision {revision}")),
        None => {
            let purpose = Purpose::Restore(&typed);
            let (view, exported) =
                export_at(context, &inspector, &mut waiter, &name, &point, &path, purpose).await?;
            check_point(&tenant, &view, exported).map(|()| view.to_string())
        }
    };
    let mut file = tempfile::TempPath::try_from_path(path)?;

    // A snapshot or a backup may be from before a restore of the cluster, and have a higher revision.
    let mut replacement = Replacement {
        inspector,
        waiter,
        records,
        name,
        folder: None,
        save_to: flags.save_to.clone(),
        confirmation: flags.confirmation,
        has_begun: resumed.is_some(),
    };
    let restored = replacement.run(context, &file, &source?, Some(0)).await;
    file.disable_cleanup(restored.is_err() && replacement.has_begun);
    restored
}

/// The revision in the file of an interrupted restore to the same point. Deletes a file that is no longer needed.
async fn interrupted_restore(
    inspector: &Inspector,
    tenant: &Tenant,
    path: &Path,
    point: &str,
) -> Result<Option<i64>, Failure> {
    if !path.exists() {
        return Ok(None);
    }

    let contents = Contents::read(path, Some(""), "", inspector.progress()).await.ok();
    let origin = contents.as_ref().and_then(|it| it.origin.as_ref());
    let origin = origin.filter(|it| it.is_of(tenant.id.cast_signed()));
    let quoted = shell_path(path);
    let text = match (origin.and_then(|it| it.restore_point.as_deref()), tenant.importing) {
        (Some(earlier), true) if earlier == point => {
            return Ok(contents.as_ref().map(Contents::revision));
        }
        (Some(_), false) => return Ok(std::fs::remove_file(path).map(|()| None)?),
        (Some(earlier), true) => format!(
            "an earlier restore was interrupted: finish it with --to {}, or delete {quoted} to \
             restore to a different point",
            shell_word(earlier.as_bytes())
        ),
        (None, true) => format!(
            "an earlier restore was interrupted. To finish the restore:\n  {} && rm {quoted}",
            import_command(&tenant.name, path)
        ),
        (None, false) => {
            format!(
                "{quoted} is left over from an earlier restore: delete or move the file, then \
                 try again"
            )
        }
    };
    Err(Failure::new(Exit::ERROR, text))
}

fn check_point(tenant: &Tenant, view: &View, exported: Exported) -> Result<(), Failure> {
    let name = &tenant.name;
    let text = if exported.tenant_id != tenant.id {
        format!(
            "tenant {name} at {view} is a different tenant with the same name as the current one: \
             it belongs to another cluster, or has since been purged. To copy its keys anyway, use \
             `drystone ctl tenant export` and `drystone ctl tenant import`"
        )
    } else if exported.keys == 0 && view.cluster().is_some() {
        // The cluster does not know when a tenant was added.
        format!(
            "tenant {name} had no keys at {view}, or did not exist yet: choose a later point \
             with --to"
        )
    } else {
        return Ok(());
    };
    Err(Failure::new(Exit::ERROR, text))
}
