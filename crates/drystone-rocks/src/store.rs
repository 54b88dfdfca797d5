//! The store as RocksDB has it, with deltas, bases and deferred deletes as ordinary records.

use crate::barrier::{self, BarrierSlot};
use crate::engine::Engine;
use crate::error::{from_background, from_engine, from_opening};
use crate::files::StoreFiles;
use crate::flush::flush;
use crate::flushed::FlushedFile;
use crate::pace::{Backlog, CompactionThrottle};
use crate::parts::Unfinished;
use crate::view::View;
use crate::{Config, Metrics, copy, merge, options, read};
use bytes::Bytes;
use drystone_backend::{
    APPLIED_INDEX_KEY, APPLIED_TERM_KEY, Backend, BackendError, Batch, Change, Damage, Garbage,
    KeyBounds, Read, Size, Table, Visit, applied_of,
};
use drystone_types::Applied;
use rocksdb::checkpoint::Checkpoint;
use rocksdb::{
    BottommostLevelCompaction, Cache, ColumnFamily, CompactOptions, DB, ErrorKind, ReadOptions,
    ReadTier, WriteBatch, WriteOptions, properties,
};
use std::fmt;
use std::fs::{self, File};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Interval of checks whether the engine accepts writes again.
const STOPPED_PAUSE: Duration = Duration::from_millis(1);

/// The rate of writes while the space of compacted revisions is not freed fast enough. It is the rate
/// that RocksDB allows when its own compactions are behind.
const SLOWED_BYTES_PER_SECOND: u32 = 16 << 20;
/// The longest pause for one write, far below the time after which a disk counts as hung.
const SLOWED_PAUSE_MAX: Duration = Duration::from_millis(100);
/// How long a checkpoint waits for a batch that is being written in parts.
const PARTS_WAIT_MAX: Duration = Duration::from_secs(120);

/// The action in errors of a checkpoint.
const CHECKPOINT: &str = "write a checkpoint";

/// See the module.
pub(crate) struct RawStore {
    pub(crate) db: Arc<Engine>,
    cache: Cache,
    read_options: ReadOptions,
    write_options: WriteOptions,
    /// The same, but a write fails where the engine would make it wait.
    at_once: WriteOptions,
    /// Held while a batch is written: one writer at a time.
    writer: Mutex<Parts>,
    marks: Mutex<Marks>,
    flushed: FlushedFile,
    poisoned: AtomicBool,
    damage: Damage,
    pub(crate) pace: CompactionThrottle,
    flushes: AtomicUsize,
    pub(crate) barrier: Arc<BarrierSlot>,
}

/// The parts of the next batch.
enum Parts {
    None,
    Written(Unfinished),
    /// The next write returns this.
    Failed(BackendError),
}

/// What a write does to the marker of [`crate::parts`].
#[derive(Clone, Copy)]
enum Marker<'a> {
    Keep,
    Set(&'a Unfinished),
    Delete,
}

#[derive(Clone, Copy, Debug)]
struct Marks {
    applied: Applied,
    durable: Applied,
}

impl RawStore {
    pub(crate) fn open(
        dir: &Path,
        config: Config,
        path_guard: impl Send + Sync + 'static,
    ) -> Result<Self, BackendError> {
        // Check the files read-only first, so that a corrupted store is refused unchanged and is
        // never mistaken for a new one.
        let is_new = StoreFiles::open(dir)?.is_none();
        fs::create_dir_all(dir).map_err(|error| BackendError::file("open", dir, &error))?;

        let failed = |error: rocksdb::Error| from_opening(dir, &error);
        let cache = Cache::new_lru_cache(config.engine_cache_bytes());
        let mut database = options::database(dir, &config, &cache)?;
        database.create_if_missing(is_new);
        database.create_missing_column_families(is_new);
        let barrier = barrier::install(&mut database);
        let pace = CompactionThrottle::default();
        let families = options::column_families(&config, &cache, &pace);
        let db = DB::open_cf_descriptors(&database, dir, families).map_err(failed)?;

        // Raft's log replays what a crash loses, so RocksDB needs no log of its own.
        let [mut write_options, mut at_once] = [(); 2].map(|()| WriteOptions::default());
        write_options.disable_wal(true);
        at_once.disable_wal(true);
        at_once.set_no_slowdown(true);

        // A crash may have left the first parts of a large batch without the rest.
        Unfinished::read(&db, &ReadOptions::default())?
            .discard(&db, &write_options)
            .map_err(failed)?;

        let db = Arc::new(Engine::new(db, path_guard));
        let mut store = Self {
            db,
            cache,
            read_options: ReadOptions::default(),
            write_options,
            at_once,
            writer: Mutex::new(Parts::None),
            marks: Mutex::new(Marks { applied: Applied::default(), durable: Applied::default() }),
            flushed: FlushedFile::open(dir)?,
            poisoned: AtomicBool::new(false),
            damage: Damage::default(),
            pace,
            flushes: AtomicUsize::new(0),
            barrier,
        };

        // Without a log, everything that the store has at startup was flushed.
        let found = applied_of(&store)?;
        store.marks = Mutex::new(Marks { applied: found, durable: found });
        store.flushed.write(found.index);
        Ok(store)
    }

    pub(crate) fn metrics(&self) -> Metrics {
        let number = |name| self.db.property_int_value(name).ok().flatten().unwrap_or(0);
        let slowed_by_engine = number(properties::ACTUAL_DELAYED_WRITE_RATE);
        let is_slowed_here = slowed_by_engine == 0 && self.pace.queue.lock().is_behind();
        Metrics {
            memory_table_bytes: self.sum(properties::SIZE_ALL_MEM_TABLES),
            file_bytes: self.sum(properties::TOTAL_SST_FILES_SIZE),
            live_bytes: self.sum(properties::ESTIMATE_LIVE_DATA_SIZE),
            block_cache_bytes: self.cache.get_usage() as u64,
            compaction_backlog_bytes: self.sum(properties::ESTIMATE_PENDING_COMPACTION_BYTES),
            compactions_running: number(properties::NUM_RUNNING_COMPACTIONS),
            flushes_running: number(properties::NUM_RUNNING_FLUSHES),
            slowed_to_bytes_per_second: if is_slowed_here {
                SLOWED_BYTES_PER_SECOND.into()
            } else {
                slowed_by_engine
            },
            writes_stopped: number(properties::IS_WRITE_STOPPED) != 0,
            background_errors: number(properties::BACKGROUND_ERRORS),
            views: number(properties::NUM_SNAPSHOTS),
        }
    }

    pub(crate) fn rewrite(&self) -> Result<(), BackendError> {
        // The filter cannot tell this compaction from that of a purge.
        let _hold = self.pace.queue.hold();
        self.flush()?;
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        for family in read::column_families(&self.db) {
            self.db.compact_range_cf_opt(family, None::<&[u8]>, None::<&[u8]>, &options);
        }
        self.check_sound()
    }

    /// These options only save time, so a failure to save them must not stop the store.
    pub(crate) fn tune_for_deltas(&self) {
        let _ = self
            .db
            .set_options_cf(read::column_family(&self.db, Table::Key), &options::WITH_DELTAS);
    }

    /// A property summed over the tables. Unreadable values count as 0.
    fn sum(&self, name: &properties::PropName) -> u64 {
        let value = |family| self.db.property_int_value_cf(family, name).ok().flatten();
        read::column_families(&self.db).filter_map(value).sum()
    }

    fn backlog(&self) -> Backlog {
        let files = |family| {
            self.db.property_int_value_cf(family, properties::num_files_at_level(0)).ok().flatten()
        };
        Backlog {
            // All tables are compacted by the same thread.
            flushed_files: read::column_families(&self.db).filter_map(files).max().unwrap_or(0),
            bytes: self.sum(properties::ESTIMATE_PENDING_COMPACTION_BYTES),
        }
    }

    fn marks(&self) -> Marks {
        *self.marks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the cause when a failure is first detected, and [`BackendError::Poisoned`] from then
    /// on.
    fn check_sound(&self) -> Result<(), BackendError> {
        if self.poisoned.load(Ordering::Acquire) {
            return Err(BackendError::Poisoned);
        }
        let errors = self
            .db
            .property_int_value(properties::BACKGROUND_ERRORS)
            .map_err(|error| self.poison("read background errors", &error))?;
        match errors {
            Some(0) | None => Ok(()),
            Some(count) => {
                self.poisoned.store(true, Ordering::Release);
                // The engine returns the cause only from a write.
                let cause = self.db.write_opt(WriteBatch::default(), &self.at_once).err();
                let cause = cause.filter(|error| error.kind() != ErrorKind::Incomplete);
                Err(from_background(self.db.path(), count, cause.as_ref()))
            }
        }
    }

    fn poison(&self, action: &'static str, error: &rocksdb::Error) -> BackendError {
        self.poisoned.store(true, Ordering::Release);
        from_engine(action, self.db.path(), error)
    }

    /// Whether the engine stops writers until something is flushed or compacted.
    fn is_stopped(&self) -> bool {
        let stopped = self.db.property_int_value(properties::IS_WRITE_STOPPED);
        stopped.ok().flatten().is_some_and(|stopped| stopped != 0)
    }

    /// Writes a batch, and waits where the engine requires it. The engine must not wait by itself:
    /// with a full disk it would do so until there is space, and the writer would get no error.
    fn write_out(&self, batch: &Batch, marker: Marker<'_>) -> Result<(), BackendError> {
        loop {
            match self.db.write_opt(self.encode(batch, marker), &self.at_once) {
                Err(error) if error.kind() == ErrorKind::Incomplete => {}
                done => return done.map_err(|error| self.poison("write a batch", &error)),
            }
            if !self.is_stopped() {
                // The engine only throttles now, and determines the delay itself.
                let done = self.db.write_opt(self.encode(batch, marker), &self.write_options);
                return done.map_err(|error| self.poison("write a batch", &error));
            }
            while self.is_stopped() {
                self.check_sound()?;
                std::thread::sleep(STOPPED_PAUSE);
            }
        }
    }

    /// Tells the background work of a write, and waits if that work is behind.
    fn keep_pace(&self, batch: &Batch) {
        self.pace.wrote(Instant::now(), || self.backlog());
        let record_bytes = batch.changes().iter().map(|change| match change {
            Change::Put { table: Table::Key, key, value } => (key.len() + value.len()) as u64,
            _ => 0,
        });
        let record_bytes: u64 = record_bytes.sum();
        let mut jobs = self.pace.queue.lock();
        jobs.count_written(record_bytes);
        let is_behind = jobs.is_behind();
        drop(jobs);
        if is_behind {
            let pause = Duration::from_secs(record_bytes) / SLOWED_BYTES_PER_SECOND;
            std::thread::sleep(pause.min(SLOWED_PAUSE_MAX));
        }
    }

    fn writer(&self) -> MutexGuard<'_, Parts> {
        self.writer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The mark in the files, ignoring the memory tables.
    fn mark_in_files(&self) -> Result<Applied, BackendError> {
        applied_of(&InFiles(&self.db))
    }

    /// Makes a checkpoint and reads all of it, so that damage is not passed on to another member or a
    /// backup. Returns its own mark: batches that were written meanwhile may or may not be in it.
    fn write_checkpoint(&self, dir: &Path) -> Result<Applied, BackendError> {
        let failed = |error: std::io::Error| BackendError::file(CHECKPOINT, dir, &error);
        let deadline = Instant::now() + PARTS_WAIT_MAX;
        let copy = loop {
            let copy = self.link_files(dir)?;
            if !copy.has_unfinished_batch() {
                break copy;
            }
            // Its receiver may be of a release that does not know parts.
            drop(copy);
            fs::remove_dir_all(dir).map_err(failed)?;
            self.await_whole_batch(deadline)?;
        };
        let parent = match dir.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            _ => Path::new("."),
        };
        File::open(parent).and_then(|parent| parent.sync_all()).map_err(failed)?;
        copy.read_all()?;
        Ok(copy.applied())
    }

    /// Flushes, all tables at one moment, so that the copy needs no log. Then links the files into `dir`,
    /// syncs it and opens it.
    fn link_files(&self, dir: &Path) -> Result<StoreFiles, BackendError> {
        match Checkpoint::new(&self.db).and_then(|copy| copy.create_checkpoint(dir)) {
            Ok(()) => open_checkpoint(dir),
            // RocksDB itself copies after only some of the errors that mean "not supported".
            Err(error) if copy::is_link_error(&error) => self.copy_files(dir),
            Err(error) => Err(from_engine(CHECKPOINT, dir, &error)),
        }
    }

    /// Copies what is flushed into `dir`, syncs it and opens it.
    fn copy_files(&self, dir: &Path) -> Result<StoreFiles, BackendError> {
        let failed = |error: std::io::Error| BackendError::file(CHECKPOINT, dir, &error);
        self.without_deletions(CHECKPOINT, || {
            copy::copy_store(self.db.path(), dir).map_err(failed)
        })?;

        let files = open_checkpoint(dir)?;
        files.remove_unnamed().map_err(failed)?;
        Ok(files)
    }

    fn without_deletions(
        &self,
        action: &'static str,
        work: impl FnOnce() -> Result<(), BackendError>,
    ) -> Result<(), BackendError> {
        let failed = |error| from_engine(action, self.db.path(), &error);
        self.db.disable_file_deletions().map_err(failed)?;
        let outcome = work();
        self.db.enable_file_deletions().map_err(failed)?;
        outcome
    }

    fn await_whole_batch(&self, deadline: Instant) -> Result<(), BackendError> {
        while Instant::now() < deadline {
            self.check_sound()?;
            if matches!(*self.writer(), Parts::None) {
                return Ok(());
            }
            std::thread::sleep(STOPPED_PAUSE);
        }
        Err(BackendError::io(CHECKPOINT, "a large delete is still being written"))
    }

    /// The error for a checkpoint that has failed. Its directory may have been removed meanwhile, or be
    /// on a faulty disk. So only the store's own files can show that the store is damaged.
    fn checkpoint_error(&self, error: BackendError) -> BackendError {
        let is_copy_damaged = matches!(error, BackendError::Corrupt { .. });
        let read = |files: StoreFiles| if is_copy_damaged { files.read_all() } else { Ok(()) };
        match (self.reopen_files(read), error) {
            (Err(damage @ BackendError::Corrupt { .. }), _) => damage,
            (_, BackendError::Corrupt { place, reason }) => {
                BackendError::io(CHECKPOINT, format_args!("cannot read back {place}: {reason}"))
            }
            (_, error) => error,
        }
    }

    /// Opens the store's files anew, since it has parts of them in memory.
    fn reopen_files(
        &self,
        read: impl FnOnce(StoreFiles) -> Result<(), BackendError>,
    ) -> Result<(), BackendError> {
        // A file that a compaction has replaced must not look like a missing one.
        let check = || StoreFiles::open(self.db.path())?.map_or(Ok(()), read);
        self.without_deletions("check its files", check)
    }

    fn encode(&self, batch: &Batch, marker: Marker<'_>) -> WriteBatch {
        let families = Table::ALL.map(|table| read::column_family(&self.db, table));
        let family = |table: Table| -> &ColumnFamily { families[table.position()] };
        let mut out =
            WriteBatch::with_capacity_bytes(batch.bytes() + 8 * batch.changes().len() + 128);
        for change in batch.changes() {
            match change {
                Change::Put { table, key, value } => out.put_cf(family(*table), key, value),
                Change::Delete { table, key } => out.delete_cf(family(*table), key),
            }
        }
        for (key, value) in batch.summaries() {
            match value {
                Some(value) => out.put_cf(read::summaries(&self.db), key, value),
                None => out.delete_cf(read::summaries(&self.db), key),
            }
        }
        match marker {
            Marker::Keep => {}
            Marker::Set(range) => range.set_marker(&self.db, &mut out),
            Marker::Delete => Unfinished::delete_marker(&self.db, &mut out),
        }
        if let Some(applied) = batch.applied() {
            let meta = family(Table::Meta);
            out.put_cf(meta, APPLIED_INDEX_KEY, applied.index.0.to_be_bytes());
            out.put_cf(meta, APPLIED_TERM_KEY, applied.term.0.to_be_bytes());
        }
        out
    }
}

impl Read for RawStore {
    fn scan_summaries(&self, from: &[u8], visit: &mut Visit<'_>) -> Result<(), BackendError> {
        self.damage.note(read::scan_summaries(&self.db, ReadOptions::default(), from, visit))
    }

    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        self.damage.note(read::get(&self.db, &self.read_options, table, key))
    }

    fn get_many(&self, table: Table, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, BackendError> {
        self.damage.note(read::get_many(&self.db, &self.read_options, table, keys))
    }

    fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        self.damage.note(read::scan(&self.db, ReadOptions::default(), table, bounds, visit))
    }
}

impl Backend for RawStore {
    fn keeps_summaries(&self) -> bool {
        true
    }

    fn view(&self) -> Result<Arc<dyn Read>, BackendError> {
        Ok(Arc::new(View::of(&self.db, self.pace.queue.hold(), self.damage.clone())?))
    }

    fn write(&self, batch: &Batch) -> Result<(), BackendError> {
        let mut parts = self.writer();
        let marker = match &mut *parts {
            Parts::None => Marker::Keep,
            Parts::Written(_) => Marker::Delete,
            Parts::Failed(error) => return Err(std::mem::replace(error, BackendError::Poisoned)),
        };
        self.check_sound()?;
        let store = self.marks().applied;
        if let Some(batch) = batch.applied().filter(|batch| *batch < store) {
            return Err(BackendError::AppliedBackwards { store, batch });
        }
        if batch.is_empty() && matches!(marker, Marker::Keep) {
            return Ok(());
        }
        self.write_out(batch, marker)?;
        *parts = Parts::None;
        if let Some(applied) = batch.applied() {
            self.marks.lock().unwrap_or_else(PoisonError::into_inner).applied = applied;
        }
        self.keep_pace(batch);
        Ok(())
    }

    fn write_part(&self, part: &Batch) -> bool {
        let Some(Change::Put { table: Table::Key, key: first_key, .. }) = part.changes().first()
        else {
            return false;
        };
        assert!(part.applied().is_none(), "only the whole batch applies entries");
        let mut parts = self.writer();
        let range = match &*parts {
            Parts::None => Unfinished::starting_at(&self.db, first_key.clone()).ok(),
            Parts::Written(range) => Some(range.clone()),
            Parts::Failed(_) => None,
        };

        // The batch may have skipped the revisions of a staged restore.
        let Some(range) = range.filter(|it| it.covers(part)) else { return false };
        let marker = Marker::Set(&range);
        if let Err(error) = self.check_sound().and_then(|()| self.write_out(part, marker)) {
            *parts = Parts::Failed(error);
            return false;
        }
        *parts = Parts::Written(range);
        self.keep_pace(part);
        true
    }

    fn purge(&self, garbage: Garbage) -> Result<(), BackendError> {
        self.check_sound()?;
        self.pace.queue.purge(garbage);
        Ok(())
    }

    fn is_purging(&self) -> bool {
        self.pace.queue.lock().is_purging()
    }

    fn check_files(&self) -> Result<(), BackendError> {
        self.damage.note(self.reopen_files(|files| files.read_each_file()))
    }

    fn damage(&self) -> Option<BackendError> {
        self.damage.get()
    }

    fn applied(&self) -> Applied {
        self.marks().applied
    }

    fn durable(&self) -> Applied {
        let known = self.marks();
        if known.durable == known.applied {
            return known.durable;
        }
        let Ok(in_files) = self.mark_in_files() else {
            // The new durable mark cannot be read any more; the last known one is still valid.
            self.poisoned.store(true, Ordering::Release);
            return known.durable;
        };
        let mut marks = self.marks.lock().unwrap_or_else(PoisonError::into_inner);
        // A flush can finish before the thread whose write it covered has recorded the mark; and
        // another thread may have read the files later than this one.
        marks.durable = marks.durable.max(in_files.min(marks.applied));
        let durable = marks.durable;
        drop(marks);
        if durable > known.durable {
            self.flushed.write(durable.index);
        }
        durable
    }

    fn flush(&self) -> Result<Applied, BackendError> {
        self.check_sound()?;
        flush(&self.db).map_err(|error| self.poison("flush", &error))?;
        self.check_sound()?;
        if self.flushes.fetch_add(1, Ordering::Relaxed).is_multiple_of(merge::FLUSHES_PER_SEARCH) {
            self.pace.queue.merge_small_files();
        }
        Ok(self.durable())
    }

    fn size(&self) -> Size {
        let memory_bytes = self.sum(properties::SIZE_ALL_MEM_TABLES);
        let allocated_bytes = self.sum(properties::TOTAL_SST_FILES_SIZE) + memory_bytes;
        let live_bytes = self.sum(properties::ESTIMATE_LIVE_DATA_SIZE)
            + self.sum(properties::CUR_SIZE_ALL_MEM_TABLES);
        Size { allocated_bytes, in_use_bytes: live_bytes.min(allocated_bytes) }
    }

    fn checkpoint(&self, dir: &Path) -> Result<Applied, BackendError> {
        self.check_sound()?;
        let written = self.write_checkpoint(dir).map_err(|error| self.checkpoint_error(error));
        self.damage.note(written)
    }
}

fn open_checkpoint(dir: &Path) -> Result<StoreFiles, BackendError> {
    let is_gone =
        || BackendError::io(CHECKPOINT, format_args!("{} no longer exists", dir.display()));
    StoreFiles::open(dir)?.ok_or_else(is_gone)
}

impl fmt::Debug for RawStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RawStore")
            .field("dir", &self.db.path())
            .field("marks", &self.marks())
            .field("poisoned", &self.poisoned)
            .finish_non_exhaustive()
    }
}

/// Reads that ignore the memory tables, and so return what would remain after a power cut, since
/// there is no write-ahead log. RocksDB supports this for single keys only.
struct InFiles<'db>(&'db DB);

impl InFiles<'_> {
    fn options() -> ReadOptions {
        let mut options = ReadOptions::default();
        options.set_read_tier(ReadTier::Persisted);
        options
    }
}

impl Read for InFiles<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        read::get(self.0, &Self::options(), table, key)
    }

    /// All from the files at one moment, even if flushes finish meanwhile.
    fn get_many(&self, table: Table, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, BackendError> {
        read::get_many(self.0, &Self::options(), table, keys)
    }

    fn scan(&self, _: Table, _: KeyBounds<'_>, _: &mut Visit<'_>) -> Result<(), BackendError> {
        Err(BackendError::io("scan", "the storage engine cannot scan while skipping its memtables"))
    }
}

impl fmt::Debug for InFiles<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("InFiles").field(&self.0.path()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each further options file costs two syncs at every start.
    #[test]
    fn opening_writes_one_options_file_that_has_all_options() {
        let dir = tempfile::tempdir().unwrap();
        let options_files = || {
            let paths = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().path());
            Vec::from_iter(paths.filter(|path| path.to_string_lossy().contains("OPTIONS-")))
        };
        drop(RawStore::open(dir.path(), Config::default(), ()).unwrap());
        let earlier = options_files();

        let _store = RawStore::open(dir.path(), Config::default(), ()).unwrap();
        let mut written = options_files();
        written.retain(|path| !earlier.contains(path));
        assert_eq!(written.len(), 1);
        let text = fs::read_to_string(&written[0]).unwrap();
        assert_eq!(text.matches("bottommost_file_compaction_delay=900").count(), 2);
        assert_eq!(text.matches("max_dict_buffer_bytes=1048576").count(), 1);
    }

    #[test]
    fn a_checkpoint_without_hard_links_has_the_data_and_no_unfinished_files() {
        let dir = tempfile::tempdir().unwrap();
        let store = RawStore::open(&dir.path().join("store"), Config::default(), ()).unwrap();
        let mut batch = Batch::new();
        batch.put(Table::Key, "a", "1");
        store.write(&batch).unwrap();
        store.flush().unwrap();
        fs::write(dir.path().join("store/999999.sst"), "unfinished").unwrap();

        // What RocksDB leaves on exFAT.
        fs::create_dir(dir.path().join("copy.tmp")).unwrap();
        fs::write(dir.path().join("copy.tmp/999999.sst"), "left over").unwrap();

        let copy = dir.path().join("copy");
        store.copy_files(&copy).unwrap().read_all().unwrap();
        assert!(!dir.path().join("copy.tmp").exists());
        assert!(!copy.join("999999.sst").exists());
        let copy = RawStore::open(&copy, Config::default(), ()).unwrap();
        assert_eq!(copy.get(Table::Key, b"a").unwrap(), Some("1".into()));
    }

    #[test]
    fn a_checkpoint_that_loses_a_file_is_no_damage_of_the_store() {
        let dir = tempfile::tempdir().unwrap();
        let store = RawStore::open(&dir.path().join("store"), Config::default(), ()).unwrap();
        let mut batch = Batch::new();
        batch.put(Table::Key, "a", "1");
        store.write(&batch).unwrap();
        for (number, lost) in [".sst", "MANIFEST", "CURRENT"].into_iter().enumerate() {
            let copy = dir.path().join(number.to_string());
            store.checkpoint(&copy).unwrap();
            let mut files = fs::read_dir(&copy).unwrap().map(|entry| entry.unwrap().path());
            let file = files.find(|path| path.to_str().unwrap().contains(lost)).unwrap();
            fs::remove_file(file).unwrap();
            let of_copy = StoreFiles::open(&copy).unwrap_err();
            assert!(matches!(of_copy, BackendError::Corrupt { .. }), "{of_copy}");
            let error = store.checkpoint_error(of_copy);
            assert!(matches!(error, BackendError::Io { .. }), "{error}");
        }
    }
}
