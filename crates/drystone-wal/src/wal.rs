//! The log: appending, syncing, marking and dropping entries.

use crate::Error;
use crate::buffer::{Buffer, Place};
use crate::config::{CONF_BYTES_MAX, Config};
use crate::disk::{DirLock, Disk, DiskFile};
use crate::format::{Kind, RECORD_HEADER, SegmentHeader, VERSION, record_bytes};
use crate::identity::Identity;
use crate::outcome::{Durable, Position, Recovered, SnapshotMark};
use crate::pool::{NewSegment, Pool};
use crate::reader::Reader;
use crate::recover::{self, Listing, MemoryRetention, Named, Sealed};
use crate::state::{Base, LogState};
use drystone_probe::{mark, mutant};
use drystone_types::{Applied, Entry, HardState, LogIndex, Term};
use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Payload of a hard state record: the vote. Term and commit are in the header.
const STATE_BYTES: usize = 8;
/// Memory of the buffer that is kept for the next batch. Large batches are rare.
const KEPT_BUFFER_BYTES: usize = 4 << 20;
/// The sequence of the first segment. Not 0, which a file that was never written contains.
const FIRST_SEGMENT: u64 = 1;

/// The segment that is being written.
#[derive(Debug)]
struct Active {
    named: Named,
    path: PathBuf,
    file: Box<dyn DiskFile>,
    salt: u32,
    /// The offset of the next record.
    end: u32,
    /// Everything before this is durable.
    synced: u32,
    /// The largest value of `synced` that a record in the file carries.
    attested: u32,
    chain: u32,
    index_max: u64,
    /// True when the segment contains nothing but its base.
    bare: bool,
}

impl Active {
    fn new(fresh: NewSegment, salt: u32) -> Self {
        Self {
            named: fresh.named,
            path: fresh.path,
            file: fresh.file,
            salt,
            end: fresh.end,
            synced: fresh.end,
            // The base needs no later record that confirms its sync: it was synced before the file
            // got its name.
            attested: fresh.end,
            chain: fresh.chain,
            index_max: 0,
            bare: true,
        }
    }

    fn sync(&mut self) -> Result<(), Error> {
        self.file.sync_data().map_err(Error::io("sync", &self.path))?;
        self.synced = self.end;
        Ok(())
    }
}

/// A replicated log on disk.
///
/// It has a single owner and is used by one thread. Calls that append only fill a buffer;
/// [`Wal::sync`] writes the whole buffer and syncs once. All I/O blocks.
#[derive(Debug)]
pub struct Wal {
    dir: PathBuf,
    config: Config,
    identity: Identity,
    pool: Pool,
    sealed: VecDeque<Sealed>,
    active: Active,
    generation: u32,
    buffer: Buffer,
    /// Including the buffered records.
    state: LogState,
    /// Without them.
    durable: Base,
    poisoned: bool,
    skips_syncs: bool,
    /// Earlier segments are deleted when they are dropped, because a recycled file keeps its old bytes.
    recycles_from: u64,
    // Last, so that the lock is released last.
    _lock: Box<dyn DirLock>,
}

impl Wal {
    /// True when `dir` contains a log.
    ///
    /// # Errors
    /// [`Error::Io`] when the directory exists and cannot be read.
    pub fn exists(disk: &dyn Disk, dir: &Path) -> Result<bool, Error> {
        match disk.list(dir) {
            Ok(names) => {
                Ok(names.iter().any(|name| crate::format::parse_segment_name(name).is_some()))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(Error::io("list", dir)(error)),
        }
    }

    /// Creates an empty log. It is durable when this returns; after a crash before that, a log can
    /// be created in the directory.
    ///
    /// # Errors
    /// [`Error::Exists`] when there is a log, [`Error::Locked`] when another process has the
    /// directory, [`Error::Config`], [`Error::Io`].
    pub fn create(
        disk: Arc<dyn Disk>,
        dir: &Path,
        config: Config,
        identity: Identity,
    ) -> Result<Self, Error> {
        config.check()?;
        disk.create_dir_all(dir).map_err(Error::io("create the directory", dir))?;
        let lock = lock(&*disk, dir)?;
        let listing = Listing::read(&*disk, dir)?;
        if !listing.segments.is_empty() || !listing.leftovers.is_empty() {
            return Err(Error::Exists { dir: dir.to_owned() });
        }

        // Files of an earlier log in this directory could contain records with the sequences that
        // this one is about to use. They must not be read as part of it.
        let mut pool = Pool::new(Arc::clone(&disk), dir, listing.free);
        pool.trim(0)?;
        disk.sync_dir(dir).map_err(Error::io("sync the directory", dir))?;

        let salt = config.salt(FIRST_SEGMENT);
        let header = SegmentHeader {
            version: VERSION,
            identity,
            segment: FIRST_SEGMENT,
            first_index: 1,
            salt,
            generation: 1,
            previous_end: 0,
            previous_chain: 0,
        };
        let fresh = pool.make_segment(&config, header, &Base::default())?;
        Ok(Self {
            dir: dir.to_owned(),
            config,
            identity,
            pool,
            sealed: VecDeque::new(),
            active: Active::new(fresh, salt),
            generation: header.generation,
            buffer: Buffer::default(),
            state: LogState::default(),
            durable: Base::default(),
            poisoned: false,
            skips_syncs: false,
            recycles_from: 0,
            _lock: lock,
        })
    }

    /// Opens and reads a log. Returns the entries starting at index `from` (0 for all), plus some
    /// older entries if [`Config::older_bytes_max`] allows. The remaining entries are only
    /// verified. A torn write at the end is truncated. All returned data is durable, regardless of
    /// how the log was closed.
    ///
    /// Data is never truncated or reported as damaged after a single read: invalid bytes are read
    /// again, from the device if the disk supports it ([`DiskFile::drop_cached`]).
    ///
    /// # Errors
    /// [`Error::Missing`] when there is no log, [`Error::Corrupt`] when synced bytes are corrupted,
    /// and [`Error::Unsteady`] when repeated reads differ. These errors, and a failed read, leave
    /// the log unchanged. Also [`Error::Foreign`], [`Error::Version`], [`Error::Locked`],
    /// [`Error::Config`] and [`Error::Io`].
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        config: Config,
        identity: Identity,
        from: LogIndex,
    ) -> Result<(Self, Recovered), Error> {
        Self::read(disk, dir, config, identity, from)?.open()
    }

    /// The first half of [`Wal::open`], which changes nothing: locks the log and reads it.
    ///
    /// # Errors
    /// Any error from [`Wal::open`].
    pub fn read(
        disk: Arc<dyn Disk>,
        dir: &Path,
        config: Config,
        identity: Identity,
        from: LogIndex,
    ) -> Result<ReadLog, Error> {
        config.check()?;
        if !Self::exists(&*disk, dir)? {
            return Err(Error::Missing { dir: dir.to_owned() });
        }
        let lock = lock(&*disk, dir)?;
        // Names that a killed process created need not be durable.
        disk.sync_dir(dir).map_err(Error::io("sync the directory", dir))?;
        let mut listing = Listing::read(&*disk, dir)?;
        let retention = MemoryRetention { from, older_bytes_max: config.older_bytes_max };
        let read = recover::read_needed(&*disk, dir, &mut listing, identity, retention)?;
        let generation = read.end.generation.checked_add(1);
        let generation = generation.ok_or_else(|| {
            Error::corrupt(
                &read.path,
                0,
                "the log cannot be reopened: its generation counter is at the maximum, so there \
                 is no generation left",
            )
        })?;
        Ok(ReadLog { disk, dir: dir.to_owned(), config, identity, listing, read, generation, lock })
    }

    /// Reads and checks a log without changing it. Otherwise this is [`Wal::open`]. Nobody may write to
    /// the log meanwhile, so the caller should hold its lock ([`Disk::lock`]).
    ///
    /// # Errors
    /// As [`Wal::open`], without [`Error::Locked`].
    pub fn inspect(
        disk: &dyn Disk,
        dir: &Path,
        identity: Identity,
        from: LogIndex,
    ) -> Result<Recovered, Error> {
        let mut listing = Listing::read(disk, dir)?;
        if listing.segments.is_empty() {
            return Err(Error::Missing { dir: dir.to_owned() });
        }
        let retention = MemoryRetention { from, older_bytes_max: 0 };
        Ok(recover::read_needed(disk, dir, &mut listing, identity, retention)?.recovered)
    }

    /// Appends entries and a hard state to the buffer. Indexes must be consecutive. The first index
    /// must be after the start mark and at most one past the last entry; existing entries from that
    /// index onward are replaced. The hard state is written after the entries, so that it never
    /// survives without them. Nothing is durable before [`Wal::sync`].
    ///
    /// # Errors
    /// [`Error::OutOfOrder`], [`Error::RecordTooLarge`] and [`Error::BufferFull`], in which case
    /// nothing is added; [`Error::Poisoned`].
    pub fn append(
        &mut self,
        entries: &[Entry],
        hard_state: Option<HardState>,
    ) -> Result<(), Error> {
        self.usable()?;
        let hard_state = hard_state.filter(|state| *state != self.state.base.hard_state);
        self.check_entries(entries)?;
        let asked = append_bytes(entries, hard_state);
        self.check_room(asked, entries.len() <= 1)?;
        if entries.first().is_some_and(|first| first.index <= self.state.base.last.index) {
            mark!("wal.entries_overruled");
        }
        for entry in entries {
            let at = Applied { index: entry.index, term: entry.term };
            self.buffer.push(Kind::Entry, entry.kind as u8, at, &[&entry.data]);
            self.state.push(entry.index, entry.term);
        }
        if let Some(state) = hard_state {
            let at = Applied { index: state.commit, term: state.term };
            self.buffer.push(Kind::State, 0, at, &[&state.vote.0.to_le_bytes()]);
            self.state.base.hard_state = state;
        }
        Ok(())
    }

    /// Appends and syncs, in as many batches as the buffer's bound requires. After an error other
    /// than those of [`Wal::append`] for the first batch, a prefix may be durable.
    ///
    /// # Errors
    /// Any error from [`Wal::append`] except [`Error::BufferFull`], and any error from
    /// [`Wal::sync`].
    pub fn append_and_sync(
        &mut self,
        entries: &[Entry],
        hard_state: Option<HardState>,
    ) -> Result<Durable, Error> {
        self.usable()?;
        self.check_entries(entries)?;
        let mut rest = entries;
        loop {
            let limit = self.config.buffer_bytes_max.saturating_sub(self.buffer.len());
            let fits = batch_len(rest, limit.saturating_sub(record_bytes(STATE_BYTES)));
            // The rest fits: append it together with the hard state, which must come last.
            if fits == rest.len() && self.has_room(append_bytes(rest, hard_state), rest.len() <= 1)
            {
                self.append(rest, hard_state)?;
                return self.sync();
            }
            // Records of earlier calls fill the buffer: sync them first.
            if fits == 0 && !self.buffer.is_empty() {
                self.sync()?;
                continue;
            }
            // With an empty buffer one entry is written alone, whatever its size.
            let (batch, behind) = rest.split_at(fits.max(1).min(rest.len()));
            self.append(batch, None)?;
            self.sync()?;
            rest = behind;
        }
    }

    /// Makes everything that was appended durable, with one write and one sync, and then drops
    /// segments without entries after the durable start mark. Does no I/O when the buffer is empty.
    ///
    /// # Errors
    /// [`Error::Io`]: the log is poisoned, and any prefix of the buffered records may be found when
    /// the log is opened next. [`Error::Poisoned`].
    pub fn sync(&mut self) -> Result<Durable, Error> {
        self.guarded(|wal| {
            if wal.buffer.is_empty() {
                return Ok(());
            }
            let rolled = wal.roll_if_full()?;
            wal.write_buffer()?;
            // A new start mark is always synced, because it drops segments.
            if wal.skips_syncs && wal.durable.start == wal.state.base.start {
                wal.durable.clone_from(&wal.state.base);
                return Ok(());
            }
            if !(rolled && mutant!("wal.sync_skipped_in_new_segment")) {
                wal.active.sync()?;
            }
            // Advance the durable state only after the sync, because it determines which segments
            // are dropped.
            assert!(
                wal.buffer.is_empty() && wal.active.synced == wal.active.end,
                "only synced records are reported as durable"
            );
            wal.durable.clone_from(&wal.state.base);
            wal.drop_segments()
        })?;
        Ok(self.durable())
    }

    /// Makes [`Wal::sync`] write appended entries without waiting for the disk. They survive the end of
    /// the process. After a power loss they look like a torn write, and the log ends earlier.
    #[doc(hidden)]
    pub fn skip_syncs(&mut self) {
        self.skips_syncs = true;
    }

    /// Ends [`Wal::skip_syncs`] and syncs what was written. Returns whether syncs were being skipped.
    ///
    /// # Errors
    /// Any error from [`Wal::sync`].
    #[doc(hidden)]
    pub fn resume_syncs(&mut self) -> Result<bool, Error> {
        let was_skipping = std::mem::take(&mut self.skips_syncs);
        if was_skipping {
            self.guarded(|wal| wal.active.sync())?;
        }
        Ok(was_skipping)
    }

    /// Deletes the spare files, and continues in a new segment. Once the log is compacted up to the returned index and
    /// synced, no file has any entry from before this call. Returns `None` if the disk has no room for the segment.
    ///
    /// # Errors
    /// Any error from [`Wal::sync`].
    #[doc(hidden)]
    pub fn seal_for_erasure(&mut self) -> Result<Option<LogIndex>, Error> {
        self.sync()?;
        // A full disk is a reason to defragment, so it must not poison the log.
        if !self.pool.reserve_new(&self.config) {
            return Ok(None);
        }

        self.guarded(|wal| {
            wal.pool.trim(0)?;
            wal.roll()?;
            wal.recycles_from = wal.active.named.segment;
            wal.drop_segments()
        })?;
        Ok(Some(self.segment_ends().max().unwrap_or_default()))
    }

    /// Returns a reader for older entries, to be used on another thread.
    #[must_use]
    pub fn reader(&self) -> Reader {
        Reader::new(self.pool.disk(), &self.dir, self.identity)
    }

    /// Marks entries up to `upto` as no longer needed. An index before the start mark changes
    /// nothing. The next [`Wal::sync`] drops the segments that contain nothing newer; the
    /// configuration of the last mark is kept.
    ///
    /// # Errors
    /// [`Error::OutOfOrder`] when the log does not reach to `upto`, [`Error::BufferFull`],
    /// [`Error::Poisoned`].
    pub fn compact(&mut self, upto: LogIndex) -> Result<(), Error> {
        self.usable()?;
        if upto <= self.state.base.start.index {
            return Ok(());
        }
        let Some(term) = self.state.term(upto) else {
            return Err(self.out_of_order(upto, "the index is past the end of the log"));
        };
        self.check_room(RECORD_HEADER, true)?;
        let at = Applied { index: upto, term };
        self.state.compact(at).map_err(|reason| self.out_of_order(upto, reason))?;
        self.buffer.push(Kind::Compact, 0, at, &[]);
        Ok(())
    }

    /// Marks that a snapshot replaces everything up to its index. If the log contains that entry
    /// with that term, later entries stay (a local snapshot); else the log restarts after it (a
    /// snapshot from another member; Raft, section 7). Make the snapshot durable first, then mark
    /// it, then [`Wal::sync`].
    ///
    /// # Errors
    /// [`Error::OutOfOrder`] when the mark is before the start mark, or on it with another term;
    /// [`Error::RecordTooLarge`], [`Error::BufferFull`], [`Error::Poisoned`].
    pub fn mark_snapshot(&mut self, mark: &SnapshotMark) -> Result<(), Error> {
        self.usable()?;
        if mark.conf.len() > CONF_BYTES_MAX {
            return Err(Error::RecordTooLarge {
                bytes: mark.conf.len(),
                limit_bytes: CONF_BYTES_MAX,
            });
        }
        let index = mark.at.index;
        let start = self.state.base.start;
        if index == start.index && mark.at.term != start.term {
            return Err(self.out_of_order(
                index,
                "the log already starts from a snapshot at this index with a different term",
            ));
        }
        self.check_room(record_bytes(mark.conf.len()), true)?;
        let kind = if self.state.term(index) == Some(mark.at.term) {
            self.state.compact(mark.at).map_err(|reason| self.out_of_order(index, reason))?;
            Kind::Compact
        } else {
            mark!("wal.restarted_by_snapshot");
            self.state.restart(mark.at).map_err(|reason| self.out_of_order(index, reason))?;
            Kind::Restart
        };
        self.buffer.push(kind, 1, mark.at, &[&mark.conf]);
        self.state.base.conf = mark.conf.clone();
        Ok(())
    }

    /// Writes, without a sync, a record which confirms that everything so far is synced. The next
    /// batch contains this information too. Call this when no batch follows soon (within about a
    /// tenth of a second), so that damage to the last batch can be distinguished from a torn write.
    /// Does nothing when it is recorded already or when the buffer is not empty.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::Poisoned`].
    pub fn attest(&mut self) -> Result<(), Error> {
        self.guarded(|wal| {
            let is_recorded = wal.active.attested == wal.active.synced;
            if is_recorded || !wal.buffer.is_empty() || wal.active.end >= wal.config.segment_bytes {
                return Ok(());
            }
            mark!("wal.attested");
            wal.buffer.push(Kind::Attest, 0, wal.durable.last, &[]);
            wal.write_buffer()
        })
    }

    /// Prepares the next segment's file during idle time, writing at most `budget_bytes`. Returns
    /// true when there is nothing left to do. Calling this is optional, but without it the log
    /// pauses longer when it starts a segment and has no recycled file.
    ///
    /// # Errors
    /// [`Error::Io`] when there is no space or the disk fails; the log itself is unaffected and
    /// remains usable. [`Error::Poisoned`].
    pub fn tend(&mut self, budget_bytes: u64) -> Result<bool, Error> {
        self.usable()?;
        // Preparing a segment only makes its syncs faster.
        if self.skips_syncs {
            return Ok(true);
        }
        self.pool.tend(&self.config, budget_bytes)
    }

    /// Whether [`Wal::tend`] has nothing to do.
    #[doc(hidden)]
    #[must_use]
    pub fn is_tended(&self) -> bool {
        self.skips_syncs || self.pool.is_tended(&self.config)
    }

    /// Syncs the buffer and writes a durable record that confirms it, after which any damage is
    /// detected. Dropping the log instead is safe; it loses the buffered records.
    ///
    /// # Errors
    /// Any error from [`Wal::sync`].
    pub fn close(mut self) -> Result<(), Error> {
        self.resume_syncs()?;
        self.sync()?;
        self.attest()?;
        self.guarded(|wal| wal.active.sync())
    }

    /// The directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The durable state.
    #[must_use]
    pub fn durable(&self) -> Durable {
        debug_assert!(
            self.durable.start.index <= self.durable.last.index,
            "the log starts before it ends"
        );
        let offset = self.active.synced;
        Durable {
            last: self.durable.last,
            hard_state: self.durable.hard_state,
            position: Position { segment: self.active.named.segment, offset },
        }
    }

    /// The entry before the first one in the log, including buffered marks.
    #[must_use]
    pub fn start(&self) -> Applied {
        self.state.base.start
    }

    /// The last entry, including buffered ones.
    #[must_use]
    pub fn last(&self) -> Applied {
        self.state.base.last
    }

    /// The term of the entry at `index`, including the entry at the start mark; `None` outside the
    /// log.
    #[must_use]
    pub fn term(&self, index: LogIndex) -> Option<Term> {
        self.state.term(index)
    }

    /// Encoded bytes in the buffer.
    #[must_use]
    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// How many segments the log has.
    #[must_use]
    pub fn segments(&self) -> usize {
        self.sealed.len() + 1
    }

    /// The highest index in each full segment, oldest first.
    #[doc(hidden)]
    pub fn segment_ends(&self) -> impl Iterator<Item = LogIndex> {
        self.sealed.iter().map(|sealed| LogIndex(sealed.index_max))
    }

    /// How many spare files are ready to become segments.
    #[must_use]
    pub fn segments_spare(&self) -> usize {
        self.pool.ready()
    }

    /// True when an earlier failure has made the log refuse all changes.
    #[must_use]
    pub fn is_poisoned(&self) -> bool {
        self.poisoned
    }

    fn usable(&self) -> Result<(), Error> {
        if self.poisoned { Err(Error::Poisoned) } else { Ok(()) }
    }

    /// Runs an operation that writes, and poisons the log if it fails, because it is then unknown
    /// what reached the disk.
    fn guarded<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        self.usable()?;
        let done = work(self);
        self.poisoned = done.is_err();
        done
    }

    fn out_of_order(&self, index: LogIndex, reason: &'static str) -> Error {
        Error::OutOfOrder {
            index,
            first: LogIndex(self.state.base.start.index.0.saturating_add(1)),
            last: self.state.base.last.index,
            reason,
        }
    }

    fn check_entries(&self, entries: &[Entry]) -> Result<(), Error> {
        if let Some(first) = entries.first() {
            let checked = self.state.check_entry(first.index, first.term);
            checked.map_err(|reason| self.out_of_order(first.index, reason))?;
        }
        for pair in entries.windows(2) {
            if Some(pair[1].index.0) != pair[0].index.0.checked_add(1) {
                return Err(self.out_of_order(pair[1].index, "entries must be consecutive"));
            }
            if pair[1].term < pair[0].term {
                return Err(self.out_of_order(pair[1].index, "terms must not decrease"));
            }
        }
        let limit_bytes = self.config.record_bytes_max as usize;
        match entries.iter().map(|entry| entry.data.len()).find(|bytes| *bytes > limit_bytes) {
            Some(bytes) => Err(Error::RecordTooLarge { bytes, limit_bytes }),
            None => Ok(()),
        }
    }

    fn has_room(&self, asked: usize, indivisible: bool) -> bool {
        let alone = indivisible && self.buffer.is_empty();
        alone || asked <= self.config.buffer_bytes_max.saturating_sub(self.buffer.len())
    }

    fn check_room(&self, asked_bytes: usize, indivisible: bool) -> Result<(), Error> {
        if self.has_room(asked_bytes, indivisible) {
            return Ok(());
        }
        Err(Error::BufferFull {
            buffered_bytes: self.buffer.len(),
            asked_bytes,
            limit_bytes: self.config.buffer_bytes_max,
        })
    }

    /// Begins a new segment when the batch would exceed the preallocated size. True when it did.
    fn roll_if_full(&mut self) -> Result<bool, Error> {
        let fits =
            self.active.end as usize + self.buffer.len() <= self.config.segment_bytes as usize;
        // A batch larger than a segment goes into an empty one, which then becomes longer.
        if fits || self.active.bare {
            if !fits {
                mark!("wal.batch_longer_than_segment");
            }
            return Ok(false);
        }

        self.roll().map(|()| true)
    }

    fn roll(&mut self) -> Result<(), Error> {
        // The next segment's header records that this one is synced to its end.
        if self.active.synced < self.active.end {
            mark!("wal.synced_before_rolling");
            self.active.sync()?;
        }
        assert_eq!(
            self.active.synced, self.active.end,
            "a segment is synced before the next begins"
        );

        // The buffered records go into the new segment, so its base is the durable state, which
        // does not include them.
        let segment = self.active.named.segment + 1;
        let salt = self.config.salt(segment);
        let header = SegmentHeader {
            version: VERSION,
            identity: self.identity,
            segment,
            first_index: self.durable.last.index.0 + 1,
            salt,
            generation: self.generation,
            previous_end: self.active.end,
            previous_chain: self.active.chain,
        };
        let fresh = self.pool.make_segment(&self.config, header, &self.durable)?;

        // Each record names its segment, so the old ones in a recycled file do not count.
        assert!(fresh.named.segment > self.active.named.segment, "no segment number is used twice");
        let full = std::mem::replace(&mut self.active, Active::new(fresh, salt));
        self.sealed.push_back(Sealed { named: full.named, index_max: full.index_max });
        mark!("wal.segment_rolled");
        Ok(())
    }

    /// Writes the buffer after the last record. Durable with the next sync of the segment.
    fn write_buffer(&mut self) -> Result<(), Error> {
        assert!(!self.poisoned, "nothing is written after a failed write or sync");
        let active = &mut self.active;
        assert!(active.synced <= active.end, "synced records are never overwritten");
        debug_assert!(
            active.attested <= active.synced,
            "no record confirms bytes that are not synced"
        );
        let chain = self.buffer.seal(Place {
            segment: active.named.segment,
            salt: active.salt,
            generation: self.generation,
            offset: active.end,
            synced: active.synced,
            chain: active.chain,
        });
        let written = active.file.write_at(u64::from(active.end), self.buffer.bytes());
        written.map_err(Error::io("write", &active.path))?;
        let len = u32::try_from(self.buffer.len()).expect("a buffer is below 2 GiB");
        active.end += len;
        active.chain = chain;
        active.attested = active.synced;
        active.bare = false;
        // After a restart of the log no earlier entry is needed, so all older segments can be
        // dropped.
        if self.buffer.restarted {
            self.sealed.iter_mut().for_each(|sealed| sealed.index_max = 0);
            active.index_max = 0;
        }
        active.index_max = active.index_max.max(self.buffer.index_max);
        self.buffer.clear(KEPT_BUFFER_BYTES);
        Ok(())
    }

    /// Drops the oldest segments in which all entries are at or before the durable start mark.
    fn drop_segments(&mut self) -> Result<(), Error> {
        let start = self.durable.start.index.0;
        let unneeded = self.sealed.iter().take_while(|sealed| sealed.index_max <= start).count();
        let unneeded = if unneeded > 0 && mutant!("wal.segment_dropped_too_far") {
            self.sealed.len().min(unneeded + 1)
        } else {
            unneeded
        };
        assert!(
            self.sealed.iter().take(unneeded).all(|sealed| sealed.index_max <= start),
            "no segment is dropped that has entries after the durable start"
        );
        let dropped: Vec<Named> =
            self.sealed.drain(..unneeded).map(|sealed| sealed.named).collect();
        let is_erased = dropped.iter().any(|named| named.segment < self.recycles_from);
        self.pool.take_in(&dropped, if is_erased { 0 } else { self.config.recycle_segments_max })
    }
}

/// A log that is locked and read, and not changed yet. Dropping it leaves the log as it was.
#[derive(Debug)]
pub struct ReadLog {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    config: Config,
    identity: Identity,
    listing: Listing,
    read: recover::Read,
    generation: u32,
    lock: Box<dyn DirLock>,
}

impl ReadLog {
    /// What the log contains. Its end is durable only after [`ReadLog::open`].
    #[must_use]
    pub fn recovered(&self) -> &Recovered {
        &self.read.recovered
    }

    /// The second half of [`Wal::open`]: truncates a torn write, and makes the rest durable.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn open(self) -> Result<(Wal, Recovered), Error> {
        let Self { disk, dir, config, identity, listing, read, generation, lock } = self;
        assert!(read.end.is_confirmed, "the log is truncated only after two reads of its end");
        assert_eq!(
            read.end.synced as usize + read.end.unproven.len(),
            read.end.at as usize,
            "the log is truncated after the records that were read, and after all that are synced"
        );

        let mut active = Active {
            bare: false,
            named: read.last,
            path: read.path,
            file: read.file,
            salt: read.header.salt,
            end: read.end.at,
            synced: read.end.synced,
            attested: read.end.synced,
            chain: read.end.chain,
            index_max: read.last_index_max,
        };

        // Records whose sync no later record confirms may exist in the page cache only, even marked
        // clean there after a failed sync. Writing them again makes the following sync effective.
        if !read.end.unproven.is_empty() {
            mark!("wal.unproven_written_again");
        }
        let rewritten = active.file.write_at(u64::from(active.synced), &read.end.unproven);
        rewritten.map_err(Error::io("write", &active.path))?;
        active.sync()?;

        let mut wal = Wal {
            pool: Pool::new(disk, &dir, listing.free),
            dir,
            config,
            identity,
            sealed: read.sealed,
            active,
            generation,
            buffer: Buffer::default(),
            durable: read.state.base.clone(),
            state: read.state,
            poisoned: false,
            skips_syncs: false,
            recycles_from: 0,
            _lock: lock,
        };

        // Starts a new generation, so that leftovers of a truncated tail are never read as valid
        // records.
        wal.buffer.push(Kind::Open, 0, wal.durable.last, &[]);
        wal.write_buffer()?;
        wal.active.sync()?;

        // Recovery found every entry after the start mark without the leftovers, and that mark is
        // durable now.
        wal.pool.trim(wal.config.recycle_segments_max)?;
        wal.pool.take_in(&listing.leftovers, wal.config.recycle_segments_max)?;
        wal.drop_segments()?;
        Ok((wal, read.recovered))
    }
}

fn lock(disk: &dyn Disk, dir: &Path) -> Result<Box<dyn DirLock>, Error> {
    disk.lock(dir).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => Error::Locked { dir: dir.to_owned() },
        _ => Error::io("lock", dir)(error),
    })
}

fn append_bytes(entries: &[Entry], hard_state: Option<HardState>) -> usize {
    let state = hard_state.map_or(0, |_| record_bytes(STATE_BYTES));
    entries.iter().map(|entry| record_bytes(entry.data.len())).sum::<usize>() + state
}

/// How many of the first entries fit into `limit` bytes.
fn batch_len(entries: &[Entry], limit: usize) -> usize {
    let mut bytes = 0;
    let fitting = entries.iter().take_while(|entry| {
        bytes += record_bytes(entry.data.len());
        bytes <= limit
    });
    fitting.count()
}
