//! A complete server in the test's process, with real files and connections.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod access_log;
mod auth;
mod corrupt;
mod discovery;
mod downgrade;
mod download;
mod fatal;
mod floods;
mod handover;
mod http;
mod ledger;
mod members;
mod metrics;
mod quota;
mod recorder;
mod refusals;
mod renewals;
mod rounds;
mod secure;
mod settings;
mod space;
mod stopping;
mod tenants;
mod traces;

use bytes::Bytes;
use drystone_api::etcdserverpb::kv_client::KvClient;
use drystone_api::etcdserverpb::lease_client::LeaseClient;
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::{
    LeaseGrantRequest, LeaseTimeToLiveRequest, PutRequest, RangeRequest, WatchCreateRequest,
    WatchRequest, watch_request::RequestUnion,
};
use drystone_config::{Config, unchecked_settings};
use drystone_server::{Error, ErrorKind, Server, ServerBuilder, Settings};
use std::path::Path;
use std::time::Duration;
use tonic::transport::Channel;

/// Timeout for the start of a server.
const READY_MAX: Duration = Duration::from_secs(30);

mod list;
mod lock;

fn config(folder: &Path) -> Config {
    config_with(folder, &[])
}

fn config_with(folder: &Path, flags: &[&str]) -> Config {
    let args = [
        format!("--data-dir={}", folder.display()),
        "--listen-client-urls=http://127.0.0.1:0".to_owned(),
        "--advertise-client-urls=http://127.0.0.1:1".to_owned(),
        "--listen-peer-urls=http://127.0.0.1:0".to_owned(),
    ];
    parsed(args, flags)
}

fn parsed(args: impl IntoIterator<Item = String>, flags: &[&str]) -> Config {
    let args = args.into_iter().chain(flags.iter().map(|flag| (*flag).to_owned()));
    Settings::parse(args, []).unwrap().into_config()
}

fn builder(config: Config) -> ServerBuilder {
    Server::builder(unchecked_settings(config))
}

async fn start_server(config: Config) -> Result<Server, Error> {
    builder(config).start().await
}

async fn start(folder: &Path) -> (Server, Channel) {
    start_as(config(folder)).await
}

async fn start_as(config: Config) -> (Server, Channel) {
    let server = start_server(config).await.unwrap();
    let endpoint = format!("http://{}", server.client_addresses()[0]);
    (server, auth::connect(endpoint).await)
}

/// Repeats a check until it returns a value.
async fn eventually<T, F: Future<Output = Option<T>>>(attempt: impl Fn() -> F) -> T {
    let tries = async {
        loop {
            if let Some(value) = attempt().await {
                return value;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(READY_MAX, tries).await.unwrap()
}

fn put(key: &str, value: &str) -> PutRequest {
    PutRequest {
        key: Bytes::copy_from_slice(key.as_bytes()),
        value: Bytes::copy_from_slice(value.as_bytes()),
        ..Default::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_answered_is_there_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    let mut kv = KvClient::new(channel.clone());
    for value in 0..50 {
        kv.put(put("a", &value.to_string())).await.unwrap();
    }
    let granted = LeaseClient::new(channel)
        .lease_grant(LeaseGrantRequest { ttl: 600, id: 7 })
        .await
        .unwrap()
        .into_inner();
    assert_eq!(granted.ttl, 600);
    server.stop().await;

    let (server, channel) = start(folder.path()).await;
    let range = RangeRequest { key: "a".into(), ..Default::default() };
    let found = KvClient::new(channel.clone()).range(range).await.unwrap().into_inner();
    assert_eq!(found.kvs[0].value, "49");
    assert_eq!((found.kvs[0].version, found.kvs[0].mod_revision), (50, 51));
    let lease = LeaseTimeToLiveRequest { id: 7, keys: true };
    let left = LeaseClient::new(channel).lease_time_to_live(lease).await.unwrap().into_inner();
    assert_eq!(left.granted_ttl, 600);
    assert!(left.ttl >= 600, "a new leader gives every lease its whole time again");
    server.stop().await;
}

/// Regression: the hub received an event only after the response to its write was sent. So a watch
/// that was created in between began with an older event.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_watch_receives_no_event_that_was_acknowledged_before_it() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    let mut kv = KvClient::new(channel.clone());
    let mut watch = WatchClient::new(channel);
    for round in 0..100 {
        let answered = kv.put(put("a", &round.to_string())).await.unwrap().into_inner();
        let answered = answered.header.unwrap().revision;
        let create = WatchCreateRequest { key: "a".into(), ..Default::default() };
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let open =
            tokio_stream::StreamExt::chain(tokio_stream::once(create), tokio_stream::pending());
        let mut responses = watch.watch(open).await.unwrap().into_inner();
        let created = responses.message().await.unwrap().unwrap();
        assert!(created.created);
        assert!(created.header.unwrap().revision >= answered, "round {round}");
        let next = kv.put(put("a", "next")).await.unwrap().into_inner().header.unwrap().revision;
        let event_response = responses.message().await.unwrap().unwrap();
        assert_eq!(
            event_response.events[0].kv.as_ref().unwrap().mod_revision,
            next,
            "round {round}"
        );
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_server_releases_its_data_directory() {
    let folder = tempfile::tempdir().unwrap();
    let (server, _connection) = start(folder.path()).await;
    drop(server);

    // Canceled tasks keep the store open for a moment.
    let runtime = tokio::runtime::Handle::current();
    let restart = || runtime.block_on(start_server(config(folder.path())));
    let server = tokio::task::block_in_place(|| {
        drystone_process::awaited(|| restart().map_err(|error| format!("{error:#}")))
    });
    server.ready().await.unwrap();
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_server_on_the_same_data_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let (server, _) = start(folder.path()).await;
    let refused = start_server(config(folder.path())).await.unwrap_err();
    let text = format!("{refused:#}");
    assert!(text.contains("in use by another process"), "{text}");
    assert_eq!(refused.kind(), ErrorKind::DataDirInUse);

    let other = tempfile::tempdir().unwrap();
    let same_port = format!("--listen-client-urls=http://{}", server.client_addresses()[0]);
    let refused = start_server(config_with(other.path(), &[&same_port])).await.unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::AddressInUse, "{refused:#}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_log_stops_the_start_with_the_file_and_the_offset() {
    let folder = tempfile::tempdir().unwrap();
    let (server, channel) = start(folder.path()).await;
    let mut kv = KvClient::new(channel);
    for value in 0..20 {
        kv.put(put("a", &format!("value-{value}"))).await.unwrap();
    }
    server.stop().await;

    let log = folder.path().join("member/wal");
    let segment = std::fs::read_dir(&log)
        .unwrap()
        .flatten()
        .map(|entry| entry.path())
        .find(|path| std::fs::read(path).is_ok_and(|bytes| find(&bytes, b"value-5").is_some()))
        .unwrap();
    let mut bytes = std::fs::read(&segment).unwrap();
    let at = find(&bytes, b"value-5").unwrap();
    bytes[at] ^= 1;
    std::fs::write(&segment, bytes).unwrap();

    let refused = start_server(config(folder.path())).await.unwrap_err();
    let text = format!("{refused:#}");
    let name = segment.file_name().unwrap().to_string_lossy().into_owned();
    assert!(text.contains(&name) && text.contains("at byte"), "{text}");
    assert_eq!(refused.kind(), ErrorKind::Corrupted);
}

fn find(bytes: &[u8], needle: &[u8]) -> Option<usize> {
    bytes.windows(needle.len()).position(|window| window == needle)
}

/// Configurations of three members of one cluster, on free ports.
fn three(folders: &[tempfile::TempDir; 3]) -> [Config; 3] {
    three_with(folders, &[])
}

/// A free port.
fn free_port() -> u16 {
    drystone_cluster::free_ports(1).unwrap()[0]
}

fn three_with(folders: &[tempfile::TempDir; 3], flags: &[&str]) -> [Config; 3] {
    let ports = [(); 3].map(|()| free_port());
    let url = |n: usize| format!("http://127.0.0.1:{}", ports[n]);
    let cluster: Vec<String> = (0..3).map(|n| format!("m{n}={}", url(n))).collect();
    [0, 1, 2].map(|n| {
        let args = [
            format!("--name=m{n}"),
            format!("--data-dir={}", folders[n].path().display()),
            "--listen-client-urls=http://127.0.0.1:0".to_owned(),
            "--advertise-client-urls=http://127.0.0.1:1".to_owned(),
            format!("--listen-peer-urls={}", url(n)),
            format!("--initial-advertise-peer-urls={}", url(n)),
            format!("--initial-cluster={}", cluster.join(",")),
        ];
        parsed(args, flags)
    })
}

/// Regression: a member whose disk was wiped started again under its old id. Its acknowledgements
/// and votes were lost, so that acknowledged writes were no longer stored by a majority.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lost_its_data_does_not_found_itself_again() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let configs = three(&folders);
    let [a, b, c] = corrupt::start(&configs).await;
    corrupt::write(&corrupt::connect(&c).await, "a", "1").await;
    c.stop().await;
    std::fs::remove_dir_all(folders[2].path()).unwrap();
    let refused = start_server(configs[2].clone()).await.unwrap_err().to_string();
    assert!(refused.contains("has already been bootstrapped"), "{refused}");
    assert!(refused.contains("member remove"), "{refused}");
    assert!(!folders[2].path().join("member/wal").exists(), "nothing was begun");
    a.stop().await;
    b.stop().await;
}
