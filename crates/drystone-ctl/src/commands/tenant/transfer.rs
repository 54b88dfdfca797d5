//! `tenant export`, `tenant import` and `tenant restore`.

use std::path::{Path, PathBuf};

use drystone_api::drystonepb::{Tenant, TenantName, tenancy_change::Change};
use drystone_inspect::tenancy::{self, Exported, Import};
use drystone_inspect::text::shell_word;
use drystone_inspect::{Inspector, KeySelection, Point, View};
use drystone_types::KeyRange;

use super::name;
use crate::commands::exact_args;
use crate::commands::inspect::{Field, Records, Waiter, keys, open, required_point, warn_of};
use crate::context::Context;
use crate::exit::{Exit, Failure};

pub(crate) async fn export(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [name, file] = exact_args(context, "give the name of a tenant, and a new file")?;
    let point = required_point(context, "at")?;
    let (inspector, mut waiter, mut records) = open(context).await?;
    let (view, exported) =
        export_at(context, &inspector, &mut waiter, &name, &point, file.as_ref()).await?;
    let Exported { keys: count, leases, .. } = exported;
    let text = format!("Exported {} of the tenant {name} at {view} to {file}.\n", keys(count));
    let fields = vec![
        Field::new("tenant", name),
        Field::new("revision", view.revision),
        Field::new("keys", count),
        Field::new("leases", leases),
    ];
    records.summary(context, "exported", fields, &text).map(|()| Exit::SUCCESS)
}

async fn export_at(
    context: &mut Context<'_>,
    inspector: &Inspector,
    waiter: &mut Waiter,
    name: &str,
    point: &Point,
    file: &Path,
) -> Result<(View, Exported), Failure> {
    // A backup or a snapshot may have a tenant that the cluster no longer has.
    let mut prefix = String::new();
    if let (Ok(cluster), Point::Now | Point::Revision(_) | Point::Time(_)) =
        (inspector.cluster(), point)
    {
        let tenancy = waiter.wait(cluster.tenancy()).await?;
        let tenant = tenancy.tenant(name)?;
        if *point == Point::Now && tenancy::state(tenant) == "active" {
            context.err(format!("Note: the tenant {name} is not frozen, so it may write more."));
        }
        prefix.clone_from(&tenant.prefix);
    }
    let view = waiter.wait(inspector.view(point, &KeySelection::new(prefix, Vec::new()))).await?;
    if view.may_be_stale {
        return Err(Failure::new(Exit::ERROR, "no quorum has confirmed the read: try again"));
    }
    warn_of(context, &view);
    let exported = waiter.wait(tenancy::export(&view, name, file)).await?;
    if exported.expired_keys > 0 {
        let count = keys(exported.expired_keys);
        context.err(format!("Note: left out {count} whose leases have ended since."));
    }
    Ok((view, exported))
}

pub(crate) async fn import(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [name, file] = exact_args(context, "give the name of a tenant, and a snapshot")?;
    let bump = context.flags.int("bump-revision");
    let (inspector, waiter, records) = open(context).await?;
    let mut replacement = Replacement { inspector, waiter, records, name, has_begun: false };
    replacement.run(context, file.as_ref(), &file, Some(bump)).await
}

pub(crate) async fn restore(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let name = name(context)?;
    let point = required_point(context, "to")?;
    let (inspector, mut waiter, records) = open(context).await?;
    let id = waiter.wait(inspector.cluster()?.tenancy()).await?.tenant(&name)?.id;
    // The restore compacts the history that it would otherwise read from.
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("tenant.db");
    let (view, exported) =
        export_at(context, &inspector, &mut waiter, &name, &point, &file).await?;
    if exported.tenant_id != id {
        let text = format!(
            "the tenant {name} at {view} is another one of that name, of another cluster or purged since. To take \
             its keys all the same, use `drystone ctl tenant export` and `import`"
        );
        return Err(Failure::new(Exit::ERROR, text));
    }
    let mut replacement = Replacement { inspector, waiter, records, name, has_begun: false };
    // A snapshot or a backup may be from before a restore of the cluster.
    let bump = view.cluster().is_none().then_some(0);
    let restored = replacement.run(context, &file, &view.to_string(), bump).await;
    if restored.is_err() && replacement.has_begun {
        let file = folder.keep().join("tenant.db");
        context.err(format!(
            "To finish the restore:\n  drystone ctl tenant import {} {} --bump-revision=0",
            replacement.name,
            shell_word(file.as_os_str().as_encoded_bytes())
        ));
    }
    restored
}

/// Replaces the keys of a tenant. Those that it has are saved to a file first.
struct Replacement {
    inspector: Inspector,
    waiter: Waiter,
    records: Records,
    name: String,
    /// The tenant's keys and history may have changed.
    has_begun: bool,
}

impl Replacement {
    /// `source` says what `file` is. With `bump`, the cluster's revision is raised so far above that of the file.
    async fn run(
        &mut self,
        context: &mut Context<'_>,
        file: &Path,
        source: &str,
        bump: Option<i64>,
    ) -> Result<Exit, Failure> {
        let Self { inspector, waiter, name, .. } = self;
        let name = name.clone();
        let cluster = inspector.cluster()?;
        let tenancy = waiter.wait(cluster.tenancy()).await?;
        let tenant = tenancy.tenant(&name)?;
        if tenant.removed {
            let text = format!(
                "the tenant {name} is removed: run `drystone ctl tenant resume {name}` first"
            );
            return Err(Failure::new(Exit::ERROR, text));
        }
        let import = waiter
            .wait(Import::plan(cluster, &tenancy, tenant, file, bump, inspector.progress()))
            .await?;

        // What an interrupted import has left is not worth a file.
        let (saved, version) = if tenant.importing {
            (None, tenant.version)
        } else {
            self.save(context, tenant, import.keys, source).await?
        };
        self.has_begun = true;
        if let Err(failure) = self.waiter.wait(import.run(version)).await {
            context.err(format!(
                "The tenant {name} may have only a part of its keys: then `drystone ctl tenant list` shows it as \
                 importing, and it stays offline until an import succeeds. So run the import again."
            ));
            return Err(failure);
        }
        let text =
            format!("The tenant {name} has {} from {source}, and is active.\n", keys(import.keys));
        let fields = vec![
            Field::new("tenant", name),
            Field::new("keys", import.keys),
            Field::new("saved_to", saved.map(|path| path.display().to_string())),
        ];
        self.records.summary(context, "imported", fields, &text).map(|()| Exit::SUCCESS)
    }

    /// Asks if the tenant has keys. Then freezes it, and exports any keys that it has by then.
    /// Also returns the version of the frozen tenant.
    async fn save(
        &mut self,
        context: &mut Context<'_>,
        tenant: &Tenant,
        new_keys: u64,
        source: &str,
    ) -> Result<(Option<PathBuf>, u64), Failure> {
        let Self { inspector, waiter, name, .. } = self;
        let cluster = inspector.cluster()?;
        let count = async || {
            let now = inspector.now(tenant.prefix.as_bytes()).await?;
            let count = now.count(KeyRange::prefix(tenant.prefix.as_bytes())).await?;
            Ok::<_, Failure>((count.cast_unsigned(), now))
        };
        if let (count @ 1.., _) = waiter.wait(count()).await? {
            let [old, new] = [count, new_keys].map(keys);
            inspector.progress().clear();
            let question = format!(
                "Replace {old} of the tenant {name} by {new} from {source}, and delete its history?"
            );
            waiter.wait(context.confirm(&question)).await?;
        }

        let named = || TenantName { name: name.clone() };
        waiter.wait(cluster.change_tenancy(Change::FreezeTenant(named()))).await?;
        let given = context.flags.changed("save-to").then(|| context.flags.text("save-to").into());
        let saved = waiter.wait(async {
            let tenancy = cluster.tenancy().await?;
            let frozen = tenancy.tenant(name)?;
            if tenancy::state(frozen) != "frozen" || frozen.id != tenant.id {
                let text = format!(
                    "someone else has changed the tenant {name} meanwhile: run the command again"
                );
                return Err(Failure::new(Exit::ERROR, text));
            }
            let (1.., now) = count().await? else { return Ok((None, frozen.version)) };
            let path: PathBuf =
                given.unwrap_or_else(|| format!("{name}-before-{}.db", now.revision).into());
            tenancy::export(&now, name, &path).await?;
            Ok((Some(path), frozen.version))
        });
        let saved = saved.await;
        match &saved {
            Ok((Some(path), _)) => context.err(format!(
                "Saved the present keys. To go back to them:\n  drystone ctl tenant import {name} {} --bump-revision=0",
                shell_word(path.as_os_str().as_encoded_bytes())
            )),
            Err(_) if !tenant.frozen => {
                let resumed = cluster.change_tenancy(Change::ResumeTenant(named())).await;
                if resumed.is_err() {
                    context.err(format!("The tenant is still frozen: run `drystone ctl tenant resume {name}`."));
                }
            }
            _ => {}
        }
        saved
    }
}
