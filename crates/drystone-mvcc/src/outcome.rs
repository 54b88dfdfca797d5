//! Results of the store's operations.

use crate::codec::{DecodeError, KeyValue};
use bytes::Bytes;
use drystone_types::{LeaseId, RevisionEvents};

/// A key changed its lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseChange {
    /// The key.
    pub key: Bytes,
    /// The lease it was attached to, or none.
    pub before: LeaseId,
    /// The lease it is attached to now, or none. Never the same as `before`.
    pub after: LeaseId,
}

/// The result of a put.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PutOutcome {
    /// The revision of the put, which is now the store's revision.
    pub revision: i64,
    /// The pair it replaced, encoded, if that was requested and there was one.
    pub prev: Option<Bytes>,
    /// Attachments that changed.
    pub lease_changes: Vec<LeaseChange>,
}

/// The result of a delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteOutcome {
    /// The store's revision after the delete. It is a new revision if any key was deleted.
    pub revision: i64,
    /// How many keys it deleted.
    pub deleted: i64,
    /// The pairs it deleted, encoded, in key order, if that was requested.
    pub prevs: Vec<Bytes>,
    /// Attachments that changed, in key order.
    pub lease_changes: Vec<LeaseChange>,
}

/// The result of a read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeResult {
    /// The store's current revision when it was read, independent of the requested revision.
    pub revision: i64,
    /// The pairs, each an encoded `mvccpb.KeyValue`, byte for byte as stored unless values were
    /// left out.
    pub kvs: Vec<Bytes>,
    /// True when there were more pairs than the limit.
    pub more: bool,
    /// How many keys the range held at the requested revision, without limit and filters.
    pub count: i64,
}

impl RangeResult {
    /// Decodes the pairs. Keys and values share the memory of [`Self::kvs`].
    pub fn pairs(&self) -> impl Iterator<Item = Result<KeyValue, DecodeError>> {
        self.kvs.iter().map(KeyValue::decode)
    }
}

/// The next pairs of a read in key order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The pairs, each an encoded `mvccpb.KeyValue`, byte for byte as stored unless values were
    /// left out.
    pub kvs: Vec<Bytes>,
    /// The key the next page begins with; `None` when this is the last one.
    pub next: Option<Bytes>,
}

impl Page {
    /// Decodes the pairs. Keys and values share the memory of [`Self::kvs`].
    pub fn pairs(&self) -> impl Iterator<Item = Result<KeyValue, DecodeError>> {
        self.kvs.iter().map(KeyValue::decode)
    }
}

/// The result of one operation in a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpOutcome {
    /// The result of a read.
    Range(RangeResult),
    /// The result of a put.
    Put {
        /// The transaction's revision.
        revision: i64,
        /// The pair it replaced, encoded, if that was requested and there was one.
        prev: Option<Bytes>,
    },
    /// The result of a delete.
    DeleteRange {
        /// The transaction's revision if it had changed anything by this point; otherwise the
        /// previous revision.
        revision: i64,
        /// How many keys it deleted.
        deleted: i64,
        /// The pairs it deleted, encoded, in key order, if that was requested.
        prevs: Vec<Bytes>,
    },
    /// The result of a nested transaction, which has no revision of its own.
    Txn {
        /// Whether its conditions held.
        succeeded: bool,
        /// The results of the operations in the branch that ran.
        responses: Vec<OpOutcome>,
    },
}

/// The result of a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnOutcome {
    /// The store's revision after the transaction. It is a new revision if anything changed.
    pub revision: i64,
    /// Whether its conditions held.
    pub succeeded: bool,
    /// The results of the operations in the branch that ran.
    pub responses: Vec<OpOutcome>,
    /// Attachments that changed, in the order of the changes.
    pub lease_changes: Vec<LeaseChange>,
}

/// A digest of a store's history.
///
/// Two members that agree on `revision` and `compact_revision` must agree on `hash`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashKv {
    /// CRC-32C over the revisions that are part of the digest.
    pub hash: u32,
    /// The compacted revision the hash was taken with, -1 if there was none.
    pub compact_revision: i64,
    /// The last revision that is part of the digest.
    pub revision: i64,
}

/// A piece of history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// The changes, whole revisions in order.
    pub revisions: Vec<RevisionEvents>,
    /// The revision to continue from. `revisions` contains every change from the requested start up
    /// to this revision, exclusive.
    pub next: i64,
}

/// What a read will cost: see [`Snapshot::estimate`](crate::Snapshot::estimate).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Estimate {
    /// Keys that it examines.
    pub keys: usize,
    /// Memory of the pairs that it fetches.
    pub bytes: usize,
}
