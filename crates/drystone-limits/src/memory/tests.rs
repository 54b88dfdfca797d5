//! Budgets, and what is refused when they are used up.

use super::*;
use crate::connection::PeerIdentity;
use bytes::Bytes;
use futures::FutureExt as _;
use http_body_util::{BodyExt as _, Full};
use tokio::sync::Notify;

/// Reads a whole request and answers when notified, or returns the error of the body.
#[derive(Clone)]
struct Keeping(Arc<Notify>);

impl Service<Request<Body>> for Keeping {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Answer;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Answer {
        let answer = self.0.clone();
        Box::pin(async move {
            match request.into_body().collect().await {
                Ok(_) => answer.notified().await,
                Err(status) => return Ok(status.into_http()),
            }
            Ok(Status::ok("").into_http())
        })
    }
}

/// A request with this total cost.
fn request(path: &str, bytes: usize, connection: &ConnectionInfo) -> Request<Body> {
    let mut request = Request::builder().uri(path).body(Body::empty()).unwrap();
    let body = Bytes::from(vec![0; bytes - head_bytes(&request)]);
    *request.body_mut() = Body::new(Full::new(body));
    request.extensions_mut().insert(connection.clone());
    request
}

fn connection() -> ConnectionInfo {
    ConnectionInfo::new(PeerIdentity::plaintext(None))
}

fn refused(answer: &Response<Body>) -> bool {
    // A successful response has its status behind the body.
    let Some(status) = Status::from_header_map(answer.headers()) else { return false };
    let refused = status.code() == tonic::Code::Unavailable;
    assert!(status.code() == tonic::Code::Ok || refused, "{status}");
    refused
}

const PUT: &str = "/etcdserverpb.KV/Put";

#[tokio::test]
async fn requests_are_refused_while_a_connection_is_full_and_not_after() {
    let answer = Arc::new(Notify::new());
    let mut service = MemoryLimitLayer { all: Budget::of(100_000) }.layer(Keeping(answer.clone()));
    let one = connection();
    let other = connection();
    let first = tokio::spawn(service.call(request(PUT, 15_000, &one)));
    while service.all.used() != 15_000 {
        tokio::task::yield_now().await;
    }
    assert!(refused(&service.call(request(PUT, 10_001, &one)).await.unwrap()));
    assert_eq!(service.all.used(), 15_000, "what was refused is gone");
    let beside = tokio::spawn(service.call(request(PUT, 20_000, &other)));
    while service.all.used() != 35_000 {
        tokio::task::yield_now().await;
    }
    answer.notify_waiters();
    for answered in [first, beside] {
        assert!(!refused(&answered.await.unwrap().unwrap()));
    }
    answer.notify_one();
    assert!(!refused(&service.call(request(PUT, 25_000, &one)).await.unwrap()));
    assert_eq!(service.all.left(), 100_000);
}

#[tokio::test]
async fn all_connections_together_are_bounded_too() {
    let answer = Arc::new(Notify::new());
    let mut service = MemoryLimitLayer { all: Budget::of(100_000) }.layer(Keeping(answer.clone()));
    let mut held = Vec::new();
    // Each connection takes all that it may: a quarter of what is free.
    let mut left = 100_000;
    for _ in 0..16 {
        let greedy = connection();
        let most = left / (SHARE + 1);
        assert!(refused(&service.call(request(PUT, most + 1, &greedy)).await.unwrap()));
        assert_eq!(service.all.left(), left, "what was refused is gone");
        if most < 4_000 {
            break;
        }
        held.push(tokio::spawn(service.call(request(PUT, most, &greedy))));
        left -= most;
        while service.all.left() != left {
            tokio::task::yield_now().await;
        }
    }
    assert!(held.len() > 5 && left > 10_000, "{} took all but {left}", held.len());
    // Cancelled calls release their memory.
    for greedy in held {
        greedy.abort();
        let _ = greedy.await;
    }
    let last = service.call(request(PUT, 15_000, &connection()));
    answer.notify_one();
    assert!(!refused(&last.await.unwrap()));
    assert_eq!(service.all.left(), 100_000);
}

/// Regression: responses that clients did not read were not counted.
#[tokio::test]
async fn an_answer_counts_until_it_was_taken() {
    let all = Budget::of(400_000);
    let one = connection();
    let reservation = || Reservation::begin(&all, one.memory.clone(), 0, false).unwrap();
    let answer = |bytes: usize| Response::new(Body::new(Full::new(Bytes::from(vec![7; bytes]))));
    let first = counted_response(answer(80_000), reservation());
    assert!(!refused(&first));
    assert!(refused(&counted_response(answer(80_000), reservation())));
    let small = counted_response(answer(CALL_BYTES), reservation());
    assert!(!refused(&small), "it is paid for by its call");
    let mut body = first.into_body();
    let piece = body.frame().await.unwrap().unwrap().into_data().unwrap();
    assert_eq!((piece.len(), all.bytes_max - all.left()), (80_000, 77_952));
    drop(body);
    assert!(!refused(&counted_response(answer(80_000), reservation())));
    drop(small);
    assert_eq!(all.used(), 0);
}

#[tokio::test]
async fn large_reads_wait_in_order_for_unread_responses_and_small_ones_pass_them() {
    let all = Budget::of(ALL_BYTES_MAX);
    let one = connection();
    let other = connection();
    let call =
        |on: &ConnectionInfo| Reservation::begin(&all, on.memory.clone(), 3_000, false).unwrap();
    let unread = call(&one);
    assert!(unread.try_expect(usize::MAX), "the only response may have any size");
    let [first, second] = [call(&one), call(&one)];
    let mut waiting = [&first, &second].map(|call| Box::pin(call.expect(40 << 20)));
    let mut ready = |n: usize| waiting[n].as_mut().now_or_never().is_some();
    assert!(!ready(0) && !ready(1));
    assert!(call(&other).try_expect(40 << 20));
    drop(unread);
    assert!(!call(&one).try_expect(1 << 20), "it is not its turn");
    assert!(!ready(1) && ready(0) && !ready(1));
    assert!(call(&one).try_expect(100_000));
    assert!(first.answer(1 << 20), "it was smaller than expected");
    assert!(ready(1));
    drop(waiting);
    drop((first, second));
    assert_eq!(all.used(), 0);
}

#[test]
fn unread_responses_of_any_number_of_connections_leave_room_for_small_calls() {
    let layer = MemoryLimitLayer::default();
    let call = |bytes: usize| {
        let call = layer.reserve(&connection(), 3_000).unwrap();
        call.try_expect(bytes).then_some(call)
    };
    let unread: Vec<_> = (0..1_000).filter_map(|_| call(4 << 20)).collect();
    assert_eq!(unread.len(), 110);
    assert!(call(SMALL_BYTES_MAX).is_some());
}

#[tokio::test]
async fn of_streams_of_requests_only_heads_are_counted() {
    let answer = Arc::new(Notify::new());
    let mut service = MemoryLimitLayer { all: Budget::of(20_000) }.layer(Keeping(answer.clone()));
    answer.notify_one();
    let watch = request(REQUEST_STREAMS[0], 100_000, &connection());
    assert!(!refused(&service.call(watch).await.unwrap()));
    let mut watch = request(REQUEST_STREAMS[0], 3_000, &connection());
    watch.headers_mut().insert("a", "b".repeat(4_000).parse().unwrap());
    assert!(refused(&service.call(watch).await.unwrap()));
}

/// Regression: a client could open any number of calls with large headers and send nothing on them.
#[tokio::test]
async fn calls_on_which_nothing_is_sent_count_with_their_heads() {
    let answer = Arc::new(Notify::new());
    let mut service = MemoryLimitLayer { all: Budget::of(80_000) }.layer(Keeping(answer.clone()));
    let one = connection();
    let silent = || {
        let mut request = request(PUT, CALL_BYTES + PUT.len(), &one);
        request.headers_mut().insert("a", "b".repeat(4_000).parse().unwrap());
        request
    };
    let waiting: Vec<_> = (0..3).map(|_| tokio::spawn(service.call(silent()))).collect();
    assert!(refused(&service.call(silent()).await.unwrap()));
    for call in waiting {
        call.abort();
        assert!(call.await.is_err());
    }
    assert_eq!(service.all.used(), 0);
}

#[test]
fn a_promise_holds_when_other_connections_have_shrunk_the_share() {
    let layer = MemoryLimitLayer { all: Budget::of(3_200) };
    let own = connection();
    let _begun = layer.reserve(&own, 400).unwrap();
    layer.uploads(&own).promise(Some(200));
    let _others: Vec<_> = std::iter::from_fn(|| layer.reserve(&connection(), 200)).collect();
    let _rest = layer.reserve(&own, 150).unwrap();
    assert!(layer.reserve(&own, 51).is_none(), "more than was promised");
    layer.uploads(&own).promise(None);
    assert!(layer.reserve(&own, 1).is_none());
}

#[test]
fn above_the_soft_limit_only_uploads_and_large_responses_wait() {
    let layer = MemoryLimitLayer { all: Budget::new(ALL_BYTES_MAX, 32 << 20) };
    let unread = layer.reserve(&connection(), CALL_BYTES).unwrap();
    unread.hold(60 << 20);
    let call = layer.reserve(&connection(), 1 << 20).unwrap();
    assert_eq!(layer.uploads(&connection()).spare_bytes(), 0);
    assert!(call.try_expect(SMALL_BYTES_MAX) && !call.try_expect(4 << 20));
    drop(unread);
    assert!(call.try_expect(4 << 20));
}

#[tokio::test]
async fn a_unary_read_never_waits_for_the_streams_of_its_connection() {
    for soft_max in [ALL_BYTES_MAX, 32 << 20] {
        for (streams, bytes) in [1, 30, 100].into_iter().flat_map(|n| [(n, 1 << 20), (n, 65 << 20)])
        {
            let all = Budget::new(ALL_BYTES_MAX, soft_max);
            let one = connection();
            let call =
                |is_stream| Reservation::begin(&all, one.memory.clone(), 3_000, is_stream).unwrap();
            let unread = Vec::from_iter((0..streams).map(|_| call(true)));
            unread.iter().for_each(|stream| stream.hold(1 << 20));
            let stream = call(true);
            let mut waiting = Box::pin(stream.expect(3 << 20));
            let _ = waiting.as_mut().now_or_never();
            let read = call(false);
            assert!(read.try_expect(bytes) && read.answer(bytes), "{soft_max} {streams} {bytes}");
        }
    }
}

#[test]
fn one_response_may_exceed_the_share_beside_a_few_that_are_unread() {
    let layer = MemoryLimitLayer::default();
    let one = connection();
    let [unread, large, next] = [0; 3].map(|_| layer.reserve(&one, 3_000).unwrap());
    assert!(unread.try_expect(1 << 20) && large.try_expect(65 << 20));
    assert!(!next.try_expect(65 << 20));
}
