//! A client uses a member that has not applied its creation, or its login.

use super::{TlsFiles, enable_auth, member, ready};
use crate::{eventually, free_port};
use bytes::Bytes;
use drystone_api::drystonepb::tenancy_client::TenancyClient;
use drystone_api::drystonepb::{self as own, tenancy_change::Change};
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::{auth_client::AuthClient, kv_client::KvClient};
use drystone_api::etcdserverpb::{watch_client::WatchClient, watch_request::RequestUnion};
use drystone_client::raw::Transport;
use drystone_client::{Client, WatchOptions};
use drystone_server::{Server, WrapStream};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// On a notification, the peer connections that are open stand still for a second.
fn pausing(pause: Arc<Notify>) -> WrapStream {
    Arc::new(move |mut stream| {
        let (near, mut far) = tokio::io::duplex(1 << 16);
        let pause = pause.clone();
        tokio::spawn(async move {
            let mut copy = std::pin::pin!(tokio::io::copy_bidirectional(&mut stream, &mut far));
            tokio::select! {
                _ = &mut copy => return,
                () = pause.notified() => tokio::time::sleep(Duration::from_secs(1)).await,
            }
            let _ = copy.await;
        });
        Box::new(near)
    })
}

async fn start(files: &TlsFiles) -> (Vec<Server>, [Arc<Notify>; 3], [tempfile::TempDir; 3]) {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let cluster = [0, 1, 2].map(|n| format!("m{n}=https://127.0.0.1:{}", free_port()));
    let pauses: [Arc<Notify>; 3] = Default::default();
    let flags = ["--client-cert-auth", "--election-timeout=4000", "--bcrypt-cost=4"];
    let starts = (0..3).map(|n| {
        let config = member(files, &folders[n], n, &cluster, &flags);
        crate::builder(config).wrap(pausing(pauses[n].clone())).start()
    });
    let servers = futures::future::try_join_all(starts).await.unwrap();
    (servers, pauses, folders)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_tenant_watches_and_keeps_its_lease_on_a_member_that_lags() {
    let files = TlsFiles::new();
    files.issue("root", 2, "root");
    files.issue("shop", 3, "shop");
    let (servers, pauses, _folders) = start(&files).await;
    let config = |n: usize, name| files.client(&servers[n], "https", Some(name));

    let leader = eventually(|| async { servers.iter().position(Server::is_leader) }).await;
    let follower = (leader + 1) % 3;
    ready(&config(leader, "root")).await;
    let root = Transport::new(&config(leader, "root")).unwrap();
    enable_auth(root.clone()).await;
    let change = async |change| {
        TenancyClient::new(root.clone()).change(own::TenancyChange { change: Some(change) }).await
    };
    // This waits for the feature level.
    let quota = own::Quota { prefix: "q/".into(), bytes: 1 << 20, per_folder: false };
    eventually(|| async { change(Change::SetQuota(quota.clone())).await.ok() }).await;
    let other = ready(&config(follower, "root")).await;
    other.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await.unwrap();

    pauses[follower].notify_waiters();
    let tenant = own::Tenant { name: "shop".into(), prefix: "shop/".into(), ..Default::default() };
    let settings = own::TenantSettings { tenant: Some(tenant), quota_bytes: 1 << 20 };
    change(Change::AddTenant(settings)).await.unwrap();
    let [current, lagging] = [leader, follower].map(|n| Client::new(config(n, "shop")).unwrap());
    let id = current.lease_grant(pb::LeaseGrantRequest { ttl: 600, id: 0 }).await.unwrap().id;

    let watch = pb::WatchCreateRequest { key: "a".into(), ..Default::default() };
    let mut watch =
        lagging.watch(watch, WatchOptions { created_notify: true, ..Default::default() });
    let mut keeper = lagging.keep_alive(id);
    let left = lagging.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: false });
    let listed = lagging.lease_leases(pb::LeaseLeasesRequest {});
    let (created, renewed, left, listed) = tokio::join!(watch.next(), keeper.next(), left, listed);
    assert!(!created.unwrap().unwrap().canceled);
    assert_eq!(renewed.unwrap().map(|it| it.ttl), Some(600));
    assert_eq!(left.unwrap().granted_ttl, 600);
    assert_eq!(listed.unwrap().leases, [pb::LeaseStatus { id }]);
}

/// Each kind of call holds more than all anonymous callers together may.
#[tokio::test(flavor = "multi_thread")]
async fn a_login_that_this_member_has_not_applied_is_not_limited_as_anonymous() {
    const CALLS: usize = 50;
    let files = TlsFiles::new();
    files.issue("root", 2, "root");
    let (servers, pauses, _folders) = start(&files).await;
    let config = |n: usize| files.client(&servers[n], "https", Some("root"));
    let leader = eventually(|| async { servers.iter().position(Server::is_leader) }).await;
    let follower = (leader + 1) % 3;
    ready(&config(leader)).await;
    let [current, lagging] = [leader, follower].map(|n| Transport::new(&config(n)).unwrap());
    enable_auth(current.clone()).await;
    let mut auth = AuthClient::new(current);
    let (name, password) = (String::from("app"), String::from("password"));
    let user = pb::AuthUserAddRequest {
        name: name.clone(),
        password: password.clone(),
        ..Default::default()
    };
    auth.user_add(user).await.unwrap();
    let role = pb::AuthUserGrantRoleRequest { user: name.clone(), role: "root".into() };
    auth.user_grant_role(role).await.unwrap();
    KvClient::new(lagging.clone()).put(crate::put("a", "")).await.unwrap();

    pauses[follower].notify_waiters();
    let login = auth.authenticate(pb::AuthenticateRequest { name, password }).await;
    let token = login.unwrap().into_inner().token;
    let key = Bytes::from(vec![b'k'; 1_000_000]);
    let reads = (0..CALLS).map(|_| async {
        let read = pb::RangeRequest { key: key.clone(), ..Default::default() };
        KvClient::new(lagging.clone()).range(with_token(&token, read)).await.unwrap();
    });
    let watches = async {
        let create = pb::WatchCreateRequest { key: key.clone(), ..Default::default() };
        let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = futures::stream::iter(vec![create; CALLS]);
        let mut watch = WatchClient::new(Transport::new(&config(follower)).unwrap());
        let mut responses = watch.watch(with_token(&token, requests)).await.unwrap().into_inner();
        for _ in 0..CALLS {
            assert_eq!(responses.message().await.unwrap().unwrap().cancel_reason, "");
        }
    };
    tokio::join!(futures::future::join_all(reads), watches);
}

fn with_token<T>(token: &str, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.metadata_mut().insert("token", token.parse().unwrap());
    request
}
