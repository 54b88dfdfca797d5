//! The KV service. Writes are proposed to the log, reads use a snapshot.
//!
//! Rare steps are boxed, so that the future of each usual call is small.

use crate::member::cluster::Cluster;
use crate::member::etcd_checks::{check_compaction, check_txn};
use crate::member::proposer::Proposer;
use crate::member::reader::Reader;
use crate::range::admit::{self, Admitted, Cost};
use crate::range::budget::{applied_but, response_budget};
use crate::range::layout::KvResponse;
use crate::range::paged::{self, KvReply};
use crate::range::pieces::{Pieces, of_streamed};
use crate::range::read_error;
use crate::range::streamed::{self, RangeReply};
use crate::services::Services;
use crate::services::authorizer::Authorizer;
use crate::services::checks::{needs_leader, until_leaderless};
use drystone_access::{Authority, Caller, split};
use drystone_api::drystonepb::{TenantCompaction, tenancy_change::Change};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, InternalRaftRequest, PutRequest,
    RangeRequest, TxnRequest,
};
use drystone_api::limits::{TXN_DEPTH_MAX, txn_depth};
use drystone_api::raw::{self, kv_server::Kv};
use drystone_limits::memory;
use drystone_machine::command::Command;
use drystone_machine::{Answer, convert};
use drystone_mvcc::deferred::Budget;
use drystone_mvcc::{Op, Txn, validate};
use drystone_observability::metrics::Kind;
use http_body_util::StreamBody;
use std::sync::Arc;
use std::time::Instant;
use tonic::body::Body;
use tonic::{Request, Response, Status};

/// A longer response to a range is not copied into one buffer.
const WHOLE_BYTES_MAX: usize = 16 << 10;

/// Serves `etcdserverpb.KV`.
#[derive(Clone, Debug)]
pub(crate) struct KvService {
    cluster: Arc<Cluster>,
    reader: Arc<Reader>,
    proposer: Arc<Proposer>,
    authorizer: Arc<Authorizer>,
}

impl KvService {
    pub(crate) fn new(services: &Services) -> Self {
        Self {
            cluster: services.cluster.clone(),
            reader: services.reader.clone(),
            proposer: services.proposer.clone(),
            authorizer: services.authorizer.clone(),
        }
    }

    /// Waits until this member has applied everything that was acknowledged before.
    async fn confirm_read(&self, caller: &Caller) -> Result<(), EtcdError> {
        match caller.reads() {
            Some(batch) => self.reader.confirm_read_in(batch).await?,
            None => Box::pin(self.reader.confirm_read()).await?,
        }
        if let Some(record) = caller.record() {
            record.confirmed();
        }
        Ok(())
    }

    /// Validates a read, waits until it may be answered, and checks the caller's permissions.
    async fn admit_range(
        &self,
        caller: &Caller,
        request: &mut RangeRequest,
    ) -> Result<Authority, Status> {
        let serializable = request.serializable;
        if !serializable && self.cluster.applied.is_learner() {
            return Err(EtcdError::NotSupportedForLearner.into());
        }
        validate::range_fields(&request.key, request.sort_order.into(), request.sort_target.into())
            .map_err(invalid)?;
        if !serializable {
            self.confirm_read(caller).await?;
        }
        Ok(self.authorizer.authorize_in_place(caller, request).await?)
    }

    /// Serves `Range` without holding a large response in memory.
    pub(crate) async fn list(
        &self,
        caller: &Caller,
        mut request: RangeRequest,
    ) -> Result<KvReply<raw::RangeResponse>, Status> {
        let began = Instant::now();
        let listed = match self.admit_range(caller, &mut request).await {
            Ok(authority) => {
                let query = convert::range(request);
                admit::run(&self.reader, caller, authority, query, streamed::cost, streamed::begin)
                    .await
            }
            Err(status) => Err(status),
        };
        if let (Some(record), Ok(listed)) = (caller.record(), &listed) {
            record.counted(listed.count());
        }
        self.note_read("Range", listed.is_ok(), began);

        Ok(match listed? {
            RangeReply::Whole(response) => {
                match paged::charge(caller, &response, memory::Kind::Response)? {
                    ..=WHOLE_BYTES_MAX => KvReply::Whole(response),
                    _ => KvReply::Paged(Pieces::of(response, false)?.into_body()),
                }
            }
            RangeReply::Streamed(range) => {
                KvReply::Paged(Body::new(StreamBody::new(of_streamed(*range)?)))
            }
            RangeReply::Deferred(deferred) => {
                let (response, authority) = *deferred;
                KvReply::Paged(
                    Box::pin(paged::body(&self.reader, caller, authority, response)).await?,
                )
            }
        })
    }

    async fn reply_to_write<T: KvResponse>(
        &self,
        caller: &Caller,
        authority: Authority,
        response: T,
    ) -> Result<KvReply<T>, Status> {
        KvReply::new(&self.reader, caller, authority, response).await.map_err(|it| applied_but(&it))
    }

    /// Records the duration of a read until its response, or the first page of it, is ready.
    fn note_read(&self, kind: Kind, success: bool, began: Instant) {
        self.cluster.metrics.requests.answered(kind, success, began);
        if success && kind == "Range" {
            self.cluster.metrics.apply.range();
        }
    }

    /// The error for an invalid write. As in etcd, NOSPACE comes first. It raises no alarm here,
    /// since the caller's permissions were not checked.
    fn invalid_write(
        &self,
        write: &InternalRaftRequest,
        wrong: validate::InvalidRequest,
    ) -> Status {
        if self.proposer.has_room(write) { invalid(wrong) } else { EtcdError::NoSpace.into() }
    }

    pub(crate) async fn serve_put(
        &self,
        caller: &Caller,
        request: PutRequest,
    ) -> Result<KvReply<raw::PutResponse>, Status> {
        if let Err(wrong) = validate::put(&convert::put(request.clone())) {
            let put = InternalRaftRequest { put: Some(request), ..Default::default() };
            return Err(self.invalid_write(&put, wrong));
        }
        let (request, authority) = self.authorizer.authorize_change(caller, request).await?;
        if request.prev_kv {
            let put = Op::Put(convert::put(request.clone()));
            Box::pin(admit::write(&self.reader, caller, &authority, put)).await?;
        }
        match self.proposer.propose(&authority, Command::Put(request)).await? {
            Answer::Put(mut response) => {
                self.cluster.complete(&mut response.header);
                self.reply_to_write(caller, authority, response).await
            }
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn serve_delete_range(
        &self,
        caller: &Caller,
        request: DeleteRangeRequest,
    ) -> Result<KvReply<raw::DeleteRangeResponse>, Status> {
        validate::delete_range(&convert::delete_range(request.clone())).map_err(invalid)?;
        let (request, authority) = self.authorizer.authorize_change(caller, request).await?;
        let delete = Op::DeleteRange(convert::delete_range(request.clone()));
        admit::write(&self.reader, caller, &authority, delete).await?;
        match self.proposer.propose(&authority, Command::DeleteRange(request)).await? {
            Answer::DeleteRange(mut response) => {
                self.cluster.complete(&mut response.header);
                self.reply_to_write(caller, authority, response).await
            }
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn serve_txn(
        &self,
        caller: &Caller,
        request: TxnRequest,
    ) -> Result<KvReply<raw::TxnResponse>, Status> {
        // A transaction that is nested deeper can be decoded here, but not inside a log entry.
        if txn_depth(&request) > TXN_DEPTH_MAX {
            return Err(EtcdError::TooManyOps.into());
        }
        let txn = convert::txn(request.clone());
        if let Err(wrong) = validate::txn(&txn, self.cluster.config.max_txn_ops) {
            let txn = InternalRaftRequest { txn: Some(request), ..Default::default() };
            return Err(self.invalid_write(&txn, wrong));
        }
        if txn.is_read_only() {
            let began = Instant::now();
            let answer = Box::pin(self.read_only_txn(caller, request, txn)).await;
            self.note_read("ReadonlyTxn", answer.is_ok(), began);
            return answer;
        }
        let (request, authority) = self.authorizer.authorize_change(caller, request).await?;
        let txn = if authority.tenant().is_some() { convert::txn(request.clone()) } else { txn };
        if self.cluster.is_open_to_etcd() {
            Box::pin(check_txn(&self.reader, &authority, txn.clone())).await?;
        }
        if has_lists(&txn) || authority.tenant().is_some() {
            Box::pin(self.admit_reads(caller, &authority, txn.clone())).await?;
        }
        admit::write(&self.reader, caller, &authority, Op::Txn(txn)).await?;
        match self.proposer.propose(&authority, Command::Txn(request)).await? {
            Answer::Txn(mut response) => {
                self.cluster.complete(&mut response.header);
                self.reply_to_write(caller, authority, response).await
            }
            other => Err(unexpected(&other)),
        }
    }

    /// Admits the reads of a writing transaction. A response that cannot fit is refused here: once the
    /// entry is in the log, every member must apply it, whatever its memory limit.
    async fn admit_reads(
        &self,
        caller: &Caller,
        authority: &Authority,
        txn: Txn,
    ) -> Result<(), Status> {
        let cost = Cost::of_txn(&self.reader.snapshot(authority)?, &txn);
        if cost.is_small() || !has_lists(&txn) {
            if let Some(tenant) = authority.tenant()
                && cost.counts_for_rate()
            {
                self.cluster.wait_to_read(tenant, cost.whole_work).await;
            }
            return Ok(());
        }

        let rehearse = |read: Admitted<'_>, mut txn: Txn| {
            remove_writes(&mut txn);
            match read.snapshot.txn_within(&txn, Budget { pair_bytes: 0, ..response_budget() }) {
                Ok(outcome) => paged::check_fits(&convert::txn_response(outcome)),
                // This member may lag, so only applying can decide on other errors.
                Err(_) => Ok(()),
            }
        };
        admit::run(&self.reader, caller, authority.clone(), txn, |_, _| cost, rehearse).await
    }

    async fn read_only_txn(
        &self,
        caller: &Caller,
        request: TxnRequest,
        txn: Txn,
    ) -> Result<KvReply<raw::TxnResponse>, Status> {
        if !convert::is_serializable(&request) {
            self.confirm_read(caller).await?;
        }
        let (request, authority) = self.authorizer.authorize(caller, request).await?.into_parts();
        let txn = if authority.tenant().is_some() { convert::txn(request) } else { txn };
        let read = |read: Admitted<'_>, txn| {
            let outcome = read.snapshot.txn_within(&txn, response_budget()).map_err(read_error)?;
            Ok((convert::txn_response(outcome), read.authority))
        };
        let (mut response, authority) =
            admit::run(&self.reader, caller, authority, txn, Cost::of_txn, read).await?;
        self.cluster.complete(&mut response.header);
        self.cluster.metrics.apply.read_only_txn(&response);
        KvReply::new(&self.reader, caller, authority, response).await
    }
}

/// Whether a transaction reads a range that may have many keys.
fn has_lists(txn: &Txn) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match op {
        Op::Range(query) => !query.range.is_single() && query.limit != 1,
        Op::Txn(nested) => has_lists(nested),
        _ => false,
    })
}

fn remove_writes(txn: &mut Txn) {
    for branch in [&mut txn.success, &mut txn.failure] {
        branch.retain_mut(|op| {
            if let Op::Txn(nested) = op {
                remove_writes(nested);
            }
            matches!(op, Op::Range(_) | Op::Txn(_))
        });
    }
}

pub(super) fn unexpected(answer: &Answer) -> Status {
    Status::internal(format!("unexpected result of a proposal: {answer:?}"))
}

#[tonic::async_trait]
impl Kv for KvService {
    async fn range(
        &self,
        request: Request<RangeRequest>,
    ) -> Result<Response<raw::RangeResponse>, Status> {
        let (caller, request) = split(request);
        self.list(&caller, request).await.map(KvReply::into_response)
    }

    type RangeStreamStream = tokio_stream::Empty<Result<raw::RangeStreamResponse, Status>>;

    async fn range_stream(
        &self,
        request: Request<RangeRequest>,
    ) -> Result<Response<Self::RangeStreamStream>, Status> {
        let needs_leader = needs_leader(request.metadata().as_ref());
        let (caller, request) = split(request);
        let serializable = request.serializable;
        let query = convert::range(request.clone());
        validate::range(&query).map_err(invalid)?;
        crate::range::chunks::check(&query)?;
        if !serializable {
            self.confirm_read(&caller).await?;
        }
        let (request, authority) = self.authorizer.authorize(&caller, request).await?.into_parts();
        let query = convert::range(request);
        let chunks =
            crate::range::chunks::stream(self.reader.clone(), &caller, authority, query).await?;
        let chunks = until_leaderless(self.cluster.clone(), needs_leader, |_| false, chunks);
        Ok(paged::streamed(chunks, |chunk| {
            Pieces::of(chunk.range_response.unwrap_or_default(), true)
        }))
    }

    async fn put(
        &self,
        request: Request<PutRequest>,
    ) -> Result<Response<raw::PutResponse>, Status> {
        let (caller, request) = split(request);
        self.serve_put(&caller, request).await.map(KvReply::into_response)
    }

    async fn delete_range(
        &self,
        request: Request<DeleteRangeRequest>,
    ) -> Result<Response<raw::DeleteRangeResponse>, Status> {
        let (caller, request) = split(request);
        self.serve_delete_range(&caller, request).await.map(KvReply::into_response)
    }

    async fn txn(
        &self,
        request: Request<TxnRequest>,
    ) -> Result<Response<raw::TxnResponse>, Status> {
        let (caller, request) = split(request);
        self.serve_txn(&caller, request).await.map(KvReply::into_response)
    }

    async fn compact(
        &self,
        request: Request<CompactionRequest>,
    ) -> Result<Response<CompactionResponse>, Status> {
        let (caller, request) = split(request);
        let (request, authority) = self.authorizer.authorize_change(&caller, request).await?;
        check_compaction(&self.reader, &authority, request.revision).await?;
        // A tenant's records are removed later, together with those of others.
        let physical = request.physical && authority.tenant().is_none();
        let command = match authority.tenant() {
            Some(tenant) => Command::Tenancy(Change::CompactTenant(TenantCompaction {
                tenant_id: tenant.id.cast_unsigned(),
                revision: request.revision,
            })),
            None => Command::Compact(request),
        };
        let answer = self.proposer.propose(&authority, command).await;
        // As in etcd this also waits if the revision is compacted already: scripts that retry after
        // an error then return when the first compaction is done.
        if physical && matches!(answer, Ok(_) | Err(EtcdError::Compacted)) {
            self.proposer.swept(&authority).await?;
        }
        match answer? {
            Answer::Compaction(mut response) => {
                self.cluster.complete(&mut response.header);
                if let Some(header) = &mut response.header {
                    header.revision = self.cluster.revision();
                }
                Ok(Response::new(response))
            }
            other => Err(unexpected(&other)),
        }
    }
}

fn invalid(error: validate::InvalidRequest) -> Status {
    convert::invalid(error).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::etcdserverpb::{Compare, PutRequest, RequestOp, request_op};

    /// etcd answers a transaction that only compares from the member's local state.
    #[test]
    fn a_transaction_that_only_compares_is_as_fresh_as_a_read() {
        let op = |request| RequestOp { request: Some(request) };
        let range = |serializable| {
            op(request_op::Request::RequestRange(RangeRequest {
                serializable,
                ..Default::default()
            }))
        };
        let txn = |success: Vec<RequestOp>, failure: Vec<RequestOp>| TxnRequest {
            compare: vec![Compare::default()],
            success,
            failure,
        };
        assert!(!convert::is_serializable(&txn(vec![], vec![])), "it only compares");
        assert!(!convert::is_serializable(&txn(vec![range(true)], vec![range(false)])));
        assert!(convert::is_serializable(&txn(vec![range(true)], vec![range(true)])));
        let put = op(request_op::Request::RequestPut(PutRequest::default()));
        assert!(!convert::is_serializable(&txn(vec![range(true), put], vec![])));
        let nested = op(request_op::Request::RequestTxn(txn(vec![range(true)], vec![])));
        assert!(
            !convert::is_serializable(&txn(vec![nested], vec![])),
            "what is nested is not looked at"
        );
    }
}
