//! Tenants' shares of the memory.

use super::*;
use crate::account::Account;
use crate::connection::PeerIdentity;
use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, stream};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};

const LIST_BYTES: usize = 3 << 20;

fn layer() -> MemoryLimitLayer {
    MemoryLimitLayer { all: Budget::new(ALL_BYTES_MAX, ALL_BYTES_MAX) }
}

fn connection(account: &Arc<Account>) -> ConnectionInfo {
    ConnectionInfo::new(PeerIdentity::default()).for_tenant(account.clone())
}

/// A call on a new connection, unless it is refused or has to wait.
fn call(
    layer: &MemoryLimitLayer,
    account: &Arc<Account>,
    request: usize,
    response: usize,
) -> Option<Arc<Reservation>> {
    layer.reserve(&connection(account), request).filter(|call| call.try_expect(response))
}

#[test]
fn hung_tenants_with_any_number_of_connections_leave_room_for_another() {
    for (request, response) in [(3_000, LIST_BYTES), (3_000, 100_000), (1 << 20, 0), (50_000, 0)] {
        let layer = layer();
        let hung: [Arc<Account>; 6] = Default::default();
        let mut held = Vec::new();
        for account in &hung {
            held.extend(std::iter::from_fn(|| call(&layer, account, request, response)));
        }
        assert!(hung[0].bytes() > 255 << 20, "a lone tenant gets half");
        assert!(
            call(&layer, &Arc::default(), 1 << 20, LIST_BYTES).is_some(),
            "{request} {response}"
        );

        drop(held);
        assert_eq!(hung.map(|account| account.bytes()), [0; 6]);
        assert_eq!(layer.all.used(), 0);
    }
}

#[test]
fn the_large_calls_of_a_tenant_do_not_block_its_small_ones() {
    for (request, response) in [(3_000, LIST_BYTES), (1 << 20, 0)] {
        let layer = layer();
        let account = Arc::default();
        let _held =
            Vec::from_iter(std::iter::from_fn(|| call(&layer, &account, request, response)));
        assert!(call(&layer, &account, 10_000, 100_000).is_some());
        assert_eq!(layer.take_shortage(), None, "no other client lacks memory");
    }
}

#[tokio::test]
async fn a_waiting_tenant_does_not_block_another_on_a_shared_connection() {
    let layer = layer();
    let proxy = ConnectionInfo::new(PeerIdentity::default());
    let [hung, other] = [0; 2].map(|_| proxy.for_tenant(Arc::default()));
    let [unread, waiting] = [0; 2].map(|_| layer.reserve(&hung, 3_000).unwrap());
    unread.hold(100 << 20);
    let mut wait = Box::pin(waiting.expect(LIST_BYTES));
    assert!(wait.as_mut().now_or_never().is_none());

    assert!(layer.reserve(&other, 3_000).unwrap().try_expect(LIST_BYTES));
}

#[test]
fn an_idle_stream_is_not_charged_for_what_its_client_has_read() {
    let account = Arc::<Account>::default();
    let call = call(&layer(), &account, 3_000, 0).unwrap();
    let event = Ok::<_, Status>(Frame::data(Bytes::from(vec![0; LIST_BYTES])));
    let events = StreamBody::new(stream::iter([event]).chain(stream::pending()));
    let mut body = counted_response(Response::new(Body::new(events)), call).into_body();

    assert!(body.frame().now_or_never().is_some() && account.bytes() > LIST_BYTES);
    assert!(body.frame().now_or_never().is_none());
    assert_eq!(account.bytes(), 3_000);
}
