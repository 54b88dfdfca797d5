//! `quota set`, `quota list`, `quota remove`

use drystone_api::drystonepb::{Quota, QuotaUse, tenancy_change::Change};
use drystone_inspect::Cluster;

use super::inspect::{Field, open};
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::print::units;
use drystone_go::format_bytes;

pub(crate) async fn set(context: &mut Context<'_>, per_folder: bool) -> Result<Exit, Failure> {
    let [prefix, bytes] = context.args() else {
        return Err(Failure::arguments(
            "expected two arguments: a prefix and a size such as 200MiB",
        ));
    };
    let typed = String::from_utf8_lossy(bytes).into_owned();
    let bytes = size(&typed)?;
    let quota = Quota { prefix: prefix.clone().into(), bytes, per_folder };
    if per_folder && !prefix.ends_with(b"/") {
        return Err(Failure::arguments("with --per-folder, the prefix must end with a slash"));
    }
    let (inspector, mut waiter, mut records) = open(context).await?;
    let cluster = inspector.cluster()?;
    waiter.wait(cluster.change_tenancy(Change::SetQuota(quota.clone()))).await?;

    let prefix = records.key(&quota.prefix);
    let limited = if per_folder { "Each folder under" } else { "Prefix" };
    let text = format!("{limited} {prefix} has a quota of {}.\n", units::as_typed(&typed, bytes));
    let fields = vec![
        Field::new("prefix", prefix),
        Field::new("quota_bytes", bytes),
        Field::new("per_folder", per_folder),
    ];
    records.summary(context, "quota", fields, &text)?;
    warn_if_overcommitted(context, cluster).await;
    Ok(Exit::SUCCESS)
}

pub(crate) async fn remove(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [prefix] = context.args() else {
        return Err(Failure::arguments("expected one argument: a prefix"));
    };
    let prefix = prefix.clone();
    let (inspector, mut waiter, mut records) = open(context).await?;
    let change = Change::RemoveQuota(prefix.clone().into());
    waiter.wait(inspector.cluster()?.change_tenancy(change)).await?;
    let prefix = records.key(&prefix);
    let text = format!("Removed the quota for {prefix}.\n");
    records.summary(context, "removed", vec![Field::new("prefix", prefix)], &text)?;
    Ok(Exit::SUCCESS)
}

pub(crate) async fn list(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = super::exact_args(context, "quota list takes no arguments")?;
    let (inspector, mut waiter, mut records) = open(context).await?;
    let tenancy = waiter.wait(inspector.cluster()?.tenancy()).await?;
    if tenancy.0.quotas.is_empty() {
        context.err("No quotas are set.");
    }
    for quota in tenancy.0.quotas.iter().filter(|quota| quota.per_folder) {
        let prefix = records.key(&quota.prefix);
        let text =
            format!("Each folder under {prefix} has a quota of {}.\n", format_bytes(quota.bytes));
        let fields = vec![Field::new("prefix", prefix), Field::new("quota_bytes", quota.bytes)];
        records.summary(context, "per_folder", fields, &text)?;
    }
    for used in &tenancy.0.uses {
        let mut fields = use_fields(used);
        fields.push(Field::new("prefix", records.key(&used.prefix)));
        records.row(context, "quota", fields)?;
    }
    records.end_table(context)?;
    tenancy.overcommitted().into_iter().for_each(|text| context.err(format!("Warning: {text}")));
    Ok(Exit::SUCCESS)
}

pub(super) fn use_fields(used: &QuotaUse) -> Vec<Field> {
    vec![
        Field::bytes("live_bytes", used.live_bytes),
        Field::bytes("history_bytes", used.used_bytes.saturating_sub(used.live_bytes)),
        Field::bytes("quota_bytes", used.quota_bytes),
    ]
}

pub(super) fn size(text: &str) -> Result<u64, Failure> {
    let bytes = drystone_go::read::size(text).ok().filter(|bytes| *bytes > 0);
    bytes.ok_or_else(|| {
        Failure::arguments(format!("{text:?} is not a valid quota: use a size such as 200MiB"))
    })
}

/// The change has succeeded, whatever this call does.
pub(super) async fn warn_if_overcommitted(context: &mut Context<'_>, cluster: &Cluster) {
    if let Some(text) = cluster.tenancy().await.ok().and_then(|all| all.overcommitted()) {
        context.err(format!("Warning: {text}"));
    }
}
