//! Charges clients for their watchers.
//!
//! The charge belongs to the watcher's key. So it ends when the hub drops the watcher, whatever the reason.

use bytes::Bytes;
use drystone_access::{Authorized, Caller};
use drystone_api::etcdserverpb::WatchCreateRequest;
use drystone_limits::memory::Charge;

/// What the hub keeps for a watcher beside its keys.
const WATCHER_BYTES: usize = 900;

pub(super) const REFUSAL: &str = "rpc error: code = ResourceExhausted desc = the member has no memory for more \
     watchers of this client: cancel some, watch a prefix instead of many keys, or raise the member's memory limit";

struct ChargedKeys {
    keys: Vec<u8>,
    _charge: Charge,
}

impl AsRef<[u8]> for ChargedKeys {
    fn as_ref(&self) -> &[u8] {
        &self.keys
    }
}

/// `None` if the caller has no room for the watcher.
pub(super) fn charged(
    caller: &Caller,
    create: Authorized<WatchCreateRequest>,
) -> Option<Authorized<WatchCreateRequest>> {
    let Some(memory) = caller.memory() else { return Some(create) };
    let (request, authority) = create.into_parts();
    // The hub would replace an empty key with this one, and drop the charge.
    let key: &[u8] = if request.key.is_empty() { b"\0" } else { &request.key };

    let charge = memory.keep(WATCHER_BYTES + key.len() + request.range_end.len()).ok()?;
    let keys = [key, &request.range_end].concat();
    let keys = Bytes::from_owner(ChargedKeys { keys, _charge: charge });

    let (key, range_end) = (keys.slice(..key.len()), keys.slice(key.len()..));
    Some(Authorized::new(WatchCreateRequest { key, range_end, ..request }, authority))
}
