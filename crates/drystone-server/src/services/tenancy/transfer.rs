//! The Transfer service: the steps of a restore, an import or a move. `drystone-transfer` drives them.

use super::{Reply, TenancyService, refused};
use crate::membership::level;
use drystone_access::Authority;
use drystone_api::drystonepb::tenancy_change::Change;
use drystone_api::errors::EtcdError;
use drystone_api::transferpb::{self as pb, step::Action, transfer_server::Transfer};
use drystone_machine::Alarm;
use drystone_machine::command::Command;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::{Lifecycle, Refusal, Verdict, changes_of, check_step};
use drystone_member::tenants::{Fullness, growth_of_step, room_for_step};
use prost::Message as _;
use tonic::{Request, Response, Status};

/// How far a step may exceed `--max-request-bytes`. It adds the tenant's name and a key's numbers to what a client wrote.
const STEP_SLACK_BYTES: usize = 512;

#[tonic::async_trait]
impl Transfer for TenancyService {
    async fn statuses(&self, request: Request<pb::StatusesRequest>) -> Reply<pb::StatusesResponse> {
        self.authorize(request).await?;
        let auth = self.cluster.auth();
        let moving = auth.tenants().filter(|it| it.is_elsewhere());
        let statuses = moving.map(|it| (it.name.clone(), it.status().to_owned())).collect();
        Ok(Response::new(pb::StatusesResponse { statuses }))
    }

    async fn describe(&self, request: Request<pb::DescribeRequest>) -> Reply<pb::Description> {
        let (pb::DescribeRequest { name, scan }, authority) = self.authorize(request).await?;
        level::raise_now(&self.proposer).await;
        // This fails while the store is replaced, when it would have no tenants.
        self.reader.snapshot(&authority)?;
        let found = self.proposer.inspect(&authority, move |it| it.describe(&name, scan)).await?;
        Ok(Response::new(found))
    }

    async fn changes(&self, request: Request<pb::ChangesRequest>) -> Reply<pb::ChangesResponse> {
        let (pb::ChangesRequest { name, from }, authority) = self.authorize(request).await?;
        let tenant = self.cluster.auth().tenant(&name).cloned();
        let tenant = tenant.ok_or_else(|| refused(Refusal::NoTenant(name)))?;

        let snapshot = self.reader.snapshot(&authority)?;
        let work = move || changes_of(&snapshot, &tenant, from);
        Ok(Response::new(self.reader.range_pool.run(authority.client(), 1, work).await??))
    }

    async fn advance(&self, request: Request<pb::Step>) -> Reply<pb::AdvanceResponse> {
        let (step, authority) = self.authorize(request).await?;
        if self.admit(&authority, &step).await? == Verdict::Apply {
            self.make_room(&authority, &step).await?;
            self.proposer.propose(&authority, Command::Transfer(Box::new(step))).await?;
        }
        Ok(Response::new(pb::AdvanceResponse { revision: self.cluster.revision() }))
    }

    async fn check(&self, request: Request<pb::Step>) -> Reply<pb::Empty> {
        let (step, authority) = self.authorize(request).await?;

        // A hold itself is always possible, because it is also part of finishing a move.
        if matches!(step.action, Some(Action::Hold(_))) {
            self.require_newest_level().await?;
        }
        self.admit(&authority, &step).await?;
        if self.has_alarm(Alarm::Corrupt) {
            return Err(EtcdError::Corrupt.into());
        }
        Ok(Response::new(pb::Empty {}))
    }
}

impl TenancyService {
    /// Makes every check of a step that does not depend on its keys.
    async fn admit(&self, authority: &Authority, step: &pb::Step) -> Result<Verdict, Status> {
        if step.encoded_len() > self.cluster.config.max_request_bytes + STEP_SLACK_BYTES {
            return Err(EtcdError::RequestTooLarge.into());
        }

        let is_arrival = matches!(step.action, Some(Action::Arrive(_)));
        if is_arrival
            || matches!(step.action, Some(Action::BeginRestore(_) | Action::BeginImport(_)))
        {
            self.admit_beginning(&step.name).await?;
        }
        let is_new = self.cluster.auth().tenant(&step.name).is_none();
        if is_arrival && is_new && self.has_alarm(Alarm::NoSpace) {
            return Err(Status::failed_precondition(
                "the cluster has a NOSPACE alarm, so the tenant could not write there: free up \
                 space or raise --quota-backend-bytes first",
            ));
        }

        let snapshot = self.reader.snapshot(authority)?;
        check_step(step, &self.cluster.membership(), &self.cluster.auth(), &snapshot).map_err(
            |refusal| match refusal {
                Refusal::Changed(_) => Status::aborted(refusal.to_string()),
                refusal => refused(refusal),
            },
        )
    }

    /// A new transfer needs the newest feature level. One that was interrupted can be run again at a lower level,
    /// unless that level would stop it for lack of space.
    pub(super) async fn admit_beginning(&self, name: &str) -> Result<(), Status> {
        let lifecycle = self.cluster.auth().tenant(name).map(|it| it.lifecycle());
        let was_interrupted = matches!(
            lifecycle,
            Some(Lifecycle::Restoring | Lifecycle::Importing | Lifecycle::Arriving)
        );
        if was_interrupted && !self.has_alarm(Alarm::NoSpace) {
            return Ok(());
        }
        self.require_newest_level().await
    }

    async fn require_newest_level(&self) -> Result<(), Status> {
        level::require_newest(&self.proposer).await.map_err(Status::failed_precondition)
    }

    fn has_alarm(&self, alarm: Alarm) -> bool {
        self.cluster.view().alarms.is_set(alarm)
    }

    /// In a nearly full cluster, compacts the tenant, and then refuses a step whose growth still does not fit.
    async fn make_room(&self, authority: &Authority, step: &pb::Step) -> Result<(), EtcdError> {
        let cluster = &self.cluster;
        let fullness = Fullness {
            quota: cluster.config.quota(),
            live_bytes: cluster.applied.live_bytes(),
            has_alarm: self.has_alarm(Alarm::NoSpace),
        };
        let room = room_for_step(step, &cluster.auth(), cluster.revision(), fullness);
        let Some(compaction) = room else { return Ok(()) };

        let compact = Command::Tenancy(Change::CompactTenant(compaction));
        match self.proposer.propose(authority, compact).await {
            Ok(_) | Err(EtcdError::Compacted) => {}
            Err(error) => return Err(error),
        }

        let snapshot = self.reader.snapshot(authority)?;
        let auth = cluster.auth();
        let step = step.clone();
        let work = move || growth_of_step(&step, &auth, &snapshot);
        self.check_room(self.reader.range_pool.run(authority.client(), 1, work).await?)
    }

    /// Refuses imported data that does not fit, without the alarm that would stop the other tenants.
    pub(super) fn check_room(&self, bytes: u64) -> Result<(), EtcdError> {
        let fits = self.cluster.config.quota().admits(self.cluster.applied.live_bytes(), bytes);
        if fits { Ok(()) } else { Err(EtcdError::NoSpace) }
    }
}
