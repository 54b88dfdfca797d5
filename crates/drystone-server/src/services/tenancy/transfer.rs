//! The Transfer service: the steps of a restore, an import or a move. `drystone-transfer` drives them.

use super::{Reply, TenancyService, refused};
use drystone_access::Authority;
use drystone_api::drystonepb::tenancy_change::Change;
use drystone_api::errors::EtcdError;
use drystone_api::transferpb::{self as pb, transfer_server::Transfer};
use drystone_machine::command::Command;
use drystone_machine::tenancy::Tenancy as _;
use drystone_machine::tenancy::{Refusal, Verdict, changes_of, check_step};
use drystone_member::tenants::room_for_step;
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
        crate::membership::level::raise_now(&self.proposer).await;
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
        if step.encoded_len() > self.cluster.config.max_request_bytes + STEP_SLACK_BYTES {
            return Err(EtcdError::RequestTooLarge.into());
        }

        let snapshot = self.reader.snapshot(&authority)?;
        let verdict =
            check_step(&step, &self.cluster.membership(), &self.cluster.auth(), &snapshot);
        drop(snapshot);
        match verdict {
            Ok(Verdict::Apply) => {
                self.make_room(&authority, &step).await?;
                self.proposer.propose(&authority, Command::Transfer(Box::new(step))).await?;
            }
            Ok(Verdict::Repeated) => {}
            Err(changed @ Refusal::Changed(_)) => return Err(Status::aborted(changed.to_string())),
            Err(refusal) => return Err(refused(refusal)),
        }
        Ok(Response::new(pb::AdvanceResponse { revision: self.cluster.revision() }))
    }
}

impl TenancyService {
    /// In a nearly full cluster, the tenant gives up its history so that it does not stay offline.
    async fn make_room(&self, authority: &Authority, step: &pb::Step) -> Result<(), EtcdError> {
        let cluster = &self.cluster;
        let quota = cluster.config.quota();
        let live_bytes = cluster.applied.live_bytes();
        let room = room_for_step(step, &cluster.auth(), cluster.revision(), quota, live_bytes);
        let Some((compaction, bytes)) = room else { return Ok(()) };

        match self
            .proposer
            .propose(authority, Command::Tenancy(Change::CompactTenant(compaction)))
            .await
        {
            Ok(_) | Err(EtcdError::Compacted) => self.check_room(bytes),
            Err(error) => Err(error),
        }
    }

    /// Refuses imported data that does not fit, without the alarm that would stop the other tenants.
    pub(super) fn check_room(&self, bytes: usize) -> Result<(), EtcdError> {
        let fits =
            self.cluster.config.quota().admits(self.cluster.applied.live_bytes(), bytes as u64);
        if fits { Ok(()) } else { Err(EtcdError::NoSpace) }
    }
}
