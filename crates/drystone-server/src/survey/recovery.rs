//! What a member finds out and agrees on before `utl recover` makes it a cluster of one.

use super::{RESPONSE_MAX, Surveyor};
use crate::member::transport::parse_urls;
use drystone_admin::local::Request;
use drystone_admin::recover::best_survivor;
use drystone_admin::survey::label;
use drystone_api::adminpb as pb;
use drystone_machine::HistoryId;
use drystone_machine::tenancy::Tenancy as _;
use drystone_types::MemberId;
use drystone_types::text::with_sources;
use std::time::Duration;

/// An outage of the backup store must not hold up a recovery.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn is_best_survivor(survey: &pb::ClusterSurvey) -> bool {
    best_survivor(survey).is_ok_and(|best| best.id == survey.surveyor)
}

impl Surveyor {
    pub(super) async fn survey_for(&self, request: Request) -> pb::ClusterSurvey {
        if request == Request::TestDisks {
            return self.survey_after_commit().await;
        }

        let mut survey = self.survey().await;
        if request == Request::Survey || !is_best_survivor(&survey) {
            return survey;
        }

        let holder = self.promise.lock().holder(self.log_term());
        let mut agreed = require_holder(&survey, holder.map(MemberId));
        match request {
            Request::Recover if agreed.is_ok() => agreed = self.collect_promises(&survey).await,
            Request::PlanRecovery => survey.archived = self.describe_backup().await,
            Request::Recover | Request::Survey | Request::TestDisks => {}
        }
        pb::ClusterSurvey {
            recovery_error: agreed.err().unwrap_or_default(),
            has_tenants: self.cluster.auth().has_tenants(),
            ..survey
        }
    }

    /// Returns the survivor that has this member's promise.
    pub(crate) fn promise_recovery(&self, candidate: MemberId) -> MemberId {
        MemberId(self.promise.lock().give(candidate.0, self.cluster.raft.term(), self.log_term()))
    }

    fn log_term(&self) -> u64 {
        self.cluster.raft.log_end.lock().term.0
    }

    async fn collect_promises(&self, survey: &pb::ClusterSurvey) -> Result<(), String> {
        assert!(survey.members.is_sorted_by_key(|it| it.id), "all candidates ask in one order");
        for member in survey.members.iter().filter(|it| it.report.is_some()) {
            require_holder(survey, self.ask_for_promise(member).await?)?;
        }
        Ok(())
    }

    async fn ask_for_promise(&self, member: &pb::Member) -> Result<Option<MemberId>, String> {
        let cluster = &self.cluster;
        if member.id == cluster.member.0 {
            return Ok(Some(self.promise_recovery(cluster.member)));
        }

        let fetch = cluster.fetch.with_timeout(RESPONSE_MAX);
        let mut cause = String::new();
        for url in fetch.working_first(parse_urls(&member.peer_urls)).await {
            match fetch.promise_recovery(&url, cluster.id, cluster.member).await {
                Ok(holder) => return Ok(holder),
                Err(error) => cause = with_sources(&error),
            }
        }
        Err(format!(
            "{} stopped responding ({cause}), so nothing was changed. Run this command again",
            label(member)
        ))
    }

    async fn describe_backup(&self) -> Option<pb::Archived> {
        let cluster = &self.cluster;
        let backup = cluster.config.backup.as_ref()?;
        let url = super::report::location(&backup.url);
        let key_file = backup.key_file.as_ref().and_then(|path| std::path::absolute(path).ok());
        let key_file = key_file.unwrap_or_default().display().to_string();

        let ends = crate::backup::archived_ends(&cluster.config, cluster.id, LIST_TIMEOUT).await;
        let error = match &ends {
            Ok(ends) if ends.is_empty() => {
                "it has no backup of this cluster; if it is on a share, check that the share is mounted".into()
            }
            Ok(_) => String::new(),
            Err(error) => format!("{error:#}"),
        };
        let history = cluster.membership().history();

        // The head of a new cluster's timeline names no history until it is next written.
        let newest = ends.iter().flatten().last().filter(|it| it.history() == HistoryId::NONE);
        let own = ends.iter().flatten().filter(|it| it.history() == history).chain(newest);
        let (end, timeline) = own.map(|it| (it.last(), it.timeline.id)).max().unwrap_or_default();
        let (revision, index) = (end.revision, end.index.0);
        Some(pb::Archived { url, error, revision, timeline, index, key_file })
    }
}

fn require_holder(survey: &pb::ClusterSurvey, holder: Option<MemberId>) -> Result<(), String> {
    let Some(other) = holder.filter(|id| id.0 != survey.surveyor) else { return Ok(()) };
    let name = survey.members.iter().find(|it| it.id == other.0).map_or(other.to_string(), label);
    Err(format!(
        "a recovery has already been started on {name}, so nothing was changed here. Finish that \
         recovery, and then replace this member. If {name} has been lost since, restart the \
         remaining members and run this command again"
    ))
}
