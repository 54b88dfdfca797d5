//! A tenant makes every call of every service and asks for every HTTP path. No answer may have anything of another
//! tenant, and nothing of that one may change.

use super::*;
use crate::http::ask::ask;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use prost::Message as _;
use std::path::Path;
use tower::ServiceExt as _;

/// In the name, the keys and the values of the other tenant.
const MARK: &[u8] = b"bob";
/// So long the answers of a call are read.
const LISTENING: Duration = Duration::from_millis(500);

/// The paths of all methods in the files below `folder`.
fn methods(folder: &Path) -> Vec<String> {
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if entry.is_dir() {
            paths.extend(methods(&entry));
            continue;
        }
        let (mut package, mut service) = (String::new(), String::new());
        for line in std::fs::read_to_string(entry).unwrap().lines() {
            match line.trim().split([' ', ';', '(']).collect::<Vec<_>>()[..] {
                ["package", name, ..] => package = name.to_owned(),
                ["service", name, ..] => service = name.to_owned(),
                ["rpc", name, ..] => paths.push(format!("/{package}.{service}/{name}")),
                _ => {}
            }
        }
    }
    paths
}

/// Messages that many methods can decode. `leases` are the ids that the other tenant's lease may have.
fn messages(leases: &[i64], revision: i64) -> Vec<Vec<u8>> {
    let watch = |key: &'static str| {
        let create = WatchCreateRequest {
            key: key.into(),
            range_end: "\0".into(),
            start_revision: 1,
            prev_kv: true,
            ..Default::default()
        };
        WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }.encode_to_vec()
    };
    let in_txn = |request| RequestOp { request: Some(request) };
    let read_all = TxnRequest {
        success: vec![in_txn(request_op::Request::RequestRange(range("\0", "\0")))],
        ..Default::default()
    };
    let nested = TxnRequest {
        success: vec![in_txn(request_op::Request::RequestTxn(read_all.clone()))],
        ..Default::default()
    };
    let mut all = vec![
        Vec::new(),
        watch(""),
        watch("/tenants/"),
        read_all.encode_to_vec(),
        nested.encode_to_vec(),
        DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), prev_kv: true }
            .encode_to_vec(),
        range("/tenants/", "\u{10ffff}").encode_to_vec(),
        range("../", "/tenants0").encode_to_vec(),
        // The name of a user, a role, a tenant and an election.
        TenantName { name: "bob".into() }.encode_to_vec(),
        TenantName { name: "leader".into() }.encode_to_vec(),
        TenancyChange { change: Some(Change::RemoveTenant(TenantName { name: "bob".into() })) }
            .encode_to_vec(),
        CompactionRequest { revision, physical: false }.encode_to_vec(),
    ];
    all.extend(leases.iter().map(|&id| LeaseTimeToLiveRequest { id, keys: true }.encode_to_vec()));
    all
}

/// All bytes of the answer.
async fn call(user: &User, path: &str, message: &[u8]) -> Vec<u8> {
    let framed = [&[0][..], &u32::try_from(message.len()).unwrap().to_be_bytes(), message].concat();
    let request = http::Request::post(path)
        .header("content-type", "application/grpc")
        .header("token", &user.token);
    let request = request.body(tonic::body::Body::new(Full::new(Bytes::from(framed)))).unwrap();
    let mut answer = Vec::new();
    let read = async {
        let (head, mut body) = user.channel.clone().oneshot(request).await.unwrap().into_parts();
        answer.extend(format!("{:?}", head.headers).bytes());
        while let Some(Ok(frame)) = body.frame().await {
            match frame.into_data() {
                Ok(data) => answer.extend(data),
                Err(trailers) => answer.extend(format!("{trailers:?}").bytes()),
            }
        }
    };
    let _ = tokio::time::timeout(LISTENING, read).await;
    answer
}

fn has(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_call_and_no_path_shows_or_changes_anything_of_another_tenant() {
    let Site { guarded, root, ada, bob } = Site::start(&["--enable-pprof"], 1 << 20).await;
    let lease = bob.grant(7).await.unwrap();
    let first = bob.put("leader/bob", "bob's first", lease).await.unwrap();
    let revision = bob.put("leader/bob", "bob's second", lease).await.unwrap();
    let before = bob.all_at(0).await.unwrap().kvs;

    // Ada is told how the store translates the ids of both.
    let list = root.ask(TenancyListRequest {});
    let tenants =
        TenancyClient::new(root.channel.clone()).list(list).await.unwrap().into_inner().tenants;
    let in_store = lease ^ tenants[1].id.cast_signed();
    let for_ada = in_store ^ tenants[0].id.cast_signed();
    let asked = ada.ask(LeaseTimeToLiveRequest { id: for_ada, keys: false });
    assert_eq!(ada.leases().lease_time_to_live(asked).await.unwrap().into_inner().ttl, -1);
    let asked = ada.ask(tokio_stream::once(LeaseKeepAliveRequest { id: for_ada }));
    let renewed = ada.leases().lease_keep_alive(asked).await.unwrap().into_inner().message().await;
    assert_eq!(renewed.unwrap().map(|it| (it.id, it.ttl)), Some((for_ada, 0)));
    fails_with(ada.put("a", "", for_ada).await, EtcdError::LeaseNotFound);

    let methods = methods(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../proto"));
    assert!(methods.len() > 60, "{methods:?}");
    let messages = messages(&[lease, in_store, for_ada], revision);
    let mut in_store_encoded = Vec::new();
    prost::encoding::encode_varint(in_store.cast_unsigned(), &mut in_store_encoded);
    for path in &methods {
        let answers =
            futures::future::join_all(messages.iter().map(|it| call(&ada, path, it))).await;
        for (message, answer) in messages.iter().zip(answers) {
            // An answer may repeat its request, and the election that ada has entered under that name.
            let is_repeated = |part| has(message, part) || path.starts_with("/v3");
            for part in [MARK, b"bob's", &in_store_encoded] {
                let is_shown = has(&answer, part) && !(is_repeated(part) && part != b"bob's");
                assert!(!is_shown, "{path} shows {} for {message:?}", answer.escape_ascii());
            }
        }
        // What ada has written under the other's name is not to be found later.
        let all = DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), prev_kv: false };
        ada.kv().delete_range(ada.ask(all)).await.unwrap();
        let revision = ada.put("own", "", 0).await.unwrap();
        ada.kv().compact(ada.ask(CompactionRequest { revision, physical: false })).await.unwrap();
    }
    assert!(
        has(&call(&root, "/etcdserverpb.KV/Range", &messages[6]).await, b"bob's"),
        "the search works"
    );
    assert_eq!(bob.all_at(0).await.unwrap().kvs, before);
    assert_eq!(bob.all_at(first).await.unwrap().kvs[0].value, "bob's first");

    let address = guarded.server.client_addresses()[0];
    let [as_ada, as_root] = [&ada, &root].map(|user| format!("Authorization: {}", user.token));
    for lines in [&[][..], &[&*as_ada]] {
        for path in ["/metrics", "/debug/vars", "/debug/pprof/", "/debug/pprof/heap"] {
            assert_eq!(ask(address, "GET", path, lines).await.status, 403, "{path}");
        }
        for path in ["/health", "/livez?verbose", "/readyz?verbose", "/version"] {
            let answer = ask(address, "GET", path, lines).await;
            assert!(
                answer.status == 200 && !has(answer.body.as_bytes(), MARK),
                "{path}: {}",
                answer.body
            );
        }
    }
    let metrics = ask(address, "GET", "/metrics", &[&as_root]).await.body;
    assert!(
        metrics.contains(
            r#"drystone_prefix_quota_bytes{prefix="/tenants/bob/",tenant="bob"} 1.048576e+06"#
        ),
        "{metrics}"
    );
    guarded.server.stop().await;
}
