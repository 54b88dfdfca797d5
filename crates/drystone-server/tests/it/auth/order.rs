//! Which error is returned if a request has several, and the other fields of such a response.

use super::*;
use cluster_client::ClusterClient;
use drystone_api::v3electionpb::LeaderRequest;
use drystone_api::v3electionpb::election_client::ElectionClient;
use futures::FutureExt as _;
use lease_client::LeaseClient;
use maintenance_client::MaintenanceClient;
use std::fmt::Debug;
use tokio_stream::StreamExt as _;
use tonic::Code;
use tonic::metadata::MetadataValue;
use watch_client::WatchClient;

/// Timeout of calls that would hang after a failure.
const HANG_MAX: Duration = Duration::from_secs(60);

/// Checks the code and the message of an error.
#[track_caller]
fn refused<T: Debug>(answer: Result<T, Status>, code: Code, message: &str) {
    let status = answer.unwrap_err();
    assert_eq!((status.code(), status.message()), (code, message));
}

/// The first response to a watch.
async fn created(
    channel: &Channel,
    token: Option<&str>,
    create: WatchCreateRequest,
) -> WatchResponse {
    let create = watch_request::RequestUnion::CreateRequest(create);
    let create = WatchRequest { request_union: Some(create) };
    let open = tokio_stream::once(create).chain(tokio_stream::pending());
    let mut client = WatchClient::new(channel.clone());
    let mut responses = client.watch(by(token, open)).await.unwrap().into_inner();
    responses.message().await.unwrap().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_permission_for_a_lease_is_checked_before_its_ttl() {
    let guarded = Guarded::start(&[]).await;
    let mut leases = LeaseClient::new(guarded.channel.clone());
    let forever = || LeaseGrantRequest { ttl: i64::MAX, id: 1 };
    unnamed(leases.lease_grant(forever()).await);
    let bad = leases.lease_grant(by(Some("never.issued"), forever())).await.unwrap_err();
    assert_eq!(bad.message(), BAD_TOKEN);
    let late = leases.lease_grant(by(Some(&guarded.alice), forever())).await.unwrap_err();
    assert_eq!(late.message(), "etcdserver: too large lease TTL");
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn renewals_that_arrive_together_are_answered_up_to_the_first_that_is_denied() {
    let guarded = Guarded::start(&[]).await;
    let mut leases = LeaseClient::new(guarded.channel.clone());
    for (id, key) in [(1, "open/1"), (2, "secret/1")] {
        let lease = LeaseGrantRequest { ttl: 600, id };
        leases.lease_grant(by(Some(&guarded.root), lease)).await.unwrap();
        guarded.kv().put(by(Some(&guarded.root), put(key, "v", id))).await.unwrap();
    }
    let requests = tokio_stream::iter([1, 9, 2, 1].map(|id| LeaseKeepAliveRequest { id }));
    let renewals = leases.lease_keep_alive(by(Some(&guarded.alice), requests)).await;
    let mut renewals = renewals.unwrap().into_inner();
    for expected in [(1, 600), (9, 0)] {
        let renewed = renewals.message().await.unwrap().unwrap();
        assert_eq!((renewed.id, renewed.ttl), expected);
    }
    denied(renewals.message().await);
    guarded.server.stop().await;
}

/// Long headers take a call through the layers instead of the fast path.
#[tokio::test(flavor = "multi_thread")]
async fn the_fast_path_and_the_layers_refuse_alike() {
    let guarded = Guarded::start(&[]).await;
    let alice = Some(guarded.alice.as_str());
    let large = |bytes| put("open/1", &"v".repeat(bytes), 0);
    let handled = async |code: Code| {
        let seen = crate::metrics::scrape(guarded.server.client_addresses()[0]).await;
        let labels = [
            ("grpc_code", &*format!("{code:?}")),
            ("grpc_method", "Put"),
            ("grpc_service", "etcdserverpb.KV"),
            ("grpc_type", "unary"),
        ];
        seen.value("grpc_server_handled_total", &labels).unwrap_or_default()
    };
    for (token, put, code) in [
        (None, put("open/1", "v", 0), Code::InvalidArgument),
        (Some("never.issued"), put("open/1", "v", 0), Code::Unauthenticated),
        (alice, put("secret/1", "v", 0), Code::PermissionDenied),
        (alice, put("", "v", 0), Code::InvalidArgument),
        (alice, put("open/1", "v", 9), Code::NotFound),
        (alice, large(1_600_000), Code::InvalidArgument),
        (alice, large(2_200_000), Code::ResourceExhausted),
    ] {
        let mut refusals = Vec::new();
        for padding in [1, 4_000] {
            let mut request = by(token, put.clone());
            request.metadata_mut().insert("padding", "p".repeat(padding).parse().unwrap());
            let before = handled(code).await;
            let status = guarded.kv().put(request).await.unwrap_err();
            assert_eq!(handled(code).await - before, 1.0, "{code:?}, padding of {padding}");
            let headers = status.metadata().clone().into_headers();
            refusals.push((status.code(), status.message().to_owned(), headers));
        }
        assert_eq!(refusals[0], refusals[1]);
        assert_eq!(refusals[0].0, code);
    }
    guarded.server.stop().await;
}

/// Regression: the hub read new events before it created a watcher, but not before it refused one.
#[tokio::test(flavor = "multi_thread")]
async fn a_refused_watch_names_no_revision_before_what_was_answered() {
    let guarded = Guarded::start(&[]).await;
    let mut kv = guarded.kv();
    for round in 0..100 {
        let change = by(Some(&guarded.root), put("open/1", &round.to_string(), 0));
        let answered = kv.put(change).await.unwrap().into_inner().header.unwrap().revision;
        let create = WatchCreateRequest { key: "open/1".into(), ..Default::default() };
        let refused = created(&guarded.channel, None, create).await;
        assert!(refused.created && refused.canceled);
        assert!(refused.header.unwrap().revision >= answered, "round {round}");
    }
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_negative_start_of_a_watch_is_checked_before_the_permission() {
    let guarded = Guarded::start(&[]).await;
    let alice = Some(guarded.alice.as_str());
    denied(watch(&guarded.channel, alice, "secret/1", "").await);
    let create =
        WatchCreateRequest { key: "secret/1".into(), start_revision: -1, ..Default::default() };
    let response = created(&guarded.channel, alice, create).await;
    assert!(response.created && response.canceled, "{response:?}");
    let reason = "etcdserver: mvcc: required revision has been compacted";
    assert_eq!((response.watch_id, response.cancel_reason.as_str()), (-1, reason));
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_urls_of_a_new_member_are_checked_before_the_permission() {
    let guarded = Guarded::start(&[]).await;
    let mut members = ClusterClient::new(guarded.channel.clone());
    let add = |url: &str| {
        let request = MemberAddRequest { peer_ur_ls: vec![url.to_owned()], is_learner: true };
        by(Some(&guarded.alice), request)
    };
    denied(members.member_add(add("http://127.0.0.1:1")).await);
    let message = "etcdserver: given member URLs are invalid";
    refused(members.member_add(add("127.0.0.1:1")).await, Code::InvalidArgument, message);
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_length_of_a_new_password_is_checked_before_the_permission() {
    let guarded = Guarded::start(&[]).await;
    let mut auth = guarded.auth();
    let add = |bytes| {
        let (name, password) = ("new".to_owned(), "p".repeat(bytes));
        by(Some(&guarded.alice), AuthUserAddRequest { name, password, ..Default::default() })
    };
    denied(auth.user_add(add(72)).await);
    let message = "bcrypt: password length exceeds 72 bytes";
    refused(auth.user_add(add(73)).await, Code::Unknown, message);
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_size_of_a_write_is_checked_before_the_permission() {
    let guarded = Guarded::start(&["--max-request-bytes=1000"]).await;
    let mut kv = guarded.kv();
    let write = |bytes| by(Some(&guarded.alice), put("secret/1", &"v".repeat(bytes), 0));
    denied(kv.put(write(10)).await);
    let message = "etcdserver: request is too large";
    refused(kv.put(write(1_001)).await, Code::InvalidArgument, message);
    guarded.server.stop().await;
}

/// One level more could be received, but not be read back from the log.
#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_refused_beyond_49_levels() {
    let guarded = Guarded::start(&[]).await;
    let mut kv = guarded.kv();
    let around =
        |op| TxnRequest { success: vec![RequestOp { request: Some(op) }], ..Default::default() };
    let nested = |levels: usize| {
        let mut txn = around(request_op::Request::RequestPut(put("open/1", "deep", 0)));
        for _ in 1..levels {
            txn = around(request_op::Request::RequestTxn(txn));
        }
        by(Some(&guarded.alice), txn)
    };
    let message = "etcdserver: too many operations in txn request";
    refused(kv.txn(nested(50)).await, Code::InvalidArgument, message);
    assert!(kv.txn(nested(49)).await.unwrap().into_inner().succeeded);
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_version_that_is_not_utf_8_is_refused() {
    let guarded = Guarded::start(&[]).await;
    let mut kv = guarded.kv();
    let read = |version: &[u8]| {
        let mut request = by(Some(&guarded.root), range("open/1", ""));
        let version = MetadataValue::try_from(version).unwrap();
        request.metadata_mut().insert("client-api-version", version);
        request
    };
    kv.range(read("3.7 \u{e4}".as_bytes())).await.unwrap();
    let message = "etcdserver: invalid client api version";
    refused(kv.range(read(b"3.7 \xe4")).await, Code::InvalidArgument, message);
    guarded.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_for_an_alarm_type_that_does_not_exist_returns_no_alarm() {
    let guarded = Guarded::start(&[]).await;
    let mut maintenance = MaintenanceClient::new(guarded.channel.clone());
    let (action, nospace) = (alarm_request::AlarmAction::Activate as i32, AlarmType::Nospace);
    let raise = AlarmRequest { action, member_id: 1, alarm: nospace as i32 };
    maintenance.alarm(by(Some(&guarded.root), raise)).await.unwrap();
    for (alarm, found) in [(AlarmType::None as i32, 1), (nospace as i32, 1), (7, 0)] {
        let query = by(Some(&guarded.no_roles), AlarmRequest { alarm, ..Default::default() });
        let alarms = maintenance.alarm(query).await.unwrap().into_inner().alarms;
        assert_eq!(alarms.len(), found, "type {alarm}: {alarms:?}");
    }
    guarded.server.stop().await;
}

/// Whether a member has caught up is checked before whether it is a learner.
#[tokio::test(flavor = "multi_thread")]
async fn the_promotion_of_a_voter_that_lags_fails_like_that_of_a_learner_that_lags() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let ([first, second, third], channels) = members::cluster(&folders).await;
    let root = login(&channels[0], ROOT).await;
    let mut lagging = MaintenanceClient::new(channels[2].clone());
    let status = lagging.status(by(Some(&root), StatusRequest {})).await.unwrap().into_inner();
    let id = status.header.unwrap().member_id;
    third.stop().await;
    // It must have less than nine tenths of the log.
    let mut kv = KvClient::new(channels[0].clone());
    for value in 0..100 {
        kv.put(by(Some(&root), put("a", &value.to_string(), 0))).await.unwrap();
    }
    let promote = by(Some(&root), MemberPromoteRequest { id });
    let answer = ClusterClient::new(channels[0].clone()).member_promote(promote).await;
    let message = "etcdserver: can only promote a learner member which is in sync with leader";
    refused(answer, Code::FailedPrecondition, message);
    first.stop().await;
    second.stop().await;
}

/// etcd checks permissions when it applies a write, which needs a leader.
#[tokio::test(flavor = "multi_thread")]
async fn a_forbidden_write_without_a_leader_exceeds_its_deadline() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let ([alone, second, third], [channel, ..]) = members::cluster(&folders).await;
    let alice = login(&channel, ALICE).await;
    let mut kv = KvClient::new(channel.clone());
    denied(kv.put(by(Some(&alice), put("secret/1", "x", 0))).await);
    second.stop().await;
    third.stop().await;
    let mut maintenance = MaintenanceClient::new(channel);
    let leaderless = async {
        loop {
            let status = maintenance.status(by(Some(&alice), StatusRequest {})).await.unwrap();
            if status.into_inner().leader == 0 {
                return;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(HANG_MAX, leaderless).await.expect("it still has a leader");
    let write = kv.put(by(Some(&alice), put("secret/1", "x", 0)));
    let answer = tokio::time::timeout(HANG_MAX, write).await.expect("it hangs");
    refused(answer, Code::DeadlineExceeded, "context deadline exceeded");
    alone.stop().await;
}

/// Clients then switch to another member before their leases expire.
#[tokio::test(flavor = "multi_thread")]
async fn streams_that_require_a_leader_end_without_one() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let ([alone, second, third], [channel, ..]) = members::cluster(&folders).await;
    let root = login(&channel, ROOT).await;
    let mut leases = LeaseClient::new(channel.clone());
    let lease = LeaseGrantRequest { ttl: 600, id: 7 };
    leases.lease_grant(by(Some(&root), lease)).await.unwrap();
    let renewal = || {
        let once = tokio_stream::once(LeaseKeepAliveRequest { id: 7 });
        by(Some(&root), once.chain(tokio_stream::pending()))
    };
    let mut patient = leases.lease_keep_alive(renewal()).await.unwrap().into_inner();
    let mut request = renewal();
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    let mut renewals = leases.lease_keep_alive(request).await.unwrap().into_inner();
    for stream in [&mut patient, &mut renewals] {
        assert_eq!(stream.message().await.unwrap().unwrap().ttl, 600);
    }
    let mut request = by(Some(&root), LeaderRequest { name: "election".into() });
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    let mut leaders = ElectionClient::new(channel).observe(request).await.unwrap().into_inner();

    second.stop().await;
    third.stop().await;
    let message = "etcdserver: no leader";
    let ended = tokio::time::timeout(HANG_MAX, renewals.message()).await.expect("it stays open");
    refused(ended, Code::Unavailable, message);
    let ended = tokio::time::timeout(HANG_MAX, leaders.message()).await.expect("it stays open");
    refused(ended, Code::Unavailable, message);
    assert!(patient.message().now_or_never().is_none(), "it did not require a leader");
    alone.stop().await;
}

/// Otherwise its client would take a partition for a lack of changes.
#[tokio::test(flavor = "multi_thread")]
async fn a_watch_that_requires_a_leader_ends_without_one() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let ([alone, second, third], [channel, ..]) = members::cluster(&folders).await;
    let root = login(&channel, ROOT).await;
    let mut watches = WatchClient::new(channel);
    let watch = || {
        let create = WatchCreateRequest { key: "open/1".into(), ..Default::default() };
        let create = watch_request::RequestUnion::CreateRequest(create);
        let once = tokio_stream::once(WatchRequest { request_union: Some(create) });
        by(Some(&root), once.chain(tokio_stream::pending()))
    };
    let mut patient = watches.watch(watch()).await.unwrap().into_inner();
    let mut request = watch();
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    let mut events = watches.watch(request).await.unwrap().into_inner();
    for stream in [&mut patient, &mut events] {
        let first = stream.message().await.unwrap().unwrap();
        assert!(first.created && !first.canceled, "{first:?}");
    }

    second.stop().await;
    third.stop().await;
    let ended = tokio::time::timeout(HANG_MAX, events.message()).await.expect("it stays open");
    refused(ended, Code::Unavailable, "etcdserver: no leader");
    assert!(patient.message().now_or_never().is_none(), "it did not require a leader");
    alone.stop().await;
}

/// Regression: the stream ended with UNKNOWN "leader changed" if its first read was interrupted.
#[tokio::test(flavor = "multi_thread")]
async fn an_observer_outlasts_the_leader_that_its_read_waits_for() {
    let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let (servers, channels) = members::cluster(&folders).await;
    let root = login(&channels[0], ROOT).await;
    let mut status = MaintenanceClient::new(channels[0].clone());
    let leader =
        status.status(by(Some(&root), StatusRequest {})).await.unwrap().into_inner().leader;
    let (mut alone, mut followers) = (None, Vec::new());
    for (server, channel) in servers.into_iter().zip(channels) {
        let token = login(&channel, ROOT).await;
        let mut status = MaintenanceClient::new(channel.clone());
        let header = status.status(by(Some(&token), StatusRequest {})).await.unwrap();
        if header.into_inner().header.unwrap().member_id == leader {
            alone = Some((server, channel, token));
        } else {
            followers.push(server);
        }
    }
    let (alone, channel, token) = alone.unwrap();
    futures::future::join_all(followers.into_iter().map(Server::stop)).await;

    // The leader steps down an election timeout after it has lost its quorum.
    let mut request = by(Some(&token), LeaderRequest { name: "election".into() });
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    let mut elections = ElectionClient::new(channel);
    let observed = async { elections.observe(request).await?.into_inner().message().await };
    let ended = tokio::time::timeout(HANG_MAX, observed).await.expect("it stays open");
    refused(ended, Code::Unavailable, "etcdserver: no leader");
    alone.stop().await;
}
