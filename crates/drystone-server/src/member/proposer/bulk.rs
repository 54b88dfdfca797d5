//! Charges tenants for short entries that visit many keys on the apply thread.
//!
//! The index counts a range in logarithmic time, so the cost is known before the entry is proposed.

use super::Proposer;
use bytes::Bytes;
use drystone_access::Authority;
use drystone_api::etcdserverpb::compare::CompareTarget;
use drystone_api::etcdserverpb::{RequestOp, TxnRequest, request_op::Request};
use drystone_machine::command::{Command, TenancyChange};
use drystone_machine::tenancy::Tenant;
use drystone_mvcc::RangeQuery;
use drystone_types::{KeyRange, LeaseId};

/// Deleting a key takes about as long as visiting this many in the index.
const VISITS_PER_DELETE: usize = 32;
/// The same for comparing a value.
const VISITS_PER_VALUE: usize = 8;
/// An entry with no more visits is an ordinary write, and never waits behind bulk writes.
const FREE_VISITS_MAX: usize = 1_024;

/// The cost of an entry that may visit many keys.
#[derive(Clone, Copy, Debug)]
pub(super) enum Bulk {
    Visits(usize),
    /// Only the apply thread knows how many keys a lease has.
    Revoke(LeaseId),
}

/// Counts the keys of a request's `key` and `range_end`.
type CountKeys<'a> = &'a dyn Fn(&Bytes, &Bytes) -> usize;

impl Proposer {
    /// `None` for an ordinary write.
    pub(super) fn bulk_of(&self, tenant: &Tenant, command: &Command) -> Option<Bulk> {
        // The size of a request already limits its single keys.
        let count = |key: &Bytes, end: &Bytes| match end.is_empty() {
            true => 0,
            false => self.count_keys(KeyRange::from_fields(key.clone(), end.clone())),
        };
        let visits = match command {
            Command::LeaseRevoke(revoke) => return Some(Bulk::Revoke(LeaseId(revoke.id))),
            Command::DeleteRange(it) => count(&it.key, &it.range_end) * VISITS_PER_DELETE,
            Command::Txn(txn) => visits_of(txn, &count),
            // Raising a floor is cheap, but the tenant's next write may then compact the prefix.
            Command::Tenancy(TenancyChange::CompactTenant(_)) => self.count_keys(tenant.range()),
            _ => 0,
        };
        (visits > FREE_VISITS_MAX).then_some(Bulk::Visits(visits))
    }

    /// Waits for the tenant's rate. As for large reads, only the caller's deadline ends the wait.
    pub(super) async fn wait_for_bulk(&self, authority: &Authority, bulk: Bulk) {
        let Some(tenant) = authority.tenant() else { return };
        let visits = match bulk {
            Bulk::Visits(visits) => visits,
            Bulk::Revoke(lease) => {
                let owner = tenant.id;
                let keys = self.inspect(authority, move |it| it.leased_key_count(owner, lease));
                keys.await.unwrap_or(0) * VISITS_PER_DELETE
            }
        };
        if visits > FREE_VISITS_MAX {
            self.cluster.wait_to_visit(tenant, visits).await;
        }
    }

    fn count_keys(&self, range: KeyRange) -> usize {
        let Some(snapshot) = self.cluster.own_keys().map(|it| it.snapshot()) else { return 0 };
        let found = snapshot.range(&RangeQuery { count_only: true, ..RangeQuery::new(range) });
        found.map_or(0, |found| usize::try_from(found.count).unwrap_or(0))
    }
}

/// The visits of a transaction that takes its more expensive branch.
fn visits_of(txn: &TxnRequest, count: CountKeys<'_>) -> usize {
    let of_op = |op: &RequestOp| match &op.request {
        Some(Request::RequestDeleteRange(it)) => count(&it.key, &it.range_end) * VISITS_PER_DELETE,
        // The read rate covers the pairs, but counting at a past revision can visit the whole range.
        Some(Request::RequestRange(it)) if it.revision > 0 => count(&it.key, &it.range_end),
        Some(Request::RequestTxn(nested)) => visits_of(nested, count),
        Some(Request::RequestRange(_) | Request::RequestPut(_)) | None => 0,
    };
    let success: usize = txn.success.iter().map(of_op).sum();
    let failure: usize = txn.failure.iter().map(of_op).sum();

    let compared = txn.compare.iter().map(|compare| {
        let per_key = if compare.target() == CompareTarget::Value { VISITS_PER_VALUE } else { 1 };
        count(&compare.key, &compare.range_end) * per_key
    });
    compared.sum::<usize>() + success.max(failure)
}
