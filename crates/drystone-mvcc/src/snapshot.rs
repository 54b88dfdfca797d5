//! Reads of the published state.

use crate::deferred::{self, Budget, DeferredPairs};
use crate::digest::DigestMark;
use crate::error::{Error, OpError};
use crate::hash::KvHasher;
use crate::index::Span;
use crate::outcome::{Changes, HashKv, Page, RangeResult, TxnOutcome};
use crate::request::{RangeQuery, Txn};
use crate::state::{Pin, Shared, State};
use crate::store::{self, Store};
use crate::summary::{self, Summary};
use crate::view::View;
use bytes::Bytes;
use drystone_backend::Backend as _;
use drystone_backend::Read;
use drystone_types::{KeyRange, Revision};
use std::ops::ControlFlow;
use std::sync::Arc;

mod changes;
mod live;
mod quotas;
mod raises;
mod verify;
mod versions;

/// A handle for reading a store from any thread. It waits only while the writer changes one key
/// or a shard of the cache.
#[derive(Clone, Debug)]
pub struct Reader {
    shared: Arc<Shared>,
}

impl Store {
    /// A handle for reading what is published.
    #[must_use]
    pub fn reader(&self) -> Reader {
        Reader { shared: self.shared.clone() }
    }
}

impl Reader {
    /// Returns a snapshot of the currently published state. Costs one reference count.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        let state = self.shared.published.load_full();
        Snapshot { shared: self.shared.clone(), state, records: None }
    }

    /// The published revision.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.shared.published.load().revision
    }

    /// The first later revision that a write would skip, or `i64::MAX`. See [`Store::reserve_ahead`].
    #[doc(hidden)]
    #[must_use]
    pub fn next_reserved(&self) -> i64 {
        self.shared.backend.scope.load().next_reserved(self.revision())
    }

    /// Loads the index of the state that [`Store::set_preload`] has chosen. This blocks.
    ///
    /// # Errors
    /// When that state cannot be read.
    #[doc(hidden)]
    pub fn preload(&self) -> Result<(), Error> {
        self.shared.load_preload()
    }

    /// Bytes of pairs that are kept in memory.
    #[must_use]
    pub fn cached_bytes(&self) -> usize {
        self.shared.cache.bytes()
    }

    /// Evicts the cached pairs that were neither written nor read since the last call.
    pub fn shrink_cache(&self) {
        self.shared.cache.shrink();
    }

    /// Evicts the cached pairs that were replaced before the last call, and the large ones that were written before it and
    /// not read since.
    pub fn expire_unread_values(&self) {
        self.shared.cache.expire_unread();
    }

    /// Marks of the rolling digest, in ascending order. They cover the oldest revision that has a
    /// mark, the newest revision, and revisions in between that get sparser with age. There is at
    /// least one mark, and at most about twenty.
    #[must_use]
    pub fn digest_marks(&self) -> Vec<DigestMark> {
        self.shared.digest_history.spread()
    }

    /// The marks for the given `revisions`, in the same order, skipping any that the digest no
    /// longer has.
    #[must_use]
    pub fn digests_at(&self, revisions: &[i64]) -> Vec<DigestMark> {
        self.shared.digest_history.at(revisions)
    }

    /// The hashes taken during compactions, newest first, ten at most. Members compare them to
    /// detect corruption without pausing writes. They are lost at a restart.
    #[must_use]
    pub fn compaction_hashes(&self) -> Vec<HashKv> {
        self.shared.hashes.lock().newest_first().to_vec()
    }
}

/// One published state. It returns the same results for as long as it is held, regardless of later
/// writes and compactions.
///
/// Drop it when done: records that a later compaction makes obsolete stay in the store as long as a
/// snapshot from before that compaction exists.
#[derive(Clone, Debug)]
pub struct Snapshot {
    shared: Arc<Shared>,
    state: Arc<State>,
    /// Replaces the store as the source of records: see [`Snapshot::detach`].
    records: Option<Arc<dyn Read>>,
}

impl Snapshot {
    /// Returns the same state for callers that hold it for minutes. Records that a later compaction
    /// makes obsolete are still removed, and no longer count toward the quota. The backend frees
    /// their space only when the snapshot is dropped.
    ///
    /// # Errors
    /// [`OpError::Store`] only.
    pub fn detach(&self) -> Result<Self, OpError> {
        let records = self.records()?;
        let state = State { pin: Arc::new(Pin), ..State::clone(&self.state) };
        Ok(Self { shared: self.shared.clone(), state: Arc::new(state), records: Some(records) })
    }

    /// The source of single records.
    fn reads(&self) -> &dyn Read {
        match &self.records {
            Some(records) => &**records,
            None => &*self.shared.backend,
        }
    }

    /// All records at one moment, which include those of this state.
    fn records(&self) -> Result<Arc<dyn Read>, Error> {
        match &self.records {
            Some(records) => Ok(records.clone()),
            None => Ok(self.shared.backend.view()?),
        }
    }

    /// The current revision of this state.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.state.revision
    }

    /// The compacted revision of this state, -1 before the first compaction: the oldest one that
    /// can be read.
    #[must_use]
    pub fn compacted(&self) -> i64 {
        self.state.compacted
    }

    /// The oldest revision at which all keys of a range can be read, or -1. It is above [`Snapshot::compacted`] if a
    /// prefix was compacted.
    #[doc(hidden)]
    #[must_use]
    pub fn compacted_in(&self, range: &KeyRange) -> i64 {
        self.view().compacted_in(range)
    }

    /// [`Snapshot::compacted_in`] all keys. Hashes take the whole store for compacted there, so that they do not
    /// depend on what was swept, and are those of an etcd that gets a snapshot.
    #[doc(hidden)]
    #[must_use]
    pub fn newest_compacted(&self) -> i64 {
        self.compacted().max(self.state.prefixes.newest())
    }

    fn compacted_for(&self, key: &[u8]) -> i64 {
        self.compacted().max(self.state.prefixes.of_key(key))
    }

    /// How many keys are live.
    #[must_use]
    pub fn keys(&self) -> usize {
        self.state.tree.count(Span { start: b"\0", end: None })
    }

    /// Answers a read. The cost is proportional to the pairs read; counting all keys of a range
    /// takes logarithmic time, at past revisions as far as the log of creations and deletions
    /// reaches back.
    ///
    /// # Errors
    /// [`OpError::FutureRevision`] above the current revision, [`OpError::Compacted`] below the
    /// compacted one.
    pub fn range(&self, query: &RangeQuery) -> Result<RangeResult, OpError> {
        let mut budget = Budget::UNLIMITED;
        self.range_within(query, &mut budget)
    }

    /// [`Snapshot::range`], but pairs beyond the budget are deferred or omitted.
    #[doc(hidden)]
    pub fn range_within(
        &self,
        query: &RangeQuery,
        budget: &mut Budget,
    ) -> Result<RangeResult, OpError> {
        let mut result = self.view().range(query, budget)?;
        deferred::pin(result.kvs.last_mut(), &self.state.pin);
        Ok(result)
    }

    /// Reads about `bytes_max` of the next deferred pairs, and at least one.
    ///
    /// # Errors
    /// [`OpError::Compacted`] if one of them was removed.
    #[doc(hidden)]
    pub fn read_deferred(
        &self,
        pairs: &mut DeferredPairs,
        bytes_max: usize,
    ) -> Result<Vec<Bytes>, OpError> {
        let page = pairs.read(&self.view().values, bytes_max)?;
        page.ok_or(OpError::Compacted { compacted: self.newest_compacted() })
    }

    /// Estimates the cost of [`Snapshot::range`] from at most 1,024 keys in the index, without
    /// reading any value. The remaining keys are assumed to be similar, and a pair that has been
    /// replaced since the query's revision counts as 64 KiB.
    #[must_use]
    pub fn estimate(&self, query: &RangeQuery) -> crate::Estimate {
        self.view().estimate(query)
    }

    /// Reads the first pairs of a range in key order, ignoring the query's order, limit and
    /// filters. Stops after `pairs_max` pairs, or once their size reaches `bytes_max`. Returns at
    /// least one pair unless the range is empty.
    ///
    /// Holds `pairs_max` small numbers and, besides the page, no more than sixteen pairs. Fetched
    /// pairs only fill free room of the cache, so that a scan of the whole store does not evict the pairs that other
    /// readers use.
    ///
    /// # Errors
    /// Any error from [`Snapshot::range`].
    pub fn page(
        &self,
        query: &RangeQuery,
        pairs_max: usize,
        bytes_max: usize,
    ) -> Result<Page, OpError> {
        self.view().page(query, pairs_max, bytes_max)
    }

    /// Calls `visit` for the first stored pairs of a range in key order, ignoring the rest of the
    /// query: no more than `pairs_max` and `bytes_max`. Returns the key to continue with, if any.
    ///
    /// It never reads the backend, and stops at a pair that is replaced or not cached, which may be
    /// the first. [`Snapshot::page`] reads those. `visit` must only copy: the writer may wait for it.
    ///
    /// # Errors
    /// Any error from [`Snapshot::range`].
    pub fn visit_cached(
        &self,
        query: &RangeQuery,
        pairs_max: usize,
        bytes_max: usize,
        visit: &mut dyn FnMut(&[u8]),
    ) -> Result<Option<Bytes>, OpError> {
        self.view().visit_cached(query, pairs_max, bytes_max, visit)
    }

    /// The sum of `cost` over the lengths, in bytes, of the first `pairs_max` stored pairs of a
    /// range in key order, ignoring the rest of the query. Callers use it to reserve memory before
    /// they read.
    ///
    /// The index holds the lengths of newest pairs below 16 MiB; others are read, a few at a time.
    ///
    /// # Errors
    /// Any error from [`Snapshot::range`].
    pub fn measure(
        &self,
        query: &RangeQuery,
        pairs_max: usize,
        cost: fn(usize) -> usize,
    ) -> Result<usize, OpError> {
        self.view().measure(query, pairs_max, cost)
    }

    /// Runs a transaction that only reads.
    ///
    /// # Errors
    /// Those of [`Store::txn`](crate::Store::txn) for reads; [`OpError::NotReadOnly`] when there
    /// is a write in a branch that is taken.
    pub fn txn_read_only(&self, txn: &Txn) -> Result<TxnOutcome, OpError> {
        self.txn_within(txn, Budget::UNLIMITED)
    }

    /// [`Snapshot::txn_read_only`], but pairs beyond the budget are deferred or omitted.
    #[doc(hidden)]
    pub fn txn_within(&self, txn: &Txn, mut budget: Budget) -> Result<TxnOutcome, OpError> {
        store::read_only(&self.view(), txn, &mut |query| self.range_within(query, &mut budget))
    }

    /// The encoded pair that one put stored, such as an event's `prev`. `None` when there is no put
    /// of this revision, and possibly when it is compacted.
    ///
    /// # Errors
    /// [`OpError::Store`] only.
    pub fn value_at(&self, revision: Revision) -> Result<Option<Bytes>, OpError> {
        Ok(self.view().values.find(revision)?)
    }

    /// [`Snapshot::value_at`] for several revisions, which the backend reads together.
    ///
    /// # Errors
    /// [`OpError::Store`] only.
    pub fn values_at(&self, revisions: &[Revision]) -> Result<Vec<Option<Bytes>>, OpError> {
        Ok(self.view().values.find_many(revisions)?)
    }

    /// The digest of history up to `revision`, 0 for the current one. At a recently compacted
    /// revision it is the one taken by that compaction, while that is kept.
    ///
    /// Reads all records up to `revision`, and holds a list of the keys that were not written
    /// since the compacted revision.
    ///
    /// # Errors
    /// [`OpError::FutureRevision`] above the current revision, [`OpError::Compacted`] below the
    /// compacted one.
    pub fn hash_kv(&self, revision: i64) -> Result<HashKv, OpError> {
        let hash = self.hash_kv_while(revision, &|| true)?;
        Ok(hash.expect("it goes on to the end"))
    }

    /// Like [`Snapshot::hash_kv`], but cancelable: returns `None` soon after `go_on` returns false.
    ///
    /// # Errors
    /// Any error from [`Snapshot::hash_kv`].
    pub fn hash_kv_while(
        &self,
        revision: i64,
        go_on: &dyn Fn() -> bool,
    ) -> Result<Option<HashKv>, OpError> {
        self.hash(revision, true, go_on)
    }

    /// [`Snapshot::hash_kv_while`] from the checksums that were stored when the records were written. It
    /// reads almost no values, and so does not notice if one has changed since: [`Snapshot::verify`] does.
    ///
    /// # Errors
    /// Any error from [`Snapshot::hash_kv`].
    pub fn hash_kv_as_written(
        &self,
        revision: i64,
        go_on: &dyn Fn() -> bool,
    ) -> Result<Option<HashKv>, OpError> {
        self.hash(revision, false, go_on)
    }

    fn hash(
        &self,
        revision: i64,
        reads_values: bool,
        go_on: &dyn Fn() -> bool,
    ) -> Result<Option<HashKv>, OpError> {
        // A compaction has already computed the hash of its revision.
        if revision != 0
            && let Some(hash) = self.shared.hashes.lock().find(revision)
        {
            return Ok(Some(hash));
        }
        if revision < 0 {
            // No record is so old: the hash covers none, as in etcd.
            return Ok(Some(KvHasher::new(self.newest_compacted(), revision).finish()));
        }
        let at = self.view().resolve(&KeyRange::all(), revision)?;
        let compacted = self.newest_compacted();
        let keep = self.counting(at);
        let mut hasher = KvHasher::new(compacted, at);
        let mut is_whole = true;
        let add = |record: &Summary<'_>| {
            hasher.add(record.revision(), &keep, record.checksum);
            is_whole = go_on();
            if is_whole && record.version.main <= at {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        };
        match reads_values {
            true => summary::scan_records(&*self.records()?, Revision::default(), add)?,
            false => summary::scan(self.reads(), Revision::default(), add)?,
        }
        Ok(is_whole.then(|| hasher.finish()))
    }

    /// The revisions up to the compacted one that count in a hash at `at`, ascending: those that
    /// are still their keys' newest at `at`. When no key is live at `at`, etcd leaves nothing out,
    /// so all records that a sweep keeps count. Tombstones never do, so that it does not matter
    /// whether the one at the compacted revision is still there.
    fn counting(&self, at: i64) -> Vec<Revision> {
        let compacted = self.newest_compacted();
        let mut keep = Vec::new();
        let mut left = Vec::new();
        let mut any = false;
        let _ = self.state.tree.visit(Span::ALL, false, &mut |_, entry| {
            // etcd takes a key that one transaction deleted and put again at `at` for deleted.
            if let Some(version) = entry.live_at(at)
                && !entry.has_tombstone_at(at)
            {
                any = true;
                keep.extend((version.main <= compacted).then(|| version.revision()));
            }
            if !any {
                left.extend(entry.live_at(compacted).map(|version| version.revision()));
            }
            ControlFlow::Continue(())
        });
        let mut counting = if any { keep } else { left };
        counting.sort_unstable();
        counting
    }

    fn view(&self) -> View<'_> {
        let State { tree, revision, compacted, prefixes, .. } = &*self.state;
        let mut view = self.shared.view(tree, *revision, (*compacted, prefixes), &[], &[]);
        view.values.backend = self.reads();
        view
    }

    /// The changes from main revision `from` through `to`, in order, for a watcher that starts in
    /// the past. `to` is capped at the current revision. Stops after `revisions_max` revisions, or
    /// once the encoded pairs reach `bytes_max`. Revisions are always complete, and at least one is
    /// returned if any exists. An event's `prev` is `None` when the previous pair has been
    /// compacted.
    ///
    /// # Errors
    /// [`OpError::Compacted`] when `from` is below the compacted revision.
    pub fn changes(
        &self,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> Result<Changes, OpError> {
        self.changes_of(&KeyRange::all(), true, from, to, revisions_max, bytes_max)
    }

    /// Like [`Snapshot::changes`], but for one key range, and without reading the values of other
    /// keys. It may stop early, even before the first change: continue from [`Changes::next`].
    /// Without `puts`, only deletions are returned.
    ///
    /// # Errors
    /// Any error from [`Snapshot::changes`].
    pub fn changes_of(
        &self,
        range: &KeyRange,
        puts: bool,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> Result<Changes, OpError> {
        let compacted = self.compacted_in(range);
        if from < compacted {
            return Err(OpError::Compacted { compacted });
        }
        self.kept_changes_of(range, puts, from, to, revisions_max, bytes_max)
    }

    /// [`Snapshot::changes_of`] without the changes that a compaction of a prefix has removed. The caller must compare
    /// each reader's position with [`Snapshot::compacted_in`].
    ///
    /// # Errors
    /// [`OpError::Compacted`] when `from` is below [`Snapshot::compacted`].
    #[doc(hidden)]
    pub fn kept_changes_of(
        &self,
        range: &KeyRange,
        puts: bool,
        from: i64,
        to: i64,
        revisions_max: usize,
        bytes_max: usize,
    ) -> Result<Changes, OpError> {
        if from < self.compacted() {
            return Err(OpError::Compacted { compacted: self.compacted() });
        }
        let from = from.max(1);
        let to = to.min(self.revision());
        Ok(changes::read(
            self,
            range,
            puts,
            from..to.max(from - 1) + 1,
            revisions_max.max(1),
            bytes_max,
        )?)
    }
}
