//! `tenant add`, `list`, `update`, `freeze`, `remove` and `purge`.

mod relocate;
mod replacement;
mod resume;
mod transfer;

pub(crate) use relocate::relocate;
pub(crate) use resume::resume;
pub(crate) use transfer::{export, import, restore};

use drystone_api::drystonepb::{Tenant, TenantName, TenantSettings, tenancy_change::Change};
use drystone_api::transferpb::Phase;
use drystone_go::format_bytes;

use super::exact_args;
use super::inspect::{Field, Records, open};
use super::quota::{size, use_fields, warn_if_overcommitted};
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::print::units;
use crate::tree::{Confirmation, Limits, QuotaFlag, TenantAddFlags};

const RAISED: &str = "Note: the cluster's revision was raised. Take new snapshots and exports of \
                      this cluster, because restoring or importing an older one now requires a \
                      larger --bump-revision.";

/// The default of `tenant import`, and what the manual passes to etcdutl.
const USUAL_BUMP: i64 = 1_000_000_000;
/// The upper half of the ID of an export or a move whose copy stays behind the clock. Others may have got a whole bump.
const BEHIND_CLOCK: u64 = 0x5d1a_86c0;

/// The value of `--bump-revision`, unless that is only its default.
fn given_bump(context: &Context<'_>, value: u64) -> Option<i64> {
    context.line.has("bump-revision").then(|| i64::try_from(value).unwrap_or(i64::MAX))
}

fn name(context: &Context<'_>) -> Result<String, Failure> {
    exact_args(context, "expected one argument: a tenant name").map(|[name]| name)
}

/// The limits in the flags. Those that are not given are 0.
fn settings(quota: &QuotaFlag, limits: &Limits, tenant: Tenant) -> Result<TenantSettings, Failure> {
    let limit = |flag: &str, given: &Option<String>| match given.as_deref().map(str::parse) {
        None => Ok(0),
        Some(Ok(limit @ 1..)) => Ok(limit),
        Some(_) => Err(Failure::arguments(format!("--{flag} must be from 1 to {}", u32::MAX))),
    };
    let read_rate = |text| {
        let rate = size(text).ok().and_then(|rate| u32::try_from(rate).ok());
        rate.filter(|rate| (1_000_000..=4_000_000_000).contains(rate))
            .ok_or_else(|| Failure::arguments("--max-read-rate must be a size from 1MB to 4GB"))
    };
    let tenant = Tenant {
        max_leases: limit("max-leases", &limits.max_leases)?,
        max_watches: limit("max-watches", &limits.max_watches)?,
        max_write_rate: limit("max-write-rate", &limits.max_write_rate)?,
        max_read_rate: limits.max_read_rate.as_deref().map_or(Ok(0), read_rate)?,
        ..tenant
    };
    Ok(TenantSettings {
        tenant: Some(tenant),
        quota_bytes: quota.quota.as_deref().map_or(Ok(0), size)?,
    })
}

/// The limits that `settings` changes, with sizes in the units of the command line.
fn changed_limits(quota: &QuotaFlag, limits: &Limits, settings: &TenantSettings) -> String {
    let tenant = settings.tenant.clone().unwrap_or_default();
    let read_rate = |typed| units::as_typed(typed, u64::from(tenant.max_read_rate));
    let changes = [
        quota
            .quota
            .as_deref()
            .map(|typed| format!("quota {}", units::as_typed(typed, settings.quota_bytes))),
        limits.max_leases.as_ref().map(|_| format!("lease limit {}", tenant.max_leases)),
        limits.max_watches.as_ref().map(|_| format!("watcher limit {}", tenant.max_watches)),
        limits
            .max_write_rate
            .as_ref()
            .map(|_| format!("write rate limit {}/s", tenant.max_write_rate)),
        limits
            .max_read_rate
            .as_deref()
            .map(|typed| format!("read rate limit {}/s", read_rate(typed))),
    ];
    Vec::from_iter(changes.into_iter().flatten()).join(", ")
}

/// Prints what a command has done to a tenant.
fn report(
    context: &mut Context<'_>,
    records: &mut Records,
    kind: &str,
    name: &str,
    text: &str,
) -> Result<Exit, Failure> {
    let fields = vec![Field::new("tenant", name)];
    records.summary(context, kind, fields, &format!("{text}\n")).map(|()| Exit::SUCCESS)
}

pub(crate) async fn add(
    context: &mut Context<'_>,
    flags: &TenantAddFlags,
) -> Result<Exit, Failure> {
    let name = name(context)?;
    let prefix = flags.prefix.clone().unwrap_or_else(|| format!("/tenants/{name}/"));
    let tenant = Tenant { name: name.clone(), prefix: prefix.clone(), ..Tenant::default() };
    let settings = settings(&flags.quota, &flags.limits, tenant)?;
    let Some(typed) = &flags.quota.quota else {
        return Err(Failure::arguments("--quota is required: specify a size such as 200MiB"));
    };
    let quota = units::as_typed(typed, settings.quota_bytes);
    let (inspector, mut waiter, mut records) = open(context).await?;
    waiter.wait(inspector.cluster()?.change_tenancy(Change::AddTenant(settings))).await?;
    let text = format!(
        "Added tenant {name} with prefix {} and a quota of {quota}.\n\
         The tenant can log in with a client certificate whose common name is {name}. To use a \
         password instead, run `drystone ctl user passwd {name}`.",
        records.key(prefix.as_bytes())
    );
    let exit = report(context, &mut records, "added", &name, &text)?;
    warn_if_overcommitted(context, inspector.cluster()?).await;
    Ok(exit)
}

pub(crate) async fn update(
    context: &mut Context<'_>,
    quota: &QuotaFlag,
    limits: &Limits,
) -> Result<Exit, Failure> {
    let name = name(context)?;
    let settings = settings(quota, limits, Tenant { name: name.clone(), ..Tenant::default() })?;
    let changes = changed_limits(quota, limits, &settings);
    if changes.is_empty() {
        return Err(Failure::arguments(
            "nothing to update: specify at least one of --quota, --max-leases, --max-watches, \
             --max-write-rate, --max-read-rate",
        ));
    }

    let text = format!("Updated tenant {name}: {changes}.");
    let (inspector, mut waiter, mut records) = open(context).await?;
    waiter.wait(inspector.cluster()?.change_tenancy(Change::UpdateTenant(settings))).await?;
    let exit = report(context, &mut records, "updated", &name, &text)?;
    warn_if_overcommitted(context, inspector.cluster()?).await;
    Ok(exit)
}

pub(crate) async fn list(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "tenant list takes no arguments")?;
    let (inspector, mut waiter, mut records) = open(context).await?;
    let tenancy = waiter.wait(inspector.cluster()?.tenancy()).await?;
    if tenancy.0.tenants.is_empty() {
        context.err("The cluster has no tenants.");
    }
    for tenant in &tenancy.0.tenants {
        let mut fields =
            vec![Field::new("tenant", &*tenant.name), Field::new("state", tenancy.status(tenant))];
        fields.extend(use_fields(&tenancy.use_of(tenant.prefix.as_bytes())));
        fields.extend([
            Field::without_column("max_leases", tenant.max_leases),
            Field::without_column("max_watches", tenant.max_watches),
            Field::without_column("max_write_rate", tenant.max_write_rate),
            Field::without_column("max_read_rate", tenant.max_read_rate),
            Field::new("prefix", records.key(tenant.prefix.as_bytes())),
        ]);
        records.row(context, "tenant", fields)?;
    }
    records.end_table(context).map(|()| Exit::SUCCESS)
}

pub(crate) async fn freeze(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let name = name(context)?;
    let (inspector, mut waiter, mut records) = open(context).await?;
    let change = Change::FreezeTenant(TenantName { name: name.clone() });
    waiter.wait(inspector.cluster()?.change_tenancy(change)).await?;
    let text = format!(
        "Tenant {name} is frozen and cannot write. To allow writes again, run `drystone ctl \
         tenant resume {name}`."
    );
    report(context, &mut records, "frozen", &name, &text)
}

pub(crate) async fn remove(context: &mut Context<'_>, flag: Confirmation) -> Result<Exit, Failure> {
    let name = name(context)?;
    let (inspector, mut waiter, mut records) = open(context).await?;
    let cluster = inspector.cluster()?;
    let tenancy = waiter.wait(cluster.tenancy()).await?;
    let live = format_bytes(tenancy.use_of(tenancy.tenant(&name)?.prefix.as_bytes()).live_bytes);
    let question = format!("Block all requests from tenant {name}, which has {live} of live data?");
    waiter.wait(context.confirm(flag, &question)).await?;
    waiter
        .wait(cluster.change_tenancy(Change::RemoveTenant(TenantName { name: name.clone() })))
        .await?;
    let text = format!(
        "Removed tenant {name}, but kept its data.\n\
         To undo this, run `drystone ctl tenant resume {name}`. To delete the data, run \
         `drystone ctl tenant purge {name}`."
    );
    report(context, &mut records, "removed", &name, &text)
}

pub(crate) async fn purge(
    context: &mut Context<'_>,
    is_forced: bool,
    flag: Confirmation,
) -> Result<Exit, Failure> {
    let name = name(context)?;
    let (inspector, mut waiter, mut records) = open(context).await?;
    let cluster = inspector.cluster()?;
    let tenancy = waiter.wait(cluster.tenancy()).await?;
    let tenant = tenancy.tenant(&name)?;
    if !tenant.removed {
        let text = format!(
            "tenant {name} must be removed before it can be purged: run `drystone ctl tenant \
             remove {name}` first"
        );
        return Err(Failure::new(Exit::ERROR, text));
    }

    let phase = waiter.wait(cluster.describe_tenant(&name, false)).await?.phase();
    if phase == Phase::Ready && !is_forced {
        let text = format!(
            "this may be the only up-to-date copy of tenant {name}: a move to this cluster has not \
             finished, and the source cluster may already have stopped serving the tenant. Resume \
             the tenant here and run the move again. If `drystone ctl tenant list` on the source \
             does not show the tenant as `moved`, you can purge this copy with --force"
        );
        return Err(Failure::new(Exit::ERROR, text));
    }

    let live = format_bytes(tenancy.use_of(tenant.prefix.as_bytes()).live_bytes);
    let question = format!(
        "This DELETES tenant {name} and its {live} of live data. Type the tenant's name to \
         continue:"
    );
    waiter.wait(context.confirm_by_typing(flag, &question, &name)).await?;
    waiter.wait(cluster.purge_tenant(&name, inspector.progress())).await?;
    report(context, &mut records, "purged", &name, &format!("Deleted tenant {name}."))
}
