//! Watches that the user of a certificate may not have.

use super::{TlsFiles, enable_auth, member, ready};
use crate::{eventually, free_port, put};
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{
    self as pb, maintenance_client::MaintenanceClient, watch_client::WatchClient,
};
use drystone_client::raw::Transport;
use drystone_server::{Server, WrapStream};
use std::sync::Arc;
use tokio::sync::watch;

/// Peer connections carry no data while `is_paused` is true.
fn pausable(is_paused: watch::Receiver<bool>) -> WrapStream {
    Arc::new(move |mut stream| {
        let (near, mut far) = tokio::io::duplex(1 << 16);
        let mut is_paused = is_paused.clone();
        tokio::spawn(async move {
            let mut copy = std::pin::pin!(tokio::io::copy_bidirectional(&mut stream, &mut far));
            loop {
                let is_open = !*is_paused.borrow_and_update();
                tokio::select! {
                    biased;
                    Ok(()) = is_paused.changed() => {}
                    _ = &mut copy, if is_open => return,
                    else => return,
                }
            }
        });
        Box::new(near)
    })
}

fn create(key: &'static str) -> pb::WatchRequest {
    let create =
        pb::WatchCreateRequest { key: key.into(), progress_notify: true, ..Default::default() };
    pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denied_watch_on_a_lagging_member_does_not_hold_up_its_stream() {
    let files = TlsFiles::new();
    files.issue("root", 2, "root");
    files.issue("alice", 3, "alice");
    let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let cluster = [0, 1].map(|n| format!("m{n}=https://127.0.0.1:{}", free_port()));
    let (pause, is_paused) = watch::channel(false);
    let flags = [
        "--client-cert-auth",
        "--election-timeout=4000",
        "--bcrypt-cost=4",
        "--watch-progress-notify-interval=100ms",
    ];
    let starts = (0..2).map(|n| {
        let config = member(&files, &folders[n], n, &cluster, &flags);
        crate::builder(config).wrap(pausable(is_paused.clone())).start()
    });
    let servers = futures::future::try_join_all(starts).await.unwrap();

    let leader = eventually(|| async { servers.iter().position(Server::is_leader) }).await;
    let config = |name| files.client(&servers[1 - leader], "https", Some(name));
    ready(&config("root")).await;
    let root = Transport::new(&config("root")).unwrap();
    enable_auth(root.clone()).await;
    let alice = Transport::new(&config("alice")).unwrap();

    pause.send_replace(true);
    let requests = tokio_stream::iter(["a", "denied", "a"].map(create));
    let mut responses = WatchClient::new(alice).watch(requests).await.unwrap().into_inner();
    assert!(responses.message().await.unwrap().unwrap().created);
    for _ in 0..3 {
        let progress = responses.message().await.unwrap().unwrap();
        assert_eq!((progress.watch_id, progress.created), (0, false));
    }

    // A stream that waited for the check would have resumed only after the member had lost its leader.
    let status = MaintenanceClient::new(root).status(pb::StatusRequest {}).await.unwrap();
    assert_ne!(status.into_inner().leader, 0);

    pause.send_replace(false);
    let mut created = Vec::new();
    while created.len() < 2 {
        let response = responses.message().await.unwrap().unwrap();
        if response.created {
            created.push((response.watch_id, response.canceled));
        }
    }
    assert_eq!(created, [(-1, true), (1, false)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn enabling_authentication_ends_only_the_watchers_whose_certificates_lack_permission() {
    let (files, data) = (TlsFiles::new(), tempfile::tempdir().unwrap());
    for (serial, name) in (2..).zip(["root", "alice", "stranger"]) {
        files.issue(name, serial, name);
    }
    let flags = ["--client-cert-auth", "--bcrypt-cost=4"].map(String::from);
    let server = crate::start_server(files.server(data.path(), &flags)).await.unwrap();
    let config = |name| files.client(&server, "https", Some(name));
    let root = ready(&config("root")).await;

    let mut watchers = Vec::new();
    for (name, key, lasts) in
        [("root", "b", true), ("alice", "a", true), ("alice", "b", false), ("stranger", "a", false)]
    {
        let mut client = WatchClient::new(Transport::new(&config(name)).unwrap());
        let requests = tokio_stream::once(create(key));
        let mut responses = client.watch(requests).await.unwrap().into_inner();
        assert!(responses.message().await.unwrap().unwrap().created);
        watchers.push((responses, lasts));
    }

    enable_auth(Transport::new(&config("root")).unwrap()).await;
    for key in ["a", "b"] {
        root.put(put(key, "1")).await.unwrap();
    }
    for (mut responses, lasts) in watchers {
        let response = responses.message().await.unwrap().unwrap();
        assert_eq!((response.events.len(), response.canceled), (usize::from(lasts), !lasts));
    }
    server.stop().await;
}
