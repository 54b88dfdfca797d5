//! A call of each stream, with values of each size if the stream carries values.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use drystone_api::etcdserverpb::{self as pb, watch_request::RequestUnion};
use drystone_api::v3electionpb::LeaderRequest;
use prost::Message as _;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use serde_json::json;

pub(super) const SIZES: [(&str, usize); 3] =
    [("small", 10), ("10 kB", 10_000), ("1 MB", 1_000_000)];

#[derive(Debug, Default)]
pub(super) struct Call {
    pub(super) name: String,
    pub(super) path: &'static str,
    pub(super) message: Vec<u8>,
    pub(super) json_path: Option<&'static str>,
    pub(super) json: String,
    pub(super) is_unary: bool,
    pub(super) has_request_stream: bool,
    /// How many responses are read for each request.
    pub(super) responses: usize,
    /// One of the responses is at least this large.
    pub(super) value_bytes: usize,
}

/// The key with a value of this size. It is also the leader of the [`election`].
fn key(value_bytes: usize) -> String {
    format!("{}/leader", election(value_bytes))
}

fn election(value_bytes: usize) -> String {
    format!("size-{value_bytes}")
}

/// Creates the key, unless it exists. Its value does not compress.
pub(super) fn put(value_bytes: usize) -> Call {
    let mut value = vec![0; value_bytes];
    StdRng::seed_from_u64(0).fill_bytes(&mut value);
    let put =
        pb::PutRequest { key: key(value_bytes).into(), value: value.into(), ..Default::default() };
    let is_missing = pb::Compare {
        key: key(value_bytes).into(),
        target_union: Some(pb::compare::TargetUnion::Version(0)),
        ..Default::default()
    };

    let success = vec![pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }];
    let txn = pb::TxnRequest { compare: vec![is_missing], success, failure: Vec::new() };
    let message = txn.encode_to_vec();
    Call { path: "/etcdserverpb.KV/Txn", message, responses: 1, ..Call::default() }
}

pub(super) fn all() -> Vec<Call> {
    let renewals = Call {
        name: "LeaseKeepAlive".to_owned(),
        path: "/etcdserverpb.Lease/LeaseKeepAlive",
        message: pb::LeaseKeepAliveRequest { id: 7 }.encode_to_vec(),
        json_path: Some("/v3/lease/keepalive"),
        json: json!({ "ID": 7 }).to_string(),
        has_request_stream: true,
        responses: 1,
        ..Call::default()
    };
    let snapshot = Call {
        name: "Snapshot".to_owned(),
        path: "/etcdserverpb.Maintenance/Snapshot",
        json_path: Some("/v3/maintenance/snapshot"),
        json: "{}".to_owned(),
        responses: 10,
        ..Call::default()
    };
    let health = Call {
        name: "a health watch".to_owned(),
        path: "/grpc.health.v1.Health/Watch",
        responses: 1,
        ..Call::default()
    };
    let with_values = SIZES.into_iter().flat_map(|(size, bytes)| with_value(size, bytes));
    with_values.chain([renewals, snapshot, health]).collect()
}

fn with_value(size: &str, value_bytes: usize) -> [Call; 4] {
    let key = key(value_bytes);
    let call = |name: &str, path, message| Call {
        name: format!("{name} with a {size} value"),
        path,
        message,
        responses: 1,
        value_bytes,
        ..Call::default()
    };

    let create =
        pb::WatchCreateRequest { key: key.clone().into(), start_revision: 1, ..Default::default() };
    let watch = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let watch = Call {
        json_path: Some("/v3/watch"),
        json: json!({ "create_request": { "key": STANDARD.encode(&key), "start_revision": 1 } })
            .to_string(),
        has_request_stream: true,
        // The confirmation, and the event.
        responses: 2,
        ..call("Watch", "/etcdserverpb.Watch/Watch", watch.encode_to_vec())
    };

    let observe = LeaderRequest { name: election(value_bytes).into() };
    let observe = Call {
        json_path: Some("/v3/election/observe"),
        json: json!({ "name": STANDARD.encode(election(value_bytes)) }).to_string(),
        ..call("Observe", "/v3electionpb.Election/Observe", observe.encode_to_vec())
    };

    let read = pb::RangeRequest { key: key.clone().into(), ..Default::default() }.encode_to_vec();
    let range = Call {
        json_path: Some("/v3/kv/range"),
        json: json!({ "key": STANDARD.encode(&key) }).to_string(),
        is_unary: true,
        ..call("Range", "/etcdserverpb.KV/Range", read.clone())
    };
    [watch, observe, range, call("RangeStream", "/etcdserverpb.KV/RangeStream", read)]
}
