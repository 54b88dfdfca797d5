//! The memory that a response may take, and the errors for one that needs more.

use drystone_api::limits::RESPONSE_BYTES_MAX;
use drystone_config::{hard_memory_limit, scaled};
use drystone_mvcc::deferred::Budget;
use tonic::Status;

/// Pairs that a response holds. Further ones are read while it is sent.
const PAIR_BYTES_MAX: usize = 64 << 20;
/// What cannot be read later may take the memory limit divided by this.
const MEMORY_SHARE: usize = 4;

/// For one read, or for one batch of writes.
pub(crate) fn response_budget() -> Budget {
    let share = hard_memory_limit().map(|limit| RESPONSE_BYTES_MAX.min(limit / MEMORY_SHARE));
    Budget { pair_bytes: scaled(PAIR_BYTES_MAX), other_bytes: share.unwrap_or(RESPONSE_BYTES_MAX) }
}

pub(crate) fn too_large() -> Status {
    Status::resource_exhausted(format!(
        "the response exceeds this member's per-request memory limit of {} MiB: set a limit on \
         the number of keys, read fewer ranges per transaction, or list in key order",
        response_budget().other_bytes >> 20
    ))
}

/// For a write whose response cannot be sent. The cause alone would read like a refusal.
pub(crate) fn applied_but(cause: &Status) -> Status {
    Status::unknown(format!(
        "the request was applied, but its response cannot be sent: {}",
        cause.message()
    ))
}
