//! Services. Their instances are servers too, which tell their ids.

use super::{HANG_MAX, session, start, until, until_count};
use crate::clients::go_program;
use drystone_client::etcdserverpb::maintenance_client::MaintenanceClient;
use drystone_client::etcdserverpb::{LeaseRevokeRequest, StatusRequest};
use drystone_client::naming::Instance;
use drystone_client::{Code, TryStreamExt as _};
use drystone_cluster::{Program, Stop};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::net::TcpListener;

pub(super) async fn a_channel_takes_turns_and_leaves_instances_that_die(program: &Program) {
    let (mut registry, kv) = start(program).await;
    let empty = kv.with_timeout(Duration::from_secs(2)).service("none").channel().await.unwrap();
    assert_eq!(
        MaintenanceClient::new(empty).status(StatusRequest {}).await.unwrap_err().code(),
        Code::Unavailable
    );
    let (service, mut servers, mut registrations) = (kv.service("s"), Vec::new(), Vec::new());
    let channel = service.channel().await.unwrap();
    for (key, value) in [("s/text", "no JSON"), ("s/port", r#"{"Addr":"none"}"#)] {
        kv.put(key, value).await.unwrap();
    }
    for n in 0..3 {
        servers.push(start(program).await.0);
        registrations.push(service.register(&servers[n].endpoints()[0], HANG_MAX).await.unwrap());
    }
    let expect = async |count| {
        until(async || channel.connected().len() == count).await;
        let (mut client, mut ids) = (MaintenanceClient::new(channel.clone()), BTreeSet::new());
        for _ in 0..3 {
            let status = client.status(StatusRequest {}).await.unwrap().into_inner();
            ids.insert(status.header.unwrap().member_id);
        }
        assert_eq!(ids.len(), count);
    };
    expect(3).await;
    registrations.pop().unwrap().deregister().await.unwrap();
    expect(2).await;
    registry.member_mut(0).stop(Stop::Kill).await.unwrap();
    servers[0].member_mut(0).stop(Stop::Kill).await.unwrap();
    expect(1).await;
    servers[0].member_mut(0).restart(Stop::Kill).await.unwrap();
    expect(2).await;
}

pub(super) async fn an_instance_is_registered_again_after_its_lease_is_lost(program: &Program) {
    let (cluster, kv) = start(program).await;
    let registration = kv.service("s").register("a:1", Duration::from_secs(3)).await.unwrap();
    let id = kv.get("s/a:1").await.unwrap().unwrap().lease;
    cluster.client().lease_revoke(LeaseRevokeRequest { id }).await.unwrap();
    until_count(&kv, "s/", 1).await;
    // Another process with the same address comes and goes.
    kv.service("s").register("a:1", HANG_MAX).await.unwrap().deregister().await.unwrap();
    until_count(&kv, "s/", 1).await;
    kv.service("s").register("", HANG_MAX).await.unwrap_err();
    let mut lists = kv.service("s").watch();
    assert_eq!(lists.try_next().await.unwrap().unwrap(), ["a:1".into()]);
    drop(registration);
    assert_eq!(lists.try_next().await.unwrap().unwrap(), []);
}

pub(super) async fn go_and_rust_find_each_other_and_share_a_read_write_lock(program: &Program) {
    let Some(naming) = go_program("./naming".as_ref()).await else { return };
    let (cluster, kv) = start(program).await;
    let own =
        Instance::new(cluster.endpoints()[0].replace("http://", ""), json!({ "zone": ["ä", 1] }));
    let _registration = kv.service("rust").register(own.clone(), HANG_MAX).await.unwrap();
    let session = session(&kv).await;
    let writer = session.write_lock("lock").await.unwrap();
    let mut go = tokio::process::Command::new(&naming)
        .args(cluster.endpoints())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    until_count(&kv, "lock/", 2).await;
    assert_eq!(kv.service("go").instances().await.unwrap(), []);
    writer.unlock().await.unwrap();
    let _writer = session.write_lock("lock").await.unwrap();
    assert_eq!(kv.service("go").instances().await.unwrap(), [own]);
    assert!(go.wait().await.unwrap().success());
}

pub(super) async fn calls_avoid_an_instance_that_shuts_down(program: &Program) {
    let (cluster, kv) = start(program).await;
    let (service, listener) = (kv.service("s"), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let _leaving = service.register(listener.local_addr().unwrap(), HANG_MAX).await.unwrap();
    let channel = service.channel().await.unwrap();
    let status = async |channel| MaintenanceClient::new(channel).status(StatusRequest {}).await;
    // An unanswered call keeps the connection open after GOAWAY.
    tokio::spawn(status(channel.clone()));
    let mut connection = h2::server::handshake(listener.accept().await.unwrap().0).await.unwrap();
    let (_call, mut pings) = (connection.accept().await, connection.ping_pong().unwrap());
    drop(listener);
    connection.graceful_shutdown();
    tokio::spawn(async move { connection.accept().await });
    pings.ping(h2::Ping::opaque()).await.unwrap();
    let _staying = service.register(&cluster.endpoints()[0], HANG_MAX).await.unwrap();
    until(async || channel.connected().len() == 2).await;
    futures::future::try_join_all((0..10).map(|_| status(channel.clone()))).await.unwrap();
}
