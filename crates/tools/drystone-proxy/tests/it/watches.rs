//! Watches through the proxy.

use crate::proxy::{ANSWER_MAX, Proxy, await_metric, ctl};
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{
    AuthEnableRequest, AuthUserAddRequest, AuthUserGrantRoleRequest, PutRequest,
    WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use drystone_client::{Client, Credentials, WatchOptions};
use drystone_cluster::{Cluster, Launch, Program};
use tokio_stream::wrappers::ReceiverStream;

const WATCHERS: usize = 10_000;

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
    // A watch that was cancelled is still counted for a moment.
    await_metric(&cluster, "etcd_debugging_mvcc_watcher_total", 1).await;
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
    let file = std::env::temp_dir().join(format!("drystone-proxy-{}.db", std::process::id()));
    let file = file.to_str().unwrap();
    put(&proxied, "saved".to_owned()).await;
    ctl(&cluster, &["snapshot", "save", file]);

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

        ctl(&cluster, command);
        for mut responses in streams {
            let mut next = async || tokio::time::timeout(ANSWER_MAX, responses.message()).await;
            assert!(next().await.unwrap().unwrap().unwrap().compact_revision > 0);
            assert_eq!(next().await.unwrap().unwrap_err().code(), tonic::Code::Unavailable);
        }
    }
    std::fs::remove_file(file).unwrap();
}
