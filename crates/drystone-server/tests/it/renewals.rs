//! Lease renewals while other clients keep the apply thread busy.

use crate::auth::{Guarded, by, put};
use drystone_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::request_op::Request as Op;
use drystone_api::etcdserverpb::{
    Compare, LeaseGrantRequest, LeaseKeepAliveRequest, RequestOp, TxnRequest,
};
use std::time::{Duration, Instant};

fn puts(keys: impl Iterator<Item = String>) -> Vec<RequestOp> {
    keys.map(|key| RequestOp { request: Some(Op::RequestPut(put(&key, "done", 0))) }).collect()
}

/// The user is not root, so each renewal also checks the permissions for the lease's keys.
#[tokio::test(flavor = "multi_thread")]
async fn renewals_do_not_wait_for_an_expensive_transaction() {
    let guarded = Guarded::start(&[]).await;
    let alice = Some(guarded.alice.as_str());
    for batch in 0..50 {
        let success = puts((0..128).map(|key| format!("open/jobs/{batch}/{key}")));
        guarded.kv().txn(by(alice, TxnRequest { success, ..Default::default() })).await.unwrap();
    }
    let mut leases = LeaseClient::new(guarded.channel.clone());
    leases.lease_grant(by(alice, LeaseGrantRequest { id: 8, ttl: 600 })).await.unwrap();
    guarded.kv().put(by(alice, put("open/held", "", 8))).await.unwrap();

    let all_done = Compare {
        key: "open/jobs/".into(),
        range_end: "open/jobs0".into(),
        target: CompareTarget::Value.into(),
        target_union: Some(TargetUnion::Value("done".into())),
        ..Default::default()
    };
    let success = puts(["open/finished".to_owned()].into_iter());
    let expensive =
        by(alice, TxnRequest { compare: vec![all_done; 128], success, failure: vec![] });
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
