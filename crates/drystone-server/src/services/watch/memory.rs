//! Charges clients for their watchers, and for their own copies of events.
//!
//! The charge belongs to the watcher's key. So it ends when the hub drops the watcher, whatever the reason.

use drystone_access::{Authorized, Caller};
use drystone_api::etcdserverpb::WatchCreateRequest;
use drystone_limits::memory::{Kind, Reservation};
use drystone_watch::Response;

/// What the hub was measured to keep for a watcher beside its keys.
const WATCHER_BYTES: usize = 560;

/// Short responses are copied together, about so many bytes at a time.
const COPIED_BYTES_MAX: usize = 32 << 10;
/// Below the limit, a shorter copy is counted only once it is made.
const UNASKED_BYTES_MAX: usize = 4 << 10;

pub(super) const REFUSAL: &str = "rpc error: code = ResourceExhausted desc = the member has no memory for more \
     watchers of this client: cancel some, watch a prefix instead of many keys, or raise the member's memory limit";

/// `None` if there is no room for the watcher, and waiting would not help. Clients do not retry that.
pub(super) async fn charged(
    caller: &Caller,
    create: Authorized<WatchCreateRequest>,
) -> Option<Authorized<WatchCreateRequest>> {
    // The call of a lock or an election has paid for its watcher, so it is not refused halfway.
    let memory = caller.memory().filter(|it| it.demand.has_request_stream);
    let Some(memory) = memory else { return Some(create) };
    let (request, authority) = create.into_parts();
    // The hub would replace an empty key with this one, and drop the charge.
    let key: &[u8] = if request.key.is_empty() { b"\0" } else { &request.key };

    let mut charge = memory.charge(Kind::State);
    charge.grow_when_free(WATCHER_BYTES + key.len() + request.range_end.len()).await.ok()?;
    let keys = charge.owning([key, &request.range_end].concat());

    let (key, range_end) = (keys.slice(..key.len()), keys.slice(key.len()..));
    Some(Authorized::new(WatchCreateRequest { key, range_end, ..request }, authority))
}

/// The memory that a stream must wait for before it converts these responses of so many `bytes`, if any. Plain gRPC
/// never waits, because it can send the shared events as they are.
pub(super) fn copied_bytes<'a>(
    caller: &'a Caller,
    is_tenant: bool,
    responses: &[Response],
    bytes: usize,
) -> Option<(&'a Reservation, usize)> {
    let memory = caller.memory().filter(|it| is_tenant || it.demand.is_converted)?;
    let bytes = responses.iter().map(Response::bytes).fold(bytes.min(COPIED_BYTES_MAX), usize::max);
    (bytes > UNASKED_BYTES_MAX || memory.memory.is_short()).then_some((memory, bytes))
}
