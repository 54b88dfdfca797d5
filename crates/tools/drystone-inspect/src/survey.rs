//! The state of a cluster as a client can find it, whatever its members run.

use crate::cluster::Cluster;
use crate::error::Result;
use crate::members::{Member, Reached};
use drystone_api::adminpb::{self as pb, admin_client::AdminClient};
use drystone_api::etcdserverpb::{MemberListRequest, MemberListResponse};
use drystone_client::{Code, Error as CallError};
use futures::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;

/// A member waits three seconds for a peer that hangs.
const SURVEY_MAX: Duration = Duration::from_secs(4);
/// As long as a member gives itself.
const READ_MAX: Duration = Duration::from_secs(2);

/// What the client has learned from one member.
struct Answer {
    survey: std::result::Result<pb::ClusterSurvey, CallError>,
    report: pb::Report,
    /// From a linearizable read, if there was no survey.
    list: Option<MemberListResponse>,
}

impl Cluster {
    /// The members, and the survey of each that gives one. That takes Drystone and the monitor privilege. If none of
    /// them sees a quorum, there is also a basic survey, of what any user can learn through etcd's API.
    ///
    /// A basic survey assumes that the links work. If a member might have known better, its error is returned too.
    /// Each request gets at least the time `patience`.
    pub async fn surveys(
        &self,
        patience: Duration,
    ) -> Result<(Vec<Member>, Vec<pb::ClusterSurvey>, Option<CallError>)> {
        let list = self.members_unless_proxy("does not expose individual members").await?;
        let members = self.reach_listed(&list, patience).await;
        let reached = members.iter().flat_map(|it| &it.reached);
        let answers = join_all(Vec::from_iter(reached.map(|it| ask(it, patience)))).await;

        let mut surveys = Vec::from_iter(answers.iter().flat_map(|it| &it.survey).cloned());
        let mut reports = surveys.iter().flat_map(|it| &it.members).flat_map(|it| &it.report);
        if reports.any(|report| report.is_current) {
            return Ok((members, surveys, None));
        }

        // The endpoint may be cut off. Then another list is better, unless it is from a member that has forced a new cluster.
        let current = answers.iter().filter_map(|it| Some((it.report.member_id, it.list.clone()?)));
        let first = list.header.unwrap_or_default().member_id;
        let best = current.max_by_key(|(id, list)| (*id == first, list.members.len()));
        surveys.push(basic_survey(best.map_or(list, |it| it.1), &members, &answers));

        let mut errors = answers.into_iter().filter_map(|it| it.survey.err());
        Ok((members, surveys, errors.find(|it| it.code() != Code::Unimplemented)))
    }
}

async fn ask(Reached { client, status }: &Reached, patience: Duration) -> Answer {
    let header = status.header.unwrap_or_default();
    let attempt = |to, request| async move { AdminClient::new(to).survey(request).await };
    let survey = client.read_with("admin", pb::SurveyRequest {}, attempt);
    let survey =
        timeout(SURVEY_MAX.max(patience), survey).await.unwrap_or(Err(CallError::Deadline));
    let own = survey.iter().flat_map(|it| &it.members).find(|it| it.id == header.member_id);
    if let Some(report) = own.and_then(|it| it.report.clone()) {
        return Answer { survey, report, list: None };
    }

    let read = client.member_list(MemberListRequest { linearizable: true });
    let list = timeout(READ_MAX.max(patience), read).await.into_iter().flatten().next();
    let error = status.errors.iter().find(|error| !error.contains("alarm:"));
    let report = pb::Report {
        member_id: header.member_id,
        cluster_id: header.cluster_id,
        version: status.version.clone(),
        // A learner serves no linearizable read.
        is_current: status.leader != 0 && (status.is_learner || list.is_some()),
        problem: error.map(|it| format!("reporting \"{}\"", it.trim())).unwrap_or_default(),
        leader: status.leader,
        details: None,
    };
    Answer { survey, report, list }
}

fn basic_survey(
    list: MemberListResponse,
    members: &[Member],
    answers: &[Answer],
) -> pb::ClusterSurvey {
    let mut listed = Vec::from_iter(list.members.iter().cloned().map(pb::Member::from));
    let ids = |list: &MemberListResponse| BTreeSet::from_iter(list.members.iter().map(|it| it.id));
    for own in &mut listed {
        let answer = answers.iter().find(|it| it.report.member_id == own.id);
        let reached = members.iter().find(|it| it.id == own.id).map(|it| &it.reached);
        own.runs_apart = answer.iter().flat_map(|it| &it.list).any(|it| ids(it) != ids(&list));
        own.report = answer.filter(|_| !own.runs_apart).map(|it| it.report.clone());
        own.error = match reached {
            Some(Err(error)) if !own.client_urls.is_empty() => error.to_string(),
            _ if own.runs_apart => "the member is running, but lists other members".to_owned(),
            _ => String::new(),
        };
    }

    // An alarm is listed as `memberID:1 alarm:NOSPACE`.
    let errors = members.iter().flat_map(|it| &it.reached).flat_map(|it| &it.status.errors);
    let alarms = errors.filter_map(|it| Some(it.split_once("alarm:")?.1.trim().to_owned()));
    pb::ClusterSurvey {
        surveyor: list.header.unwrap_or_default().member_id,
        members: listed,
        alarms: BTreeSet::from_iter(alarms).into_iter().collect(),
        max_learners: 1,
        ..pb::ClusterSurvey::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::etcdserverpb::Member as Listed;

    fn list(ids: &[u64]) -> MemberListResponse {
        let members = ids.iter().map(|id| Listed { id: *id, ..Listed::default() }).collect();
        MemberListResponse { members, ..MemberListResponse::default() }
    }

    /// Regression: `can-stop` counted an etcd member that had forced a new cluster, also one of the same size.
    #[test]
    fn a_member_that_lists_other_members_does_not_count() {
        let answer = |member_id, ids: &[u64]| Answer {
            survey: Err(CallError::Deadline),
            report: pb::Report { member_id, is_current: true, ..pb::Report::default() },
            list: Some(list(ids)),
        };
        for (of_first, is_apart) in [(&[1][..], true), (&[1, 4, 5], true), (&[3, 2, 1], false)] {
            let answers = [answer(1, of_first), answer(2, &[1, 2, 3])];
            let survey = basic_survey(list(&[1, 2, 3]), &[], &answers);
            let found = survey.members.iter().map(|it| (it.runs_apart, it.report.is_some()));
            assert_eq!(
                Vec::from_iter(found),
                [(is_apart, !is_apart), (false, true), (false, false)]
            );
        }
    }
}
