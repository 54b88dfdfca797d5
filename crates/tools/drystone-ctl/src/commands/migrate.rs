//! `migrate …`: replaces etcd by Drystone while it runs, and goes back (`docs/migration.md`).

mod advice;
mod state;
mod survey;

use std::time::Duration;

use drystone_api::drystonepb::migration_client::MigrationClient;
use drystone_api::drystonepb::tenancy_client::TenancyClient;
use drystone_api::drystonepb::{FinishRequest, MigrationStatus, ReopenRequest};
use serde_json::json;

use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::print::Format;
use survey::{Member, Survey};

const TITLES: [&str; 7] = ["ID", "NAME", "KIND", "VERSION", "ROLE", "LAG", "LAST EQUAL HASH"];
/// Pause before a member is asked again whether it has applied a change.
const POLL: Duration = Duration::from_millis(50);

pub(crate) async fn check(context: &mut Context<'_>, always_hashes: bool) -> Result<Exit, Failure> {
    let survey = Survey::take(context).await?;
    let mut obstacles = advice::obstacles(&survey);
    obstacles.extend(survey.v2_apis().await);
    let mut notes = advice::notes(&survey);
    if survey.is_large() && !always_hashes {
        notes.push(
            "hashes were not compared, because etcd blocks writes while it hashes a database of \
             this size. To compare them anyway, pass --hash and a long --command-timeout"
                .to_owned(),
        );
    } else {
        obstacles.extend(survey.unequal_keys(context).await);
    }
    notes.extend(advice::preparations(&survey));
    if survey.format == Format::Json {
        context.out(format!("{}\n", json!({"obstacles": obstacles, "notes": notes})))?;
    } else {
        let verdict = if obstacles.is_empty() { "No obstacle found.\n" } else { "" };
        context.out(lines(&obstacles, &notes) + verdict)?;
    }
    Ok(if obstacles.is_empty() { Exit::SUCCESS } else { Exit::ERROR })
}

fn lines(obstacles: &[String], notes: &[String]) -> String {
    let obstacles = obstacles.iter().map(|text| format!("Obstacle: {text}\n"));
    obstacles.chain(notes.iter().map(|text| format!("Note: {text}\n"))).collect()
}

pub(crate) async fn status(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let survey = Survey::take(context).await?;
    let obstacles = advice::obstacles(&survey);
    let notes = advice::notes(&survey);
    let next = advice::next_step(&survey, !obstacles.is_empty());
    if survey.format == Format::Json {
        let member = |member: &Member| {
            let equal = survey.last_equal(member);
            json!({
                "id": member.id(), "name": member.listed.name, "kind": member.kind(),
                "version": member.version(), "role": member.role(), "lag": survey.lag(member),
                "equal_revision": equal.map(|it| it.equal_revision),
                "equal_seconds_ago": equal.map(|it| it.equal_seconds_ago),
            })
        };
        let members: Vec<_> = survey.members.iter().map(member).collect();
        let all = json!({
            "open_to_etcd": survey.is_open(), "members": members, "obstacles": obstacles,
            "notes": notes, "next_step": next,
        });
        return context.out(format!("{all}\n")).map(|()| Exit::SUCCESS);
    }
    let row = |member: &Member| {
        let equal = survey.last_equal(member).map(|equal| {
            format!("revision {}, {}s ago", equal.equal_revision, equal.equal_seconds_ago)
        });
        let lag = survey.lag(member).map(|entries| entries.to_string());
        let name = drystone_common::text::escape(member.listed.name.as_bytes());
        let texts = [member.kind(), member.version(), member.role()].map(str::to_owned);
        [&[member.id(), name], &texts[..], &[lag, equal].map(Option::unwrap_or_default)].concat()
    };
    let rows: Vec<_> = survey.members.iter().map(row).collect();
    context.out(crate::format::table(&TITLES.map(str::to_owned), &rows))?;
    let state = survey.drystones().next().map(|(_, status)| state(status)).unwrap_or_default();
    context.out(format!("{state}{}Next step: {next}\n", lines(&obstacles, &notes)))?;
    Ok(Exit::SUCCESS)
}

fn state(status: &MigrationStatus) -> String {
    match status.open_to_etcd {
        true => format!(
            "The cluster is open to etcd {}.\nMembers that run this etcd version can join.\n",
            status.cluster_version.trim_end_matches(".0")
        ),
        false => "The cluster is closed to etcd.\nOnly Drystone members can join.\n".to_owned(),
    }
}

pub(crate) async fn finish(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let survey = Survey::take(context).await?;
    if let Some(difference) = advice::differences(&survey).into_iter().next() {
        return Err(Failure::new(Exit::ERROR, difference));
    }
    switch(context, &survey, None).await
}

pub(crate) async fn reopen(
    context: &mut Context<'_>,
    version: &str,
    discards_tenants: bool,
) -> Result<Exit, Failure> {
    let survey = Survey::take(context).await?;
    let is_guess = version.is_empty() && !survey.is_open();
    let request = ReopenRequest { version: version.to_owned() };
    let exit = switch(context, &survey, Some(Reopen { request, discards_tenants })).await?;
    if is_guess {
        context.err(
            "Warning: after `migrate finish`, the cluster does not remember which etcd version it \
             ran. An etcd older than the version shown above cannot start on this data. If your \
             etcd is older, run this command again with --to set to your etcd version.",
        );
    }
    Ok(exit)
}

struct Reopen {
    request: ReopenRequest,
    discards_tenants: bool,
}

/// Opens or closes the cluster, and waits until the members know: one may be stopped next.
async fn switch(
    context: &mut Context<'_>,
    survey: &Survey,
    reopen: Option<Reopen>,
) -> Result<Exit, Failure> {
    let drystones = || survey.reached().filter(|(_, reached)| reached.migration.is_some());
    // In a trial the only Drystone is a learner.
    let able = drystones().filter(|(member, _)| {
        !member.is_quarantined() && (reopen.is_some() || !member.listed.is_learner)
    });
    let Some((_, asked)) = able.min_by_key(|(member, _)| member.listed.is_learner) else {
        if let Some(denial) = survey.members.iter().find_map(Member::denial) {
            return Err(Failure::new(Exit::ERROR, denial));
        }
        let kind = if reopen.is_some() { "member" } else { "voter" };
        let text =
            format!("no {kind} running Drystone responded: check `drystone ctl migrate status`");
        return Err(Failure::new(Exit::ERROR, text));
    };
    let status = if let Some(Reopen { request, discards_tenants }) = reopen {
        let attempt = |to, request| async move {
            match discards_tenants {
                true => TenancyClient::new(to).discard_and_reopen(request).await,
                false => MigrationClient::new(to).reopen(request).await,
            }
        };
        asked.client.write_with("reopen", request, attempt).await?
    } else {
        let attempt = |to, request| async { MigrationClient::new(to).finish(request).await };
        asked.client.write_with("finish", FinishRequest {}, attempt).await?
    };
    for (member, reached) in drystones() {
        let known = reached.client.with_deadline(async {
            while survey::migration(&reached.client)
                .await?
                .is_some_and(|its| state(&its) != state(&status))
            {
                tokio::time::sleep(POLL).await;
            }
            Ok(())
        });
        if known.await.is_err() {
            let text = format!("{member} has not applied the change yet: run the command again");
            return Err(Failure::new(Exit::ERROR, text));
        }
    }
    let json =
        json!({"open_to_etcd": status.open_to_etcd, "cluster_version": status.cluster_version});
    context.out(if survey.format == Format::Json {
        format!("{json}\n")
    } else {
        state(&status)
    })?;
    Ok(Exit::SUCCESS)
}
