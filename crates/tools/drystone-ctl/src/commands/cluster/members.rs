//! `member can-stop` and `member replace`.

use super::Task;
use super::admin::{Admin, POLL_INTERVAL, explain, try_survey};
use super::status::{Endpoints, Response, healthiest};
use crate::commands::exact_args;
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::{Approval, CanStopFlags, ReplaceFlags};
use drystone_admin::replace::{Step, join_flags, next_step, resolve, will_vote};
use drystone_admin::survey::{argument, find, has_urls, label, not_found, problem};
use drystone_admin::{local, quorum};
use drystone_api::adminpb::{ClusterSurvey, Member, ReplaceRequest};
use drystone_common::text::shell_word;
use drystone_go::flags::items;
use futures::TryFutureExt as _;
use serde_json::json;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// `member replace` removes a member before it adds one. The addition normally follows within this time.
const REPLACEMENT_GAP: Duration = Duration::from_secs(5);

/// The outer error is final. The inner one says what is still missing.
type Attempt<T> = Result<Result<T, String>, Failure>;

/// Repeats `attempt` until `--wait-timeout`, and prints each new reason for waiting.
async fn repeat<T, F: Future<Output = Attempt<T>>>(
    task: &mut Task<'_, '_>,
    waits: bool,
    timeout: Duration,
    attempt: impl Fn() -> F,
) -> Result<T, Failure> {
    let limit = Some(timeout).filter(|limit| !limit.is_zero()).unwrap_or(Duration::MAX);
    let began = Instant::now();
    let mut printed = String::new();

    loop {
        match task.wait(attempt()).await? {
            Ok(result) => return Ok(result),
            Err(reason) if !waits || began.elapsed() >= limit => return Err(reason.into()),
            Err(reason) if reason == printed => {}
            Err(reason) => {
                task.context.err(format!("Waiting: {reason}"));
                printed = reason;
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(crate) async fn can_stop(
    context: &mut Context<'_>,
    flags: &CanStopFlags,
) -> Result<Exit, Failure> {
    let data_dir = &flags.data_dir;
    let is_local_member = !data_dir.is_empty() && context.args().is_empty();
    let name = (!is_local_member)
        .then(|| exact_args::<1>(context, "expected one argument: a member name or ID"))
        .transpose()?;

    let mut task = Task::new(context, Approval::default())?;
    let admin = if data_dir.is_empty() { Some(task.connect().await?) } else { None };
    let settings = task.settings.clone();
    let endpoints = if admin.is_some() { task.context.endpoints(&settings).await? } else { vec![] };
    let endpoints = Endpoints::new(&settings, endpoints);

    // Waiting is pointless in a cluster that is too small, unless it is about to get a member back.
    let began = Instant::now();
    let was_larger = AtomicBool::new(false);
    let is_worth_waiting = |survey: &ClusterSurvey| {
        was_larger.fetch_or(survey.members.len() >= 3, Ordering::Relaxed);
        was_larger.load(Ordering::Relaxed)
            || !survey.former_members.is_empty() && began.elapsed() < REPLACEMENT_GAP
    };

    let decide = |survey: &ClusterSurvey| -> Attempt<Member> {
        let [name] = name.clone().unwrap_or_else(|| [format!("{:x}", survey.surveyor)]);
        let Some(member) = find(&survey.members, &name)? else {
            let reason = not_found(&survey.members, &name);
            return match survey.former_members.iter().rfind(|it| is_named(it, &name)) {
                // IDs are never reused, so this process has no vote.
                Some(removed) if removed.name != name => Ok(Ok(removed.clone())),
                Some(_) if began.elapsed() < REPLACEMENT_GAP => Ok(Err(reason)),
                _ => Err(reason.into()),
            };
        };

        match quorum::can_stop(survey, member)
            .map_err(|reason| format!("cannot stop {}: {reason}", label(member)))
        {
            Err(reason) if !is_worth_waiting(survey) => Err(reason.into()),
            verdict => Ok(verdict.map(|()| member.clone())),
        }
    };

    let check = || async {
        match &admin {
            Some(admin) => check_at_endpoints(admin, &endpoints, &decide).await,
            None => check_locally(Path::new(data_dir), &decide).await,
        }
    };

    let name = label(&repeat(&mut task, flags.wait, flags.wait_timeout, check).await?);
    task.finish(
        &format!("{name} can stop: the cluster keeps its quorum without this member."),
        &json!({"member": name, "can_stop": true}),
    )
}

/// Decides twice. Only a yes is tested with a commit, so a command that waits does not keep writing.
async fn check_locally(
    data_dir: &Path,
    decide: impl Fn(&ClusterSurvey) -> Attempt<Member>,
) -> Attempt<Member> {
    match decide(&local::ask(data_dir, local::Request::Survey).await?)? {
        Ok(_) => decide(&local::ask(data_dir, local::Request::TestDisks).await?),
        refused => Ok(refused),
    }
}

/// Like [`check_locally`].
async fn check_at_endpoints(
    admin: &Admin,
    endpoints: &Endpoints,
    decide: impl Fn(&ClusterSurvey) -> Attempt<Member>,
) -> Attempt<Member> {
    let (responses, survey) = match take_survey(admin, endpoints).await? {
        Ok(found) => found,
        Err(reason) => return Ok(Err(reason)),
    };
    if let Err(reason) = decide(&survey)? {
        return Ok(Err(reason));
    }

    // If the commit fails, the survey usually has the better explanation.
    let committed = endpoints.commit_test_entry(&responses, &survey).await;
    let verdict = match take_survey(admin, endpoints).await? {
        Ok((_, survey)) => decide(&survey)?,
        Err(reason) => Err(reason),
    };
    Ok(verdict.and_then(|member| match committed {
        // A member that does not count may be the reason for the failure, and needs its restart.
        Err(error) if !member.is_learner && problem(&member).is_none() => {
            Err(format!("cannot stop {}: a test entry was not committed: {error}", label(&member)))
        }
        _ => Ok(member),
    }))
}

/// The response of each endpoint, and the survey to go by.
async fn take_survey(
    admin: &Admin,
    endpoints: &Endpoints,
) -> Attempt<(Vec<Response>, ClusterSurvey)> {
    let responses = match endpoints.ask_one_cluster().await {
        Ok(responses) => responses,
        Err(split) => return Ok(Err(split.message)),
    };

    // Without any survey, one more request shows whether to wait. A member that has just been restarted may
    // be the only endpoint.
    let survey = match healthiest(&responses) {
        Some(best) => best.clone(),
        None => match try_survey(&admin.client).await {
            Err(it) if it.is_deadline() || it.is_transient() => return Ok(Err(explain(it))),
            outcome => outcome.map_err(explain)?,
        },
    };
    Ok(Ok((responses, survey)))
}

fn is_named(member: &Member, name_or_id: &str) -> bool {
    find(std::slice::from_ref(member), name_or_id).is_ok_and(|found| found.is_some())
}

pub(crate) async fn replace(
    context: &mut Context<'_>,
    flags: &ReplaceFlags,
) -> Result<Exit, Failure> {
    let [name] = exact_args(context, "expected one argument: a member name or ID")?;
    let peer_urls = match flags.peer_urls.is_empty() {
        false => drystone_config::check_urls(&items(&flags.peer_urls)).map_err(|reason| {
            Failure::arguments(format!(
                "invalid --peer-urls: {reason}. Use a URL such as https://10.0.0.9:2380"
            ))
        })?,
        true => Vec::new(),
    };

    let mut task = Task::new(context, flags.approval)?;
    let mut admin = task.connect_for_change().await?;
    let survey = task.wait(try_survey(&admin.client).map_err(explain)).await?;
    let old = resolve(&survey, &name)?;
    let name = label(old);
    let cannot = |reason| format!("cannot replace {name}: {reason}");
    let step = next_step(&survey, old, &peer_urls).map_err(cannot)?;
    if !task.approve(&plan(old, &step, &peer_urls)).await? {
        return Ok(Exit::SUCCESS);
    }

    // The old member stops serving halfway through, and it may be the only endpoint.
    if survey.surveyor == old.id {
        let mut endpoints = task.context.endpoints(&task.settings).await?;
        endpoints.extend(
            survey
                .members
                .iter()
                .filter(|it| problem(it).is_none())
                .flat_map(|it| it.client_urls.clone()),
        );
        endpoints.retain(|url| !old.client_urls.contains(url));
        admin.client = task.wait(task.settings.clone().client(&endpoints)).await?;
    }
    let request = ReplaceRequest { member_id: old.id, peer_urls: peer_urls.clone() };
    let id = task.wait(async { admin.replace(request).await.map_err(cannot) }).await?;

    let is_running = |member: &Member| [old.id, id].contains(&member.id) && member.report.is_some();
    let starts_by_itself = survey.members.iter().any(is_running)
        && (peer_urls.is_empty() || has_urls(old, &peer_urls));
    let is_complete = starts_by_itself || flags.wait;
    let text = if is_complete {
        repeat(&mut task, true, flags.wait_timeout, || has_arrived(&admin, id)).await?;
        format!("Replaced {name}. Its new ID is {id:x}.")
    } else {
        how_to_start(&survey, old, &peer_urls)
    };
    task.finish(&text, &json!({"member": name, "old_id": format!("{:x}", old.id), "id": format!("{id:x}"), "complete": is_complete}))
}

fn plan(old: &Member, step: &Step, peer_urls: &[String]) -> Vec<String> {
    let name = label(old);
    let address = if peer_urls.is_empty() { &old.peer_urls } else { peer_urls }.join(",");
    let promotion = if old.is_learner { "" } else { " It becomes a voter once it has caught up." };
    let add = format!("Add a new {name} at {address} as a learner.{promotion}");

    match step {
        Step::Remove => {
            let state = problem(old).unwrap_or("healthy");
            vec![
                format!(
                    "Remove {name} ({:x}), which is {state}. The other members keep a quorum.",
                    old.id
                ),
                add,
            ]
        }
        Step::AddLearner(_) => vec![format!("{name} has already been removed."), add],
        Step::Update(_) => vec![format!(
            "Change the address of the new {name}, which has not started, to {address}."
        )],
        Step::Done(_) => vec![format!("The new {name} has already been added.")],
    }
}

fn how_to_start(survey: &ClusterSurvey, old: &Member, peer_urls: &[String]) -> String {
    let name = label(old);
    let word = argument(old);
    let join = join_flags(survey, &old.name);
    let how = match peer_urls.join(",").as_str() {
        "" => format!(
            "its usual settings and {join}; it will move any old data aside, unless all other \
             members have changed their peer URLs since it stopped"
        ),
        urls => format!(
            "--name {word} --initial-advertise-peer-urls {} {join}, or with the settings from \
             `drystone init --join {word}=HOST`",
            shell_word(urls)
        ),
    };
    format!("The cluster is waiting for the new {name}. Start the member with {how}.")
}

async fn has_arrived(admin: &Admin, id: u64) -> Attempt<()> {
    Ok(try_survey(&admin.client).await.map_err(explain).and_then(|survey| {
        let new = survey
            .members
            .iter()
            .find(|member| member.id == id)
            .ok_or("the replacement is not in the member list")?;
        match problem(new) {
            Some(problem) => Err(format!("the new {} is {problem}", label(new))),
            None if new.is_learner && will_vote(new) => {
                Err(format!("the new {} is not a voter yet", label(new)))
            }
            None => Ok(()),
        }
    }))
}
