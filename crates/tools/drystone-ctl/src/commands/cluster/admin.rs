//! Calls the Admin service.

use drystone_admin::restore::Target;
use drystone_admin::source::Source;
use drystone_admin::survey::{healthiest, label, surveyor};
use drystone_api::adminpb::{self as pb, admin_client::AdminClient};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::LeaseTimeToLiveRequest;
use drystone_api::limits::RESPONSE_BYTES_MAX;
use drystone_client::{Client, Code, Error, ErrorKind};
use drystone_inspect::tenancy::persistently;
use drystone_inspect::{Inspector, Progress};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

const CONCURRENT_LOOKUPS: usize = 64;

pub(super) struct Admin {
    pub(super) client: Client,
    pub(super) progress: Progress,
}

/// Every method can be repeated as safely as a read.
macro_rules! call {
    ($client:expr, $method:ident, $request:expr) => {
        $client.read_with("admin", $request, |to, request| async {
            AdminClient::new(to)
                .max_decoding_message_size(RESPONSE_BYTES_MAX)
                .$method(request)
                .await
        })
    };
}

const NEEDS_ROOT: &str = "This command requires the root role. For `cluster status` and \
                                     `member can-stop`, the monitor privilege is also sufficient";

fn is_learner(error: &Error) -> bool {
    error.is(EtcdError::NotSupportedForLearner)
}

pub(super) fn is_denied(error: &Error) -> bool {
    error.kind() == ErrorKind::Denied
        || error.code() == Code::FailedPrecondition && !is_learner(error)
}

pub(super) fn explain(error: impl Into<drystone_inspect::Error>) -> String {
    match error.into() {
        drystone_inspect::Error::Call(Error::Server {
            code: Code::FailedPrecondition,
            message,
        }) if !message.starts_with("etcdserver") => message,
        drystone_inspect::Error::Call(error) => {
            let advice = match error.code() {
                Code::Unimplemented => {
                    "This endpoint does not support the command, because it is etcd or a \
                     proxy with a namespace. Connect to a Drystone member"
                }
                _ if is_learner(&error) => "This endpoint is a learner. Connect to a voting member",
                _ if is_denied(&error) => NEEDS_ROOT,
                Code::InvalidArgument => return error.to_string(),
                _ => "Check that --endpoints is correct and that the cluster has a quorum",
            };
            format!("{error}. {advice}")
        }
        other => other.to_string(),
    }
}

impl Admin {
    pub(super) async fn describe(&self) -> Result<pb::RestoresDescription, String> {
        call!(self.client, describe_restores, pb::DescribeRestoresRequest::default())
            .await
            .map_err(explain)
    }

    /// [`Self::describe`] with all that a plan needs, also about the kept or staged state `kept_revision` (0 for none)
    /// and the `source` of a restore.
    pub(super) async fn describe_for_plan(
        &self,
        kept_revision: i64,
        source: Option<&Source>,
    ) -> Result<pb::RestoresDescription, String> {
        let about_source = source.map(Source::outline_request).unwrap_or_default();
        let request =
            pb::DescribeRestoresRequest { kept_revision, wants_outline: true, ..about_source };
        let cluster = persistently(|| call!(self.client, describe_restores, request.clone()))
            .await
            .map_err(explain)?;
        if cluster.outline.is_some() {
            return Ok(cluster);
        }

        let survey = self.survey().await?;
        Err(format!(
            "this requires a higher feature level, and {} runs an older release. Upgrade all \
             members, or remove the old ones with `drystone ctl member remove`",
            surveyor(&survey).map_or_else(|| "the endpoint".to_owned(), label)
        ))
    }

    /// How many keys of `source` have a lease that is still active, and that no longer has them.
    pub(super) async fn count_released_keys(&self, source: &Source) -> Result<u64, String> {
        let counts =
            stream::iter((0..).zip(&source.leased_keys)).map(|(checked, (id, keys))| async move {
                self.progress.set("leases checked", checked);
                let lease = persistently(|| {
                    self.client.lease_time_to_live(LeaseTimeToLiveRequest { id: *id, keys: true })
                })
                .await?;

                let attached = BTreeSet::from_iter(lease.keys.iter().map(|key| &key[..]));
                let released =
                    keys.iter().filter(|key| lease.granted_ttl > 0 && !attached.contains(&key[..]));
                Ok::<_, drystone_inspect::Error>(released.count() as u64)
            });
        let add = |sum, count| std::future::ready(Ok(sum + count));
        counts.buffer_unordered(CONCURRENT_LOOKUPS).try_fold(0, add).await.map_err(explain)
    }

    pub(super) async fn replace(&self, request: pb::ReplaceRequest) -> Result<u64, String> {
        Ok(persistently(|| call!(self.client, replace, request.clone()))
            .await
            .map_err(explain)?
            .member_id)
    }
}

impl Target for Admin {
    async fn advance(&self, step: pb::RestoreStep) -> Result<pb::Restores, String> {
        let began = Instant::now();
        let state = persistently(|| call!(self.client, advance_restore, step.clone())).await;

        // Only the endpoint has applied the step. Without a rest, a slower member would fall further behind with each
        // one, and its clients' writes would time out.
        if matches!(step.action, Some(pb::restore_step::Action::Copy(_))) {
            tokio::time::sleep(began.elapsed().min(POLL_INTERVAL)).await;
        }
        state.map_err(explain)
    }

    async fn survey(&self) -> Result<pb::ClusterSurvey, String> {
        // A survey needs no quorum, but a restore must not wait forever without one.
        persistently(|| {
            call!(self.client, describe_restores, pb::DescribeRestoresRequest::default())
        })
        .await
        .map_err(explain)?;
        persistently(|| call!(self.client, survey, pb::SurveyRequest {})).await.map_err(explain)
    }

    async fn pause(&self) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    fn progress(&self, step: &'static str, count: u64) {
        self.progress.set(step, count);
    }
}

/// One attempt, which also works for etcd: a migration begins with that.
pub(super) async fn try_survey(client: &Client) -> Result<pb::ClusterSurvey, Error> {
    let unsupported = match call!(client, survey, pb::SurveyRequest {}).await {
        Err(error) if error.code() == Code::Unimplemented => error,
        outcome => return outcome,
    };

    // In mixed mode, another member may run Drystone, and know the links.
    let inspector = Inspector::of_cluster(client.clone(), None, Progress::default());
    let patience = client.config().timeouts.call.unwrap_or(Duration::MAX);
    match async { inspector.cluster()?.surveys(patience).await }.await {
        Ok((_, surveys, None)) => healthiest(&surveys).cloned().ok_or(unsupported),
        Ok((.., Some(error))) | Err(drystone_inspect::Error::Call(error)) => Err(error),
        Err(other) => {
            Err(Error::Server { code: Code::InvalidArgument, message: other.to_string() })
        }
    }
}
