//! Limits and defaults that etcd's clients and operators rely on.
//!
//! The constants are etcd 3.7's defaults. Where a flag changes one, its documentation names the
//! flag.

#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::etcdserverpb::{TxnRequest, request_op::Request};

/// Bytes of a serialized [`InternalRaftRequest`](crate::etcdserverpb::InternalRaftRequest),
/// header included (`--max-request-bytes`).
pub const REQUEST_BYTES_MAX: usize = 1_572_864;

/// How many bytes a message may exceed [`REQUEST_BYTES_MAX`] by at the transport level, so that
/// most oversized requests get etcd's own error.
pub const TRANSPORT_OVERHEAD_BYTES: usize = 524_288;

/// The maximum size of a response in bytes. Smaller lists and unfragmented watch responses are
/// never truncated.
pub const RESPONSE_BYTES_MAX: usize = i32::MAX as usize;

/// The maximum number of operations in each of a transaction's `compare`, `success` and `failure`
/// lists (`--max-txn-ops`). A nested transaction may use whatever its parent's longest list leaves
/// unused.
pub const TXN_OPS_MAX: usize = 128;

/// The maximum nesting depth of transactions, including the outermost.
///
/// prost decodes at most 100 levels of nested messages, which keeps a hostile message from
/// exhausting the stack. Each nested transaction takes two levels, and the enclosing log entry
/// takes one more. A request that is one level too deep still decodes when it arrives from a
/// client, but would not decode when it is read back from the log. **Check [`txn_depth`] before
/// proposing**, and return [`EtcdError::TooManyOps`](crate::errors::EtcdError::TooManyOps) above
/// the limit. etcd only limits the number of operations, which allows a depth of 129 with one
/// operation per level.
pub const TXN_DEPTH_MAX: usize = 49;

/// Upper bound of a lease's time to live, in seconds.
pub const LEASE_TTL_SECONDS_MAX: i64 = 9_000_000_000;

/// The default storage quota in bytes, above which puts are rejected (`--quota-backend-bytes 0`).
pub const QUOTA_BYTES_DEFAULT: u64 = 2 * 1024 * 1024 * 1024;

/// The bytes that a put counts toward the quota in addition to its key and value.
pub const QUOTA_PUT_OVERHEAD_BYTES: u64 = 256;

/// The bytes that granting a lease counts toward the quota.
pub const QUOTA_LEASE_BYTES: u64 = 64;

/// How far applying may fall behind committing, in entries, before proposals are refused.
pub const APPLY_LAG_ENTRIES_MAX: u64 = 5000;

/// The apply lag limit for urgent commands, which are lease revocations.
pub const APPLY_LAG_ENTRIES_MAX_URGENT: u64 = 10_000;

/// The size at which a watch response is split, for watchers that accept fragments.
pub const WATCH_FRAGMENT_BYTES: usize = 2_097_152;

/// How long a follower waits without hearing from a leader before it campaigns
/// (`--election-timeout`).
pub const ELECTION_TIMEOUT: Duration = Duration::from_millis(1000);

/// The maximum number of learners in a cluster (`--max-learners`).
pub const LEARNERS_MAX: usize = 1;

/// The maximum password length that bcrypt accepts, in bytes.
pub const PASSWORD_BYTES_MAX: usize = 72;

/// The server's timeout for a proposal or a linearizable read: five seconds plus two election
/// timeouts.
///
/// ```
/// use std::time::Duration;
/// use drystone_api::limits::{ELECTION_TIMEOUT, request_timeout};
///
/// assert_eq!(request_timeout(ELECTION_TIMEOUT), Duration::from_secs(7));
/// ```
#[must_use]
pub const fn request_timeout(election_timeout: Duration) -> Duration {
    Duration::from_secs(5).saturating_add(election_timeout.saturating_mul(2))
}

/// The smallest time to live a lease is granted, in seconds: one and a half election timeouts,
/// rounded up.
///
/// etcd rounds down to whole heartbeats first, which gives a second less where the election timeout
/// is an odd number of them. So does Drystone from feature level 3 on.
///
/// ```
/// use drystone_api::limits::{ELECTION_TIMEOUT, lease_ttl_seconds_min};
///
/// assert_eq!(lease_ttl_seconds_min(ELECTION_TIMEOUT), 2);
/// ```
#[must_use]
pub fn lease_ttl_seconds_min(election_timeout: Duration) -> i64 {
    let millis = election_timeout.as_millis().saturating_mul(3).div_ceil(2);
    i64::try_from(millis.div_ceil(1000)).unwrap_or(LEASE_TTL_SECONDS_MAX)
}

/// The nesting depth of `txn`: 1 if it contains no nested transactions.
///
/// It walks both branches at every level, in time proportional to the number of operations. It does
/// not recurse, so any depth is safe.
#[must_use]
pub fn txn_depth(txn: &TxnRequest) -> usize {
    let mut deepest = 0;
    let mut open = vec![(txn, 1)];
    while let Some((txn, depth)) = open.pop() {
        deepest = deepest.max(depth);
        for op in txn.success.iter().chain(&txn.failure) {
            if let Some(Request::RequestTxn(nested)) = &op.request {
                open.push((nested, depth + 1));
            }
        }
    }
    deepest
}
