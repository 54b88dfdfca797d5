//! The requests of the load.

use super::Config;
use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use drystone_api::etcdserverpb::request_op::Request as OpRequest;
use drystone_api::etcdserverpb::response_op::Response as OpResponse;
use drystone_judge::Request;
use rand::RngExt as _;
use rand::rngs::SmallRng;

/// Keys of one ranged read.
const RANGE_KEYS: u16 = 16;
/// Lengths of values go up to about this, in bytes.
const VALUE_BYTES_MAX: u64 = 120;

/// The prefix of the load's keys, which is empty before `first_revision`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::operator) struct Keyspace {
    pub(crate) id: u64,
    pub(crate) first_revision: i64,
}

impl Keyspace {
    /// For a cluster that nobody else uses.
    pub(crate) const WHOLE: Keyspace = Keyspace { id: 0, first_revision: 1 };

    fn named(self, rest: &str) -> Bytes {
        format!("stress/{:x}{rest}", self.id).into()
    }

    /// The start and the end of all keys of the load.
    pub(crate) fn range(self) -> (Bytes, Bytes) {
        (self.named("/"), self.named("0"))
    }

    pub(crate) fn key(self, number: u16) -> Bytes {
        self.named(&format!("/k{number:04}"))
    }

    /// The second key that transactions write together with that of the same number.
    fn shadow(self, number: u16) -> Bytes {
        self.named(&format!("/s{number:04}"))
    }

    /// The key that a client attaches to its leases.
    pub(super) fn leased(self, holder: u16) -> Bytes {
        self.named(&format!("/l{holder:04}"))
    }
}

fn value(serial: u64) -> Bytes {
    let filler = usize::try_from(serial % VALUE_BYTES_MAX).unwrap_or(0);
    format!("{serial}{}", ".".repeat(filler)).into()
}

fn put_of(key: Bytes, serial: u64, (lease, prev_kv): (i64, bool)) -> pb::PutRequest {
    pb::PutRequest { key, value: value(serial), lease, prev_kv, ..Default::default() }
}

/// Writes a key, under a lease if that is not 0.
pub(super) fn put(key: Bytes, serial: u64, how: (i64, bool)) -> Request {
    Request::Put(put_of(key, serial, how))
}

/// Deletes one key, as a range whose end makes the request unlike all others.
pub(super) fn delete(key: Bytes, serial: u64, prev_kv: bool) -> Request {
    let mut end = key.to_vec();
    end.push(0);
    end.extend(format!("{serial:016x}").bytes());
    Request::DeleteRange(pb::DeleteRangeRequest { key, range_end: end.into(), prev_kv })
}

/// If the key was last changed at `seen` (0: is not there), writes it and its shadow and reads
/// both; otherwise reads it.
pub(super) fn guard(keyspace: Keyspace, number: u16, seen: i64, serial: u64) -> Request {
    let (key, shadow) = (keyspace.key(number), keyspace.shadow(number));
    let op = |request| pb::RequestOp { request: Some(request) };
    let put = |key| op(OpRequest::RequestPut(put_of(key, serial, (0, false))));
    let get = |key| op(OpRequest::RequestRange(pb::RangeRequest { key, ..Default::default() }));
    let compare = pb::Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        key: key.clone(),
        target_union: Some(TargetUnion::ModRevision(seen)),
        ..Default::default()
    };
    Request::Txn(pb::TxnRequest {
        compare: vec![compare],
        success: vec![put(key.clone()), put(shadow.clone()), get(shadow)],
        failure: vec![get(key)],
    })
}

/// What a transaction of [`guard`] that did not hold found: the revision of the key's last
/// change, 0 if it is not there.
pub(super) fn found(txn: &pb::TxnResponse) -> i64 {
    let op = txn.responses.first().and_then(|op| op.response.as_ref());
    let Some(OpResponse::ResponseRange(range)) = op else { return 0 };
    range.kvs.first().map_or(0, |kv| kv.mod_revision)
}

/// Reads a key or a range of keys in some form, at a revision (0: the newest).
pub(super) fn range(
    random: &mut SmallRng,
    config: &Config,
    (serializable, revision): (bool, i64),
) -> Request {
    let key = |number| config.keyspace.key(number);
    let mut range = pb::RangeRequest { key: key(0), serializable, revision, ..Default::default() };
    match random.random_range(0..16) {
        0 => {
            let length = RANGE_KEYS.min(config.keys);
            let first = random.random_range(0..=config.keys - length);
            (range.key, range.range_end) = (key(first), key(first + length));
        }
        1 => {
            // All keys, or only those that no transaction changes together.
            (range.key, range.range_end) = config.keyspace.range();
            if !config.sort_ties {
                range.range_end = config.keyspace.leased(0);
            }
            range.limit = random.random_range(1..10);
            // etcd 3.7 leaves the lease out, so only keys that have none are read without their values.
            range.keys_only = random.random_ratio(1, 2) && !config.sort_ties;
            range.sort_target = SortTarget::Mod.into();
            range.sort_order = SortOrder::Descend.into();
        }
        2 => {
            (range.key, range.range_end) = config.keyspace.range();
            range.count_only = true;
        }
        _ => range.key = key(random.random_range(0..config.keys)),
    }
    Request::Range(range)
}
