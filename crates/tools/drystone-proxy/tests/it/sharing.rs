//! Watches of different ranges and clients that share a stream to the server.

use crate::proxy::{ANSWER_MAX, Proxy, await_metric, ctl};
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::watch_client::WatchClient;
use drystone_api::etcdserverpb::watch_request::RequestUnion;
use drystone_api::etcdserverpb::{
    AuthUserChangePasswordRequest, CompactionRequest, PutRequest, WatchCreateRequest,
    WatchProgressRequest, WatchRequest, WatchResponse,
};
use drystone_client::{Client, Credentials};
use drystone_cluster::{Cluster, Launch, Program, Stop};
use std::collections::BTreeMap;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Code, Status, Streaming};

const STREAMS: &str = "etcd_debugging_mvcc_watch_stream_total";
const WATCHERS: &str = "etcd_debugging_mvcc_watcher_total";

/// A client's watch stream, on a connection of its own.
struct Watches {
    requests: mpsc::UnboundedSender<WatchRequest>,
    responses: Streaming<WatchResponse>,
    /// The revisions of the events that were read, by watch ID.
    events: BTreeMap<i64, Vec<i64>>,
}

impl Watches {
    async fn open(client: &Client) -> Self {
        let (requests, sent) = mpsc::unbounded_channel();
        let mut request = tonic::Request::new(UnboundedReceiverStream::new(sent));
        if let Some(token) = client.token() {
            request.metadata_mut().insert("token", token.parse().unwrap());
        }
        let transport = drystone_client::raw::Transport::new(client.config()).unwrap();
        let mut service = WatchClient::new(transport).max_decoding_message_size(usize::MAX);
        let responses = service.watch(request).await.unwrap().into_inner();
        Self { requests, responses, events: BTreeMap::new() }
    }

    fn send(&self, request: RequestUnion) {
        self.requests.send(WatchRequest { request_union: Some(request) }).unwrap();
    }

    fn request(&self, key: &str, start_revision: i64) {
        let key = key.to_owned().into();
        let create = WatchCreateRequest { key, start_revision, ..Default::default() };
        self.send(RequestUnion::CreateRequest(create));
    }

    /// The next response without events.
    async fn next(&mut self) -> Result<WatchResponse, Status> {
        loop {
            let response = tokio::time::timeout(ANSWER_MAX, self.responses.message()).await;
            let response = response.unwrap()?.unwrap();
            if response.events.is_empty() {
                return Ok(response);
            }
            let revisions = response.events.into_iter().map(|it| it.kv.unwrap().mod_revision);
            self.events.entry(response.watch_id).or_default().extend(revisions);
        }
    }

    async fn confirmed(&mut self) {
        let response = self.next().await.unwrap();
        assert!(response.created && !response.canceled, "{response:?}");
    }

    async fn create(&mut self, key: &str, start_revision: i64) {
        self.request(key, start_revision);
        self.confirmed().await;
    }

    /// Reads the events up to the response to a progress request, and returns its revision.
    async fn progress(&mut self) -> i64 {
        self.send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        let response = self.next().await.unwrap();
        assert_eq!(response.watch_id, -1, "{response:?}");
        response.revision()
    }
}

async fn put(client: &Client, key: &str, bytes: usize) -> i64 {
    let (key, value) = (key.to_owned().into(), vec![0; bytes].into());
    let put = PutRequest { key, value, ..Default::default() };
    client.put(put).await.unwrap().header.unwrap().revision
}

async fn drystone(launch: &Launch) -> Cluster {
    Cluster::start(&Program::drystone().unwrap(), launch).await.unwrap()
}

/// Drystone, and etcd if this machine has one whose progress responses are right.
fn servers() -> Vec<Program> {
    let etcd = Program::etcd().ok().filter(|etcd| !etcd.version().starts_with("3.4."));
    if etcd.is_none() {
        drystone_process::skip("etcd 3.5 or later");
    }
    Program::drystone().into_iter().chain(etcd).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn many_ranges_share_few_streams_and_miss_nothing_when_the_server_restarts() {
    const RANGES: i64 = 600;
    for program in servers() {
        let mut cluster = Cluster::start(&program, &Launch::of(1)).await.unwrap();
        let (_proxy, client) = Proxy::start(&cluster.endpoints(), &[]).await;
        let first = put(&client, "0", 1).await;

        // They start in the past, now, and at the next revision.
        let mut watches = Watches::open(&client).await;
        for (id, start) in (0..RANGES).zip([first, 0, first + 1].into_iter().cycle()) {
            watches.request(&id.to_string(), start);
        }
        for _ in 0..RANGES {
            watches.confirmed().await;
        }
        await_metric(&cluster, STREAMS, 3).await;
        await_metric(&cluster, WATCHERS, RANGES).await;

        let second = put(&client, "1", 1).await;
        assert_eq!(watches.progress().await, second);

        // No write follows, so a watch that resumed at the next revision would be in the future.
        cluster.member_mut(0).restart(Stop::Kill).await.unwrap();
        assert_eq!(watches.progress().await, second);

        let third = put(&cluster.client(), "599", 1).await;
        while watches.progress().await < third {}
        let expected = [(0, vec![first]), (1, vec![second]), (599, vec![third])];
        assert_eq!(watches.events, expected.into(), "{}", program.title());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_that_are_compacted_or_in_the_future_do_not_block_the_progress_of_other_clients() {
    for program in servers() {
        let cluster = Cluster::start(&program, &Launch::of(1)).await.unwrap();
        let (_proxy, client) = Proxy::start(&cluster.endpoints(), &[]).await;
        let first = put(&client, "a", 1).await;
        let revision = put(&client, "a", 1).await;
        client.compact(CompactionRequest { revision, physical: true }).await.unwrap();
        let mut healthy = Watches::open(&client).await;
        healthy.create("a", 0).await;

        let mut other = Watches::open(&client).await;
        other.create("next", revision + 1).await;
        other.create("future", revision + 1_000).await;
        other.create("compacted", first).await;
        assert_eq!(other.next().await.unwrap().compact_revision, revision);

        assert_eq!(healthy.progress().await, revision);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_does_not_read_holds_up_no_other_and_misses_nothing() {
    let cluster = drystone(&Launch::of(1)).await;
    let (_proxy, client) = Proxy::start(&cluster.endpoints(), &[]).await;
    let (mut slow, mut healthy) = (Watches::open(&client).await, Watches::open(&client).await);
    slow.create("large", 0).await;
    healthy.create("small", 0).await;
    await_metric(&cluster, STREAMS, 1).await;

    let (mut large, mut small) = (Vec::new(), Vec::new());
    for _ in 0..20 {
        large.push(put(&client, "large", 1_000_000).await);
        small.push(put(&client, "small", 1).await);
        healthy.progress().await;
    }
    let last = put(&client, "other", 1).await;

    for (mut watches, expected) in [(healthy, small), (slow, large)] {
        while watches.progress().await < last {}
        assert_eq!(watches.events, [(0, expected)].into());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_watch_waits_while_no_server_can_be_reached() {
    let mut cluster = drystone(&Launch::of(1)).await;
    let (_proxy, client) = Proxy::start(&cluster.endpoints(), &[]).await;
    cluster.member_mut(0).stop(Stop::Kill).await.unwrap();

    let mut watches = Watches::open(&client).await;
    watches.request("a", 0);
    // Long enough for more attempts than a server that refuses would get.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    cluster.member_mut(0).spawn().unwrap();
    watches.confirmed().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn notifications_reach_only_the_watchers_that_want_them() {
    let flags = vec!["--watch-progress-notify-interval=100ms".to_owned()];
    let cluster = drystone(&Launch { flags, ..Launch::of(1) }).await;
    let (_proxy, client) = Proxy::start(&cluster.endpoints(), &[]).await;
    let mut watches = Watches::open(&client).await;
    watches.create("a", 0).await;
    let create =
        WatchCreateRequest { key: "b".into(), progress_notify: true, ..Default::default() };
    watches.send(RequestUnion::CreateRequest(create));
    watches.confirmed().await;

    let revision = put(&client, "b", 1).await;
    let mut notifications = 0;
    while notifications < 3 {
        let response = watches.next().await.unwrap();
        assert_eq!(response.watch_id, 1);
        assert_eq!(response.revision() == revision, watches.events.contains_key(&1));
        notifications += usize::from(response.revision() == revision);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_above_a_size_limit_ends_only_the_stream_of_its_client() {
    let cluster = drystone(&Launch::of(1)).await;
    let (_proxy, client) = Proxy::start(&cluster.endpoints(), &["--max-recv-bytes=10000"]).await;
    let mut healthy = Watches::open(&client).await;
    healthy.create("small", 0).await;
    // The healthy watch would not survive being opened again.
    put(&client, "other", 1).await;
    let revision = put(&client, "other", 1).await;
    client.compact(CompactionRequest { revision, physical: true }).await.unwrap();

    let mut ended = Watches::open(&client).await;
    ended.create("large", 0).await;
    put(&client, "large", 20_000).await;
    assert_eq!(ended.next().await.unwrap_err().code(), Code::ResourceExhausted);

    let mut ended = Watches::open(&client).await;
    ended.request(&"k".repeat(3 << 20), 0);
    assert_eq!(ended.next().await.unwrap_err().code(), Code::ResourceExhausted);

    let revision = put(&client, "small", 1).await;
    while healthy.progress().await < revision {}
    assert_eq!(healthy.events, [(0, vec![revision])].into());
}

#[tokio::test(flavor = "multi_thread")]
async fn tenants_get_their_own_events_and_all_their_watchers_and_then_the_refusal() {
    const WATCHERS_MAX: i64 = 10;
    let flags = vec!["--bcrypt-cost=4".to_owned()];
    let cluster = drystone(&Launch { flags, ..Launch::of(1) }).await;
    let (_proxy, client) = Proxy::start(&cluster.endpoints(), &[]).await;
    let log_in = async |user: &str| {
        let credentials = Credentials::Password { user: user.into(), password: "secret".into() };
        let mut config = client.config().clone();
        config.credentials = credentials;
        Client::connect(config).await.unwrap()
    };
    ctl(&cluster, &["user", "add", "root:secret"]);
    ctl(&cluster, &["auth", "enable"]);
    let root = log_in("root").await;

    let mut tenants = Vec::new();
    for name in ["ada", "bob"] {
        let limit = format!("--max-watches={WATCHERS_MAX}");
        ctl(&cluster, &["--user=root:secret", "tenant", "add", name, "--quota=10MiB", &limit]);
        let (name, password) = (name.to_owned(), "secret".to_owned());
        let change =
            AuthUserChangePasswordRequest { name: name.clone(), password, ..Default::default() };
        root.user_change_password(change).await.unwrap();

        // Each watch starts in the past, so it moves from a stream of its own to the shared one.
        let tenant = log_in(&name).await;
        let first = put(&tenant, "0", 1).await;
        let mut watches = Watches::open(&tenant).await;
        (0..WATCHERS_MAX).for_each(|id| watches.request(&id.to_string(), first));
        for _ in 0..WATCHERS_MAX {
            watches.confirmed().await;
        }
        watches.progress().await;

        watches.request("one too many", 0);
        let refusal = watches.next().await.unwrap();
        assert!(refusal.cancel_reason.ends_with(EtcdError::TenantWatchLimit.message()));
        tenants.push((tenant, watches, first));
    }

    for (tenant, mut watches, first) in tenants {
        let second = put(&tenant, "1", 1).await;
        while watches.progress().await < second {}
        assert_eq!(watches.events, [(0, vec![first]), (1, vec![second])].into());
    }
}
