//! Draws the requests of a tenant. All tenants use the same few keys and leases.

use crate::random::Draw;
use bytes::Bytes;
use drystone_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::{self as pb, RequestOp, request_op::Request};
use rand::RngExt;
use rand::rngs::StdRng;

/// The first and the last key that there can be, and one that looks like another tenant's.
const KEYS: [&[u8]; 6] = [b"\0", b"/t/b/a", b"a", b"a/b", b"b", b"\xff"];
const ENDS: [&[u8]; 6] = [b"", b"", b"\0", b"\0", b"b", b"\xff\xff"];
pub(super) const LEASES: [i64; 3] = [1, 2, -3];
/// Longer than any run, because a private store has no clock.
pub(super) const TTL_SECONDS: i64 = 100_000;

pub(super) struct Requests<'a> {
    pub(super) random: &'a mut StdRng,
    /// The cluster's.
    pub(super) revision: i64,
    /// Ids that the store has for leases of other tenants, as this tenant would have to name them.
    pub(super) leases_of_others: Vec<i64>,
}

impl Requests<'_> {
    pub(super) fn key(&mut self) -> Bytes {
        Bytes::from_static(self.random.pick(&KEYS))
    }

    pub(super) fn end(&mut self) -> Bytes {
        Bytes::from_static(self.random.pick(&ENDS))
    }

    /// Mostly a recent one, and sometimes one of the future.
    pub(super) fn revision(&mut self) -> i64 {
        (self.revision + 2 - self.random.magnitude(1, 60).cast_signed()).max(0)
    }

    pub(super) fn lease(&mut self) -> i64 {
        match !self.leases_of_others.is_empty() && self.random.percent(25) {
            true => self.random.pick(&self.leases_of_others),
            false => self.random.pick(&LEASES),
        }
    }

    pub(super) fn value(&mut self) -> Bytes {
        let bytes = self.random.pick(&[0, 1, 30, 200, 600]);
        vec![self.random.random(); bytes].into()
    }

    pub(super) fn range(&mut self) -> pb::RangeRequest {
        pb::RangeRequest {
            key: self.key(),
            range_end: self.end(),
            revision: if self.random.percent(50) { self.revision() } else { 0 },
            limit: self.random.pick(&[0, 0, 2]),
            keys_only: self.random.percent(20),
            sort_order: self.random.random_range(0..3),
            sort_target: self.random.random_range(0..5),
            ..Default::default()
        }
    }

    pub(super) fn put(&mut self) -> pb::PutRequest {
        let ignore_value = self.random.percent(10);
        pb::PutRequest {
            key: self.key(),
            value: if ignore_value { Bytes::new() } else { self.value() },
            lease: if self.random.percent(25) { self.lease() } else { 0 },
            prev_kv: self.random.percent(50),
            ignore_value,
            ..Default::default()
        }
    }

    pub(super) fn delete(&mut self) -> pb::DeleteRangeRequest {
        pb::DeleteRangeRequest {
            key: self.key(),
            range_end: self.end(),
            prev_kv: self.random.percent(50),
        }
    }

    fn compare(&mut self) -> pb::Compare {
        let (target, result, wanted) = match self.random.random_range(0..4) {
            0 => (CompareTarget::Lease, CompareResult::Equal, TargetUnion::Lease(self.lease())),
            1 => (CompareTarget::Lease, CompareResult::Greater, TargetUnion::Lease(0)),
            2 => (CompareTarget::Version, CompareResult::Less, TargetUnion::Version(3)),
            _ => {
                (CompareTarget::Mod, CompareResult::Less, TargetUnion::ModRevision(self.revision()))
            }
        };
        pb::Compare {
            key: self.key(),
            range_end: self.end(),
            target: target.into(),
            result: result.into(),
            target_union: Some(wanted),
        }
    }

    pub(super) fn txn(&mut self, depth: usize) -> pb::TxnRequest {
        let mut ops = || {
            let count = self.random.random_range(0..3);
            let op = |_| match self.random.random_range(0..if depth > 0 { 6 } else { 5 }) {
                0 | 1 => Request::RequestPut(self.put()),
                2 | 3 => Request::RequestRange(self.range()),
                4 => Request::RequestDeleteRange(self.delete()),
                _ => Request::RequestTxn(self.txn(depth - 1)),
            };
            (0..count).map(op).map(|op| RequestOp { request: Some(op) }).collect()
        };
        pb::TxnRequest { success: ops(), failure: ops(), compare: vec![self.compare()] }
    }
}
