//! `tenant export`, `tenant import` and `tenant restore`.

use drystone_inspect::tenancy::TenantState;
use std::path::{Path, PathBuf};

use drystone_api::drystonepb::{Tenant, TenantImport, TenantName, tenancy_change::Change};
use drystone_inspect::tenancy::{self, Exported, Import};
use drystone_inspect::text::shell_word;
use drystone_inspect::{Inspector, KeySelection, Point, View};
use drystone_types::KeyRange;

use super::name;
use crate::commands::exact_args;
use crate::commands::inspect::{Field, Records, Waiter, keys, open, required_point, warn_of};
use crate::context::Context;
use crate::exit::{Exit, Failure};

const RAISED: &str = "Note: the cluster's revision was raised. Save its snapshots and exports again, since older \
                      ones now need a larger --bump-revision.";
const MAY_BE_FROZEN: &str = "If `drystone ctl tenant list` shows the tenant as frozen, \
                             `drystone ctl tenant resume` lets it write again.";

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
        if *point == Point::Now && tenancy::state(tenant) == TenantState::Active {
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
    let tenant = waiter.wait(inspector.cluster()?.tenancy()).await?.tenant(&name)?.clone();
    // The restore compacts the history that it would otherwise read from. So this file may be the only copy of the
    // wanted keys, and has a name under which it is found after a kill.
    let file =
        Path::new(&context.flags.text("save-to")).with_file_name(format!("{name}-restore.db"));
    let quoted = shell_word(file.as_os_str().as_encoded_bytes());
    let finish =
        format!("To finish the restore:\n  {} && rm {quoted}", import_command(&name, &file));
    if file.exists() {
        let text = match tenant.importing {
            true => format!("an earlier restore was interrupted. {finish}"),
            false => format!("{quoted} is left from an earlier restore: remove it or move it away"),
        };
        return Err(Failure::new(Exit::ERROR, text));
    }
    let (view, exported) =
        export_at(context, &inspector, &mut waiter, &name, &point, &file).await?;
    let mut file = tempfile::TempPath::try_from_path(file)?;
    if exported.tenant_id != tenant.id {
        let text = format!(
            "the tenant {name} at {view} is another one of that name, of another cluster or purged since. To take \
             its keys all the same, use `drystone ctl tenant export` and `import`"
        );
        return Err(Failure::new(Exit::ERROR, text));
    }
    // The cluster does not know when a tenant was added.
    if exported.keys == 0 && view.cluster().is_some() {
        let text = format!(
            "the tenant {name} had no keys at {view}, or did not exist yet: give a later point"
        );
        return Err(Failure::new(Exit::ERROR, text));
    }
    let mut replacement = Replacement { inspector, waiter, records, name, has_begun: false };
    // A snapshot or a backup may be from before a restore of the cluster.
    let bump = view.cluster().is_none().then_some(0);
    let restored = replacement.run(context, &file, &view.to_string(), bump).await;
    if restored.is_err() && replacement.has_begun {
        file.disable_cleanup(true);
        context.err(finish);
    }
    restored
}

fn import_command(name: &str, file: &Path) -> String {
    let file = shell_word(file.as_os_str().as_encoded_bytes());
    format!("drystone ctl tenant import {name} {file} --bump-revision=0")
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
        let version = match tenant.importing {
            true => tenant.version,
            false => self.ask_and_freeze(context, tenant, import.keys, source).await?,
        };
        let replaced = async {
            let saved = if tenant.importing { None } else { self.save(context, tenant).await? };
            self.has_begun = true;
            Ok::<_, Failure>((saved, self.waiter.wait(import.run(version)).await?))
        };
        let replaced = replaced.await;
        if replaced.is_err() {
            self.give_up(context, tenant, version).await?;
        }
        let (saved, count) = replaced?;
        if count < import.keys {
            context.err(format!(
                "Note: the leases of {} have expired during the import.",
                keys(import.keys - count)
            ));
        }
        if import.raises_by > 0 {
            context.err(RAISED);
        }
        let text = format!("The tenant {name} has {} from {source}, and is active.\n", keys(count));
        let fields = vec![
            Field::new("tenant", name),
            Field::new("keys", count),
            Field::new("saved_to", saved.map(|path| path.display().to_string())),
            Field::new("revision_raised_by", import.raises_by),
        ];
        self.records.summary(context, "imported", fields, &text).map(|()| Exit::SUCCESS)
    }

    /// The number of the tenant's keys, and the view that has them.
    async fn count(&mut self, tenant: &Tenant) -> Result<(u64, View), Failure> {
        let prefix = tenant.prefix.as_bytes();
        let now = self.waiter.wait(self.inspector.now(prefix)).await?;
        let count = self.waiter.wait(now.count(KeyRange::prefix(prefix))).await?;
        Ok((count.cast_unsigned(), now))
    }

    /// Asks only if the tenant has keys. Returns the version of the frozen tenant.
    async fn ask_and_freeze(
        &mut self,
        context: &mut Context<'_>,
        tenant: &Tenant,
        new_keys: u64,
        source: &str,
    ) -> Result<u64, Failure> {
        let name = &tenant.name;
        if let (count @ 1.., _) = self.count(tenant).await? {
            let [old, new] = [count, new_keys].map(keys);
            self.inspector.progress().clear();
            let question = format!(
                "Replace {old} of the tenant {name} by {new} from {source}, and delete its history?"
            );
            self.waiter.wait(context.confirm(&question)).await?;
        }
        let cluster = self.inspector.cluster()?;
        let frozen = self.waiter.wait(async {
            cluster.change_tenancy(Change::FreezeTenant(TenantName { name: name.clone() })).await?;
            cluster.tenancy().await?.tenant(name).cloned()
        });
        let frozen = frozen.await.inspect_err(|_| context.err(MAY_BE_FROZEN))?;
        if tenancy::state(&frozen) != TenantState::Frozen || frozen.id != tenant.id {
            let text = format!(
                "someone else has changed the tenant {name} meanwhile: run the command again"
            );
            return Err(Failure::new(Exit::ERROR, text));
        }
        Ok(frozen.version)
    }

    /// Exports the keys of the frozen tenant, if it has any.
    async fn save(
        &mut self,
        context: &mut Context<'_>,
        tenant: &Tenant,
    ) -> Result<Option<PathBuf>, Failure> {
        let name = &tenant.name;
        let (1.., now) = self.count(tenant).await? else { return Ok(None) };
        let path: PathBuf = match context.flags.changed("save-to") {
            true => context.flags.text("save-to").into(),
            false => format!("{name}-before-{}.db", now.revision).into(),
        };
        self.waiter.wait(tenancy::export(&now, name, &path)).await?;
        context.err(format!(
            "Saved the present keys. To go back to them:\n  {}",
            import_command(name, &path)
        ));
        Ok(Some(path))
    }

    /// Takes back this command's own freeze, or else says in which state the tenant may be. The cluster refuses
    /// that if the import has begun, or if someone else has changed the tenant.
    async fn give_up(
        &mut self,
        context: &mut Context<'_>,
        before: &Tenant,
        tenant_version: u64,
    ) -> Result<(), Failure> {
        let name = &before.name;
        if tenancy::state(before) == TenantState::Active {
            let import =
                TenantImport { name: name.clone(), tenant_version, ..TenantImport::default() };
            match self.inspector.cluster()?.change_tenancy(Change::CancelImport(import)).await {
                Ok(_) => self.has_begun = false,
                Err(_) => context.err(MAY_BE_FROZEN),
            }
        }
        if self.has_begun {
            context.err(format!(
                "The tenant {name} may have only a part of its keys: then `drystone ctl tenant list` shows it as \
                 importing, and it stays offline until an import succeeds. So run the import again."
            ));
        }
        Ok(())
    }
}
