//! What a tenant's writes may take of the apply thread and of the cluster's space.

use super::{Site, fails_with};
use crate::auth::put;
use drystone_api::drystonepb::{Tenant, TenantSettings, tenancy_change::Change};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::request_op::Request;
use drystone_api::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, LeaseRevokeRequest, RequestOp, TxnRequest,
};
use std::time::Duration;

fn put_op(key: &str) -> RequestOp {
    RequestOp { request: Some(Request::RequestPut(put(key, "", 7))) }
}

fn delete(key: &'static str, end: &'static str) -> DeleteRangeRequest {
    DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv: false }
}

async fn waits(call: impl Future) -> bool {
    tokio::time::timeout(Duration::from_millis(300), call).await.is_err()
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_that_visit_many_keys_wait_for_the_rate_and_other_writes_do_not() {
    let Site { guarded, root, ada, bob } = Site::start(&[], 1 << 20).await;
    for user in [&ada, &bob] {
        user.grant(7).await.unwrap();
        for batch in 0..12 {
            let success = (0..100).map(|key| put_op(&format!("k{batch}/{key}"))).collect();
            user.kv().txn(user.ask(TxnRequest { success, ..Default::default() })).await.unwrap();
        }
    }
    let tenant = Some(Tenant { name: "ada".into(), max_write_rate: 3, ..Default::default() });
    root.change(Change::UpdateTenant(TenantSettings { tenant, quota_bytes: 0 })).await.unwrap();

    // The branch that is not taken counts for 100 seconds.
    let failure = vec![RequestOp { request: Some(Request::RequestDeleteRange(delete("k", "l"))) }];
    ada.kv().txn(ada.ask(TxnRequest { failure, ..Default::default() })).await.unwrap();

    let compare = vec![Compare { key: "k".into(), range_end: "l".into(), ..Default::default() }];
    let compare = TxnRequest { compare, success: vec![put_op("a")], failure: Vec::new() };
    let compaction = CompactionRequest { revision: 2, physical: false };
    assert!(waits(ada.kv().txn(ada.ask(compare))).await);
    assert!(waits(ada.kv().compact(ada.ask(compaction))).await);
    assert!(waits(ada.kv().delete_range(ada.ask(delete("k", "l")))).await);
    assert!(waits(ada.leases().lease_revoke(ada.ask(LeaseRevokeRequest { id: 7 }))).await);

    ada.put("a", "1", 0).await.unwrap();
    ada.kv().delete_range(ada.ask(delete("a", "b"))).await.unwrap();
    bob.kv().delete_range(bob.ask(delete("k", "l"))).await.unwrap();
    assert_eq!(ada.all_at(0).await.unwrap().count, 1_200);
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn history_of_tenants_is_compacted_before_the_cluster_runs_out_of_space() {
    let Site { guarded, root, ada, bob } =
        Site::start(&["--quota-backend-bytes=1000000"], 8 << 20).await;
    let first = bob.put("a", "1", 0).await.unwrap();
    bob.put("a", "2", 0).await.unwrap();

    let large = "x".repeat(100_000);
    for _ in 0..40 {
        ada.put("a", &large, 0).await.unwrap();
    }
    root.put("large", &large.repeat(8), 0).await.unwrap();
    fails_with(ada.all_at(first).await, EtcdError::Compacted);

    // A write that cannot fit is still refused, and costs no tenant its history.
    fails_with(root.put("more", &large.repeat(10), 0).await, EtcdError::NoSpace);
    assert_eq!(bob.all_at(first).await.unwrap().kvs[0].value, "1");
    guarded.server.stop().await;
}
