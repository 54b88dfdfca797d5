//! Serves the commands that take `--data-dir` in place of an endpoint.

use super::Surveyor;
use super::recovery::is_best_survivor;
use drystone_admin::local::{Request, listen, respond};
use drystone_api::adminpb as pb;
use futures::{StreamExt as _, stream};
use std::time::Duration;

const CONNECTIONS_MAX: usize = 8;
/// After a failed accept, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);
/// A proposal's own timeout grows with the election timeout, but the caller waits only 20 s for the commit and the survey.
const COMMIT_MAX: Duration = Duration::from_secs(5);

impl Surveyor {
    /// If no entry is committed, this member counts as behind, and so vouches for no other member's stop.
    pub(super) async fn survey_after_commit(&self) -> pb::ClusterSurvey {
        let commit = tokio::time::timeout(COMMIT_MAX, self.commit_test_entry());
        let has_committed = matches!(commit.await, Ok(Ok(())));
        let mut survey = self.survey().await;
        let own = survey.members.iter_mut().find(|it| it.id == self.cluster.member.0);
        if let Some(report) = own.and_then(|it| it.report.as_mut()) {
            report.is_current &= has_committed;
        }
        survey
    }

    /// Returns when `utl recover` has chosen this member.
    pub(crate) async fn serve_locally_until_recovery(&self) {
        let listener = match listen(&self.cluster.config.data_dir) {
            Ok(listener) => listener,
            Err(error) => {
                tracing::warn!(%error, "cannot open the local socket, so `drystone utl recover` cannot reach this member");
                return std::future::pending().await;
            }
        };

        let connections = stream::repeat(()).then(|()| listener.accept());
        let served = connections.map(|accepted| async move {
            let Ok((stream, _)) = accepted else {
                tokio::time::sleep(ACCEPT_PAUSE).await;
                return false;
            };
            let outcome = respond(stream, |request| self.survey_for(request)).await;
            matches!(outcome, Ok((Request::Recover, survey)) if is_best_survivor(&survey))
        });
        served.buffer_unordered(CONNECTIONS_MAX).any(std::future::ready).await;
        tracing::warn!(
            "an operator selected this member for recovery; restarting as a single-member cluster"
        );
    }
}
