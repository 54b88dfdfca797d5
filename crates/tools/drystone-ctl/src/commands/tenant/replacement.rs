//! Replaces the keys of a tenant, for `tenant import` and `tenant restore`.
//!
//! Nothing changes until the whole file has been read and fits, the operator has agreed, and the present keys are in a
//! synced file.

use std::path::{Path, PathBuf};

use drystone_admin::revisions::limited_bump;
use drystone_api::drystonepb::Tenant;
use drystone_api::transferpb::Phase;
use drystone_common::text::shell_path;
use drystone_inspect::tenancy::{self, Contents, Import, Method, Purpose, TenantSite};
use drystone_inspect::text::escape;
use drystone_inspect::{Inspector, View, now_ms};
use drystone_transfer::{Replaced, Site as _};
use drystone_types::KeyRange;

use super::resume::{accept_risks, exported_warning, reclaim, reclaim_bump};
use super::{RAISED, USUAL_BUMP};
use crate::commands::inspect::{Field, Records, Waiter, keys};
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::Confirmation;

/// A raise above this needs a confirmation. It is a thousand imports, or three years at 10,000 writes per second.
const USUAL_RAISE_MAX: i64 = 1_000_000_000_000;
/// A raise above this also needs `--bump-revision`. It would use up a hundredth of all revisions.
pub(super) const UNASKED_RAISE_MAX: i64 = 90 * USUAL_RAISE_MAX;

pub(super) fn import_command(name: &str, file: &Path) -> String {
    let file = shell_path(file);
    format!("drystone ctl tenant import {name} {file} --bump-revision=0")
}

pub(super) struct Replacement {
    pub(super) inspector: Inspector,
    pub(super) waiter: Waiter,
    pub(super) records: Records,
    pub(super) name: String,
    /// The folder of the file to take, or an empty one for all. `None` if the operator has not chosen.
    pub(super) folder: Option<String>,
    pub(super) save_to: Option<String>,
    pub(super) confirmation: Confirmation,
    /// The tenant's keys may have changed.
    pub(super) has_begun: bool,
}

impl Replacement {
    /// `source` says what `file` is. The cluster's revision is raised to that of the file plus `bump`, or the default.
    pub(super) async fn run(
        &mut self,
        context: &mut Context<'_>,
        file: &Path,
        source: &str,
        bump: Option<i64>,
    ) -> Result<Exit, Failure> {
        let (tenant, import) = self.plan(file, bump).await?;
        self.inspector.progress().clear();

        // An exported tenant is resumed first. `--bump-revision` never lowers that bump, but can lift the clock's limit.
        let mut seen_elsewhere = None;
        if import.phase == Phase::Exported && import.method == Method::Restore {
            let found = self.waiter.wait(import.site.describe(false)).await?;
            seen_elsewhere =
                Some(found.revision.saturating_add(reclaim_bump(context, &found, bump)));
        }
        self.waiter
            .wait(check_risks(context, self.confirmation, &self.name, &import, source, bump))
            .await?;

        // What an interrupted import has left is worth neither a question nor a file.
        let mut version = tenant.version;
        if !tenant.importing {
            self.ask(context, &tenant, &import, source).await?;
            version = self.waiter.wait(import.hold()).await?;
        }

        let replaced = async {
            let mut saved = None;
            if !tenant.importing {
                let prepare = async {
                    self.waiter.wait(Box::pin(import.confirm_room())).await?;
                    self.save(context, &tenant).await
                };
                saved = import.while_held(&mut version, prepare).await?;
            }
            let mut version = version;
            if let Some(seen) = seen_elsewhere {
                version = self.waiter.wait(reclaim(&import.site, version, seen)).await?;
            }
            self.has_begun = true;
            Ok::<_, Failure>((saved, self.waiter.wait(Box::pin(import.run(version))).await?))
        };
        match replaced.await {
            Ok((saved, replaced)) => self.report(context, &import, replaced, source, saved),
            Err(failure) => {
                let is_released = import.release().await;
                self.has_begun &= !is_released;
                if self.has_begun {
                    context.err(format!(
                        "Tenant {} may have only some of its keys. If so, the tenant stays offline \
                         until you run this command again.",
                        self.name
                    ));
                }
                Err(failure)
            }
        }
    }

    async fn plan(&mut self, file: &Path, bump: Option<i64>) -> Result<(Tenant, Import), Failure> {
        let Self { inspector, waiter, name, folder, .. } = self;
        let cluster = inspector.cluster()?;
        let tenancy = waiter.wait(cluster.tenancy()).await?;
        let tenant = tenancy.local_tenant(name)?;
        if tenant.removed {
            let text =
                format!("tenant {name} is removed: run `drystone ctl tenant resume {name}` first");
            return Err(Failure::new(Exit::ERROR, text));
        }

        let contents = waiter
            .wait(Contents::read(file, folder.as_deref(), &tenant.prefix, inspector.progress()))
            .await?;
        let site = TenantSite::new(cluster, &tenancy, tenant, inspector.progress());
        let bump = bump.unwrap_or(limited_bump(contents.revision(), USUAL_BUMP, now_ms()));
        Ok((
            tenant.clone(),
            waiter.wait(Box::pin(Import::plan(site, &tenancy, contents, bump))).await?,
        ))
    }

    /// The number of the tenant's keys, and the view that has them.
    async fn count(&mut self, tenant: &Tenant) -> Result<(u64, View), Failure> {
        let prefix = tenant.prefix.as_bytes();
        let now = self.waiter.wait(self.inspector.now(prefix)).await?;
        require_current(&now)?;
        let count = self.waiter.wait(now.count(KeyRange::prefix(prefix))).await?;
        Ok((count.cast_unsigned(), now))
    }

    /// Asks only if the tenant has keys.
    async fn ask(
        &mut self,
        context: &mut Context<'_>,
        tenant: &Tenant,
        import: &Import,
        source: &str,
    ) -> Result<(), Failure> {
        let (count @ 1.., _) = self.count(tenant).await? else { return Ok(()) };
        let [old, new] = [count, import.contents.keys].map(keys);
        let rest = match import.method {
            Method::Restore => ", except keys attached to active leases",
            Method::Import if import.has_leases => {
                ", revoke any lease that loses a key, and delete the tenant's history"
            }
            Method::Import => ", and delete the tenant's history",
        };
        if import.lease_objects > 0 {
            context.err(format!(
                "Kubernetes Lease objects that stay as they are: {}.",
                import.lease_objects
            ));
        }
        if import.method == Method::Restore && import.is_nearly_full {
            context
                .err("The cluster is nearly full, so the restore may delete the tenant's history.");
        }

        let question =
            format!("Replace {old} of tenant {} with {new} from {source}{rest}?", self.name);
        self.waiter.wait(context.confirm(self.confirmation, &question)).await
    }

    /// Exports the keys of the held tenant, if it has any.
    async fn save(
        &mut self,
        context: &mut Context<'_>,
        tenant: &Tenant,
    ) -> Result<Option<PathBuf>, Failure> {
        let name = &tenant.name;
        let (1.., now) = self.count(tenant).await? else { return Ok(None) };
        let path = if let Some(given) = &self.save_to {
            PathBuf::from(given)
        } else {
            // An interrupted run may have saved the same revision.
            let stem = format!("{name}-before-{}", now.revision);
            let numbered = (2_u32..).map(|number| format!("{stem}-{number}.db"));
            let mut paths =
                std::iter::once(format!("{stem}.db")).chain(numbered).map(PathBuf::from);
            paths.find(|path| !path.exists()).expect("there are more names than files")
        };

        self.waiter.wait(tenancy::export(&now, name, &path, Purpose::Copy)).await?;
        context.err(format!(
            "Saved the current keys. To restore them, run:\n  {}",
            import_command(name, &path)
        ));
        Ok(Some(path))
    }

    fn report(
        &mut self,
        context: &mut Context<'_>,
        import: &Import,
        replaced: Replaced,
        source: &str,
        saved: Option<PathBuf>,
    ) -> Result<Exit, Failure> {
        let Replaced { keys: count, spared_keys, revoked_leases } = replaced;
        if spared_keys > 0 {
            context.err(format!(
                "Note: did not restore {} belonging to active leases or locks.",
                keys(spared_keys)
            ));
        } else if count < import.contents.keys {
            context.err(format!(
                "Note: skipped {} with expired or revoked leases.",
                keys(import.contents.keys - count)
            ));
        }
        if revoked_leases > 0 {
            context.err(format!(
                "Note: revoked {revoked_leases} of the tenant's leases, because their keys are \
                 not in the file."
            ));
        }
        if import.raises_by > 0 {
            context.err(RAISED);
        }

        let text =
            format!("Tenant {} now has {} from {source} and is active.\n", self.name, keys(count));
        let fields = vec![
            Field::new("tenant", &*self.name),
            Field::new("keys", count),
            Field::new("saved_to", saved.map(|path| path.display().to_string())),
            Field::new("revision_raised_by", import.raises_by),
        ];
        self.records.summary(context, "imported", fields, &text).map(|()| Exit::SUCCESS)
    }
}

pub(super) fn require_current(view: &View) -> Result<(), String> {
    const STALE: &str = "the read could not be confirmed by a quorum, so the data may be stale. \
                         Check the cluster's health and try again";
    if view.may_be_stale { Err(STALE.to_owned()) } else { Ok(()) }
}

/// Asks about a file that may be the wrong one, and about anything that could give a lock two holders.
async fn check_risks(
    context: &mut Context<'_>,
    flag: Confirmation,
    name: &str,
    import: &Import,
    source: &str,
    bump: Option<i64>,
) -> Result<(), Failure> {
    let raise = format!(
        "{source} would permanently raise the revision by {} for all tenants",
        import.raises_by
    );
    if import.raises_by > UNASKED_RAISE_MAX && bump.is_none() {
        let text = format!(
            "{raise}. To avoid this, use a separate cluster for this tenant. To proceed anyway, \
             set --bump-revision explicitly"
        );
        return Err(Failure::new(Exit::ERROR, text));
    }
    if import.raises_by > USUAL_RAISE_MAX {
        context.confirm(flag, &format!("{raise}. Continue?")).await?;
    }

    let mut risks = Vec::new();
    if let (false, Some(origin)) = (import.is_own, &import.contents.origin) {
        let exported = escape(origin.tenant.as_bytes());
        if origin.tenant != name {
            risks.push(format!(
                "{source} contains the data of tenant {exported}, and tenant {name} will be able \
                 to read it."
            ));
        } else if origin.cluster_id == import.cluster_id {
            risks.push(format!(
                "{source} contains the data of an earlier tenant named {name}. The \
                 current tenant {name} will be able to read it."
            ));
        }
        if !origin.is_fenced {
            risks.push(format!(
                "tenant {exported} was not stopped for this export. If it is still running, its \
                 later writes are missing from the export, and each of its locks can have two \
                 holders: one in the original tenant and one in the imported copy. To move a \
                 tenant, use `drystone ctl tenant move`."
            ));
        }
    }

    if import.method == Method::Restore && import.phase == Phase::Exported {
        risks.push(exported_warning(name));
    }
    accept_risks(context, flag, &risks).await
}
