//! `cluster rollback` and `cluster drop`.

use super::Task;
use super::admin::Admin;
use super::objections::{Caller, exposure};
use super::{access, tenants};
use crate::commands::exact_args;
use crate::commands::inspect::keys;
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::{Approval, RollbackFlags, SwitchFlags};
use drystone_admin::restore::plan::{Earlier, Plan, plan};
use drystone_admin::restore::tenants::Fate;
use drystone_admin::restore::{
    Target as _, bytes_to_copy, check_rollback, check_way_back, prepare_rollback, step, switch,
    unfinished_rollback,
};
use drystone_admin::revisions::staging_revision;
use drystone_admin::survey::{label, problem};
use drystone_api::adminpb::restore_step::Action;
use drystone_api::adminpb::{
    ClusterSurvey, Empty, Kept, Restores, RestoresDescription, Staged, Switch, Switched,
};
use drystone_go::format_bytes;
use drystone_inspect::{format_time, now_ms};
use drystone_machine::tenancy::{Tenancy as _, Tenant};
use serde_json::json;

/// A switch copies this much in about two seconds.
const LONG_PAUSE_BYTES: u64 = 128 << 20;

const EFFECT_ON_CLIENTS: &str = "Watches and pending lock requests will fail with a compaction error. Active leases keep \
     their keys, so locks keep their holders.";

/// The end of the plan of a restore or a rollback, which writes `written_bytes` before its switch.
pub(super) fn effects(plan: &Plan, survey: &ClusterSurvey, written_bytes: u64) -> Vec<String> {
    let mut lines = vec![EFFECT_ON_CLIENTS.to_owned()];
    if plan.lease_objects > 0 {
        lines.push(format!(
            "Kubernetes Lease objects that stay as they are: {}.",
            plan.lease_objects
        ));
    }
    lines.push(match check_way_back(survey, plan, written_bytes) {
        Ok(()) => "The current state is kept, so you can roll back to it.".to_owned(),
        Err(reason) => format!(
            "Warning: the current state is kept, but a rollback may be refused until there is more \
             space: {reason}."
        ),
    });

    let copied_bytes = plan.cost.copied_bytes;
    if copied_bytes > LONG_PAUSE_BYTES {
        lines.push(format!(
            "Warning: clients will wait for about {} seconds while the members copy up to {}. \
             Clients with short leases may give them up.",
            2 * copied_bytes / LONG_PAUSE_BYTES,
            format_bytes(copied_bytes)
        ));
    }

    let absent = survey.members.iter().filter_map(|it| Some((label(it), problem(it)?)));
    lines.extend(absent.map(|(member, problem)| {
        format!(
            "{member} is {problem}. It will catch up later, and will need as much disk space as \
             the other members."
        )
    }));
    lines
}

/// Copying the keys takes minutes. A password that is revoked meanwhile must not return unannounced, and neither must
/// clients wait for long.
pub(super) fn require_same_plan(approved: &Plan, now: &Plan) -> Result<(), String> {
    let changes = |plan: &Plan| (access::restored(plan), tenants::lines(plan));
    if !approved.keeps_users && changes(approved) != changes(now) {
        return Err("the users, roles or tenants have changed since the plan was shown".to_owned());
    }

    let is_long = |plan: &Plan| plan.cost.copied_bytes > LONG_PAUSE_BYTES;
    if is_long(now) && !is_long(approved) {
        return Err(format!(
            "the cluster has changed since the plan was shown, and clients would now wait while \
             the members copy up to {}",
            format_bytes(now.cost.copied_bytes)
        ));
    }
    Ok(())
}

pub(super) fn describe_kept(kept: &Kept) -> String {
    format!(
        "{} ({}, {}, replaced at {})",
        kept.revision,
        keys(kept.keys),
        format_bytes(kept.bytes),
        format_time(kept.replaced_at_ms)
    )
}

pub(super) fn describe_staged(staged: &Staged) -> String {
    let source = staged.source.clone().unwrap_or_default();
    let name = drystone_common::text::escape(source.name.as_bytes());
    format!(
        "{name} ({} of {} staged)",
        staged.items.saturating_sub(source.records),
        keys(source.keys)
    )
}

fn find_kept<'a>(state: &'a Restores, name: &str) -> Result<&'a Kept, String> {
    state.kept.iter().find(|kept| kept.revision.to_string() == name).ok_or_else(|| {
        match &state.kept[..] {
            [] => "the cluster has no previous state: either it was never restored with `cluster \
                   restore`, or the previous state was dropped"
                .to_owned(),
            all => format!(
                "the cluster has no previous state {name}. Choose one of: {}",
                Vec::from_iter(all.iter().map(describe_kept)).join("; ")
            ),
        }
    })
}

/// Whether `name` is the state that the last restore or rollback kept, and is already gone. Any other
/// unknown number may be a typo, or belong to another cluster.
fn was_dropped(state: &Restores, name: &str) -> bool {
    state.last.as_ref().is_some_and(|last| last.kept_revision.to_string() == name)
        && find_kept(state, name).is_err()
}

/// Prints the result of a restore or a rollback. From then on, the same restore counts as a new one.
/// For the result of an earlier run, `since` shows whether its previous state has been dropped, and `fates` is empty.
pub(super) async fn conclude(
    task: &mut Task<'_, '_>,
    flags: SwitchFlags,
    admin: &Admin,
    verb: &str,
    done: &Switched,
    since: Option<&Restores>,
    fates: &[(Tenant, Fate)],
) -> Result<Exit, Failure> {
    let Switched { revision, kept_revision: kept, leased_keys, .. } = done;
    let mut text = format!(
        "{verb} at revision {revision}, with {}. Kept {} attached to active leases.",
        keys(done.keys),
        keys(*leased_keys)
    );
    if done.omitted_keys > 0 {
        // A rollback has used up its state, so the flag would come too late.
        let hint = if done.source.is_some() { " (see --include-owned)" } else { "" };
        let count = keys(done.omitted_keys);
        text += &format!(" Left out {count} that active leases no longer had{hint}.");
    }
    if !since.is_some_and(|state| was_dropped(state, &kept.to_string())) {
        // Without the flag, only the accounts of an empty cluster are replaced, and nobody needs those back.
        let flag = match (done.restored_users, flags.restore_users) {
            (true, true) => " --restore-users",
            (true, false) => " --keep-users",
            (false, _) => "",
        };
        text += &format!("\nTo undo this, run `drystone ctl cluster rollback {kept}{flag}`");

        // No rollback removes a tenant.
        for (tenant, fate) in fates.iter().filter(|_| flag == " --restore-users") {
            if *fate == Fate::Returns && !tenant.state.is_removed() {
                text += &format!(" and `drystone ctl tenant remove {}`", tenant.name);
            }
        }
        text += &format!(
            ".\nTo free the disk space used by the previous state, run `drystone ctl cluster drop \
             {kept}`."
        );
    }
    let exit = task.finish(&text, &json!({"revision": revision, "keys": done.keys, "leased_keys": leased_keys, "omitted_keys": done.omitted_keys, "previous_state": kept, "restored_users": done.restored_users}))?;

    // If this fails, the next run finds out whether keys have been written since.
    if !task.approval.dry_run && !done.is_acknowledged {
        let _ = task.wait(step(admin, done.id, Action::Acknowledge(Empty {}))).await;
    }
    Ok(exit)
}

pub(crate) async fn rollback(
    context: &mut Context<'_>,
    flags: &RollbackFlags,
) -> Result<Exit, Failure> {
    let usage = "expected at most one argument: a state number from `cluster status`";
    let given = (!context.args().is_empty()).then(|| exact_args(context, usage)).transpose()?;
    let mut task = Task::new(context, flags.approval)?;
    let keeps_users = super::keeps_users(flags.switch)?;
    let includes_owned = flags.switch.include_owned;
    let admin = task.connect_for_change().await?;
    let cluster = task.wait(admin.describe()).await?;
    let state = cluster.restores.clone().unwrap_or_default();

    // A second run must not undo the first.
    let last = state.last.clone().unwrap_or_default();
    let is_repeated = last.source.is_none()
        && given.as_ref().is_none_or(|[name]| *name == last.rolled_back_to.to_string());
    if state.last.is_some() && is_repeated {
        if last.omitted_keys > 0 && includes_owned {
            return Err(format!(
                "nothing was changed: this rollback has already been done without --include-owned, \
                 and its state is gone. The {} that it left out must be written again by their \
                 clients, or restored from a backup",
                keys(last.omitted_keys)
            )
            .into());
        }
        if keeps_users == Some(false) && !last.restored_users {
            let reason = "nothing was changed: this rollback has already been done, and its state \
                 is gone. To get the earlier users back, restore a backup with --restore-users";
            return Err(reason.to_owned().into());
        }
        if cluster.revision > last.revision {
            task.context.err(
                "Nothing was changed: this rollback has already been done, and the writes made \
                 since then are kept.",
            );
        }
        for earlier in state.kept.iter().filter(|it| it.revision != last.kept_revision) {
            task.context.err(format!(
                "To return to state {}, run `drystone ctl cluster rollback {}`.",
                describe_kept(earlier),
                earlier.revision
            ));
        }
        return conclude(
            &mut task,
            flags.switch,
            &admin,
            "Already rolled back",
            &last,
            Some(&state),
            &[],
        )
        .await;
    }

    let [name] = given.unwrap_or_else(|| [last.kept_revision.to_string()]);
    let kept = find_kept(&state, &name)?;
    let survey = task.wait(admin.survey()).await?;
    let described = task.wait(admin.describe_for_plan(kept.revision, None)).await?;
    let approved = check(kept, &described, &survey, keeps_users)?;

    let has_leases = described.outline.as_ref().is_some_and(|it| it.has_leases);
    let mut plan = describe_rollback(kept, &approved, &survey, has_leases && !includes_owned);
    let caller = Caller::new(&admin.client.config().credentials, &cluster);
    let lockout = caller.lockout(&approved, "the previous state");
    let is_acknowledged = lockout.is_some();
    for objection in [exposure(&approved, "the previous state"), lockout] {
        task.require_force(&mut plan, objection, flags.force)?;
    }
    if !task.approve(&plan).await? {
        return Ok(Exit::SUCCESS);
    }

    let resumed = unfinished_rollback(&state).filter(|it| it.kept_revision == kept.revision);
    let id = resumed.map_or_else(|| rand::random_range(2..u64::MAX), |it| it.id);
    let ahead = staging_revision(described.revision, now_ms());
    task.wait(prepare_rollback(&admin, id, kept.revision, u32::MAX, ahead)).await?;

    // Copying takes minutes, in which disks fill and tenants change.
    let described = task.wait(admin.describe_for_plan(kept.revision, None)).await?;
    let survey = task.wait(admin.survey()).await?;
    let now = check(kept, &described, &survey, Some(approved.keeps_users));
    now.and_then(|now| require_same_plan(&approved, &now)).map_err(|reason| {
        format!(
            "{reason}. Run the command again to continue, or free the copy with \
             `drystone ctl cluster drop staged`"
        )
    })?;

    let request = Switch {
        kept_revision: kept.revision,
        min_revision: 0,
        keeps_users: approved.keeps_users,
        restores_users: !approved.keeps_users,
        time_ms: now_ms(),
        includes_owned,
        is_acknowledged,
    };
    let done = task.wait(switch(&admin, id, request)).await?;
    conclude(&mut task, flags.switch, &admin, "Rolled back", &done, None, &approved.tenants).await
}

fn describe_rollback(
    kept: &Kept,
    plan: &Plan,
    survey: &ClusterSurvey,
    loses_released_keys: bool,
) -> Vec<String> {
    let mut lines = vec![format!("Roll the cluster back to state {}.", describe_kept(kept))];
    lines.extend(access::lines(plan, |_| true));
    lines.extend(tenants::lines(plan));

    let left_out = plan.tenants.iter().filter(|(tenant, fate)| match fate {
        Fate::LeftOut { .. } => true,
        Fate::Untouched => plan.source.tenant(&tenant.name).is_some_and(|it| tenant.is_same(it)),
        _ => false,
    });
    lines.extend(access::list(
        "Warning: the rollback uses up that state, and with it the keys that these tenants had there",
        left_out.map(|(tenant, _)| &tenant.name),
    ));
    if loses_released_keys {
        lines.push(
            "Keys that active leases had in that state, but no longer have, will be lost for good \
             unless you pass --include-owned now."
                .to_owned(),
        );
    }

    lines.extend(effects(plan, survey, bytes_to_copy(survey, kept)));
    lines
}

fn check(
    kept: &Kept,
    cluster: &RestoresDescription,
    survey: &ClusterSurvey,
    keeps_users: Option<bool>,
) -> Result<Plan, String> {
    plan(cluster, &Earlier::standby(cluster, kept), keeps_users)
        .map_err(|refusal| refusal.to_string())
        .and_then(|plan| check_rollback(survey, kept, plan.cost).map(|()| plan))
        .map_err(|reason| format!("cannot roll back: {reason}"))
}

pub(crate) async fn drop_state(
    context: &mut Context<'_>,
    approval: Approval,
) -> Result<Exit, Failure> {
    let [name] = exact_args(
        context,
        "expected one argument: the number of a previous state (see `cluster status`), `staged` \
         (for an unfinished restore), or `all`",
    )?;
    let mut task = Task::new(context, approval)?;
    let admin = task.connect_for_change().await?;
    let state = task.wait(admin.describe()).await?.restores.unwrap_or_default();

    let (staged, kept) = match name.as_str() {
        "all" => (state.staged.as_ref(), &state.kept[..]),
        "staged" => (state.staged.as_ref(), &[][..]),
        name if was_dropped(&state, name) => (None, &[][..]),
        name => (None, std::slice::from_ref(find_kept(&state, name)?)),
    };

    let (mut plan, mut steps) = (Vec::new(), Vec::new());
    if let Some(staged) = staged {
        plan.push(format!("Cancel the unfinished restore of {}.", describe_staged(staged)));
        steps.push((staged.id, Action::Cancel(Empty {})));
    }
    if let Some(copy) = unfinished_rollback(&state).filter(|_| name == "staged") {
        plan.push(format!("Cancel the unfinished rollback to state {}.", copy.kept_revision));
        steps.push((copy.id, Action::Cancel(Empty {})));
    }
    for kept in kept {
        plan.push(format!("Permanently delete the previous state {}.", describe_kept(kept)));
        steps.push((0, Action::Drop(kept.revision)));
    }

    let result = json!({"dropped": steps.len()});
    if steps.is_empty() {
        return task.finish("There is nothing to drop.", &result);
    }
    if !task.approve(&plan).await? {
        return Ok(Exit::SUCCESS);
    }

    for (id, action) in steps {
        task.wait(step(&admin, id, action)).await?;
    }
    task.finish("Dropped. The members free the disk space in the background.", &result)
}
