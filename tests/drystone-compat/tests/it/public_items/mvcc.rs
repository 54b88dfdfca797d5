//! Names and signatures of `drystone-mvcc`.

use bytes::Bytes;
use drystone_backend::{Backend, BackendError, Batch};
use drystone_mvcc::{
    Changes, Compare, CompareResult, CompareTarget, Config, DecodeError, DeleteOutcome,
    DeleteRange, DigestMark, Error, FINISHED_COMPACT, HashKv, KeyValue, LeaseChange, Leases, Op,
    OpError, OpOutcome, Page, Put, PutOutcome, RangeQuery, RangeResult, Reader, SCHEDULED_COMPACT,
    Snapshot, SortOrder, SortTarget, Store, Txn, TxnOutcome, validate,
};
use drystone_types::{KeyRange, LeaseId, Revision, RevisionEvents};
use std::fmt::Debug;
use std::sync::Arc;

/// A program's own implementation of a trait, around another one.
#[derive(Debug)]
struct Mine<T>(T);

implements! { DecodeError: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send + Sync }

implements! { KeyValue: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { KeyValue {
    key: Bytes,
    create_revision: i64,
    mod_revision: i64,
    version: i64,
    value: Bytes,
    lease: i64,
} }
const _: fn(&Bytes) -> Result<KeyValue, DecodeError> = KeyValue::decode;
const _: fn(&KeyValue) -> Bytes = KeyValue::encode;

implements! { Config: Clone + Copy + Debug + PartialEq + Eq + Default + Send + Sync }
fields! { Config { value_cache_bytes: usize, count_log_bytes: usize } }
const _: fn(Config, usize) -> Config = Config::with_value_cache_bytes;
const _: fn(Config, usize) -> Config = Config::with_count_log_bytes;

implements! { DigestMark: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { DigestMark { revision: i64, sum: u64 } }

implements! { Error: Debug + std::error::Error + Send + Sync }
variants! { Error {
    Backend(BackendError),
    Corrupt { table: &'static str, record: String, reason: &'static str },
} }

implements! { OpError: Debug + std::error::Error + From<BackendError> + Send + Sync }
variants! { OpError {
    KeyNotFound,
    LeaseNotFound(LeaseId),
    Compacted { compacted: i64 },
    FutureRevision { requested: i64, current: i64 },
    NotReadOnly,
    TooDeep,
    Store(Error),
} }

implements! { Changes: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Changes { revisions: Vec<RevisionEvents>, next: i64 } }

implements! { DeleteOutcome: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { DeleteOutcome {
    revision: i64,
    deleted: i64,
    prevs: Vec<Bytes>,
    lease_changes: Vec<LeaseChange>,
} }

implements! { HashKv: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
fields! { HashKv { hash: u32, compact_revision: i64, revision: i64 } }

implements! { LeaseChange: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { LeaseChange { key: Bytes, before: LeaseId, after: LeaseId } }

implements! { OpOutcome: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { OpOutcome {
    Range(RangeResult),
    Put { revision: i64, prev: Option<Bytes> },
    DeleteRange { revision: i64, deleted: i64, prevs: Vec<Bytes> },
    Txn { succeeded: bool, responses: Vec<OpOutcome> },
} }

implements! { Page: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Page { kvs: Vec<Bytes>, next: Option<Bytes> } }

implements! { PutOutcome: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { PutOutcome { revision: i64, prev: Option<Bytes>, lease_changes: Vec<LeaseChange> } }

implements! { RangeResult: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { RangeResult { revision: i64, kvs: Vec<Bytes>, more: bool, count: i64 } }

implements! { TxnOutcome: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { TxnOutcome {
    revision: i64,
    succeeded: bool,
    responses: Vec<OpOutcome>,
    lease_changes: Vec<LeaseChange>,
} }

implements! { Compare: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { Compare { range: KeyRange, result: CompareResult, target: CompareTarget } }

implements! {
    CompareResult: Clone + Copy + Debug + Default + PartialEq + Eq + From<i32> + Send + Sync
}
variants! { CompareResult { Equal, Greater, Less, NotEqual, Unknown } }

implements! { CompareTarget: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { CompareTarget {
    Version(i64),
    Create(i64),
    Mod(i64),
    Value(Bytes),
    Lease(LeaseId),
    Unknown,
} }

implements! { DeleteRange: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { DeleteRange { range: KeyRange, prev_kv: bool } }

implements! { Op: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { Op { Range(RangeQuery), Put(Put), DeleteRange(DeleteRange), Txn(Txn), Empty } }

implements! { Put: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Put {
    key: Bytes,
    value: Bytes,
    lease: LeaseId,
    prev_kv: bool,
    ignore_value: bool,
    ignore_lease: bool,
} }
const _: fn(&'static str, &'static str) -> Put = Put::new;

implements! { RangeQuery: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { RangeQuery {
    range: KeyRange,
    revision: i64,
    limit: i64,
    sort_order: SortOrder,
    sort_target: SortTarget,
    keys_only: bool,
    count_only: bool,
    min_mod_revision: i64,
    max_mod_revision: i64,
    min_create_revision: i64,
    max_create_revision: i64,
} }
const _: fn(KeyRange) -> RangeQuery = RangeQuery::new;
const _: fn(&RangeQuery) -> bool = RangeQuery::filters;

implements! { SortOrder: Clone + Copy + Debug + Default + PartialEq + Eq + From<i32> + Send + Sync }
variants! { SortOrder { None, Ascend, Descend, Unknown(i32) } }

implements! {
    SortTarget: Clone + Copy + Debug + Default + PartialEq + Eq + From<i32> + Send + Sync
}
variants! { SortTarget { Key, Version, Create, Mod, Value, Unknown(i32) } }

implements! { Txn: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Txn { compare: Vec<Compare>, success: Vec<Op>, failure: Vec<Op> } }
const _: fn(&Txn) -> bool = Txn::is_read_only;

implements! { Reader: Clone + Debug + Send + Sync }
const _: fn(&Reader) -> Snapshot = Reader::snapshot;
const _: fn(&Reader) -> i64 = Reader::revision;
const _: fn(&Reader) -> usize = Reader::cached_bytes;
const _: fn(&Reader) -> Vec<DigestMark> = Reader::digest_marks;
const _: fn(&Reader, &[i64]) -> Vec<DigestMark> = Reader::digests_at;
const _: fn(&Reader) -> Vec<HashKv> = Reader::compaction_hashes;

implements! { Snapshot: Clone + Debug + Send + Sync }
const _: fn(&Snapshot) -> Result<Snapshot, OpError> = Snapshot::detach;
const _: fn(&Snapshot) -> i64 = Snapshot::revision;
const _: fn(&Snapshot) -> i64 = Snapshot::compacted;
const _: fn(&Snapshot) -> usize = Snapshot::keys;
const _: fn(&Snapshot, &RangeQuery) -> Result<RangeResult, OpError> = Snapshot::range;
const _: fn(&Snapshot, &RangeQuery, usize, usize) -> Result<Page, OpError> = Snapshot::page;
const _: fn(&Snapshot, &RangeQuery, usize, fn(usize) -> usize) -> Result<usize, OpError> =
    Snapshot::measure;
const _: fn(&Snapshot, &Txn) -> Result<TxnOutcome, OpError> = Snapshot::txn_read_only;
const _: fn(&Snapshot, Revision) -> Result<Option<Bytes>, OpError> = Snapshot::value_at;
const _: fn(&Snapshot, i64) -> Result<HashKv, OpError> = Snapshot::hash_kv;
const _: fn(&Snapshot, i64, &dyn Fn() -> bool) -> Result<Option<HashKv>, OpError> =
    Snapshot::hash_kv_while;
const _: fn(&Snapshot, i64, i64, usize, usize) -> Result<Changes, OpError> = Snapshot::changes;

impl<T: Leases> Leases for Mine<T> {
    fn exists(&self, id: LeaseId) -> bool {
        self.0.exists(id)
    }
}

implements! { Store: Debug + Send + Sync }
const _: fn(Arc<dyn Backend>, Config) -> Result<Store, Error> = Store::open;
const _: fn(&Store) -> Reader = Store::reader;
const _: fn(&Store) -> i64 = Store::revision;
const _: fn(&Store) -> i64 = Store::compacted;
const _: fn(&Store) -> u64 = Store::live_bytes;
const _: fn(&mut Store, &mut Batch, &Put, &dyn Leases) -> Result<PutOutcome, OpError> = Store::put;
const _: fn(&mut Store, &mut Batch, &DeleteRange) -> Result<DeleteOutcome, OpError> =
    Store::delete_range;
const _: fn(&mut Store, &mut Batch, &[Bytes]) -> DeleteOutcome = Store::delete_keys;
const _: fn(&mut Store, &mut Batch, i64) -> Result<(), OpError> = Store::compact;
const _: fn(&mut Store) -> Vec<RevisionEvents> = Store::publish;
const _: fn(&Store, &mut dyn FnMut(LeaseId, &[u8])) = Store::for_each_leased;
const _: fn(&mut Store, &mut Batch, &Txn, &dyn Leases) -> Result<TxnOutcome, OpError> = Store::txn;
const _: fn(&Store) -> i64 = Store::swept;
const _: fn(&Store) -> bool = Store::is_sweeping;
const _: fn(&mut Store, usize) -> Result<Option<Batch>, Error> = Store::sweep;

const _: &str = SCHEDULED_COMPACT;
const _: &str = FINISHED_COMPACT;
const _: usize = validate::TXN_DEPTH_MAX;

implements! {
    validate::InvalidRequest: Clone + Copy + Debug + PartialEq + Eq + std::error::Error + Send
        + Sync
}
variants! { validate::InvalidRequest {
    EmptyKey,
    InvalidSort,
    ValueProvided,
    LeaseProvided,
    TooManyOps,
    DuplicateKey,
    MissingOp,
} }

const _: fn(&RangeQuery) -> Result<(), validate::InvalidRequest> = validate::range;
const _: fn(&Put) -> Result<(), validate::InvalidRequest> = validate::put;
const _: fn(&DeleteRange) -> Result<(), validate::InvalidRequest> = validate::delete_range;
const _: fn(&Txn, usize) -> Result<(), validate::InvalidRequest> = validate::txn;
