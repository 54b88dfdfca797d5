//! Applies one log entry to the working state.

use super::{Store, deleted};
use crate::checksum::Checksum;
use crate::codec::{self, Numbers};
use crate::deferred::{self, Budget};
use crate::deltas::Delta;
use crate::digest::{DigestMark, RecordsDigest};
use crate::error::Error;
use crate::index::{Entry, LENGTH_MAX, Version};
use crate::outcome::{LeaseChange, RangeResult};
use crate::request::{DeleteRange, Put, RangeQuery};
use crate::summary::Summary;
use crate::view::{View, fields};
use bytes::{Bytes, BytesMut};
use drystone_backend::Backend as _;
use drystone_backend::{Batch, Table};
use drystone_probe::{mark, mutant};
use drystone_types::{Event, EventKind, KeyRange, LeaseId, RangeEnd, Revision, RevisionEvents};
use std::ops::ControlFlow;

const KEYS_BYTES: usize = 2 << 10;
/// A range delete looks up so many bytes of keys at a time.
const LOOKED_UP_BYTES_MAX: usize = 64 << 10;
/// Until its batch is written, a delete holds so many copies of its key, and so many other bytes.
const COPIES_PER_DELETE: usize = 6;
const BYTES_PER_DELETE: usize = 500;
/// Its event counts as its key twice and so many bytes, which is no more than in the queue to the watchers.
const BYTES_PER_EVENT: usize = 64;

/// One response may hold this fraction of the pairs that all responses of a batch may hold.
const RESPONSE_SHARE: usize = 32;
/// It may hold at least this much if as much remains for the others. One value of the usual maximum size then
/// fits, so the response to a single-key write does not queue behind large lists.
const RESPONSE_BYTES_MIN: usize = 2 << 20;

/// Changes that share one main revision.
#[derive(Debug)]
pub(crate) struct Change<'s> {
    store: &'s mut Store,
    out: &'s mut Batch,
    /// The number of changes so far.
    count: u32,
    /// `None` once they have become too many to keep.
    events: Option<Vec<Event>>,
    lease_changes: Vec<LeaseChange>,
    records: RecordsDigest,
    /// What is left for this response.
    budget: Budget,
    /// Bytes of pairs that are set aside for later responses.
    spared_bytes: usize,
}

impl<'s> Change<'s> {
    pub(crate) fn new(store: &'s mut Store, out: &'s mut Batch) -> Self {
        let records = RecordsDigest::default();
        let all = store.config.response_budget;
        let mut budget = store.staged.response_budget.unwrap_or(all);
        let least = all.pair_bytes.saturating_sub(RESPONSE_BYTES_MIN).min(RESPONSE_BYTES_MIN);
        let share = least.max(all.pair_bytes / RESPONSE_SHARE);
        let spared_bytes = budget.pair_bytes.saturating_sub(share);
        budget.pair_bytes -= spared_bytes;
        Self {
            store,
            out,
            count: 0,
            events: Some(Vec::new()),
            lease_changes: Vec::new(),
            records,
            budget,
            spared_bytes,
        }
    }

    /// The store's revision at this point: the one of these changes as soon as there is one.
    pub(crate) fn revision(&self) -> i64 {
        self.store.revision + i64::from(!self.is_empty())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(crate) fn view(&self) -> View<'_> {
        self.store.view_at(self.revision())
    }

    pub(crate) fn range(&mut self, query: &RangeQuery) -> Result<RangeResult, crate::OpError> {
        let mut result = self.store.view_at(self.revision()).range(query, &mut self.budget)?;
        deferred::pin(result.kvs.last_mut(), &self.store.pin);
        Ok(result)
    }

    /// Ends the changes: the store's revision after them, and the attachments that changed.
    pub(crate) fn finish(self) -> (i64, Vec<LeaseChange>) {
        let Self { store, count, mut events, lease_changes, records, mut budget, .. } = self;
        if let Some(deleted) = &mut store.deleted_keys {
            deleted.store_if_changed(self.out);
        }
        budget.pair_bytes += self.spared_bytes;
        store.staged.response_budget = Some(budget);
        if let Some(events) = &mut events
            && mutant!("mvcc.events_in_key_order")
        {
            events.sort_by(|left, right| left.key.cmp(&right.key));
        }
        if count > 0 {
            store.revision += 1;
            store.digest = store.digest.wrapping_add(records.at(store.revision));
            let mark = DigestMark { revision: store.revision, sum: store.digest };
            store.staged.marks.push(mark);
            if let Some(events) = events {
                store.staged.events.push(RevisionEvents { revision: store.revision, events });
            }
            store.staged.any = true;
        }
        (store.revision, lease_changes)
    }

    /// Whether the revision of these changes would be one that belongs to a standby state.
    fn is_at_reserved(&self) -> bool {
        self.store.revision + 1 == self.store.next_reserved
            && !mutant!("mvcc.write_takes_reserved_revision")
    }

    /// Call it only when a change is certain, so that a request without one leaves the revision alone.
    fn pass_reserved(&mut self) {
        if self.is_at_reserved() {
            assert!(self.is_empty(), "all changes share one revision");
            self.store.raise_revision(self.out, self.store.next_reserved);
            self.pass_reserved();
        }
    }

    /// The revision of the next change.
    fn next(&self) -> Version {
        Version { main: self.store.revision + 1, sub: self.count, tombstone: false }
    }

    fn push_event(&mut self, event: Event) {
        self.count = self.count.checked_add(1).expect("an entry changes fewer than 2^32 keys");
        let Some(events) = &mut self.events else { return };
        if events.is_empty() {
            // Most revisions have one event.
            events.reserve_exact(1);
        }
        events.push(event);
    }

    /// Writes a key whose preconditions hold; returns the pair it replaced if `put` requests it.
    pub(crate) fn put(&mut self, put: &Put) -> Result<Option<Bytes>, Error> {
        self.put_as(put, None)
    }

    /// [`Self::put`] that can give the key a create revision and a version of its own.
    pub(crate) fn put_as(
        &mut self,
        put: &Put,
        kept: Option<(i64, i64)>,
    ) -> Result<Option<Bytes>, Error> {
        self.pass_reserved();
        let next = self.next();
        let locked = self.store.tree.get(&put.key);
        let entry = locked.as_deref();
        entry.inspect(|entry| assert_follows(entry, next));
        // An event has the pair before the whole transaction, not the one before this operation.
        let prev_event = entry.and_then(|entry| entry.live_at(before_change(next.main)));
        let before = entry.filter(|entry| entry.is_live());
        let before = before.map(|entry| (entry.newest_pair(), entry.numbers()));

        // Read the old pair only if the request needs it. A `prev_kv` that exceeds the budget is
        // deferred. This is the only read that can fail, and it comes before any change.
        let replaced = before
            .map(|((revision, length), _)| (revision, Some(length).filter(|it| *it < LENGTH_MAX)));
        let deferred = replaced.filter(|(_, length)| put.prev_kv && !self.budget.allows(*length));
        let old = match before {
            Some(((revision, _), _)) if (put.prev_kv && deferred.is_none()) || put.ignore_value => {
                Some((revision, self.view().values.get(revision)?))
            }
            _ => None,
        };

        let numbers = before.map(|(_, numbers)| numbers);
        let numbers = match entry {
            Some(entry) if mutant!("mvcc.version_survives_delete") => Some(entry.numbers()),
            _ => numbers,
        };
        drop(locked);

        let mut numbers = next_numbers(next.main, put, numbers);
        if let Some(kept) = kept {
            (numbers.create_revision, numbers.version) = kept;
        }
        let pair = match &old {
            Some((revision, old)) if put.ignore_value => {
                codec::encode(&put.key, numbers, &old[fields(*revision, old)?.value])
            }
            _ => codec::encode(&put.key, numbers, &put.value),
        };

        self.note_lease(&put.key, before.map_or(0, |(_, numbers)| numbers.lease), numbers.lease);
        self.push_event(Event {
            kind: EventKind::Put,
            key: codec::shared_key(&pair, &put.key),
            revision: next.revision(),
            kv: pair.clone(),
            // For watchers, a key that was created in this revision had no pair before it (etcd's
            // `IsCreateEvent`).
            prev: match prev_event {
                Some(prev) if numbers.create_revision != next.main => Some(prev.revision()),
                _ => None,
            },
        });

        self.record(next, &put.key, numbers, pair.clone());
        let staged = &mut self.store.staged;
        match before {
            Some((replaced, _)) => staged.replaced.push(replaced),
            None => staged.deltas.push(delta(next.main, true, &put.key)),
        }
        let length = pair.len();
        staged.pairs.push((next.revision(), pair));
        self.store.replaced_bytes += before.map_or(0, |((_, length), _)| length as u64);

        let change = |before| Entry::put(before, next, numbers, length);
        match before {
            Some(_) => self.store.tree.add_version(&put.key, next.main, change),
            None => self.store.tree.set(&put.key, change),
        }
        if self.store.has_quotas {
            let before = before.map(|((_, length), _)| length);
            let after = Some(length.min(LENGTH_MAX));
            self.store.shared.quotas.lock().count_change(&put.key, before, after);
        }

        if deferred.is_some() {
            let mut list = self.budget.defer(deferred.into_iter());
            deferred::pin(Some(&mut list), &self.store.pin);
            return Ok(Some(list));
        }
        let prev = if put.prev_kv { old.map(|(_, pair)| pair) } else { None };
        Ok(prev.inspect(|pair| self.budget.charge(pair)))
    }

    /// Writes a record without a key and a value, which only takes up a revision.
    pub(crate) fn put_nothing(&mut self) {
        let next = self.next();
        let numbers = Numbers { mod_revision: next.main, ..Numbers::default() };
        self.count += 1;
        self.record(next, b"", numbers, Bytes::new());
        self.store.tree.set(b"", |before| Entry::put(before, next, numbers, 0));
    }

    /// Deletes the keys of a range; returns how many, and the pairs if requested.
    pub(crate) fn delete_range(
        &mut self,
        delete: &DeleteRange,
    ) -> Result<(i64, Vec<Bytes>), crate::OpError> {
        let mut deleted = 0;
        let mut prevs = Vec::new();
        let mut rest = delete.range.clone();
        loop {
            let (mut keys, next) = self.view().first_live_keys(&rest);
            if let RangeEnd::Before(end) = &delete.range.end
                && mutant!("mvcc.delete_takes_the_end")
            {
                keys.extend(self.view().first_live_keys(&KeyRange::key(end.clone())).0);
            }
            if delete.prev_kv {
                // Never omitted: the list of deferred pairs is smaller than the index of their keys.
                let view = self.store.view_at(self.revision());
                let references = Vec::from_iter(keys.iter().map(|(key, revision)| {
                    (*revision, view.tree.get(key).and_then(|entry| entry.length_of(*revision)))
                }));
                let mut pairs =
                    self.budget.fetch(&view.values, references.iter().copied(), false)?;
                deferred::pin(pairs.last_mut(), &self.store.pin);
                prevs.extend(pairs);
            }
            for (key, _) in &keys {
                deleted += i64::from(self.delete(key));
            }
            match next {
                Some(next) => rest.start = next,
                None => return Ok((deleted, prevs)),
            }
        }
    }

    /// Deletes one key; false when it does not exist.
    pub(crate) fn delete(&mut self, key: &[u8]) -> bool {
        if self.is_at_reserved() && self.view().exists(key) {
            self.pass_reserved();
        }

        let next = self.next();
        let Some(entry) = self.store.tree.get(key).filter(|entry| entry.is_live()) else {
            return false;
        };
        assert_follows(&entry, next);
        let newest = entry.newest_pair();
        let lease = entry.numbers().lease;
        let prev = entry.live_at(before_change(next.main)).map(Version::revision);
        drop(entry);
        if let Some(deleted) = &mut self.store.deleted_keys
            && !mutant!("mvcc.deleted_key_forgotten")
        {
            deleted.insert(key);
        }
        let (event_pair, record) = deleted(key, next.main);
        if !mutant!("mvcc.delete_keeps_lease") {
            self.note_lease(key, lease, 0);
        }
        self.push_event(Event {
            kind: EventKind::Delete,
            key: codec::shared_key(&event_pair, key),
            revision: next.revision(),
            kv: event_pair,
            prev,
        });
        self.record(Version { tombstone: true, ..next }, key, Numbers::default(), record);
        let staged = &mut self.store.staged;
        staged.replaced.push(newest);
        staged.deltas.push(delta(next.main, false, key));
        self.store.replaced_bytes += newest.1 as u64;
        self.store.tree.set(key, |before| Entry::delete(before, next.main, next.sub));
        if self.store.has_quotas {
            self.store.shared.quotas.lock().count_change(key, Some(newest.1), None);
        }
        self.store.staged.delete_bytes += COPIES_PER_DELETE * key.len() + BYTES_PER_DELETE;
        self.store.staged.delete_event_bytes += 2 * key.len() + BYTES_PER_EVENT;
        if self.store.staged.delete_bytes > self.store.config.delete_bytes_max {
            self.release_memory();
        }
        true
    }

    /// Lets go of what the deletes so far hold. One short entry can delete any number of keys, and a member
    /// that ran out of memory for it would do so again at each start, as would all others.
    fn release_memory(&mut self) {
        mark!("mvcc.delete_written_in_parts");
        let Store { shared, staged, config, .. } = &mut *self.store;
        staged.delete_bytes = 0;
        // With all blocks of summaries so far, because readers take them for complete up to the last.
        let first_block = Revision::default().to_key(false);
        let part = self.out.take_records(&first_block);
        if !shared.backend.write_part(&part) {
            self.out.append(&part);
        }
        // Readers ignore deltas above their revision, and the cache changes no answer.
        shared.deltas.extend(std::mem::take(&mut staged.deltas).into_iter());
        // A pair that is not published yet enters the cache later, and must still be marked then.
        let published = shared.published.load().revision;
        shared.cache.replaced(staged.replaced.extract_if(.., |(it, _)| it.main <= published));
        // Watchers read whole revisions from the store when the published ones leave a gap. A compaction
        // that comes first cancels them, so the events are kept for as long as possible.
        if staged.delete_event_bytes > config.delete_event_bytes_max {
            staged.events = Vec::new();
            self.events = mutant!("mvcc.large_delete_published_in_part").then(Vec::new);
        }
    }

    fn record(&mut self, version: Version, key: &[u8], numbers: Numbers, value: Bytes) {
        // Keys share their allocations, which the backend may free on another thread.
        let keys = &mut self.store.staged.keys;
        if keys.capacity() < KEYS_BYTES / 64 {
            *keys = BytesMut::with_capacity(KEYS_BYTES);
        }
        version.revision().put_key(version.tombstone, keys);
        let stored_key = keys.split().freeze();
        let checksum = Checksum::of(&stored_key, &value);
        self.store.live_bytes += checksum.bytes;
        self.store.records_written += 1;
        self.records.add(checksum);
        self.out.put(Table::Key, stored_key, value);
        let lease = if mutant!("mvcc.summary_without_lease") { 0 } else { numbers.lease };
        let summary = Summary { version, key, numbers: Numbers { lease, ..numbers }, checksum };
        self.store.blocks.push(&mut self.store.newest_block, &summary, self.out);
    }

    fn note_lease(&mut self, key: &[u8], before: i64, after: i64) {
        if before != after {
            // A copy: the lessor keeps the key for long, and a slice would keep the whole request
            // in memory.
            let key = Bytes::copy_from_slice(key);
            let before = LeaseId(before);
            let after = LeaseId(after);
            self.lease_changes.push(LeaseChange { key, before, after });
        }
    }
}

/// A revision that is given out twice, as after a restart that has missed one, would overwrite a record.
fn assert_follows(entry: &Entry, next: Version) {
    debug_assert!(entry.newest().revision() < next.revision(), "the revisions of a key only rise");
}

fn next_numbers(main: i64, put: &Put, before: Option<Numbers>) -> Numbers {
    let Numbers { create_revision, version, lease, .. } =
        before.unwrap_or(Numbers { create_revision: main, ..Numbers::default() });
    let keeps = put.ignore_lease && !mutant!("mvcc.ignore_lease_drops_lease");
    let lease = if keeps { lease } else { put.lease.0 };
    Numbers { create_revision, mod_revision: main, version: version + 1, lease }
}

/// The revision at which the pair that a change of `main` replaced can be read.
pub(crate) fn before_change(main: i64) -> i64 {
    if mutant!("mvcc.prev_kv_too_old") { main - 2 } else { main - 1 }
}

fn delta(main: i64, born: bool, key: &[u8]) -> Delta {
    Delta { main, born, key: key.into() }
}

impl View<'_> {
    /// The first live keys of `range` with their newest revisions, and the key to continue with.
    pub(super) fn first_live_keys(
        &self,
        range: &KeyRange,
    ) -> (Vec<(Vec<u8>, Revision)>, Option<Bytes>) {
        let mut keys = Vec::new();
        let mut bytes = 0;
        let mut next = None;
        self.each(range, true, &mut |key, entry| {
            let key = key.to_vec();
            if bytes >= LOOKED_UP_BYTES_MAX {
                next = Some(key.into());
                return ControlFlow::Break(());
            }
            bytes += key.len();
            keys.push((key, entry.newest().revision()));
            ControlFlow::Continue(())
        });
        (keys, next)
    }
}
