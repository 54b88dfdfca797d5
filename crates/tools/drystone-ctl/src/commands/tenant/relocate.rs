//! `tenant move`.

use drystone_admin::revisions::is_bounded_by_clock;
use drystone_go::flags::items;
use drystone_inspect::tenancy::{TenantSite, check_move};
use drystone_inspect::{Inspector, now_ms};
use drystone_transfer::{Move, Moved, Plan};

use super::replacement::UNASKED_RAISE_MAX;
use super::{BEHIND_CLOCK, name, report};
use crate::commands::inspect::{Field, Sources, keys, open_with_settings};
use crate::commands::quota::warn_if_overcommitted;
use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure};
use crate::tree::MoveFlags;

const UNFINISHED: &str =
    "The move has not finished. Fix the error below, then run the same command again.";

pub(crate) async fn relocate(
    context: &mut Context<'_>,
    flags: &MoveFlags,
) -> Result<Exit, Failure> {
    let name = name(context)?;
    let to = items(&flags.to).join(",");
    if to.is_empty() {
        return Err(Failure::arguments(
            "--to is required: specify the endpoints of the target cluster",
        ));
    }

    let ((source, mut waiter, mut records), settings) =
        open_with_settings(context, Sources::default(), Limit::Transfer).await?;
    let progress = source.progress();
    let here = waiter.wait(source.cluster()?.tenancy()).await?;
    let tenant = here.tenant(&name)?;

    let of_target =
        |failure: Failure| Failure::new(failure.exit, format!("target {to}: {}", failure.message));
    let client = waiter.wait(context.target(&settings, flags)).await.map_err(of_target)?;
    let target = Inspector::of_cluster(client, None, progress.clone());
    let there = waiter.wait(target.cluster()?.tenancy()).await.map_err(of_target)?;

    let mut old = TenantSite::new(source.cluster()?, &here, tenant, progress);
    let new = TenantSite::new(target.cluster()?, &there, tenant, progress);
    let (plan, from, onto) = waiter.wait(Move { source: &old, target: &new }.plan()).await?;
    let action = match plan {
        Plan::Nothing => format!("Tenant {name} is already on {to}"),
        Plan::Open => format!("Finish moving tenant {name} to {to}"),
        Plan::Copy if from.revision - onto.revision > UNASKED_RAISE_MAX && !flags.force => {
            let text = format!(
                "the move would permanently raise the revision to {} for all tenants on {to}. To \
                 proceed anyway, pass --force",
                from.revision
            );
            return Err(Failure::new(Exit::ERROR, text));
        }
        Plan::Copy => {
            let sites = Move { source: &old, target: &new };
            waiter.wait(Box::pin(check_move(&sites, &from, &onto))).await?;
            progress.clear();
            format!(
                "Move tenant {name} with {} to {to}, and raise the target cluster's revision to \
                 at least {}",
                keys(from.keys),
                from.revision
            )
        }
    };
    if flags.dry_run {
        return report(context, &mut records, "plan", &name, &format!("Dry run: {action}."));
    }
    if plan == Plan::Copy {
        waiter.wait(context.confirm(flags.confirmation, &format!("{action}?"))).await?;
    }

    let highest = from.revision.max(onto.revision);
    old.id_tag = is_bounded_by_clock(highest, now_ms()).then_some(BEHIND_CLOCK);
    let moved = waiter.wait(Move { source: &old, target: &new }.run()).await;
    let Moved { keys: count, leases, held } = moved.inspect_err(|_| context.err(UNFINISHED))?;
    let text = format!(
        "Tenant {name} is now on {to} with {}. Point the tenant's clients to that cluster.\n\
         This cluster keeps a stale copy until you remove and purge the tenant here.\n",
        keys(count)
    );
    let fields = vec![
        Field::new("tenant", name),
        Field::new("keys", count),
        Field::new("leases", leases),
        Field::new("held_ms", held.and_then(|it| u64::try_from(it.as_millis()).ok())),
    ];
    records.summary(context, "moved", fields, &text)?;
    warn_if_overcommitted(context, target.cluster()?).await;
    Ok(Exit::SUCCESS)
}
