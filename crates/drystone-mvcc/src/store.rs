//! The single writer of a store.

use crate::codec::{self, Numbers};
use crate::config::Config;
use crate::deferred::Budget;
use crate::deltas::Delta;
use crate::digest::DigestMark;
use crate::error::{Error, OpError};
use crate::floors::Floors;
use crate::index::Tree;
use crate::outcome::{DeleteOutcome, PutOutcome};
use crate::prefixes::CompactedPrefixes;
use crate::request::{DeleteRange, Put};
use crate::scope::Scoped;
use crate::state::{Pin, Shared, State};
use crate::store::sweep::Sweeper;
use crate::summary::{BlockBuilder, Blocks};
use crate::view::View;
use bytes::{Bytes, BytesMut};
use drystone_backend::{Backend, Batch};
use drystone_probe::{mark, mutant};
use drystone_types::{EventKind, LeaseId, Revision, RevisionEvents};
use std::ops::ControlFlow;
use std::sync::Arc;
use write::Change;

mod copy;
pub(crate) mod open;
mod prefixes;
mod preload;
mod read;
pub(crate) mod renumber;
mod reserve;
mod room;
mod standby;
pub(crate) mod sweep;
mod txn;
mod write;

pub(crate) use txn::read_only;
pub(crate) use write::before_change;

/// The lease look-up that a put needs.
pub trait Leases {
    /// True when the lease exists at this point of the log.
    fn exists(&self, id: LeaseId) -> bool;
}

/// For a store without leases: a put with one fails.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoLeases;

impl Leases for NoLeases {
    fn exists(&self, _: LeaseId) -> bool {
        false
    }
}

/// The single writer of a store; owned by the thread that applies the log.
///
/// Each call is one entry of the log. It adds to a batch and changes the working state, which later
/// calls see and readers do not. After the batch has been written to the backend,
/// [`Store::publish`] makes all changes since the last call visible to readers.
///
/// ```text
/// put, txn, compact ...  ->  backend.write(batch)  ->  publish  ->  answer, notify
/// ```
///
/// A call that fails with anything but [`OpError::Store`] has changed nothing.
#[derive(Debug)]
pub struct Store {
    pub(crate) shared: Arc<Shared>,
    pub(crate) tree: Tree,
    pub(crate) revision: i64,
    /// See [`Store::reserve_ahead`]. It is `i64::MAX` if no later revision is reserved.
    pub(crate) next_reserved: i64,
    pub(crate) compacted: i64,
    pub(crate) prefixes: CompactedPrefixes,
    pub(crate) floors: Floors,
    /// Whether any prefix has a quota. Writes to other stores take no lock.
    pub(crate) has_quotas: bool,
    pub(crate) pin: Arc<Pin>,
    pub(crate) staged: Staged,
    pub(crate) sweeper: Sweeper,
    pub(crate) blocks: Blocks,
    pub(crate) newest_block: BlockBuilder,
    pub(crate) live_bytes: u64,
    /// The size of the other states in the backend, which are not garbage either.
    pub(crate) standby_bytes: u64,
    /// See [`Store::track_deletes`].
    pub(crate) deleted_keys: Option<crate::deleted::DeletedKeys>,
    /// The sum of the digests of all revisions since the store was opened.
    pub(crate) digest: u64,
    /// Since the store was opened.
    pub(crate) records_written: u64,
    /// See [`Store::replaced_bytes`].
    pub(crate) replaced_bytes: u64,
    pub(crate) config: Config,
}

/// Changes that readers do not see yet.
#[derive(Debug, Default)]
pub(crate) struct Staged {
    /// Room for the keys of the next records.
    pub(crate) keys: BytesMut,
    /// New pairs by ascending revision.
    pub(crate) pairs: Vec<(Revision, Bytes)>,
    /// Revisions that are no longer their keys' newest, with the lengths of their pairs.
    pub(crate) replaced: Vec<(Revision, usize)>,
    pub(crate) deltas: Vec<Delta>,
    pub(crate) events: Vec<RevisionEvents>,
    /// The digests up to each new revision.
    pub(crate) marks: Vec<DigestMark>,
    /// About the memory that deletes hold here and in the batch.
    pub(crate) delete_bytes: usize,
    /// Bytes of their events.
    pub(crate) delete_event_bytes: usize,
    /// What is left for further responses; `None` before the first.
    pub(crate) response_budget: Option<Budget>,
    /// True when there is anything to publish.
    pub(crate) any: bool,
}

impl Store {
    /// Opens the store that `backend` holds: builds the key index from the stored summaries.
    /// Records that have none are read, and get one.
    /// An interrupted compaction continues with the next [`Store::sweep`].
    ///
    /// # Errors
    /// When the backend fails or holds an invalid record.
    pub fn open(backend: Arc<dyn Backend>, config: Config) -> Result<Self, Error> {
        open::open(Arc::new(Scoped::live(backend)?), config, None)
    }

    /// The revision of the working state: 1 for an empty store.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// The compacted revision of the working state, -1 before the first compaction.
    #[must_use]
    pub fn compacted(&self) -> i64 {
        self.compacted
    }

    /// The size of all records in the working state: the keys and values in the `key` table, before
    /// compression. The count is exact, and equal on members that have applied the same log and
    /// swept equally far. It grows with every change, including deletes, and shrinks when
    /// [`Store::sweep`] removes compacted records.
    #[must_use]
    pub fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    /// The total size of the pairs that puts and deletes have replaced since the store was opened. A watcher that
    /// wants previous pairs reads that much, however small the events are.
    #[must_use]
    pub fn replaced_bytes(&self) -> u64 {
        self.replaced_bytes
    }

    /// Loads the index entries of a few dozen keys into the processor's cache, which makes their next
    /// writes faster. Changes nothing.
    pub fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        self.tree.prefetch(keys);
    }

    /// Writes one key.
    ///
    /// # Errors
    /// [`OpError::LeaseNotFound`]; [`OpError::KeyNotFound`] when the present value or lease is
    /// to be kept and there is none; [`OpError::PrefixFull`].
    pub fn put(
        &mut self,
        out: &mut Batch,
        put: &Put,
        leases: &dyn Leases,
    ) -> Result<PutOutcome, OpError> {
        if !put.lease.is_none() && !leases.exists(put.lease) {
            return Err(OpError::LeaseNotFound(put.lease));
        }
        if (put.ignore_value || put.ignore_lease) && !self.view().exists(&put.key) {
            return Err(OpError::KeyNotFound);
        }
        let room = if self.has_quotas { Some(self.find_room(&[put])?) } else { None };
        let mut change = Change::new(self, out);
        let prev = change.put(put)?;
        let (revision, lease_changes) = change.finish();
        if let Some(room) = room {
            self.make_room(out, room);
        }
        Ok(PutOutcome { revision, prev, lease_changes })
    }

    /// Deletes the keys of a range, in key order, as one revision. Without a key to delete there is
    /// no new revision.
    ///
    /// # Errors
    /// [`OpError::Store`] only.
    pub fn delete_range(
        &mut self,
        out: &mut Batch,
        delete: &DeleteRange,
    ) -> Result<DeleteOutcome, OpError> {
        let mut change = Change::new(self, out);
        let (deleted, prevs) = change.delete_range(delete)?;
        let (revision, lease_changes) = change.finish();
        Ok(DeleteOutcome { revision, deleted, prevs, lease_changes })
    }

    /// Deletes the given `keys` that exist, in key order, as one revision. This is what revoking a
    /// lease does to its keys.
    pub fn delete_keys(&mut self, out: &mut Batch, keys: &[Bytes]) -> DeleteOutcome {
        let mut keys: Vec<&Bytes> = keys.iter().collect();
        keys.sort_unstable();
        keys.dedup();
        let mut change = Change::new(self, out);
        let mut deleted = 0;
        for key in keys {
            deleted += i64::from(change.delete(key));
        }
        let (revision, lease_changes) = change.finish();
        DeleteOutcome { revision, deleted, prevs: Vec::new(), lease_changes }
    }

    /// Advances the compacted revision. Compacted records become unreadable at the next
    /// [`Store::publish`], and [`Store::sweep`] removes them later.
    ///
    /// # Errors
    /// [`OpError::Compacted`] when it is not above the compacted revision,
    /// [`OpError::FutureRevision`] when it is above the current one.
    pub fn compact(&mut self, out: &mut Batch, revision: i64) -> Result<(), OpError> {
        if revision <= self.compacted {
            mark!("mvcc.compaction_refused");
            return Err(OpError::Compacted { compacted: self.compacted });
        }
        if revision > self.revision {
            let current = self.revision;
            return Err(OpError::FutureRevision { requested: revision, current });
        }
        if !mutant!("mvcc.compaction_mark_lost") {
            self.prefixes.store_compacted(out, revision);
        }
        self.blocks.set_marks((revision, self.swept()), out);
        self.schedule_sweep(out, revision);
        if self.has_quotas {
            self.sweeper.count_again();
        }
        Ok(())
    }

    /// Moves the compacted revision to `revision`, or leaves it there, and queues the removal of all that is compacted.
    fn schedule_sweep(&mut self, out: &mut Batch, revision: i64) {
        // The sweep works on blocks.
        self.blocks.seal(&mut self.newest_block, out);
        let pin = std::mem::replace(&mut self.pin, Arc::new(Pin));
        self.sweeper.schedule(revision, self.compacted, &pin);
        self.compacted = revision;
        self.staged.any = true;
    }

    /// Makes all changes since the last call visible to readers, and returns their events, in
    /// order. Call it when the batches of all earlier calls have been written to the backend.
    pub fn publish(&mut self) -> Vec<RevisionEvents> {
        let staged = &mut self.staged;
        staged.response_budget = None;
        if !std::mem::take(&mut staged.any) {
            return Vec::new();
        }
        debug_assert!(
            staged.events.is_sorted_by(|earlier, later| earlier.revision < later.revision)
                && staged.events.last().is_none_or(|it| it.revision <= self.revision),
            "each revision is published once, in order"
        );
        debug_assert!(self.compacted <= self.revision, "the current revision is never compacted");

        staged.delete_bytes = 0;
        staged.delete_event_bytes = 0;
        let cache = &self.shared.cache;
        for (revision, pair) in staged.pairs.drain(..) {
            cache.insert(revision, pair);
        }
        cache.replaced(staged.replaced.drain(..));
        self.shared.deltas.extend(std::mem::take(&mut staged.deltas).into_iter());
        self.shared.digest_history.extend(staged.marks.drain(..));
        // One delete can replace millions.
        staged.replaced.shrink_to(staged.pairs.capacity());
        self.show();
        self.shared.deltas.forget_up_to(self.compacted);
        std::mem::take(&mut self.staged.events)
    }

    /// Calls `visit` for every live key that is attached to a lease, in key order, to rebuild the
    /// lessor after a restart.
    pub fn for_each_leased(&self, visit: &mut dyn FnMut(LeaseId, &[u8])) {
        self.tree.for_each(crate::index::Span::ALL, true, |key, entry| {
            let Numbers { lease, .. } = entry.numbers();
            if lease != 0 {
                visit(LeaseId(lease), key);
            }
        });
    }

    /// Calls `visit` for the changes of the newest revision, in the order of keys. Call it before that
    /// revision is published or compacted.
    pub fn for_each_newest_change(&self, visit: &mut dyn FnMut(&[u8], EventKind)) {
        if let Some(staged) = self.staged.events.last().filter(|it| it.revision == self.revision) {
            if staged.events.is_sorted_by_key(|event| &event.key) {
                return staged.events.iter().for_each(|event| visit(&event.key, event.kind));
            }
            let mut events = Vec::from_iter(&staged.events);
            events.sort_by_key(|event| &event.key);
            return events.iter().for_each(|event| visit(&event.key, event.kind));
        }
        // A large delete has dropped its events.
        self.tree.visit_changed(crate::index::Span::ALL, self.revision, &mut |key, entry| {
            for version in entry.versions_from(self.revision) {
                let kind = if version.tombstone { EventKind::Delete } else { EventKind::Put };
                visit(&key.to_vec(), kind);
            }
            ControlFlow::Continue(())
        });
    }

    /// The encoded pair of a key in the working state, at a revision that is not compacted.
    ///
    /// # Errors
    /// When the backend fails.
    pub fn pair_at(&self, key: &[u8], revision: i64) -> Result<Option<Bytes>, Error> {
        let version = self.tree.get(key).and_then(|entry| entry.live_at(revision));
        version.map(|version| self.view().values.get(version.revision())).transpose()
    }

    /// Publishes the working state.
    pub(crate) fn show(&self) {
        let shown = self.shared.published.load();
        debug_assert!(
            shown.revision <= self.revision && shown.compacted <= self.compacted,
            "readers never see an older state than before"
        );
        drop(shown);
        let state = State {
            tree: self.tree.clone(),
            revision: self.revision,
            compacted: self.compacted,
            prefixes: self.prefixes.clone(),
            floors: self.floors.clone(),
            pin: self.pin.clone(),
        };
        self.shared.published.store(Arc::new(state));
    }

    /// The working state.
    pub(crate) fn view(&self) -> View<'_> {
        self.view_at(self.revision)
    }

    /// The working state in the middle of a change, when it may be one revision further.
    pub(crate) fn view_at(&self, revision: i64) -> View<'_> {
        let Staged { pairs, deltas, .. } = &self.staged;
        let swept = self.swept();
        let by_sweep = mutant!("mvcc.txn_judged_by_sweep");
        let compacted = if by_sweep { swept } else { self.compacted };
        self.shared.view(&self.tree, revision, (compacted, &self.prefixes), pairs, deltas)
    }
}

/// The payloads of a delete's event and of its record.
pub(crate) fn deleted(key: &[u8], main: i64) -> (Bytes, Bytes) {
    (codec::encode_deleted(key, main), codec::encode_tombstone(key))
}
