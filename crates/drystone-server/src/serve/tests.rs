//! The documented limits that clients reach only under a load that would be too slow for a test. These tests fill the
//! queues and block the threads of a real member directly.

use super::*;
use crate::member::inbox::INBOX_MAX;
use crate::services::activity::ActivityService;
use drystone_access::Authority;
use drystone_api::activitypb::activity_server::Activity as _;
use drystone_api::activitypb::{AuditRequest, activity_client::ActivityClient};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb as pb;
use drystone_limits::fair::ClientId;
use drystone_limits::memory::Kind;
use drystone_types::LeaseId;
use futures::StreamExt as _;
use pb::cluster_client::ClusterClient;
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use pb::maintenance_client::MaintenanceClient;
use std::pin::pin;
use std::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

/// A request that has not finished after this long is taken to be waiting.
const A_WHILE: Duration = Duration::from_millis(500);

struct Member {
    server: Server,
    channel: Channel,
    _folder: tempfile::TempDir,
}

impl Member {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let flags = [
            format!("--data-dir={}/data", folder.path().display()),
            format!("--audit-log-path={}/audit.log", folder.path().display()),
            "--listen-client-urls=http://127.0.0.1:0".to_owned(),
            "--advertise-client-urls=http://127.0.0.1:1".to_owned(),
            "--listen-peer-urls=http://127.0.0.1:0".to_owned(),
            // No request times out, and a leader without a quorum stays.
            "--election-timeout=50000".to_owned(),
        ];
        let server = Server::builder(Settings::parse(flags, []).unwrap()).start().await.unwrap();
        server.ready().await.unwrap();

        let url = format!("http://{}", server.client_addresses()[0]);
        let endpoint = Channel::from_shared(url).unwrap().initial_stream_window_size(64 << 10);
        Self { channel: endpoint.connect().await.unwrap(), server, _folder: folder }
    }

    fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone())
    }

    fn committed(&self) -> u64 {
        self.server.services.cluster.raft.committed()
    }

    fn put(&self, put: pb::PutRequest) -> JoinHandle<Result<Response<pb::PutResponse>, Status>> {
        let mut kv = self.kv();
        tokio::spawn(async move { kv.put(put).await })
    }

    /// Blocks the apply thread until the result is dropped.
    async fn block_apply(&self) -> mpsc::Sender<()> {
        let (release, released) = mpsc::channel();
        let (blocks, is_blocked) = oneshot::channel();
        let proposer = self.server.services.proposer.clone();
        let block = move |_: &_| (blocks.send(()), released.recv());
        tokio::spawn(async move { proposer.inspect(&Authority::of_this_member(), block).await });
        is_blocked.await.unwrap();
        release
    }

    async fn grant(&self, id: i64) {
        let grant = pb::LeaseGrantRequest { id, ttl: 600 };
        LeaseClient::new(self.channel.clone()).lease_grant(grant).await.unwrap();
    }

    async fn renew(&self, id: i64) -> Result<i64, Status> {
        let request = tokio_stream::once(pb::LeaseKeepAliveRequest { id });
        let responses = LeaseClient::new(self.channel.clone()).lease_keep_alive(request).await?;
        Ok(responses.into_inner().message().await?.unwrap().ttl)
    }

    /// Needs no quorum, unlike a client's request.
    async fn remaining_seconds(&self, id: i64) -> i64 {
        let own = Authority::of_this_member();
        let question = |reply| ApplyInput::TimeToLive(LeaseId(id), false, reply);
        let found = self.server.services.proposer.ask(&own, question).await;
        found.unwrap().unwrap().unwrap().remaining_seconds
    }
}

fn put(key: &str, value_bytes: usize) -> pb::PutRequest {
    let (key, value) = (key.to_owned().into(), vec![7; value_bytes].into());
    pb::PutRequest { key, value, ..Default::default() }
}

fn get(key: &'static str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.into(), ..Default::default() }
}

async fn until(mut holds: impl AsyncFnMut() -> bool) {
    let tries = async {
        while !holds().await {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(Duration::from_secs(40), tries).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewal_that_a_full_read_queue_refuses_keeps_its_lease_alive() {
    let member = Member::start().await;
    member.grant(8).await;
    member.grant(9).await;
    until(async || member.remaining_seconds(9).await < 597).await;

    // Without its second voter, the leader can confirm no read.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let peer_ur_ls = vec![format!("http://{}", silent.local_addr().unwrap())];
    let add = pb::MemberAddRequest { peer_ur_ls, is_learner: false };
    ClusterClient::new(member.channel.clone()).member_add(add).await.unwrap();

    let consensus = &member.server.services.proposer.consensus;
    let mut reads = Vec::new();
    while reads.len() <= 65_536 {
        let (token, read) = oneshot::channel();
        match consensus.submit(Input::Read(token), INBOX_MAX) {
            Ok(()) => reads.push(read),
            Err(_) => sleep(Duration::from_millis(5)).await,
        }
    }
    assert_eq!(reads.pop().unwrap().await, Ok(Err(EtcdError::RequestTooManyRequests)));
    assert!(reads.iter().all(oneshot::Receiver::is_empty), "65,536 reads wait");

    tokio::select! {
        outcome = member.renew(8) => panic!("the renewal was answered: {outcome:?}"),
        () = until(async || member.remaining_seconds(8).await >= 599) => {}
    }
    assert!(member.remaining_seconds(9).await < 597);
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_wait_behind_5000_unapplied_entries_and_revocations_do_not() {
    let member = Member::start().await;
    member.grant(8).await;
    let apply = member.block_apply().await;
    let applied = member.server.services.cluster.applied.index();

    // The last put finds exactly 5,000 entries before it.
    for count in [1_000, 1_000, 1_000, 1_000, 1_000, 1] {
        let end = member.committed() + count;
        let puts = Vec::from_iter((0..count).map(|_| member.put(put("early", 1))));
        until(async || member.committed() == end).await;
        // A canceled request leaves its entry in the log, and frees its place among the writes in progress.
        puts.iter().for_each(JoinHandle::abort);
    }
    assert_eq!(member.committed(), applied + 5_001);

    let mut late = member.put(put("late", 1));
    assert!(timeout(A_WHILE, &mut late).await.is_err());
    assert_eq!(member.committed(), applied + 5_001);

    let mut leases = LeaseClient::new(member.channel.clone());
    let revoke =
        tokio::spawn(async move { leases.lease_revoke(pb::LeaseRevokeRequest { id: 8 }).await });
    until(async || member.committed() == applied + 5_002).await;

    drop(apply);
    revoke.await.unwrap().unwrap();
    assert_eq!(late.await.unwrap().unwrap().into_inner().header.unwrap().revision, 5_003);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_whose_response_has_no_room_says_that_it_was_applied() {
    let member = Member::start().await;
    let apply = member.block_apply().await;

    // The second put expects no previous value, because the first is not applied yet.
    let mut puts = Vec::new();
    for request in [put("key", 1 << 20), pb::PutRequest { prev_kv: true, ..put("key", 1) }] {
        let end = member.committed() + 1;
        puts.push(member.put(request));
        until(async || member.committed() == end).await;
    }

    // A call that is far above the limit leaves room only in the reserves, which count each byte three times.
    let memory = &member.server.services.memory;
    let other_client = memory.open("other");
    let mut charges = vec![other_client.charge(Kind::Call).of(2 * memory.limit())];
    loop {
        let mut charge = memory.open("another").charge(Kind::Applied);
        if charge.resize(256 << 10).is_err() {
            break;
        }
        charges.push(charge);
    }

    drop(apply);
    let error = puts.pop().unwrap().await.unwrap().unwrap_err();
    assert_eq!(error.code(), Code::Unknown, "clients must not retry it");
    assert!(
        error.message().starts_with("the request was applied, but its response cannot be sent")
    );

    drop(charges);
    let stored = member.kv().range(get("key")).await.unwrap().into_inner().kvs.remove(0);
    assert_eq!((stored.version, stored.value.len()), (2, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn large_reads_wait_for_each_other_and_small_reads_and_renewals_do_not() {
    let member = Member::start().await;
    member.grant(8).await;
    for (key, bytes) in [("small", 1_000_000), ("large", (1 << 20) + 1)] {
        member.kv().put(put(key, bytes)).await.unwrap();
    }

    for keys in (0..=1_000).collect::<Vec<_>>().chunks(100) {
        let puts = keys.iter().map(|key| member.put(put(&format!("many/{key:04}"), 1)));
        futures::future::try_join_all(puts).await.unwrap();
    }
    let list = |end: &'static str| pb::RangeRequest { range_end: end.into(), ..get("many/") };

    let reader = &member.server.services.reader;
    let threads = (drystone_go::process::processors() / 2).clamp(1, 8);
    let mut running = Vec::new();
    for _ in 0..threads {
        let (release, released) = mpsc::channel::<()>();
        let reader = reader.clone();
        tokio::spawn(async move {
            reader.range_pool.run(ClientId::default(), 1, move || released.recv()).await
        });
        running.push(release);
    }
    until(async || reader.range_pool.load() == (threads, 0)).await;

    let [large, long] = [get("large"), list("many0")].map(|request| {
        let mut kv = member.kv();
        tokio::spawn(async move { kv.range(request).await.unwrap().into_inner().count })
    });
    until(async || reader.range_pool.load() == (threads, 2)).await;
    for (small, count) in [(get("small"), 1), (list("many/1000"), 1_000)] {
        assert_eq!(member.kv().range(small).await.unwrap().into_inner().count, count);
    }
    assert_eq!(member.renew(8).await.unwrap(), 600);
    assert!(!large.is_finished() && !long.is_finished());

    drop(running);
    assert_eq!((large.await.unwrap(), long.await.unwrap()), (1, 1_001));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_store_is_hashed_for_one_caller_at_a_time() {
    let member = Member::start().await;
    let hashing = member.server.services.reader.hashing.acquire().await.unwrap();

    let [mut first, mut second] = [(); 2].map(|()| MaintenanceClient::new(member.channel.clone()));
    let mut whole = pin!(first.hash(pb::HashRequest {}));
    let mut keys = pin!(second.hash_kv(pb::HashKvRequest::default()));
    assert!(timeout(A_WHILE, &mut whole).await.is_err());
    assert!(timeout(A_WHILE, &mut keys).await.is_err());

    drop(hashing);
    tokio::try_join!(whole, keys).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_seventeenth_search_of_the_audit_log_waits_for_another_to_end() {
    let member = Member::start().await;
    // Their lines are more than the buffers of a stream.
    for _ in 0..60 {
        member.kv().put(put(&"k".repeat(64 << 10), 0)).await.unwrap();
    }

    let mut client = ActivityClient::new(member.channel.clone());
    let mut stalled = Vec::new();
    for _ in 0..16 {
        stalled.push(client.audit(AuditRequest::default()).await.unwrap());
    }
    let mut next = pin!(client.audit(AuditRequest::default()));
    assert!(timeout(A_WHILE, &mut next).await.is_err());

    stalled.pop();
    let page = next.await.unwrap().into_inner().message().await.unwrap().unwrap();
    assert!(!page.lines.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_of_the_audit_log_waits_while_two_others_are_reading() {
    let member = Member::start().await;
    member.kv().put(put("key", 0)).await.unwrap();
    let service = ActivityService::new(&member.server.services);
    let search = async || {
        let pages = service.audit(tonic::Request::new(AuditRequest::default())).await.unwrap();
        let lines: Vec<_> = pages.into_inner().map(|page| page.unwrap().lines).concat().await;
        assert!(!lines.is_empty());
    };

    let first = service.reading_searches.try_acquire().unwrap();
    timeout(Duration::from_secs(60), search()).await.unwrap();

    let _second = service.reading_searches.try_acquire().unwrap();
    let mut third = pin!(search());
    assert!(timeout(A_WHILE, &mut third).await.is_err());

    drop(first);
    third.await;
}
