use super::*;
use crate::connection::{FirstBytes, Guarded};
use bytes::Bytes;
use drystone_api::errors::EtcdError;
use futures::{FutureExt as _, StreamExt as _, stream};
use http::{HeaderMap, Request, Response};
use http_body::Frame;
use http_body_util::{BodyExt as _, Full, StreamBody};
use tokio::io::{AsyncWriteExt as _, BufWriter};
use tonic::body::Body;

const MIB: usize = 1 << 20;
const PUT: &str = "/etcdserverpb.KV/Put";

fn member() -> Arc<Memory> {
    Memory::of_member(Some(256 * MIB))
}

fn call_of(memory: &Arc<Memory>, payer: Payer) -> Arc<Reservation> {
    memory.open("client").call(&payer, Demand::of(PUT, &HeaderMap::new()))
}

fn call(memory: &Arc<Memory>, user: &str) -> Arc<Reservation> {
    call_of(memory, Payer::User(user.into()))
}

/// Reads of a user that take all the memory that they can get.
fn fill(memory: &Arc<Memory>, user: &str) -> Vec<Arc<Reservation>> {
    let reads = std::iter::repeat_with(|| call(memory, user));
    reads.take_while(|read| read.try_expect(MIB)).collect()
}

/// The upload of a message of 1 MiB, which sends so much each second.
fn upload(call: Arc<Reservation>, bytes_per_second: usize) -> Body {
    let header = stream::iter([&[0][..], &[0, 0x10, 0, 0]].map(Bytes::from_static));
    let rest = stream::iter(0..100).then(move |_| async move {
        tokio::time::sleep(Duration::from_secs(1)).await;
        Bytes::from(vec![0; bytes_per_second])
    });
    let frames = header.chain(rest).map(|data| Ok::<_, tonic::Status>(Frame::data(data)));
    counted_request(Request::new(Body::new(StreamBody::new(frames))), call, 4 * MIB, None)
        .into_body()
}

async fn read_header(body: &mut Body) {
    for _ in 0..2 {
        body.frame().await.unwrap().unwrap();
    }
}

#[test]
fn the_limit_follows_the_memory_up_to_2_gib() {
    let limits = [Some(256 * MIB), Some(64 << 30), None].map(|it| Memory::of_member(it).limit());
    assert_eq!(limits, [128 * MIB, 2 << 30, 2 << 30]);
}

#[tokio::test]
async fn an_answer_counts_until_it_was_taken() {
    let memory = member();
    let response = Response::new(Body::new(Full::new(Bytes::from(vec![0; MIB]))));
    let mut body = counted_response(response, call(&memory, "a")).into_body();
    assert_eq!(memory.usage().bytes().div_ceil(MIB), 1);

    let frame = body.frame().await;
    drop(body);
    assert_eq!(memory.usage_of("a").bytes().div_ceil(MIB), 1);
    drop(frame);
    assert_eq!(memory.usage().bytes(), 0);
}

#[tokio::test]
async fn at_the_limit_a_transport_gets_one_frame_at_a_time_however_short_they_are() {
    let memory = member();
    let lines = stream::repeat_with(|| Ok::<_, tonic::Status>(Frame::data(Bytes::from("{}\n"))));
    let watch = Demand::of("/v3/watch", &HeaderMap::new());
    let watch = memory.open("client").call(&Payer::Connection, watch);
    let response = Response::new(Body::new(StreamBody::new(lines)));
    let mut body = counted_response(response, watch).into_body();
    let queued = [body.frame().await, body.frame().await];

    let _others = fill(&memory, "a");
    let next = tokio::spawn(async move { body.frame().await.is_some() });
    tokio::task::yield_now().await;
    assert!(!next.is_finished());
    drop(queued);
    assert!(next.await.unwrap());
}

#[tokio::test]
async fn connections_that_are_not_read_hold_what_is_counted_and_little_at_the_limit() {
    for (is_secure, is_short) in [(false, false), (true, false), (true, true)] {
        let memory = member();
        let _others = is_short.then(|| fill(&memory, "a"));
        let before = memory.usage().bytes();
        let first = FirstBytes::read(&mut &b"GET"[..]).await.unwrap();

        let (mut open, mut held) = (Vec::new(), 0);
        for _ in 0..1_000 {
            // Like TLS, it takes data while its socket takes none.
            let (near, far) = tokio::io::duplex(1);
            let stream = BufWriter::with_capacity(if is_secure { 64 << 10 } else { 0 }, near);
            let mut stream = Guarded::new(stream, first, None).counted(&memory.open(""), is_secure);
            while let Some(written) = stream.write(&[0; 8_192]).now_or_never() {
                held += written.unwrap();
            }
            open.push((stream, far));
        }

        let counted = memory.usage().bytes() - before;
        assert!(counted.abs_diff(held) <= open.len(), "{counted} of {held}");
        assert_eq!(held > memory.limit() / 16, is_secure && !is_short, "{held}");
    }
}

#[test]
fn calls_on_which_nothing_is_sent_count_with_their_heads() {
    let memory = member();
    let connection = memory.connect(None).unwrap();
    let headers =
        HeaderMap::from_iter([(http::header::COOKIE, "x".repeat(14_000).parse().unwrap())]);
    let calls =
        std::iter::repeat_with(|| connection.call(&Payer::Connection, Demand::of(PUT, &headers)));
    let calls = Vec::from_iter(calls.take_while(|call| call.begin(0).is_ok()));
    assert!((8_000..9_000).contains(&calls.len()), "{}", calls.len());
}

#[test]
fn anonymous_callers_share_a_cap_that_stops_neither_users_nor_logins() {
    let memory = member();
    let anonymous = || call_of(&memory, Payer::Anonymous(EtcdError::InvalidAuthToken));
    let held =
        Vec::from_iter(std::iter::repeat_with(anonymous).take_while(|it| it.begin(MIB).is_ok()));
    assert_eq!(held.len(), 7);
    let late = anonymous();
    assert_eq!(late.begin(MIB), Err(EtcdError::InvalidAuthToken));
    assert!(!memory.is_short());

    let logins = Vec::from_iter(std::iter::repeat_with(anonymous).take(1_000));
    assert!(logins.iter().all(|login| login.begin(10_000).is_ok()));
    late.identify("a");
    assert_eq!(late.begin(50 * MIB), Ok(()));
    held[0].identify("a");
    assert_eq!(memory.usage_of("a").bytes() / MIB, 51);
}

#[test]
fn a_stream_without_a_valid_token_is_told_to_retry_because_its_client_would_not_log_in() {
    let memory = member();
    let connection = memory.open("client");
    let refusals = ["/etcdserverpb.Watch/Watch", "/v3/lease/keepalive", PUT].map(|path| {
        let payer = Payer::Anonymous(EtcdError::UserEmpty);
        connection.call(&payer, Demand::of(path, &HeaderMap::new())).begin(10 * MIB)
    });
    assert_eq!(refusals, [EtcdError::Busy, EtcdError::Busy, EtcdError::UserEmpty].map(Err));
}

#[test]
fn a_watcher_beyond_the_anonymous_cap_is_refused_without_a_wait() {
    let memory = member();
    let demand = Demand::of("/etcdserverpb.Watch/Watch", &HeaderMap::new());
    let stream = memory.open("client").call(&Payer::Anonymous(EtcdError::UserEmpty), demand);
    let refusal = stream.charge(Kind::State).grow_when_free(10 * MIB).now_or_never();
    assert_eq!(refusal, Some(Err(EtcdError::Busy)));
}

#[test]
fn large_reads_wait_in_order_for_unread_responses_and_small_ones_pass_them() {
    let memory = member();
    let mut unread = fill(&memory, "a");
    let reads = [(); 2].map(|()| call(&memory, "a"));
    let mut waits =
        [(0, 3 * MIB), (1, MIB)].map(|(n, bytes)| reads[n].expect(bytes).boxed().fuse());
    let mut served = || waits.each_mut().map(|wait| wait.now_or_never().is_some());
    assert_eq!(served(), [false, false]);
    assert!(call(&memory, "a").try_expect(10_000) && call(&memory, "b").try_expect(MIB));

    unread.drain(..3);
    assert_eq!(served(), [false, false]);
    unread.remove(0);
    assert_eq!(served(), [true, false]);
    unread.remove(0);
    assert_eq!(served(), [false, true]);
}

#[tokio::test(start_paused = true)]
async fn an_upload_is_admitted_for_its_whole_length_or_not_read() {
    let memory = member();
    let unread = fill(&memory, "a");
    let put = call(&memory, "a");
    let mut body = upload(put.clone(), 100);
    read_header(&mut body).await;
    assert!(tokio::time::timeout(Duration::from_secs(100), body.frame()).await.is_err());
    assert_eq!(put.upload(), Upload::Waiting);

    drop(unread);
    body.frame().await.unwrap().unwrap();
    assert_eq!((put.upload(), memory.usage().bytes() / MIB), (Upload::Admitted, 1));
    let _unread = fill(&memory, "a");
    assert_eq!(put.keep_for_call(MIB), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_slow_upload_is_canceled_only_while_another_call_waits_for_its_memory() {
    for (is_awaited, bytes_per_second, is_canceled) in
        [(false, 1, false), (true, 5_000, false), (true, 1, true)]
    {
        let memory = member();
        let (_running, stop) = watch::channel(false);
        tokio::spawn(memory.clone().sweep_when_short(stop));
        let mut body = upload(call(&memory, "a"), bytes_per_second);
        read_header(&mut body).await;
        let _others = fill(&memory, "b");
        let read = call(&memory, "b");
        let mut waiting = read.expect(100_000).boxed();
        assert!(!is_awaited || waiting.as_mut().now_or_never().is_none());

        let error = body.collect().await.err();
        assert_eq!(error.is_some(), is_canceled, "{is_awaited} {bytes_per_second}");
        assert!(error.is_none_or(|error| error.message() == EtcdError::Busy.message()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_watcher_waits_for_calls_to_end_and_is_refused_only_for_other_watchers() {
    let memory = member();
    let calls = fill(&memory, "a");
    let stream = call(&memory, "b");
    let mut watchers = stream.charge(Kind::State);
    let mut growing = watchers.grow_when_free(100 * MIB).boxed();
    assert!(tokio::time::timeout(Duration::from_secs(100), &mut growing).await.is_err());

    drop(calls);
    assert_eq!(growing.await, Ok(()));
    let mut more = stream.charge(Kind::State);
    assert_eq!(more.grow_when_free(20 * MIB).await, Err(EtcdError::Busy));
}

#[test]
fn the_overdraft_ends_with_the_oversized_revision_however_far_its_stream_stays_behind() {
    for (behind, is_copied) in [(0, false), (20 * MIB, false), (20 * MIB, true)] {
        let memory = member();
        let huge = memory.limit() * 3 / 2;
        let [first, second] = ["first", "second"].map(|user| call(&memory, user));
        let _watchers = [&first, &second].map(|it| it.charge(Kind::State).of(1));
        let [mut pinned, mut replayed] = [&first, &second].map(|it| it.charge(Kind::Pinned));
        let mut events = memory.open("events").charge(Kind::Call).of(huge);

        let mut last_event = Bytes::from_static(b"event");
        assert!(pinned.resize(huge).is_err());
        pinned.oversize(huge, &mut last_event).unwrap();
        assert_eq!(last_event, "event");
        assert!(!is_copied || first.try_expect(huge));
        pinned.resize(huge + 100_000).expect("its other watchers go on");

        // Nearly all of it is sent, and other events have piled up.
        events.set(behind + 100);
        pinned.set(behind + 100);
        first.expect_nothing();
        events.set(behind + huge);
        assert!(replayed.oversize(huge, &mut Bytes::new()).is_err());

        drop(last_event);
        replayed.oversize(huge, &mut Bytes::new()).unwrap();
    }
}
