//! Lease renewals while other clients keep the apply thread busy.

use crate::auth::{Guarded, by, put};
use drystone_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::maintenance_client::MaintenanceClient;
use drystone_api::etcdserverpb::request_op::Request as Op;
use drystone_api::etcdserverpb::{
    Compare, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
    RequestOp, StatusRequest, TxnRequest,
};
use std::time::{Duration, Instant};

/// Raises the request timeout to 55 s. On a busy machine, one expensive transaction can exceed the usual 7 s.
pub(crate) const PATIENT: &[&str] = &["--election-timeout=25000"];

fn puts(keys: impl Iterator<Item = String>, lease: i64) -> Vec<RequestOp> {
    keys.map(|key| RequestOp { request: Some(Op::RequestPut(put(&key, "done", lease))) }).collect()
}

/// Writes the keys that the transaction compares.
async fn expensive_transaction(guarded: &Guarded, lease: i64) -> TxnRequest {
    for batch in 0..80 {
        let success = puts((0..128).map(|key| format!("open/jobs/{batch}/{key}")), lease);
        let request = TxnRequest { success, ..Default::default() };
        guarded.kv().txn(by(Some(&guarded.root), request)).await.unwrap();
    }

    let all_done = Compare {
        key: "open/jobs/".into(),
        range_end: "open/jobs0".into(),
        target: CompareTarget::Value.into(),
        target_union: Some(TargetUnion::Value("done".into())),
        ..Default::default()
    };
    let success = puts(["open/finished".to_owned()].into_iter(), 0);
    TxnRequest { compare: vec![all_done; 128], success, failure: vec![] }
}

/// Commits transactions that keep the apply thread busy.
pub(crate) async fn build_backlog(guarded: &Guarded) {
    // A single member applies small entries on its log's thread, and then commits nothing else meanwhile.
    let mut expensive = expensive_transaction(guarded, 0).await;
    let large = put("open/large", &"x".repeat(100_000), 0);
    expensive.success.push(RequestOp { request: Some(Op::RequestPut(large)) });

    for _ in 0..3 {
        let (mut kv, request) = (guarded.kv(), by(Some(&guarded.root), expensive.clone()));
        commit(guarded, async move { kv.txn(request).await }).await;
    }
}

/// Starts a write, and waits until it is committed.
async fn commit<T: Send + 'static>(
    guarded: &Guarded,
    write: impl Future<Output = T> + Send + 'static,
) -> tokio::task::JoinHandle<T> {
    let mut maintenance = MaintenanceClient::new(guarded.channel.clone());
    let mut committed = async || {
        let status = maintenance.status(by(Some(&guarded.root), StatusRequest {})).await;
        status.unwrap().into_inner().raft_index
    };
    let before = committed().await;
    let write = tokio::spawn(write);
    while committed().await == before {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    write
}

/// Renews leases on one stream. Returns their IDs and TTLs in the order of the responses.
pub(crate) async fn renew(guarded: &Guarded, token: &str, ids: [i64; 4]) -> Vec<(i64, i64)> {
    let requests = by(Some(token), tokio_stream::iter(ids.map(|id| LeaseKeepAliveRequest { id })));
    let mut leases = LeaseClient::new(guarded.channel.clone());
    let mut responses = leases.lease_keep_alive(requests).await.unwrap().into_inner();
    let mut ttls = Vec::new();
    while let Some(response) = responses.message().await.unwrap() {
        ttls.push((response.id, response.ttl));
    }
    ttls
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renewal_that_waits_for_a_revocation_holds_up_no_other_lease() {
    let guarded = Guarded::start(PATIENT).await;
    let root = Some(guarded.root.as_str());
    let mut leases = LeaseClient::new(guarded.channel.clone());
    for id in [8, 9] {
        leases.lease_grant(by(root, LeaseGrantRequest { id, ttl: 600 })).await.unwrap();
    }
    build_backlog(&guarded).await;
    let (mut revoker, request) = (leases.clone(), by(root, LeaseRevokeRequest { id: 9 }));
    commit(&guarded, async move { revoker.lease_revoke(request).await }).await;

    let ttls = renew(&guarded, &guarded.root, [9, 8, 9, 8]).await;
    assert_eq!(ttls, [(8, 600), (8, 600), (9, 0), (9, 0)]);
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_with_many_keys_needs_the_permission_for_each() {
    let guarded = Guarded::start(PATIENT).await;
    let (root, alice) = (Some(guarded.root.as_str()), Some(guarded.alice.as_str()));
    let mut leases = LeaseClient::new(guarded.channel.clone());
    leases.lease_grant(by(root, LeaseGrantRequest { id: 8, ttl: 600 })).await.unwrap();
    expensive_transaction(&guarded, 8).await;

    let mut renew = async || {
        let request = tokio_stream::once(LeaseKeepAliveRequest { id: 8 });
        let mut responses = leases.lease_keep_alive(by(alice, request)).await?.into_inner();
        responses.message().await.map(|response| response.unwrap().ttl)
    };
    assert_eq!(renew().await.unwrap(), 600);
    guarded.kv().put(by(root, put("secret", "", 8))).await.unwrap();
    assert_eq!(renew().await.unwrap_err().code(), tonic::Code::PermissionDenied);
    guarded.server.stop().await;
}

/// The user is not root, so each renewal also checks the permissions for the lease's keys.
#[tokio::test(flavor = "multi_thread")]
async fn renewals_do_not_wait_for_an_expensive_transaction() {
    let guarded = Guarded::start(PATIENT).await;
    let alice = Some(guarded.alice.as_str());
    let expensive = by(alice, expensive_transaction(&guarded, 0).await);
    let mut leases = LeaseClient::new(guarded.channel.clone());
    leases.lease_grant(by(alice, LeaseGrantRequest { id: 8, ttl: 600 })).await.unwrap();
    guarded.kv().put(by(alice, put("open/held", "", 8))).await.unwrap();

    let mut kv = guarded.kv();
    let began = Instant::now();
    let transaction = tokio::spawn(async move { kv.txn(expensive).await });

    let mut slowest = Duration::ZERO;
    while !transaction.is_finished() {
        let sent = Instant::now();
        let request = tokio_stream::once(LeaseKeepAliveRequest { id: 8 });
        let mut responses = leases.lease_keep_alive(by(alice, request)).await.unwrap().into_inner();
        assert_eq!(responses.message().await.unwrap().unwrap().ttl, 600);
        slowest = slowest.max(sent.elapsed());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }

    // A renewal that waited would take nearly as long as the transaction, however fast the machine is.
    assert!(slowest < began.elapsed() * 3 / 4, "{slowest:?} of {:?}", began.elapsed());
    assert!(transaction.await.unwrap().unwrap().into_inner().succeeded);
    guarded.server.stop().await;
}

/// Long ticks keep the lease clock from starting before the request.
#[tokio::test(flavor = "multi_thread")]
async fn a_restart_adds_less_than_one_election_timeout_to_a_lease() {
    let folder = tempfile::tempdir().unwrap();
    let flags = ["--heartbeat-interval=1000", "--election-timeout=5000"];
    let start = || crate::start_as(crate::config_with(folder.path(), &flags));
    let (server, channel) = start().await;
    LeaseClient::new(channel).lease_grant(LeaseGrantRequest { id: 8, ttl: 600 }).await.unwrap();
    server.stop().await;

    let (server, channel) = start().await;
    let request = LeaseTimeToLiveRequest { id: 8, keys: false };
    let ttl = LeaseClient::new(channel).lease_time_to_live(request).await.unwrap().into_inner().ttl;
    assert!((500..605).contains(&ttl), "{ttl}");
    server.stop().await;
}
