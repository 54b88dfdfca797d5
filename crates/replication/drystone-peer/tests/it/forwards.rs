//! The connections of forwarded lease calls, counted by a leader in memory. The clock is simulated.

use bytes::Bytes;
use drystone_api::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use drystone_api::etcdserverpb::{LeaseTimeToLiveRequest, LeaseTimeToLiveResponse};
use drystone_api::leasepb::LeaseInternalResponse;
use drystone_peer::{CallError, Dial, Fetch, FetchError, LeaseRefused, PeerUrl, Stream};
use futures::future::{BoxFuture, join_all};
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use prost::Message as _;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// Answers with the id of a lease as its TTL.
#[derive(Clone, Default)]
struct Leader(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    accepted: Vec<JoinHandle<()>>,
    /// So many of the first connections get no more answers.
    silent: usize,
    delay: Duration,
    /// The status for batches, if they are refused.
    refusal: Option<StatusCode>,
    /// Leases whose next single renewal times out.
    slow: Vec<i64>,
}

impl Dial for Leader {
    fn dial(&self, _: PeerUrl) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let (near, far) = tokio::io::duplex(1 << 16);
        let (leader, number) = (self.clone(), self.accepted());
        let service =
            hyper::service::service_fn(move |request| leader.clone().answer(number, request));
        let serving = http1::Builder::new().serve_connection(TokioIo::new(far), service);
        self.0.lock().accepted.push(tokio::spawn(async { drop(serving.await) }));
        Box::pin(async move { Ok(Box::new(near) as Box<dyn Stream>) })
    }
}

impl Leader {
    fn start(delay_ms: u64) -> (Self, Fetch) {
        let leader = Self::default();
        leader.0.lock().delay = Duration::from_millis(delay_ms);
        (leader.clone(), Fetch::new(Arc::new(leader), Duration::from_secs(5)))
    }

    fn accepted(&self) -> usize {
        self.0.lock().accepted.len()
    }

    async fn answer(
        self,
        connection: usize,
        request: Request<Incoming>,
    ) -> http::Result<Response<Full<Bytes>>> {
        let (head, body) = request.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let (silent, delay, refusal) = {
            let state = self.0.lock();
            (state.silent, state.delay, state.refusal)
        };
        if connection < silent {
            std::future::pending::<()>().await;
        }
        sleep(delay).await;
        let (status, body) = match head.uri.path() {
            "/drystone/leases" => (refusal.unwrap_or(StatusCode::OK), body.to_vec()),
            "/leases" => {
                let id = LeaseKeepAliveRequest::decode(body).unwrap().id;
                let is_slow = self.0.lock().slow.extract_if(.., |slow| *slow == id).count() > 0;
                (
                    if is_slow { StatusCode::REQUEST_TIMEOUT } else { StatusCode::OK },
                    LeaseKeepAliveResponse { header: None, id, ttl: id }.encode_to_vec(),
                )
            }
            _ => {
                let lease_time_to_live_response = Some(LeaseTimeToLiveResponse::default());
                (
                    StatusCode::OK,
                    LeaseInternalResponse { lease_time_to_live_response }.encode_to_vec(),
                )
            }
        };
        Response::builder().status(status).body(Full::from(body))
    }
}

fn url() -> PeerUrl {
    "http://leader:2380".parse().unwrap()
}

async fn renew(fetch: &Fetch, ids: &[i64]) {
    assert_eq!(fetch.renew_leases(&url(), ids).await.unwrap(), ids);
}

async fn read(fetch: &Fetch) {
    fetch.lease_time_to_live(&url(), LeaseTimeToLiveRequest::default()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn calls_reuse_a_connection_until_it_has_been_idle() {
    let (leader, fetch) = Leader::start(2);
    for _ in 0..10 {
        renew(&fetch, &[1]).await;
        renew(&fetch, &[2, 3]).await;
        read(&fetch).await;
        sleep(Duration::from_secs(10)).await;
    }
    assert_eq!(leader.accepted(), 1);
    sleep(Duration::from_secs(30)).await;
    assert!(leader.0.lock().accepted[0].is_finished());
    renew(&fetch, &[1]).await;
}

#[tokio::test(start_paused = true)]
async fn thousands_of_callers_share_few_connections_to_a_distant_leader() {
    let (leader, fetch) = Leader::start(200);
    let fetch = &fetch;
    // One after another on these connections they would time out. They need more than one request.
    join_all((1..=3_000).map(|n| async move {
        sleep(Duration::from_millis(n % 100)).await;
        let id = i64::try_from(n).unwrap();
        renew(fetch, &[id, id + 10_000]).await;
    }))
    .await;
    assert_eq!(leader.accepted(), 8);
    join_all((0..200).map(|_| read(fetch))).await;
    assert_eq!(leader.accepted(), 48);
}

#[tokio::test(start_paused = true)]
async fn each_caller_of_a_refused_batch_is_told() {
    let (leader, fetch) = Leader::start(2);
    let (fetch, url) = (&fetch, &url());
    let all = || join_all((1..=20).map(|id| async move { fetch.renew_leases(url, &[id]).await }));
    leader.0.lock().refusal = Some(StatusCode::REQUEST_TIMEOUT);
    for outcome in all().await {
        assert!(matches!(outcome, Err(FetchError::Refused(LeaseRefused::ApplyTimeout))));
    }
    // As from etcd, which then gets a request for each lease.
    leader.0.lock().refusal = Some(StatusCode::NOT_FOUND);
    let ttls: Vec<_> = all().await.into_iter().flat_map(Result::unwrap).collect();
    assert_eq!(ttls, (1..=20).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn one_renewal_that_times_out_in_etcd_does_not_fail_its_batch() {
    let (leader, fetch) = Leader::start(1_000);
    leader.0.lock().refusal = Some(StatusCode::NOT_FOUND);
    leader.0.lock().slow = vec![1, 17, 40];
    renew(&fetch, &Vec::from_iter(1..=40)).await;
}

#[tokio::test(start_paused = true)]
async fn closed_and_silent_connections_fail_no_call() {
    let (leader, fetch) = Leader::start(2);
    renew(&fetch, &[1]).await;
    leader.0.lock().accepted[0].abort();
    renew(&fetch, &[1]).await;
    assert_eq!(leader.accepted(), 2);

    join_all((0..5).map(|_| read(&fetch))).await;
    leader.0.lock().silent = 6;
    for _ in 0..5 {
        renew(&fetch, &[1]).await;
    }
    assert_eq!(leader.accepted(), 7);
}

#[tokio::test(start_paused = true)]
async fn a_slow_leader_has_the_whole_timeout_and_a_silent_one_holds_up_no_other() {
    let (leader, fetch) = Leader::start(4_900);
    renew(&fetch, &[1]).await;
    renew(&fetch, &[1]).await;

    // Of these calls, 48 have a turn. One of them tries a second connection.
    let before = leader.accepted();
    leader.0.lock().silent = before + 48;
    let url = url();
    let request = LeaseTimeToLiveRequest::default();
    let stuck = join_all((0..100).map(|_| fetch.lease_time_to_live(&url, request)));
    let other = async {
        sleep(Duration::from_secs(1)).await;
        assert_eq!(leader.accepted(), before + 48);
        fetch.lease_time_to_live(&"http://next:2380".parse().unwrap(), request).await.unwrap();
    };
    for outcome in tokio::join!(stuck, other).0 {
        assert!(matches!(outcome, Err(FetchError::Call(CallError::ReadTimeout { .. }))));
    }
}
