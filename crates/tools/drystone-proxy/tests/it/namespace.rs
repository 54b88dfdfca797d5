//! `--namespace` as a boundary.

use crate::proxy::Proxy;
use bytes::Bytes;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::*;
use drystone_api::v3electionpb::election_client::ElectionClient;
use drystone_api::v3electionpb::{CampaignRequest, LeaderRequest, ProclaimRequest, ResignRequest};
use drystone_api::v3lockpb::lock_client::LockClient;
use drystone_api::v3lockpb::{LockRequest, UnlockRequest};
use drystone_client::Client;
use drystone_cluster::{Cluster, Launch, Program};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tonic::body::Body;
use tonic::{Code, Status};
use tower::ServiceExt as _;

const NO_LEASE: &str = "etcdserver: requested lease not found";

/// A member, and a proxy with the namespace `n/`.
struct Setup {
    member: Client,
    tenant: Client,
    proxy: Proxy,
    _cluster: Cluster,
}

impl Setup {
    async fn start() -> Self {
        let cluster = Cluster::start(&Program::drystone().unwrap(), &Launch::of(1)).await.unwrap();
        let (proxy, tenant) = Proxy::start(&cluster.endpoints(), &["--namespace=n/"]).await;
        Self { member: cluster.client(), tenant, proxy, _cluster: cluster }
    }

    /// All keys of the store.
    async fn keys(&self) -> Vec<Bytes> {
        let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() };
        self.member.range(all).await.unwrap().kvs.into_iter().map(|pair| pair.key).collect()
    }
}

fn put(key: &'static str, lease: i64) -> PutRequest {
    PutRequest { key: key.into(), lease, ..Default::default() }
}

async fn grant(client: &Client, id: i64) -> i64 {
    client.lease_grant(LeaseGrantRequest { ttl: 600, id }).await.unwrap().id
}

/// The status of a call with an empty message.
async fn call(client: &Client, path: &str) -> Code {
    let request = http::Request::post(path).header("content-type", "application/grpc");
    let body = Body::new(http_body_util::Full::new(Bytes::from_static(&[0; 5])));
    let answer = client.transport().oneshot(request.body(body).unwrap()).await.unwrap();
    Status::from_header_map(answer.headers()).map_or(Code::Ok, |status| status.code())
}

/// Regression: any request with gRPC's content type was forwarded, and reached the JSON gateway.
#[tokio::test(flavor = "multi_thread")]
async fn only_known_methods_over_http2_reach_the_servers() {
    let setup = Setup::start().await;
    for path in ["/v3/kv/range", "/debug/vars", "/etcdserverpb.Maintenance/Status"] {
        let mut stream = tokio::net::TcpStream::connect(&setup.proxy.address).await.unwrap();
        let request = format!(
            "POST {path} HTTP/1.1\r\nHost: a\r\nContent-Type: application/grpc\r\n\
             Connection: content-type, close\r\nContent-Length: 0\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut page = String::new();
        stream.read_to_string(&mut page).await.unwrap();
        assert!(page.starts_with("HTTP/1.1 404"), "{path}: {page}");
    }
    for path in ["/v3/kv/range", "/debug/vars", "//etcdserverpb.KV/Range", "/etcdserverpb.KV/X"] {
        assert_eq!(call(&setup.tenant, &format!("http://a{path}")).await, Code::Unimplemented);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_for_the_whole_cluster_are_refused() {
    let setup = Setup::start().await;
    for (method, code) in [
        ("KV/Compact", Code::PermissionDenied),
        ("Maintenance/Snapshot", Code::PermissionDenied),
        ("Maintenance/HashKV", Code::PermissionDenied),
        ("Maintenance/MoveLeader", Code::PermissionDenied),
        ("Cluster/MemberAdd", Code::PermissionDenied),
        ("Auth/AuthEnable", Code::PermissionDenied),
        ("Auth/RoleList", Code::PermissionDenied),
        ("Auth/AuthStatus", Code::Ok),
        ("Cluster/MemberList", Code::Ok),
        ("Maintenance/Status", Code::Ok),
        ("Maintenance/Alarm", Code::Ok),
    ] {
        assert_eq!(call(&setup.tenant, &format!("/etcdserverpb.{method}")).await, code, "{method}");
    }
    let raise = AlarmRequest { action: 1, member_id: 1, alarm: 1 };
    assert_eq!(setup.tenant.alarm(raise).await.unwrap_err().code(), Code::PermissionDenied);
    assert_eq!(setup.member.alarm(AlarmRequest::default()).await.unwrap().alarms, []);
}

/// Regression: `Unlock` deleted any key, and `Leader` read any.
#[tokio::test(flavor = "multi_thread")]
async fn locks_and_elections_have_their_keys_in_the_namespace() {
    let setup = Setup::start().await;
    for key in ["/0", "e/0"] {
        setup.member.put(put(key, 0)).await.unwrap();
    }
    let lease = grant(&setup.tenant, 7).await;
    let mut locks = LockClient::new(setup.tenant.transport());
    let key = locks.lock(LockRequest { name: "".into(), lease }).await.unwrap().into_inner().key;
    let mut elections = ElectionClient::new(setup.tenant.transport());
    let name = LeaderRequest { name: "e".into() };
    let none = elections.leader(name.clone()).await.unwrap_err();
    assert_eq!(none.message(), "election: no leader");
    let campaign = CampaignRequest { name: "e".into(), lease, value: "1".into() };
    let leader = elections.campaign(campaign).await.unwrap().into_inner().leader.unwrap();
    assert_eq!([&key, &leader.name, &leader.key], ["/7", "e", "e/7"]);
    assert_eq!(setup.keys().await, ["/0", "e/0", "n//7", "n/e/7"]);

    let proclaim = ProclaimRequest { leader: Some(leader.clone()), value: "2".into() };
    elections.proclaim(proclaim).await.unwrap();
    let read = elections.leader(name.clone()).await.unwrap().into_inner().kv.unwrap();
    assert_eq!([&read.key, &read.value], ["e/7", "2"]);
    let mut observed = elections.observe(name).await.unwrap().into_inner();
    assert_eq!(observed.message().await.unwrap().unwrap().kv, Some(read));

    // The key outside was created at revision 3.
    let outside =
        drystone_api::v3electionpb::LeaderKey { key: "e/0".into(), rev: 3, ..leader.clone() };
    for leader in [outside, leader] {
        elections.resign(ResignRequest { leader: Some(leader) }).await.unwrap();
    }
    for key in ["/0".into(), key] {
        locks.unlock(UnlockRequest { key }).await.unwrap();
    }
    assert_eq!(setup.keys().await, ["/0", "e/0"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_with_keys_outside_is_hidden_or_cannot_be_revoked() {
    let setup = Setup::start().await;
    let Setup { member, tenant, .. } = &setup;
    let (foreign, shared) = (grant(member, 1).await, grant(member, 2).await);
    let (chosen, own) = (grant(tenant, 3).await, grant(tenant, 0).await);
    for (key, lease) in [("a", foreign), ("b", shared), ("n/b", shared)] {
        member.put(put(key, lease)).await.unwrap();
    }
    for (key, lease) in [("c", chosen), ("d", own), ("e", shared)] {
        tenant.put(put(key, lease)).await.unwrap();
    }
    let mut leases = LeaseClient::new(tenant.transport());
    let listed = leases.lease_leases(LeaseLeasesRequest {}).await.unwrap().into_inner().leases;
    let mut listed: Vec<i64> = listed.iter().map(|lease| lease.id).collect();
    listed.sort_unstable();
    assert_eq!(listed, [shared, chosen, own]);
    for (id, granted, keys) in [(foreign, 0, 0), (shared, 600, 2), (chosen, 600, 1), (own, 600, 1)]
    {
        let left = leases.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: true }).await;
        let left = left.unwrap().into_inner();
        assert_eq!((left.granted_ttl, left.keys.len()), (granted, keys), "{id}");
        assert_eq!(left.ttl == -1, id == foreign);
        let renew = tokio_stream::once(LeaseKeepAliveRequest { id });
        let mut renewed = leases.lease_keep_alive(renew).await.unwrap().into_inner();
        assert_eq!(renewed.message().await.unwrap().unwrap().ttl, granted, "{id}");
    }

    let mut kv = KvClient::new(tenant.transport());
    let attach = RequestOp { request: Some(request_op::Request::RequestPut(put("f", foreign))) };
    let txn = TxnRequest { success: vec![attach], ..Default::default() };
    let lock = LockRequest { name: "l".into(), lease: foreign };
    let campaign = CampaignRequest { name: "l".into(), lease: foreign, ..Default::default() };
    for refused in [
        kv.put(put("f", foreign)).await.unwrap_err(),
        kv.txn(txn).await.unwrap_err(),
        LockClient::new(tenant.transport()).lock(lock).await.unwrap_err(),
        ElectionClient::new(tenant.transport()).campaign(campaign).await.unwrap_err(),
        leases.lease_revoke(LeaseRevokeRequest { id: foreign }).await.unwrap_err(),
    ] {
        assert_eq!(refused.message(), NO_LEASE);
    }
    let refused = leases.lease_revoke(LeaseRevokeRequest { id: shared }).await.unwrap_err();
    assert_eq!(refused.code(), Code::PermissionDenied);
    for id in [chosen, own] {
        leases.lease_revoke(LeaseRevokeRequest { id }).await.unwrap();
    }
    assert_eq!(setup.keys().await, ["a", "b", "n/b", "n/e"]);
}
