//! The storage quota: what a request would add to the store, by etcd's estimate
//! (`server/storage/quota.go`), what is admitted, and when a member clears its alarm.
//!
//! Nothing here affects how entries are applied: there, only the replicated alarm counts. Members
//! may have different quotas.

use crate::alarm::RaisedBy;
use drystone_api::etcdserverpb::{
    InternalRaftRequest, PutRequest, RequestOp, TxnRequest, request_op::Request,
};
use drystone_api::limits::{QUOTA_LEASE_BYTES, QUOTA_PUT_OVERHEAD_BYTES};
pub use drystone_types::Quota;
use std::time::Duration;

/// When the store falls below this share of the quota, in percent, a member clears the NOSPACE
/// alarm that it raised by itself. The distance prevents a store close to its quota from raising
/// and clearing the alarm repeatedly.
pub const RELEASE_PERCENT: u64 = 90;
/// How much must be freed, in percent of the quota, to clear the alarm although the refused request
/// would still not fit.
pub const FREED_PERCENT: u64 = 10;
/// How far below the soft limit the store must fall before the next warning, in percent of the
/// quota.
pub const WARNING_DISTANCE_PERCENT: u64 = 5;
/// Interval of proposals to clear an alarm, because the first one may be lost with its leader.
pub const RELEASE_PAUSE: Duration = Duration::from_secs(1);

/// Monitors a member's quota: warns once for each crossing of the soft limit, and determines when a
/// member should clear the NOSPACE alarm that it raised by itself.
#[derive(Clone, Debug)]
pub struct QuotaMonitor {
    quota: Quota,
    warned: bool,
    next_release: Duration,
    refused: Option<Refused>,
    /// Requests refused since the last check.
    refused_lately: Option<Refused>,
    /// The member's own alarm was set at the last check.
    raised: bool,
}

/// The requests refused since the member raised its alarm.
#[derive(Clone, Copy, Debug)]
struct Refused {
    /// Size of the store at the first refusal.
    live_bytes: u64,
    /// Bytes that the largest request would have added.
    cost: u64,
}

/// The result of [`QuotaMonitor::check`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QuotaCheck {
    /// The soft limit was crossed upwards since the last check: warn.
    pub warn: bool,
    /// The member's own alarm should be cleared: propose it, as a command without a waiting client.
    pub release: bool,
}

impl QuotaMonitor {
    /// A monitor without history.
    #[must_use]
    pub fn new(quota: Quota) -> Self {
        Self {
            quota,
            warned: false,
            next_release: Duration::ZERO,
            refused: None,
            refused_lately: None,
            raised: false,
        }
    }

    /// Records that a request which would have added `cost` bytes was refused because of the quota.
    /// The alarm then stays until the request would fit, or much was freed: otherwise each attempt
    /// of a large request would raise an alarm that is cleared at once.
    pub fn refused(&mut self, live_bytes: u64, cost: u64) {
        let refused = self.refused_lately.get_or_insert(Refused { live_bytes, cost });
        refused.cost = refused.cost.max(cost);
    }

    /// The size of the store below which the member's own alarm is cleared.
    fn release_below(&self) -> u64 {
        let line = self.quota.share(RELEASE_PERCENT);
        let (Some(quota), Some(refused)) = (self.quota.bytes, self.refused) else { return line };
        let fits = quota.saturating_sub(refused.cost);
        let freed = refused.live_bytes.saturating_sub(self.quota.share(FREED_PERCENT));
        line.min(fits.max(freed))
    }

    /// Checks a store of `live_bytes` at the time `now`; `alarm` is the origin of the member's
    /// NOSPACE alarm, if it is set. Call it regularly, and only when proposals can succeed.
    pub fn check(&mut self, now: Duration, live_bytes: u64, alarm: Option<RaisedBy>) -> QuotaCheck {
        let percent = u64::from(self.quota.warning_percent);
        let warns = percent > 0 && live_bytes >= self.quota.share(percent);
        let warn = warns && !self.warned;
        if warns {
            self.warned = true;
        } else if live_bytes < self.quota.share(percent.saturating_sub(WARNING_DISTANCE_PERCENT)) {
            self.warned = false;
        }
        let raised = alarm == Some(RaisedBy::Itself);
        if std::mem::replace(&mut self.raised, raised) && !raised {
            self.refused = None;
        }
        if let Some(lately) = self.refused_lately.take() {
            let refused = self.refused.get_or_insert(lately);
            refused.cost = refused.cost.max(lately.cost);
        }
        let release = raised && live_bytes < self.release_below() && now >= self.next_release;
        if release {
            self.next_release = now + RELEASE_PAUSE;
        }
        QuotaCheck { warn, release }
    }
}

/// Bytes that a request may add: 0 for requests that only read or free space.
#[must_use]
pub fn cost(request: &InternalRaftRequest) -> u64 {
    if let Some(put) = &request.put {
        put_cost(put)
    } else if let Some(txn) = &request.txn {
        txn_cost(txn)
    } else if request.lease_grant.is_some() {
        QUOTA_LEASE_BYTES
    } else {
        0
    }
}

/// Whether a request is a put or a transaction, and `is_wanted` holds for all keys that it may put.
#[must_use]
pub fn puts_only(request: &InternalRaftRequest, is_wanted: &dyn Fn(&[u8]) -> bool) -> bool {
    fn in_txn(txn: &TxnRequest, is_wanted: &dyn Fn(&[u8]) -> bool) -> bool {
        txn.success.iter().chain(&txn.failure).all(|op| match &op.request {
            Some(Request::RequestPut(put)) => is_wanted(&put.key),
            Some(Request::RequestTxn(txn)) => in_txn(txn, is_wanted),
            _ => true,
        })
    }
    request.put.as_ref().is_some_and(|put| is_wanted(&put.key))
        || request.txn.as_ref().is_some_and(|txn| in_txn(txn, is_wanted))
}

fn put_cost(put: &PutRequest) -> u64 {
    QUOTA_PUT_OVERHEAD_BYTES + put.key.len() as u64 + put.value.len() as u64
}

/// The larger branch counts; nested transactions count too (since etcd 3.7.1).
pub(crate) fn txn_cost(txn: &TxnRequest) -> u64 {
    ops_cost(&txn.success).max(ops_cost(&txn.failure))
}

fn ops_cost(ops: &[RequestOp]) -> u64 {
    ops.iter()
        .map(|op| match &op.request {
            Some(Request::RequestPut(put)) => put_cost(put),
            Some(Request::RequestTxn(txn)) => txn_cost(txn),
            _ => 0,
        })
        .sum()
}
