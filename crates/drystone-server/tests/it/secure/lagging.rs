//! A tenant with only a certificate uses a member that has not applied its creation.

use super::{TlsFiles, enable_auth, member, ready};
use crate::{eventually, free_port};
use drystone_api::drystonepb::tenancy_client::TenancyClient;
use drystone_api::drystonepb::{self as own, tenancy_change::Change};
use drystone_api::etcdserverpb as pb;
use drystone_client::{Client, Transport, WatchOptions};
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

#[tokio::test(flavor = "multi_thread")]
async fn the_first_tenant_watches_and_keeps_its_lease_on_a_member_that_lags() {
    let files = TlsFiles::new();
    files.issue("root", 2, "root");
    files.issue("shop", 3, "shop");
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let cluster = [0, 1, 2].map(|n| format!("m{n}=https://127.0.0.1:{}", free_port()));
    let pauses: [Arc<Notify>; 3] = Default::default();
    let flags = ["--client-cert-auth", "--election-timeout=4000", "--bcrypt-cost=4"];
    let starts = (0..3).map(|n| {
        let config = member(&files, &folders[n], n, &cluster, &flags);
        Server::start_wrapped(config, None, pausing(pauses[n].clone()))
    });
    let servers = futures::future::try_join_all(starts).await.unwrap();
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
