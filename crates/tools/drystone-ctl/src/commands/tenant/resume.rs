//! `tenant resume`.

use drystone_admin::revisions::limited_bump;
use drystone_api::drystonepb::{TenantName, tenancy_change::Change};
use drystone_api::transferpb::{Description, Phase, step::Action};
use drystone_inspect::tenancy::TenantSite;
use drystone_transfer::{Site as _, Transfer, tenant_of};

use super::{BEHIND_CLOCK, RAISED, USUAL_BUMP, given_bump, name, report};
use crate::commands::inspect::open;
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::{Confirmation, ResumeFlags};

pub(crate) async fn resume(
    context: &mut Context<'_>,
    flags: &ResumeFlags,
) -> Result<Exit, Failure> {
    let name = name(context)?;
    let (inspector, mut waiter, mut records) = open(context).await?;
    let cluster = inspector.cluster()?;
    let resume = || cluster.change_tenancy(Change::ResumeTenant(TenantName { name: name.clone() }));

    // The cluster gives the error for an unknown name.
    let tenancy = waiter.wait(cluster.tenancy()).await?;
    if let Ok(tenant) = tenancy.tenant(&name) {
        if tenant.removed && tenancy.local_tenant(&name).is_err() {
            waiter.wait(resume()).await?;
            if !flags.force {
                let text = format!(
                    "Tenant {name} is no longer marked as removed, but it is served by another \
                     cluster."
                );
                return report(context, &mut records, "resumed", &name, &text);
            }
        }
        let site = TenantSite::new(cluster, &tenancy, tenant, inspector.progress());
        waiter.wait(take_over(context, flags, &site)).await?;
    }

    waiter.wait(resume()).await?;
    if waiter.wait(cluster.tenancy()).await?.tenant(&name)?.importing {
        let text = format!(
            "tenant {name} remains offline, because an interrupted import or purge left only some \
             of its keys. To bring the tenant back, import or restore it. To delete the tenant, \
             remove and purge it again"
        );
        return Err(Failure::new(Exit::ERROR, text));
    }
    report(context, &mut records, "resumed", &name, &format!("Tenant {name} is active."))
}

/// Makes this cluster responsible for a tenant that another one may be serving.
async fn take_over(
    context: &mut Context<'_>,
    flags: &ResumeFlags,
    site: &TenantSite,
) -> Result<(), Failure> {
    let name = site.name();
    let found = site.describe(false).await?;
    let version = tenant_of(&found).map_or(0, |it| it.version);
    let given = given_bump(context, flags.bump_revision);
    let is_forced = flags.force;
    let refuse =
        |why| Err(Failure::new(Exit::ERROR, format!("cannot resume tenant {name}: {why}")));

    match found.phase() {
        Phase::Done | Phase::Held | Phase::Restoring | Phase::Importing => return Ok(()),
        Phase::Exported if given == Some(0) => return Ok(()),
        Phase::Arriving => {
            return refuse(
                "an unfinished move has copied only part of the tenant's data. Run the move again, \
                 or remove and purge this copy",
            );
        }
        Phase::Moved if !is_forced => {
            return refuse(
                "it has moved to another cluster, and this copy is stale. Move the tenant back \
                 with `drystone ctl tenant move`, or use --force if the other cluster is lost",
            );
        }
        Phase::Ready if !is_forced => {
            return refuse(
                "its move has not finished. Run the move again, or use --force if the source \
                 cluster has lost the tenant",
            );
        }
        Phase::Exported | Phase::Moved | Phase::Ready => {}
    }

    let bump = given.unwrap_or_else(|| reclaim_bump(context, &found, None));
    if found.phase() == Phase::Exported {
        accept_risks(context, flags.confirmation, &[exported_warning(name)]).await?;
    } else {
        let question = format!(
            "Any writes that {name} made on the other cluster after this copy was taken will be \
             lost, and that cluster must never serve this tenant again. Continue?"
        );
        context.confirm(flags.confirmation, &question).await?;
    }

    reclaim(site, version, found.revision.saturating_add(bump)).await?;
    context.err(RAISED);
    Ok(())
}

/// Prints the risks, if there are any, and fails unless the operator accepts them.
pub(super) async fn accept_risks(
    context: &mut Context<'_>,
    flag: Confirmation,
    risks: &[String],
) -> Result<(), Failure> {
    if risks.is_empty() {
        return Ok(());
    }

    for risk in risks {
        context.err(format!("Warning: {risk}"));
    }
    context.confirm(flag, "Continue?").await
}

pub(super) fn exported_warning(name: &str) -> String {
    format!(
        "tenant {name} was frozen and exported. If the exported copy is running on another \
         cluster, stop it there and restart the tenant's clients. Writes made on the other \
         cluster are not copied back."
    )
}

/// Twice the bump of an import, which the tenant's clients may have seen elsewhere. It stops at the clock if the copy
/// did, because a revision ahead of the clock would fall in a restore after a total loss.
pub(super) fn reclaim_bump(
    context: &mut Context<'_>,
    found: &Description,
    given: Option<i64>,
) -> i64 {
    let whole = 2 * USUAL_BUMP;
    if found.transfer_id >> 32 != BEHIND_CLOCK || given >= Some(whole) {
        return whole;
    }

    let bump = limited_bump(found.revision, whole, drystone_inspect::now_ms());
    if bump < whole {
        context.err(format!(
            "Warning: this cluster was recently recovered or restored, so the default bump is only \
             {bump}. If the tenant's clients have seen higher revisions elsewhere, restart them. \
             `tenant resume --bump-revision` overrides this, but only until the tenant is active."
        ));
    }
    bump
}

/// Takes back a tenant with this version, above the revisions that its clients have `seen` elsewhere. Returns its new version.
pub(super) async fn reclaim(site: &TenantSite, version: u64, seen: i64) -> Result<u64, Failure> {
    let transfer = Transfer::new(site);
    transfer.step_from(version, Action::Reclaim(seen)).await?;
    Ok(tenant_of(&transfer.describe(false).await?).map_or(0, |it| it.version))
}
