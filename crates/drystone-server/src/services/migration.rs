//! The Migration service: opens a cluster to etcd, and closes it.

use crate::member::cluster::Cluster;
use crate::member::proposer::Proposer;
use crate::member::settings::settings;
use crate::member::transport::parse_urls;
use crate::membership::version::{set_downgrade, set_version};
use crate::migration::agreement::Comparer;
use crate::migration::programs::{FOUNDED_WITH_ETCD, program};
use crate::services::Services;
use crate::services::authorizer::Authorizer;
use drystone_access::Authority;
use drystone_api::drystonepb::{
    FinishRequest, MigrationStatus, MigrationStatusRequest, ReopenRequest, migration_server,
};
use drystone_api::errors::EtcdError;
use drystone_common::etcd::{MINOR_MAX, MINOR_MIN};
use drystone_datadir::version;
use drystone_machine::command::ClusterChange;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::{FeatureLevel, HistoryId, Membership};
use drystone_peer::{ApiVersion, Program};
use drystone_types::MemberId;
use std::sync::Arc;
use tonic::{Request, Response, Status};

type Answer = Result<Response<MigrationStatus>, Status>;

/// Serves `drystonepb.Migration`.
#[derive(Clone, Debug)]
pub(crate) struct MigrationService {
    cluster: Arc<Cluster>,
    proposer: Arc<Proposer>,
    authorizer: Arc<Authorizer>,
    comparer: Arc<Comparer>,
}

impl MigrationService {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            cluster: services.cluster.clone(),
            proposer: services.proposer.clone(),
            authorizer: services.authorizer.clone(),
            comparer: services.comparer.clone(),
        }
    }

    fn answer(&self) -> Answer {
        let membership = self.cluster.membership();
        Ok(Response::new(MigrationStatus {
            version: drystone_common::version::get().to_owned(),
            cluster_version: membership.version().unwrap_or_default().to_owned(),
            open_to_etcd: membership.is_open_to_etcd(),
            auth_revision: self.cluster.auth().revision(),
            has_backup: self.cluster.config.backup.is_some(),
            comparisons: self.comparer.comparisons(),
        }))
    }

    /// The members that run etcd. One that is down may run anything, and one that misses the opening
    /// would refuse a leader of etcd.
    async fn etcds(&self, membership: &Membership) -> Result<Vec<(MemberId, ApiVersion)>, Status> {
        let mut etcds = Vec::new();
        for member in
            membership.members().filter(|member| member.member_id() != self.cluster.member)
        {
            let id = member.member_id();
            // The switch would make the two look alike.
            if self.cluster.histories.peers.get(id).is_some() && self.cluster.refuses(id).is_some()
            {
                return refuse(format!(
                    "member {id} belongs to a different cluster lineage: replace it"
                ));
            }
            match program(&self.cluster.fetch, &member.peer_urls).await {
                Some(Program::Etcd(version)) => etcds.push((id, version)),
                Some(Program::Drystone { .. }) => {}
                None => {
                    return refuse(format!("member {id} is not responding: start or remove it"));
                }
            }
        }
        Ok(etcds)
    }

    /// Fails unless every member has caught up, and so has dropped any earlier history id. One that still
    /// had one would refuse the members with the next id.
    async fn all_have_caught_up(&self, membership: &Membership) -> Result<(), Status> {
        'members: for member in
            membership.members().filter(|it| it.member_id() != self.cluster.member)
        {
            for url in self.cluster.fetch.working_first(parse_urls(&member.peer_urls)).await {
                // A member answers this after a linearizable read.
                if self.cluster.fetch.downgrade_enabled(&url).await.is_ok() {
                    continue 'members;
                }
            }
            let id = member.member_id();
            return refuse(format!("member {id} has not caught up: try again, or remove it"));
        }
        Ok(())
    }

    async fn switch(
        &self,
        authority: &Authority,
        changes: Vec<ClusterChange>,
        to_open: bool,
    ) -> Result<(), Status> {
        self.proposer.propose(authority, self.cluster.publish_command(changes)).await?;
        if self.cluster.is_open_to_etcd() != to_open {
            return refuse("the cluster changed during the request: try again");
        }
        tracing::info!("{} mixed mode", if to_open { "entered" } else { "left" });
        Ok(())
    }

    /// Opens the cluster to etcd. One with quotas or tenants only if it may `discard` them.
    pub(super) async fn open(&self, request: Request<ReopenRequest>, discard: bool) -> Answer {
        self.proposer.reader.confirm_read().await?;
        let (request, authority) = self.authorizer.authorize_request(request).await?;

        let membership = self.cluster.membership();
        let downgrade = version::downgrade(&membership);
        let to = match request.version.trim_start_matches('v') {
            "" => downgrade.or(version::cluster(&membership)),
            text => super::downgrade::target(text),
        };
        let Some(to @ ApiVersion { major: 3, minor: MINOR_MIN..=MINOR_MAX, .. }) = to else {
            let text = format!("the etcd version must be between 3.{MINOR_MIN} and 3.{MINOR_MAX}");
            return Err(Status::invalid_argument(text));
        };
        if let Some(target) = downgrade.filter(|target| target.release() != to.release()) {
            return refuse(format!(
                "a downgrade to {target} is in progress: specify that version, or run \
                 `etcdctl downgrade cancel`"
            ));
        }

        // Every member must be able to work with that version.
        let etcds = self.etcds(&membership).await?;
        if membership.feature_level() < FeatureLevel::ETCD_RULES {
            if !etcds.is_empty() {
                return refuse(FOUNDED_WITH_ETCD);
            }
            return refuse(
                "the cluster's feature level has not been raised yet: try again in a few seconds",
            );
        }
        if let Some((id, version)) = etcds.iter().find(|(_, it)| it.release() != to.release()) {
            return refuse(format!(
                "member {id} runs etcd {version}: specify that version, or remove the member"
            ));
        }

        // Discarding tenants cannot be undone, so it comes after all checks.
        if !membership.is_open_to_etcd() {
            if drystone_machine::restore::has_standby(&self.cluster.view().restores) {
                return refuse(
                    "etcd does not support the staged or previous states (copies of the data) \
                     that an online restore keeps: list them with `drystone ctl cluster status`, \
                     and delete them with `drystone ctl cluster drop`",
                );
            }
            if !discard && let Some(loss) = self.loss_of_tenancy(&authority)? {
                return refuse(loss);
            }
            let fallback = settings(&self.cluster.config, FeatureLevel::ETCD_RULES);
            let reopen = ClusterChange::ReopenMigration { fallback, discards_tenancy: discard };
            self.switch(&authority, vec![reopen], true).await?;
        }
        self.proposer.propose(&authority, set_version(to)).await?;
        // Each member now runs that version of etcd, or holds it: the downgrade is complete.
        if downgrade.is_some() {
            self.proposer.propose(&authority, set_downgrade(None)).await?;
        }
        self.answer()
    }

    /// What the cluster would lose by being opened.
    fn loss_of_tenancy(&self, authority: &Authority) -> Result<Option<String>, EtcdError> {
        let quotas = self.proposer.reader.with_keys(authority, |keys| keys.quotas().len())?;
        let tenants = self.cluster.auth().tenants().count();
        Ok((quotas > 0).then(|| {
            format!(
                "this cluster has {quotas} prefix quota(s) and {tenants} tenant(s); etcd supports \
                 neither. If you reopen the migration, the keys, users and roles would be kept, \
                 but quotas would no longer be enforced. Each tenant's clients would lose their \
                 leases, and would have to add the tenant's prefix to their keys. Frozen and \
                 removed tenants could write again. All history would be compacted up to the \
                 highest compacted revision of any prefix, or the last tenant restore. Move the \
                 tenants out with `drystone ctl tenant export`, or accept these effects with \
                 `drystone ctl migrate reopen --discard-tenants`"
            )
        }))
    }
}

fn refuse<T>(reason: impl Into<String>) -> Result<T, Status> {
    Err(Status::failed_precondition(reason))
}

#[tonic::async_trait]
impl migration_server::Migration for MigrationService {
    async fn status(&self, request: Request<MigrationStatusRequest>) -> Answer {
        self.authorizer.authorize_request(request).await?;
        self.answer()
    }

    async fn finish(&self, request: Request<FinishRequest>) -> Answer {
        self.proposer.reader.confirm_read().await?;
        let (_, authority) = self.authorizer.authorize_request(request).await?;
        let membership = self.cluster.membership();
        if membership.is_open_to_etcd() {
            if let Some((id, version)) = self.etcds(&membership).await?.first() {
                return refuse(format!("member {id} runs etcd {version}: replace or remove it"));
            }
            self.all_have_caught_up(&membership).await?;

            let supported_by = membership.members().map(|member| member.id).collect();
            let history = ClusterChange::InitHistory(HistoryId(rand::random()));
            let changes = vec![ClusterChange::FinishMigration { supported_by }, history];
            self.switch(&authority, changes, false).await?;
        }
        self.answer()
    }

    async fn reopen(&self, request: Request<ReopenRequest>) -> Answer {
        self.open(request, false).await
    }
}
