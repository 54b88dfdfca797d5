//! Watches through the proxy.

use crate::proxy::{ANSWER_MAX, Proxy};
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{
    AuthEnableRequest, AuthUserAddRequest, AuthUserGrantRoleRequest, PutRequest,
    WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use drystone_client::{Client, Credentials, WatchOptions};
use drystone_cluster::{Cluster, Launch, Program};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_stream::wrappers::ReceiverStream;

const WATCHERS: usize = 10_000;

/// The number of watchers that the server counts.
async fn watchers(cluster: &Cluster) -> String {
    let address = cluster.members()[0].client_address();
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("GET /metrics HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut page = String::new();
    stream.read_to_string(&mut page).await.unwrap();
    let line = page.lines().find_map(|l| l.strip_prefix("etcd_debugging_mvcc_watcher_total "));
    line.unwrap().to_owned()
}

fn request(union: RequestUnion) -> WatchRequest {
    WatchRequest { request_union: Some(union) }
}

async fn put(client: &Client, value: String) -> i64 {
    let put = PutRequest { key: "k".into(), value: value.into(), ..PutRequest::default() };
    client.put(put).await.unwrap().header.unwrap().revision
}

#[tokio::test(flavor = "multi_thread")]
async fn equal_watches_cost_the_server_one_and_miss_nothing() {
    let program = Program::drystone().unwrap();
    let cluster = Cluster::start(&program, &Launch::of(1)).await.unwrap();
    let (_proxy, client) = Proxy::start(&cluster.endpoints(), &[]).await;
    let first = put(&client, "0".to_owned()).await;
    let (requests, sent) = tokio::sync::mpsc::channel(WATCHERS + 1);
    for n in 0..WATCHERS {
        // Every tenth one starts in the past.
        let start_revision = if n % 10 == 0 { first } else { 0 };
        let create = WatchCreateRequest { key: "k".into(), start_revision, ..Default::default() };
        requests.send(request(RequestUnion::CreateRequest(create))).await.unwrap();
    }
    let mut watch = WatchClient::new(client.transport());
    let mut responses = watch.watch(ReceiverStream::new(sent)).await.unwrap().into_inner();
    let mut next = async || -> WatchResponse {
        let response = tokio::time::timeout(ANSWER_MAX, responses.message()).await;
        response.unwrap().unwrap().unwrap()
    };
    let mut received = vec![Vec::new(); WATCHERS];
    let mut created = 0;
    while created < WATCHERS {
        let response = next().await;
        created += usize::from(response.created);
        let id = usize::try_from(response.watch_id).unwrap();
        received[id]
            .extend(response.events.into_iter().map(|event| event.kv.unwrap().mod_revision));
    }
    let second = put(&client, "1".to_owned()).await;
    let third = put(&client, "2".to_owned()).await;
    requests.send(request(RequestUnion::ProgressRequest(WatchProgressRequest {}))).await.unwrap();
    // The answer to the request for progress comes after all events up to its revision.
    let progress = loop {
        let response = next().await;
        if response.watch_id == -1 {
            break response.header.unwrap().revision;
        }
        let id = usize::try_from(response.watch_id).unwrap();
        received[id]
            .extend(response.events.into_iter().map(|event| event.kv.unwrap().mod_revision));
    };
    assert!(progress >= third, "{progress} is before {third}");
    for (n, revisions) in received.iter().enumerate() {
        let expected = if n % 10 == 0 { vec![first, second, third] } else { vec![second, third] };
        assert_eq!(revisions, &expected, "watcher {n}");
    }
    let one = async {
        // A watch that was cancelled is still counted for a moment.
        while watchers(&cluster).await != "1" {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(ANSWER_MAX, one).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn progress_never_overtakes_the_history_of_a_watcher_that_came_after_the_request() {
    let program = Program::drystone().unwrap();
    let cluster = Cluster::start(&program, &Launch::of(1)).await.unwrap();
    let (_proxy, client) = Proxy::start(&cluster.endpoints(), &[]).await;
    let first = put(&client, "0".to_owned()).await;
    let create = |start_revision| {
        let create = WatchCreateRequest { key: "k".into(), start_revision, ..Default::default() };
        request(RequestUnion::CreateRequest(create))
    };
    for _ in 0..50 {
        let progress = request(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        let requests = tokio_stream::iter([create(0), progress, create(first)]);
        let mut watch = WatchClient::new(client.transport());
        let mut responses = watch.watch(requests).await.unwrap().into_inner();
        let mut lacks_history = false;
        loop {
            let response = tokio::time::timeout(ANSWER_MAX, responses.message()).await;
            let response = response.unwrap().unwrap().unwrap();
            match response.watch_id {
                -1 => break,
                1 => lacks_history = response.events.is_empty(),
                _ => {}
            }
        }
        assert!(!lacks_history);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_without_permission_does_not_join_the_watch_of_another() {
    let program = Program::drystone().unwrap();
    let cluster = Cluster::start(&program, &Launch::of(1)).await.unwrap();
    let (_proxy, client) = Proxy::start(&cluster.endpoints(), &[]).await;
    for name in ["root", "guest"] {
        let user =
            AuthUserAddRequest { name: name.into(), password: name.into(), ..Default::default() };
        client.user_add(user).await.unwrap();
    }
    let grant = AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    client.user_grant_role(grant).await.unwrap();
    client.auth_enable(AuthEnableRequest {}).await.unwrap();
    let watch_as = async |name: &str| {
        let mut config = client.config().clone();
        config.credentials = Credentials::Password { user: name.into(), password: name.into() };
        let create = WatchCreateRequest { key: "k".into(), ..Default::default() };
        let options = WatchOptions { created_notify: true, ..Default::default() };
        Client::connect(config).await.unwrap().watch(create, options)
    };
    let mut permitted = watch_as("root").await;
    let created = permitted.next().await.unwrap().unwrap();
    assert!(created.created && !created.canceled, "{created:?}");
    let refused = format!("{:?}", watch_as("guest").await.next().await);
    assert!(refused.contains("permission denied"), "{refused}");
}

/// Regression: some clients ignore a canceled watcher, and waited forever on the open stream.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_and_a_rollback_end_watch_streams_with_and_without_the_proxy() {
    let program = Program::drystone().unwrap();
    let cluster = Cluster::start(&program, &Launch::of(1)).await.unwrap();
    let (_proxy, proxied) = Proxy::start(&cluster.endpoints(), &[]).await;
    let ctl = |arguments: &[&str]| {
        let mut command = std::process::Command::new(program.path());
        command.args(["ctl", "--endpoints", &cluster.endpoints()[0]]).args(arguments);
        let output = tokio::task::block_in_place(|| command.output()).unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    let file = std::env::temp_dir().join(format!("drystone-proxy-{}.db", std::process::id()));
    let file = file.to_str().unwrap();
    put(&proxied, "saved".to_owned()).await;
    ctl(&["snapshot", "save", file]);

    for command in [&["cluster", "restore", file, "-y"][..], &["cluster", "rollback", "-y"]] {
        let mut streams = Vec::new();
        for client in [&cluster.client(), &proxied] {
            let create = WatchCreateRequest { key: "k".into(), ..Default::default() };
            let sent = tokio_stream::once(request(RequestUnion::CreateRequest(create)));
            let opened = WatchClient::new(client.transport()).watch(sent).await;
            let mut responses = opened.unwrap().into_inner();
            assert!(responses.message().await.unwrap().unwrap().created);
            streams.push(responses);
        }

        ctl(command);
        for mut responses in streams {
            let mut next = async || tokio::time::timeout(ANSWER_MAX, responses.message()).await;
            assert!(next().await.unwrap().unwrap().unwrap().compact_revision > 0);
            assert_eq!(next().await.unwrap().unwrap_err().code(), tonic::Code::Unavailable);
        }
    }
    std::fs::remove_file(file).unwrap();
}
