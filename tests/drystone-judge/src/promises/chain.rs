//! The writes of a ledger, and the state that each one leads to.
//!
//! If the key `head` still names its parent, a write puts `head` and the next of 16 data keys.
//! Otherwise it puts `late`. So a write that is applied twice leaves its ID in both places.

use super::Promise::WritesStay;
use crate::Violation;
use bytes::Bytes;
use drystone_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use drystone_api::etcdserverpb::{self as pb, request_op::Request};
use drystone_api::mvccpb::KeyValue;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

const KEYS: usize = 16;
const VALUE_BYTES: usize = 1024;
/// The size of a ledger's values that no compaction removes.
pub const LIVE_BYTES: u64 = (KEYS * VALUE_BYTES) as u64;

/// Names a write, and the state that it leads to. The empty state is 0.
pub type WriteId = usize;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Write {
    pub(super) parent: WriteId,
    pub(super) is_acknowledged: bool,
    depth: usize,
    /// Whether its comparison held, once that is known.
    succeeded: Option<bool>,
}

#[derive(Debug, Default)]
pub(super) struct Chain {
    pub(super) prefix: &'static str,
    pub(super) writes: Vec<Write>,
}

/// Values do not compress, so that the size of a store shows whether it has them.
fn value(id: WriteId, bytes: usize) -> Bytes {
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    let noise = (0_u32..).flat_map(|n| hasher.hash_one((id, n)).to_be_bytes());
    id.to_be_bytes().into_iter().chain(noise).take(bytes).collect()
}

impl Chain {
    pub(super) fn key(&self, name: &str) -> Bytes {
        format!("{}/{name}", self.prefix).into()
    }

    fn pair(&self, name: &str, value: Bytes, version: usize) -> KeyValue {
        KeyValue { key: self.key(name), value, version: version as i64, ..Default::default() }
    }

    fn data(&self, id: WriteId) -> KeyValue {
        let depth = self.writes[id].depth;
        self.pair(&format!("{:02}", depth % KEYS), value(id, VALUE_BYTES), depth.div_ceil(KEYS))
    }

    fn pointer(&self, name: &str, id: WriteId) -> KeyValue {
        self.pair(name, value(id, size_of::<WriteId>()), self.writes[id].depth)
    }

    /// What a write puts, without revisions.
    pub(super) fn puts(&self, id: WriteId, succeeded: bool) -> Vec<KeyValue> {
        if succeeded {
            vec![self.data(id), self.pointer("head", id)]
        } else {
            vec![self.pointer("late", id)]
        }
    }

    pub(super) fn append(&mut self, parent: WriteId) -> (WriteId, pb::TxnRequest) {
        let id = self.writes.len();
        self.writes.push(Write {
            parent,
            depth: self.writes[parent].depth + 1,
            ..Write::default()
        });

        let KeyValue { key, value, .. } = self.pointer("head", parent);
        let (target, expected) = match parent {
            0 => (CompareTarget::Version, TargetUnion::Version(0)),
            _ => (CompareTarget::Value, TargetUnion::Value(value)),
        };
        let get =
            Request::RequestRange(pb::RangeRequest { key: key.clone(), ..Default::default() });
        let compare = pb::Compare {
            key,
            target: target.into(),
            target_union: Some(expected),
            ..Default::default()
        };

        let [success, failure] = [true, false].map(|succeeded| {
            let puts =
                self.puts(id, succeeded).into_iter().map(|KeyValue { key, value, .. }| {
                    Request::RequestPut(pb::PutRequest { key, value, ..Default::default() })
                });
            puts.chain([get.clone()]).map(|it| pb::RequestOp { request: Some(it) }).collect()
        });
        (id, pb::TxnRequest { compare: vec![compare], success, failure })
    }

    /// The write that put this pair.
    pub(super) fn author(&mut self, pair: &KeyValue) -> Result<WriteId, Violation> {
        let id = pair.value.first_chunk().map_or(0, |it| WriteId::from_be_bytes(*it));
        require!((1..self.writes.len()).contains(&id), WritesStay, "nobody wrote {pair:?}");

        let succeeded = pair.key != self.key("late");
        let known = *self.writes[id].succeeded.get_or_insert(succeeded);
        require!(known == succeeded, WritesStay, "write {id} was applied twice");
        Ok(id)
    }

    pub(super) fn head(&mut self, pairs: &[KeyValue]) -> Result<WriteId, Violation> {
        let key = self.key("head");
        pairs.iter().find(|it| it.key == key).map_or(Ok(0), |it| self.author(it))
    }

    /// The write whose complete state these pairs are.
    pub(super) fn state(&mut self, pairs: &[KeyValue]) -> Result<WriteId, Violation> {
        pairs.iter().try_for_each(|pair| self.author(pair).map(drop))?;
        let head = self.head(pairs)?;

        let ancestors = std::iter::successors(Some(head), |id| Some(self.writes[*id].parent));
        let ancestors = ancestors.take_while(|id| *id > 0).take(KEYS);
        let mut expected = Vec::from_iter(ancestors.map(|id| self.data(id)));
        expected.extend((head > 0).then(|| self.pointer("head", head)));
        expected.sort_by(|one, other| one.key.cmp(&other.key));

        let found = pairs.iter().filter(|it| it.key != self.key("late"));
        let found = found.map(|it| KeyValue { create_revision: 0, mod_revision: 0, ..it.clone() });
        require!(found.eq(expected), WritesStay, "the keys differ from those of write {head}");
        Ok(head)
    }
}
