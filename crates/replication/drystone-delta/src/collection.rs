//! Garbage collection: one scan, in steps, that deletes unused bases and measures the garbage in each file.
//!
//! A base is deleted only if the scan found no live record that refers to it, and no write has used it since the scan
//! began. It leaves the encoder's hints under the same lock, so no later write can use it. Batches become durable in
//! order, so a crash cannot bring back a record without its base. No reference counts are stored, and an interrupted
//! collection only leaves garbage for the next one.

use crate::deleted::{Bit, Deleted};
use crate::encoder::Subject;
use crate::format::{Kind, Record, base_key, parse_key};
use crate::schedule::{Schedule, Volume};
use crate::store::DeltaStore;
use crate::writer::Writer;
use bytes::Bytes;
use drystone_backend::{Backend, BackendError, Garbage, Read as _, Table};
use drystone_probe::{mark, mutant};
use drystone_types::Revision;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;

/// A file is rewritten when it has at most so many live bytes per byte of garbage.
const LIVE_PER_GARBAGE_MAX: u64 = 2;
/// The bases, and the pages of deleted records, that one step removes.
const STEP_REMOVALS: usize = 4_096;
/// Sorts after all records.
const END_KEY: [u8; 1] = [u8::MAX];

/// Which files a collection reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Reports the files with much garbage.
    Reclaim,
    /// Reports all files with garbage, and replaces the bases that were copied from deleted values. Also encodes
    /// the values that were stored whole by an earlier release or a restore.
    Erase,
}

/// The result of one step of a collection.
#[derive(Debug)]
pub enum Progress {
    /// More steps are needed.
    More,
    /// The engine is in the middle of a large delete or a purge. Try again shortly.
    Blocked,
    /// The collection has finished.
    Done(Report),
}

/// What a finished collection has found.
#[derive(Debug)]
pub struct Report {
    /// The key ranges to rewrite.
    pub ranges: Vec<Range<Vec<u8>>>,
    /// The engine may drop these records after a flush, once the views that exist now have ended.
    pub garbage: Garbage,
    /// The size of all records that the scan found in the engine.
    pub stored_bytes: u64,
}

/// The records in one file.
#[derive(Debug, Default)]
struct Segment {
    last_key: Vec<u8>,
    bytes: u64,
    garbage_bytes: u64,
}

/// What one step of the scan leaves to be done under the writer's lock.
#[derive(Default)]
struct Findings {
    deleted: Vec<Bit>,
    /// Records to encode again, and whether they are deltas.
    recode: Vec<(Bytes, bool)>,
    /// Bases that an erasure keeps.
    kept_bases: Vec<Revision>,
}

/// At most one may exist per store.
#[derive(Debug)]
pub struct Collection<E: Backend> {
    store: Arc<DeltaStore<E>>,
    mode: Mode,
    /// Where the scan continues; `None` after its end.
    next: Option<Vec<u8>>,
    segments: Vec<Segment>,
    live: Volume,
    /// The bases that were found, with their sizes.
    bases: BTreeMap<Revision, usize>,
    referenced: BTreeSet<Revision>,
    /// Whether the record that each base was copied from is deleted.
    orphans: BTreeMap<Revision, bool>,
}

impl<E: Backend> Collection<E> {
    /// `file_ends` has the last key of each of the engine's files.
    pub fn begin(store: Arc<DeltaStore<E>>, mode: Mode, mut file_ends: BTreeSet<Vec<u8>>) -> Self {
        let mut writer = store.writer.lock();
        assert!(store.is_enabled(), "a store in the earlier format has nothing to collect");
        assert!(writer.used.replace(BTreeSet::new()).is_none(), "collections do not overlap");
        writer.unseen = writer.deleted.clone();
        if mode == Mode::Erase && !mutant!("delta.erased_base_used_again") {
            writer.encoder.forget_prefix(&[]);
        }
        drop(writer);

        file_ends.insert(END_KEY.into());
        let segments =
            file_ends.into_iter().map(|last_key| Segment { last_key, ..Segment::default() });
        Self {
            store,
            mode,
            next: Some(Vec::new()),
            segments: segments.collect(),
            live: Volume::default(),
            bases: BTreeMap::new(),
            referenced: BTreeSet::new(),
            orphans: BTreeMap::new(),
        }
    }

    /// Processes about `bytes_max` of records.
    ///
    /// # Errors
    /// Those of the engine, and corruption. The collection must be dropped then.
    pub fn step(&mut self, bytes_max: usize) -> Result<Progress, BackendError> {
        let store = self.store.clone();
        // Only a step that writes keeps other writers waiting while it reads.
        let is_read_only = self.mode == Mode::Reclaim && self.next.is_some();
        let writer = (!is_read_only).then(|| store.writer.lock());
        // A purge from before the upgrade could remove a record that is being encoded again.
        if writer.as_ref().is_some_and(|it| it.has_parts) || store.is_purging() {
            mark!("delta.collection_blocked");
            return Ok(Progress::Blocked);
        }

        let findings = self.next.take().map(|from| self.scan(&from, bytes_max)).transpose()?;
        let mut writer = writer.unwrap_or_else(|| store.writer.lock());
        let progress = match findings {
            Some(findings) => self.apply(&mut writer, findings).map(|()| Progress::More),
            None => self.sweep(&mut writer),
        };

        // The next step follows at once, and must not starve a client's write.
        parking_lot::MutexGuard::unlock_fair(writer);
        progress
    }

    fn scan(&mut self, from: &[u8], bytes_max: usize) -> Result<Findings, BackendError> {
        let store = self.store.clone();
        let deleted = store.published.read().deleted.clone();
        let mut findings = Findings::default();
        let mut work = Ok(0);

        store.engine.scan(
            Table::Key,
            (Bound::Included(from), Bound::Unbounded),
            &mut |key, stored| match work {
                Ok(bytes) if bytes <= bytes_max => {
                    work =
                        self.visit(key, stored, &deleted, &mut findings).map(|more| bytes + more);
                    ControlFlow::Continue(())
                }
                _ => {
                    self.next = Some(key.to_vec());
                    ControlFlow::Break(())
                }
            },
        )?;
        work.map(|_| findings)
    }

    /// Returns the work that the record causes, in bytes.
    fn visit(
        &mut self,
        key: &[u8],
        stored: &[u8],
        deleted: &Deleted,
        findings: &mut Findings,
    ) -> Result<usize, BackendError> {
        let bytes = key.len() + stored.len();
        let segment = self.segment(key);
        segment.bytes += bytes as u64;
        if deleted.contains(key) {
            segment.garbage_bytes += bytes as u64;
            findings.deleted.extend(Bit::of(key));
            return Ok(bytes);
        }

        let is_erasing = self.mode == Mode::Erase;
        if let Some((id, Kind::Base)) = parse_key(key) {
            self.live.add(0, bytes);
            self.bases.insert(id, bytes);
            if is_erasing && !self.is_orphan(id)? {
                findings.kept_bases.push(id);
            }
            return Ok(bytes);
        }

        let record = self.store.shared.parse(key, stored)?;
        let (length, needs_encoding) = match record {
            Record::Plain(value) => {
                (value.len(), is_erasing && Subject::new(Revision::default(), value).is_some())
            }
            Record::Delta(delta) if is_erasing && self.is_orphan(delta.base)? => {
                (delta.length, true)
            }
            Record::Delta(delta) => {
                if !mutant!("delta.base_dies_with_its_record") || !self.is_orphan(delta.base)? {
                    self.referenced.insert(delta.base);
                }
                (delta.length, false)
            }
        };
        self.live.add(key.len() + length, bytes);
        if !needs_encoding {
            return Ok(bytes);
        }

        findings.recode.push((Bytes::copy_from_slice(key), matches!(record, Record::Delta(_))));
        Ok(bytes + length)
    }

    fn is_orphan(&mut self, base: Revision) -> Result<bool, BackendError> {
        if let Some(is_orphan) = self.orphans.get(&base) {
            return Ok(*is_orphan);
        }

        let is_orphan = self.store.get(Table::Key, &base.to_key(false))?.is_none();
        self.orphans.insert(base, is_orphan);
        Ok(is_orphan)
    }

    fn apply(&mut self, writer: &mut Writer, findings: Findings) -> Result<(), BackendError> {
        if !mutant!("delta.delete_forgotten_early") {
            findings.deleted.into_iter().for_each(|bit| writer.unseen.remove(bit));
        }
        if self.next.is_none() {
            writer.schedule = Schedule::after(self.live);
        }

        let store = self.store.clone();
        for id in findings.kept_bases {
            let base = store.shared.base(&store.engine, id)?.unwrap_or_default();
            Subject::new(id, &base).inspect(|base| writer.encoder.add_base(base));
        }

        // The first of two similar values gets its base only with the second.
        let similar = self.recode(writer, findings.recode)?;
        self.recode(writer, similar.iter().map(|it| (it.to_key(false).into(), false)).collect())
            .map(drop)
    }

    /// Returns the whole values that resemble the new bases.
    fn recode(
        &mut self,
        writer: &mut Writer,
        records: Vec<(Bytes, bool)>,
    ) -> Result<Vec<Revision>, BackendError> {
        if records.is_empty() {
            return Ok(Vec::new());
        }

        // Read first: an edit that is not committed would leave hints to bases that were never written.
        let store = self.store.clone();
        let keys = Vec::from_iter(records.iter().map(|(key, _)| key.clone()));
        let values = store.get_many(Table::Key, &keys)?;

        let mut edit = store.edit(writer);
        for ((key, is_delta), value) in records.into_iter().zip(values) {
            let Some(value) = value else { continue };
            match (edit.put_delta(&key, &value, is_delta), is_delta) {
                (true, _) => mark!("delta.record_encoded_again"),
                (false, true) => edit.put_whole(&key, &value),
                (false, false) => continue,
            }
            // The earlier version is garbage now. An erasure rewrites its file, whatever the amount.
            self.segment(&key).garbage_bytes += key.len() as u64;
        }

        let similar = std::mem::take(&mut edit.similar);
        store.commit(edit).map(|()| similar)
    }

    /// Deletes unused bases, and forgets the deleted records that the engine no longer has.
    fn sweep(&mut self, writer: &mut Writer) -> Result<Progress, BackendError> {
        let used = writer.used.as_ref().expect("this collection set it");
        let unused: BTreeMap<Revision, usize> = std::iter::from_fn(|| self.bases.pop_first())
            .filter(|(id, _)| !self.referenced.contains(id) && !used.contains(id))
            .take(STEP_REMOVALS)
            .collect();
        if unused.is_empty() && writer.unseen.is_empty() {
            return Ok(Progress::Done(self.report(writer.deleted.clone())));
        }

        if !mutant!("delta.deleted_base_used_again") {
            writer.encoder.forget_bases(|id| unused.contains_key(id));
        }
        let store = self.store.clone();
        let mut edit = store.edit(writer);
        edit.clear_unseen(STEP_REMOVALS);
        for (id, bytes) in unused {
            mark!("delta.base_collected");
            let key = Bytes::from(base_key(id));
            edit.delete_record(&key);
            store.shared.cache.lock().remove(&id);
            self.segment(&key).garbage_bytes += bytes as u64;
        }
        store.commit(edit).map(|()| Progress::More)
    }

    fn segment(&mut self, key: &[u8]) -> &mut Segment {
        let earlier = &self.segments[..self.segments.len() - 1];
        let at = earlier.partition_point(|segment| *segment.last_key < *key);
        &mut self.segments[at]
    }

    fn report(&self, deleted: Deleted) -> Report {
        let mut ranges: Vec<Range<Vec<u8>>> = Vec::new();
        let mut freed_bytes = 0;
        let mut start = Vec::new();
        for Segment { last_key, bytes, garbage_bytes } in &self.segments {
            let end = [last_key, &[0][..]].concat();
            let is_wasteful = garbage_bytes * (1 + LIVE_PER_GARBAGE_MAX) >= *bytes;
            if *garbage_bytes > 0 && (is_wasteful || self.mode == Mode::Erase) {
                freed_bytes += garbage_bytes;
                let joined = ranges.pop_if(|last| last.end == start);
                ranges.push(joined.map_or(start, |last| last.start)..end.clone());
            }
            start = end;
        }

        // A later delete may not be durable yet, and a deleted key may be written again.
        let current = self.store.published.clone();
        let test = move |key: &[u8]| deleted.contains(key) && current.read().deleted.contains(key);
        Report {
            ranges,
            garbage: Garbage::new(Vec::new(), END_KEY.into(), freed_bytes, test),
            stored_bytes: self.segments.iter().map(|segment| segment.bytes).sum(),
        }
    }
}

impl<E: Backend> Drop for Collection<E> {
    fn drop(&mut self) {
        let mut writer = self.store.writer.lock();
        writer.used = None;
        writer.unseen = Deleted::default();
    }
}
