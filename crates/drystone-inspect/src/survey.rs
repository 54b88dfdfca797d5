//! The state of a cluster as a client can find it, whatever its members run.

use crate::cluster::Cluster;
use crate::error::Result;
use crate::members::{Member, Reached};
use drystone_api::adminpb::{self as pb, admin_client::AdminClient};
use drystone_api::etcdserverpb::{MemberListRequest, MemberListResponse};
use futures::future::join_all;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;

/// A member waits three seconds for a peer that hangs.
const SURVEY_MAX: Duration = Duration::from_secs(4);
/// As long as a member gives itself.
const READ_MAX: Duration = Duration::from_secs(2);

impl Cluster {
    /// The members, and the survey of each that gives one. That takes Drystone and the monitor privilege. If none of
    /// them sees a quorum, there is also a basic survey, of what any user can learn through etcd's API.
    #[doc(hidden)]
    pub async fn surveys(&self) -> Result<(Vec<Member>, Vec<pb::ClusterSurvey>)> {
        let list = self.members_unless_proxy("does not expose individual members").await?;
        let members = self.reach_listed(&list).await;
        let answers = join_all(Vec::from_iter(members.iter().map(ask_for_survey))).await;
        let mut surveys = Vec::from_iter(answers.into_iter().flatten());

        let mut reports = surveys.iter().flat_map(|it| &it.members).flat_map(|it| &it.report);
        if !reports.any(|report| report.is_current) {
            surveys.push(basic_survey(list, &members).await);
        }
        Ok((members, surveys))
    }
}

async fn ask_for_survey(member: &Member) -> Option<pb::ClusterSurvey> {
    let client = &member.reached.as_ref().ok()?.client;
    let attempt = |to, request| async move { AdminClient::new(to).survey(request).await };
    timeout(SURVEY_MAX, client.read_with("admin", pb::SurveyRequest {}, attempt)).await.ok()?.ok()
}

async fn basic_survey(list: MemberListResponse, members: &[Member]) -> pb::ClusterSurvey {
    let mut listed = Vec::from_iter(list.members.into_iter().map(pb::Member::from));
    let describe = async |own: &mut pb::Member| match members
        .iter()
        .find(|it| it.id == own.id)
        .map(|it| &it.reached)
    {
        Some(Ok(reached)) => own.report = Some(basic_report(reached).await),
        Some(Err(error)) if !own.client_urls.is_empty() => own.error = error.to_string(),
        _ => {}
    };
    join_all(Vec::from_iter(listed.iter_mut().map(describe))).await;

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

async fn basic_report(Reached { client, status }: &Reached) -> pb::Report {
    // A learner serves no linearizable read.
    let read = timeout(READ_MAX, client.member_list(MemberListRequest { linearizable: true }));
    let is_current = status.leader != 0 && (status.is_learner || matches!(read.await, Ok(Ok(_))));

    let header = status.header.unwrap_or_default();
    let error = status.errors.iter().find(|error| !error.contains("alarm:"));
    pb::Report {
        member_id: header.member_id,
        cluster_id: header.cluster_id,
        version: status.version.clone(),
        is_current,
        problem: error.map(|it| format!("reporting \"{}\"", it.trim())).unwrap_or_default(),
        leader: status.leader,
        details: None,
    }
}
