//! `cluster status`.

use super::Task;
use super::admin::{explain, is_denied, try_survey};
use super::states::{describe_kept, describe_staged};
use crate::commands::exact_args;
use crate::commands::inspect::columns;
use crate::connections::Connections;
use crate::context::{Context, Settings};
use crate::exit::{Exit, Failure};
use crate::tree::Approval;
use drystone_admin::findings::{
    self, Check, Finding, Severity, backup_age_seconds, busiest_client,
};
use drystone_admin::local;
use drystone_admin::quorum::{failures_tolerated, has_quorum};
use drystone_admin::restore::unfinished_rollback;
use drystone_admin::survey::{self, cluster_id, details, is_leader, label, problem, voters};
use drystone_api::adminpb::{ClusterSurvey, Member};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{AlarmRequest, MemberListRequest};
use drystone_client::Client;
use drystone_go::format_bytes;
use futures::future::select_ok;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;
use tokio::sync::OnceCell;

const NO_RESPONSE: &str = "the state of the cluster is unknown: see the warnings below. If the \
                           cluster has lost quorum, logins fail and restarted members do not \
                           serve requests. To check without a quorum, run `drystone ctl cluster \
                           status --data-dir DIR` on a member's machine";

const DENIED: &str = "the state of the cluster is unknown, because the request was denied. Log in \
                      as root or as a user with the monitor privilege, by using --user or --cert";

/// How long one endpoint gets to commit an entry before the next one is asked too.
const NEXT_ENDPOINT_DELAY: Duration = Duration::from_secs(1);

/// The response of one endpoint.
pub(super) type Response = (String, Result<ClusterSurvey, NoSurvey>);

pub(super) struct NoSurvey {
    error: String,
    is_denied: bool,
}

impl From<String> for NoSurvey {
    fn from(error: String) -> Self {
        Self { error, is_denied: false }
    }
}

pub(crate) async fn status(context: &mut Context<'_>, data_dir: &str) -> Result<Exit, Failure> {
    let [] = exact_args(context, "cluster status takes no arguments")?;
    let mut task = Task::new(context, Approval::default())?;

    let responses = if data_dir.is_empty() {
        let endpoints = task.context.endpoints(&task.settings).await?;
        let endpoints = Endpoints::new(&task.settings, endpoints);
        task.wait(async { Ok::<_, Failure>(endpoints.ask_each().await) }).await?
    } else {
        vec![(
            data_dir.to_owned(),
            local::ask(Path::new(data_dir), local::Request::Survey).await.map_err(NoSurvey::from),
        )]
    };

    let best = healthiest(&responses);
    let is_denied = |(_, it): &Response| it.as_ref().is_err_and(|error| error.is_denied);
    let unknown = if responses.iter().all(is_denied) { DENIED } else { NO_RESPONSE };
    let survey = survey::combine(&Vec::from_iter(surveys(&responses)));
    let survey = survey.as_ref();
    let mut found =
        survey.map_or_else(|| vec![Check::StatusUnknown.found(None, unknown)], findings::findings);
    found.extend(responses.iter().filter_map(|response| check_endpoint(best, response)));
    findings::sort(&mut found);

    let mut lines = survey.map(summary).unwrap_or_default();
    lines.extend((best.is_some() && !found.is_empty()).then(String::new));
    lines.extend(
        found.iter().map(|it| format!("{:?}: {} [{}]", it.severity, it.text, it.check.name())),
    );
    task.finish(&lines.join("\n"), &to_json(survey, &found))?;
    Ok(Exit(found.first().map_or(0, |worst| worst.severity as u8)))
}

fn surveys(responses: &[Response]) -> impl Iterator<Item = &ClusterSurvey> {
    responses.iter().filter_map(|(_, survey)| survey.as_ref().ok())
}

pub(super) fn healthiest(responses: &[Response]) -> Option<&ClusterSurvey> {
    survey::healthiest(surveys(responses))
}

/// An endpoint whose member is up to date.
pub(crate) async fn pick_endpoint(
    settings: &Settings,
    endpoints: Vec<String>,
) -> Result<String, Failure> {
    let responses = Endpoints::new(settings, endpoints).ask_one_cluster().await?;
    // The survey that an etcd endpoint gives may be another member's.
    let is_healthy = |(endpoint, survey): &&Response| {
        let own = survey.as_ref().ok().and_then(survey::surveyor);
        own.is_some_and(|it| is_at(it, endpoint) && !it.is_learner && problem(it).is_none())
    };
    if let Some((endpoint, _)) = responses.iter().find(is_healthy) {
        return Ok(endpoint.clone());
    }

    // A survey needs the monitor privilege. This linearizable read needs none.
    let settings = settings.clone().without_retries().reporting_to(Connections::default());
    let mut errors = Vec::new();
    for (endpoint, _) in responses {
        let read = async {
            let client = settings.client(std::slice::from_ref(&endpoint)).await?;
            Ok::<_, Failure>(client.member_list(MemberListRequest { linearizable: true }).await?)
        };
        match read.await {
            Ok(_) => return Ok(endpoint),
            Err(failure) => errors.push(format!("{endpoint}: {}", failure.message)),
        }
    }
    Err(format!(
        "cannot confirm that any endpoint is up to date ({}). To save a member's data anyway, \
         set ETCDCTL_ENDPOINTS to only that member",
        errors.join("; ")
    )
    .into())
}

/// The endpoints of a command. They keep their clients, so that a command that waits does not log in again and again.
pub(super) struct Endpoints {
    settings: Settings,
    urls: Vec<String>,
    /// Each with the record of its connection errors.
    clients: Vec<OnceCell<(Client, Connections)>>,
    any: OnceCell<Client>,
}

impl Endpoints {
    pub(super) fn new(settings: &Settings, urls: Vec<String>) -> Self {
        let settings = settings.clone().without_retries().reporting_to(Connections::default());
        let clients = urls.iter().map(|_| OnceCell::new()).collect();
        Self { settings, urls, clients, any: OnceCell::new() }
    }

    /// Fails if the endpoints belong to several clusters.
    pub(super) async fn ask_one_cluster(&self) -> Result<Vec<Response>, Failure> {
        let responses = self.ask_each().await;
        let mut found = responses
            .iter()
            .filter_map(|response| check_endpoint(healthiest(&responses), response));
        match found.find(|it| it.check == Check::SeparateCluster) {
            Some(Finding { text, .. }) => {
                Err(format!("all --endpoints must belong to one cluster: {text}").into())
            }
            None => Ok(responses),
        }
    }

    /// Commits an entry that changes nothing, so that the next survey [tests the disks](drystone_admin::quorum).
    /// `survey` is the latest one.
    pub(super) async fn commit_test_entry(
        &self,
        responses: &[Response],
        survey: &ClusterSurvey,
    ) -> Result<(), String> {
        let can_commit = |member: &Member| !member.is_learner && problem(member).is_none();
        let usable = responses.iter().zip(&self.clients).filter_map(|((_, survey), kept)| {
            survey::surveyor(survey.as_ref().ok()?).filter(|it| can_commit(it))?;
            kept.get().map(|(client, _)| client.clone())
        });

        // The only endpoint may be a learner, or the member whose disk hangs. So the last attempt uses the other voters.
        let others = survey.members.iter().filter(|it| can_commit(it) && it.id != survey.surveyor);
        let other_urls = &Vec::from_iter(others.flat_map(|it| it.client_urls.clone()));

        let attempt = |(turn, client): (u32, Option<Client>)| {
            Box::pin(async move {
                tokio::time::sleep(NEXT_ENDPOINT_DELAY * turn).await;
                let client = match client {
                    Some(client) => client,
                    None => self.settings.client(other_urls).await.map_err(|it| it.message)?,
                };
                client.alarm(AlarmRequest::default()).await.map_err(explain)
            })
        };
        let attempts = Vec::from_iter((0..).zip(usable.map(Some).chain([None])).map(attempt));
        select_ok(attempts).await.map(drop)
    }

    /// Each endpoint is asked, because they may not belong to one cluster.
    async fn ask_each(&self) -> Vec<Response> {
        // A learner takes no login, but accepts a token from another member.
        let any = self.any.get_or_try_init(|| self.settings.client(&self.urls)).await;
        let token = &any.ok().and_then(Client::token);

        let responses = self.urls.iter().zip(&self.clients).map(async |(url, kept)| {
            let new = Connections::default();
            let settings = self.settings.clone().reporting_to(new.clone());
            let one = std::slice::from_ref(url);
            let log_in = async || settings.client(one).await.map(|client| (client, new.clone()));
            let (client, connections) = match kept.get_or_try_init(log_in).await {
                Ok((client, connections)) => (Ok(client.clone()), connections),
                Err(_) if token.is_some() => {
                    (settings.with_token(token.clone()).client(one).await, &new)
                }
                Err(failure) => (Err(failure), &new),
            };
            let survey = match client {
                Ok(client) => try_survey(&client).await.map_err(|error| NoSurvey {
                    is_denied: is_denied(&error),
                    error: explain(error),
                }),
                Err(Failure { message, .. }) => Err(NoSurvey {
                    is_denied: message == EtcdError::AuthFailed.message(),
                    error: message,
                }),
            };

            // A connection error says more than the timeout that it causes.
            (
                url.clone(),
                survey.map_err(|error| connections.errors().pop().map_or(error, NoSurvey::from)),
            )
        });
        futures::future::join_all(responses).await
    }
}

fn check_endpoint(
    best: Option<&ClusterSurvey>,
    (endpoint, response): &Response,
) -> Option<Finding> {
    let members = best.map_or(&[][..], |best| &best.members);
    let other = match response {
        Ok(other) => other,
        Err(NoSurvey { error, is_denied }) => {
            let member = members.iter().find(|it| is_at(it, endpoint));
            let error = error.trim_start_matches(&format!("{endpoint}: "));
            let check = if *is_denied { Check::StatusUnknown } else { Check::EndpointUnreachable };
            let finding = check.found(member, format!("{endpoint}: {error}"));
            let is_reported = member.is_some_and(|it| problem(it).is_some());
            return (!is_reported).then_some(Finding { severity: Severity::Warning, ..finding });
        }
    };

    // Two majorities of one cluster always have a member in common.
    let is_shared = |it: &Member| members.iter().any(|own| own.id == it.id && own.report.is_some());
    let seems_apart = has_quorum(other)
        && !other.members.iter().filter(|it| survey::is_current(it)).any(is_shared);

    // But a report needs a new connection, and Raft does not. So a missing report proves nothing.
    let best = best?;
    let disowns = |one: &ClusterSurvey, other: &ClusterSurvey| {
        one.members.iter().find(|it| it.id == other.surveyor).is_none_or(|it| it.runs_apart)
    };
    let is_split = seems_apart && (disowns(best, other) || disowns(other, best));
    if is_split || cluster_id(best) != cluster_id(other) {
        let id = cluster_id(other);
        let observed =
            format!("{endpoint} belongs to a separate cluster ({id:x}) with its own data");
        return Some(Check::SeparateCluster.found(None, observed));
    }

    let observed = format!(
        "at {endpoint} is serving, but other members cannot open new connections to it. Do not \
         restart any member until this is fixed, because it may be unable to reconnect"
    );
    seems_apart.then(|| Check::LinkFailing.found(survey::surveyor(other), observed))
}

fn is_at(member: &Member, endpoint: &str) -> bool {
    member.client_urls.iter().any(|url| url.ends_with(endpoint))
}

fn role(member: &Member) -> &'static str {
    match (member.is_learner, is_leader(member)) {
        (true, _) => "learner",
        (_, true) => "leader",
        _ => "voter",
    }
}

/// Committed entries that the member has not applied.
fn lag(survey: &ClusterSurvey, member: &Member) -> Option<u64> {
    let committed = survey.members.iter().filter_map(details).map(|it| it.commit_index).max()?;
    Some(committed.saturating_sub(details(member)?.applied_index))
}

fn certificate_seconds_left(member: &Member) -> Option<i64> {
    details(member)?.certificate_seconds_left.values().copied().min()
}

fn summary(survey: &ClusterSurvey) -> Vec<String> {
    let row = |member: &Member| {
        let cells = [
            Some(label(member)),
            Some(format!("{:x}", member.id)),
            Some(role(member).to_owned()),
            Some(problem(member).unwrap_or("healthy").to_owned()),
            lag(survey, member).map(|lag| lag.to_string()),
            details(member).map(|it| format_bytes(it.used_bytes)),
            details(member).map(|it| format_bytes(it.free_bytes)),
            certificate_seconds_left(member)
                .map(|seconds| format!("{} days", seconds.max(0) / 86_400)),
            member.report.as_ref().map(|it| it.version.clone()).filter(|it| !it.is_empty()),
        ];
        Vec::from(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())))
    };
    let mut rows = Vec::from_iter(survey.members.iter().map(row));
    rows.sort();
    let titles =
        ["NAME", "ID", "ROLE", "STATE", "LAG", "DATA", "DISK FREE", "CERT EXPIRY", "VERSION"];
    rows.insert(0, titles.map(str::to_owned).into());

    let healthy = voters(survey).filter(|voter| problem(voter).is_none()).count();
    let mut lines = vec![
        columns(&rows).trim_start_matches('\n').to_owned(),
        format!("Cluster:            {:x}", cluster_id(survey)),
        format!("Healthy voters:     {healthy} of {}", voters(survey).count()),
        format!("Failures tolerated: {}", failures_tolerated(survey)),
        format!("Continuous backup:  {}", findings::describe_backup(survey)),
    ];
    lines.extend(busiest_client(survey).map(|client| format!("Busiest client:     {client}")));

    let restores = survey.restores.clone().unwrap_or_default();
    lines.extend(
        restores.staged.iter().map(|it| format!("Unfinished restore: {}", describe_staged(it))),
    );
    lines.extend(unfinished_rollback(&restores).map(|it| {
        format!(
            "Unfinished rollback: to state {} ({} of {} keys copied)",
            it.kept_revision, it.copied_keys, it.keys
        )
    }));
    lines.extend(
        restores.kept.iter().map(|it| format!("Previous state:     {}", describe_kept(it))),
    );
    lines
}

fn to_json(survey: Option<&ClusterSurvey>, found: &[Finding]) -> Value {
    let name = |severity: Severity| format!("{severity:?}").to_lowercase();
    let describe = |it: &Finding| {
        json!({
            "name": it.check.name(),
            "severity": name(it.severity),
            "member_id": it.member.map(|id| format!("{id:x}")),
            "message": it.text,
        })
    };
    // Scripts take any entry of `problems` for a failed check.
    let (found, notices) =
        found.split_at(found.partition_point(|it| it.severity > Severity::Notice));
    let [problems, notices] = [found, notices].map(|it| Vec::from_iter(it.iter().map(describe)));
    let Some(survey) = survey else { return json!({"status": "unknown", "problems": problems}) };

    let member = |member: &Member| {
        json!({
            "name": member.name,
            "id": format!("{:x}", member.id),
            "role": role(member),
            "healthy": problem(member).is_none(),
            "state": problem(member).unwrap_or("healthy"),
            "peer_urls": member.peer_urls,
            "client_urls": member.client_urls,
            "version": member.report.as_ref().map(|it| &it.version),
            "lag": lag(survey, member),
            "last_contact_ms": survey::last_contact_ms(survey, member.id),
            "revision": details(member).map(|it| it.revision),
            "used_bytes": details(member).map(|it| it.used_bytes),
            "free_bytes": details(member).map(|it| it.free_bytes),
            "certificate_seconds_left": certificate_seconds_left(member),
        })
    };
    let restores = survey.restores.clone().unwrap_or_default();
    let kept = restores.kept.iter().map(|it| json!({"state": it.revision, "keys": it.keys, "bytes": it.bytes, "replaced_at_ms": it.replaced_at_ms}));
    json!({
        "status": found.first().map_or("healthy".to_owned(), |worst| name(worst.severity)),
        "cluster_id": format!("{:x}", cluster_id(survey)),
        "has_quorum": has_quorum(survey),
        "failures_tolerated": failures_tolerated(survey),
        "feature_level": survey.feature_level,
        "backup_age_seconds": backup_age_seconds(survey),
        "members": Vec::from_iter(survey.members.iter().map(member)),
        "unfinished_restore": restores.staged.as_ref().map(describe_staged),
        "previous_states": Vec::from_iter(kept),
        "busiest_client": busiest_client(survey),
        "problems": problems,
        "notices": notices,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::adminpb::Report;

    /// One letter per member: the `s`urveyor, `u`nreachable, running `a`part, or `-` if it is not listed.
    fn survey(states: &str) -> ClusterSurvey {
        let member = |(id, state)| Member {
            id,
            report: (state == 's').then(|| Report { is_current: true, ..Report::default() }),
            runs_apart: state == 'a',
            ..Member::default()
        };
        let members = (0..).zip(states.chars()).filter(|(_, it)| *it != '-').map(member).collect();
        ClusterSurvey { surveyor: states.find('s').unwrap() as u64, members, ..Default::default() }
    }

    #[test]
    fn a_split_is_reported_only_on_evidence() {
        for (best, other, expected) in [
            ("suu", "usu", Severity::Warning),
            ("sau", "usu", Severity::Critical),
            ("suu", "asu", Severity::Critical),
            ("suu", "-s-", Severity::Critical),
            ("s--", "-s-", Severity::Critical),
        ] {
            let found = check_endpoint(Some(&survey(best)), &(String::new(), Ok(survey(other))));
            assert_eq!(found.unwrap().severity, expected, "{best} and {other}");
        }
    }
}
