//! Reads a log directory: finds the segments of the log, replays their records, and determines the
//! end.

use crate::Error;
use crate::disk::{Disk, DiskFile};
use crate::format::{
    Kind, SEGMENT_HEADER, SegmentHeader, VERSION, get64, parse_free_name, parse_segment_name,
    segment_name,
};
use crate::identity::Identity;
use crate::outcome::{Recovered, TornTail};
use crate::scan::{Cursor, Record, Stop, TailKind};
use crate::state::{Base, LogState};
use bytes::Bytes;
use drystone_probe::{mark, mutant};
use drystone_types::{Applied, Entry, EntryKind, LogIndex, MemberId, Term};
use rustix::io::Errno;
use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};

/// Smaller entries are copied out of the read buffer, so that they do not keep the whole buffer in
/// memory.
const SHARED_BYTES_MIN: usize = 256 << 10;

/// How often a log is read before opening it fails.
const READINGS_MAX: u32 = 4;

/// The unit in which the system reads a file.
pub(crate) const PAGE_BYTES: u32 = 4096;

/// One segment by its name.
#[derive(Clone, Debug)]
pub(crate) struct Named {
    pub(crate) segment: u64,
    pub(crate) first_index: u64,
}

impl Named {
    pub(crate) fn name(&self) -> String {
        segment_name(self.segment, self.first_index)
    }
}

/// The files of a log directory.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    /// The segments of the log, in order and without gaps.
    pub(crate) segments: Vec<Named>,
    /// Segments before a gap: a crash undid some of the steps that dropped them.
    pub(crate) leftovers: Vec<Named>,
    /// Spare files.
    pub(crate) free: Vec<u64>,
}

impl Listing {
    pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Result<Self, Error> {
        let mut listing = Self::default();
        for name in disk.list(dir).map_err(Error::io("list", dir))? {
            if let Some((segment, first_index)) = parse_segment_name(&name) {
                listing.segments.push(Named { segment, first_index });
            } else if let Some(number) = parse_free_name(&name) {
                listing.free.push(number);
            }
        }
        let continues = |pair: &[Named]| pair[0].segment.checked_add(1) == Some(pair[1].segment);
        // Segments are dropped oldest first, but a crash may keep any of the removals. Of 3, 5 and
        // 6, the log is 5 and 6. If 4 was still needed, `check_whole` fails.
        let gap = listing.segments.windows(2).rposition(|pair| !continues(pair));
        if let Some(gap) = gap {
            mark!("wal.dropped_segment_came_back");
            let log = listing.segments.split_off(gap + 1);
            listing.leftovers = std::mem::replace(&mut listing.segments, log);
        }
        Ok(listing)
    }
}

/// A segment before the last one.
#[derive(Debug)]
pub(crate) struct Sealed {
    pub(crate) named: Named,
    /// The highest index of an entry in it that may still be valid.
    pub(crate) index_max: u64,
}

/// Which entries are kept in memory while reading.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryRetention {
    /// All from this index on.
    pub(crate) from: LogIndex,
    /// And the newest ones before it, up to so many bytes.
    pub(crate) older_bytes_max: usize,
}

/// The result of reading the log.
#[derive(Debug)]
pub(crate) struct Read {
    pub(crate) state: LogState,
    pub(crate) recovered: Recovered,
    pub(crate) sealed: VecDeque<Sealed>,
    pub(crate) last: Named,
    pub(crate) last_index_max: u64,
    pub(crate) file: Box<dyn DiskFile>,
    pub(crate) path: PathBuf,
    pub(crate) header: SegmentHeader,
    /// Where the valid records of the last segment end.
    pub(crate) end: End,
}

/// The end of the valid records in the last segment.
#[derive(Debug)]
pub(crate) struct End {
    pub(crate) at: u32,
    pub(crate) chain: u32,
    pub(crate) generation: u32,
    /// Everything before this is known to have been synced.
    pub(crate) synced: u32,
    /// The accepted bytes after that.
    pub(crate) unproven: Vec<u8>,
    /// Whether a second read has returned the same bytes.
    pub(crate) is_confirmed: bool,
}

/// Reads the log in `listing`. Invalid segments before its start mark become leftovers.
///
/// A copy in two passes keeps an incomplete version of a segment that the source has dropped since.
/// Skipping segments loses nothing, because a read fails unless it finds every entry after the mark.
pub(crate) fn read_needed(
    disk: &dyn Disk,
    dir: &Path,
    listing: &mut Listing,
    identity: Identity,
    retention: MemoryRetention,
) -> Result<Read, Error> {
    let mut first_error = None;
    let mut skipped = 0;
    loop {
        let segments = &listing.segments[skipped..];
        let error = match read(disk, dir, segments, identity, retention) {
            Ok(read) => {
                listing.leftovers.extend(listing.segments.drain(..skipped));
                return Ok(read);
            }
            Err(error) => error,
        };

        let Error::Corrupt { file, .. } = &error else { return Err(first_error.unwrap_or(error)) };
        // The reported segment may be intact, and only disagree with the one before it.
        let reported = segments.iter().position(|named| file.ends_with(named.name()));
        skipped += reported.unwrap_or_default().max(1);
        if skipped >= listing.segments.len() {
            return Err(first_error.unwrap_or(error));
        }
        first_error.get_or_insert(error);
    }
}

/// Reads the log in `segments` (not empty).
///
/// A read may return wrong bytes although the disk has the right ones. So damage is reported only
/// when two consecutive reads find it at the same place, and an end is accepted only when it reads
/// the same twice.
fn read(
    disk: &dyn Disk,
    dir: &Path,
    segments: &[Named],
    identity: Identity,
    retention: MemoryRetention,
) -> Result<Read, Error> {
    let mut reported = None;
    let mut readings = 1;
    loop {
        let error = match read_once(disk, dir, segments, identity, retention, readings > 1) {
            Err(error @ (Error::Corrupt { .. } | Error::Unsteady { .. })) => error,
            other => return other,
        };
        let place = match &error {
            Error::Corrupt { file, offset, .. } => Some((file.clone(), *offset)),
            _ => None,
        };
        if readings == READINGS_MAX || (place.is_some() && place == reported) {
            return Err(error);
        }
        mark!("wal.read_anew");
        reported = place;
        readings += 1;
    }
}

fn read_once(
    disk: &dyn Disk,
    dir: &Path,
    segments: &[Named],
    identity: Identity,
    retention: MemoryRetention,
    from_device: bool,
) -> Result<Read, Error> {
    let mut files = Vec::with_capacity(segments.len());
    for named in segments {
        files.push(OpenSegment::open(disk, dir, named.clone(), identity, from_device)?);
    }
    let Some(last) = files.pop() else { return Err(Error::Missing { dir: dir.to_owned() }) };

    // A segment is synced before its successor is created, so an invalid record in these is
    // corruption.
    let mut replay = Replay::new(retention);
    let mut sealed = VecDeque::new();
    let mut files = files.into_iter().peekable();
    while let Some(segment) = files.next() {
        let mut cursor = Cursor::new(&*segment.file, segment.len()?, segment.header);
        replay.read_base(&mut cursor, &segment)?;
        replay.read_to(&mut cursor, &segment, files.peek().unwrap_or(&last))?;
        replay.finish_segment(&mut sealed);
        sealed.push_back(Sealed { named: segment.named, index_max: replay.index_max });
    }

    // Only the last segment may end in a torn write.
    let mut cursor = Cursor::new(&*last.file, last.len()?, last.header);
    replay.read_base(&mut cursor, &last)?;
    let torn = replay.read_to_end(&mut cursor, &last)?;
    let mut end = End {
        at: cursor.at,
        chain: cursor.chain,
        generation: cursor.generation,
        synced: cursor.claimed,
        unproven: cursor.unproven(),
        is_confirmed: false,
    };
    last.confirm_end(&mut cursor, &mut end)?;
    replay.finish_segment(&mut sealed);
    replay.check_whole(&last)?;

    let last_index_max = replay.index_max;
    let recovered = replay.recovered(torn);
    let state = replay.state.unwrap_or_default();
    let OpenSegment { named, path, file, header } = last;
    Ok(Read { state, recovered, sealed, last: named, last_index_max, file, path, header, end })
}

#[derive(Debug)]
pub(crate) struct OpenSegment {
    pub(crate) named: Named,
    pub(crate) path: PathBuf,
    pub(crate) file: Box<dyn DiskFile>,
    pub(crate) header: SegmentHeader,
}

impl OpenSegment {
    pub(crate) fn open(
        disk: &dyn Disk,
        dir: &Path,
        named: Named,
        expected: Identity,
        from_device: bool,
    ) -> Result<Self, Error> {
        let path = dir.join(named.name());
        let file = disk.open(&path).map_err(Error::io("open", &path))?;
        if from_device {
            file.drop_cached();
        }
        let mut head = [0; SEGMENT_HEADER];
        let read =
            file.read_at(0, &mut head).map_err(|error| read_error(&*file, &path, 0, error))?;
        let header = SegmentHeader::decode(&head[..read]).map_err(|reason| {
            let known = "; this is not a torn write, because a segment file gets its final name only \
                 after its header is synced";
            Error::corrupt(&path, 0, format!("{reason}{known}"))
        })?;
        if header.version != VERSION {
            return Err(Error::Version { file: path, found: header.version, supported: VERSION });
        }
        if header.identity != expected {
            return Err(Error::Foreign { file: path, found: header.identity, expected });
        }
        if (header.segment, header.first_index) != (named.segment, named.first_index) {
            return Err(Error::corrupt(&path, 0, "the segment header belongs to a different file"));
        }
        Ok(Self { named, path, file, header })
    }

    pub(crate) fn len(&self) -> Result<u32, Error> {
        let len = self.file.len().map_err(Error::io("measure", &self.path))?;
        u32::try_from(len).map_err(|_| self.corrupt(u32::MAX, "the segment is longer than 4 GiB"))
    }

    /// Reads the end of the log once more. Everything after it is about to be truncated, and that
    /// must not depend on one read. This includes the last accepted records: a stale sector can show
    /// a valid record that was replaced, which the next one then does not follow.
    fn confirm_end(&self, cursor: &mut Cursor<'_>, end: &mut End) -> Result<(), Error> {
        let mut seen = end.unproven.clone();
        seen.extend_from_slice(&cursor.rejected().map_err(|error| self.unread(cursor.at, error))?);
        let mut again = vec![0; seen.len()];
        self.file.drop_cached();
        let offset = u64::from(cursor.claimed);
        let read = self.file.read_at(offset, &mut again);
        let read = read.map_err(|error| self.unread(cursor.claimed, error))?;
        if again[..read] == *seen {
            end.is_confirmed = true;
            return Ok(());
        }
        Err(Error::Unsteady { file: self.path.clone(), offset: u64::from(cursor.at) })
    }

    /// The error for an invalid record at `offset`; `known` explains why there must have been one.
    fn stopped(&self, offset: u32, stop: Stop, known: &str) -> Error {
        match stop {
            Stop::Invalid(reason) => self.corrupt(offset, format!("{reason}{known}")),
            Stop::Io(error) => self.unread(offset, error),
        }
    }

    fn unread(&self, from: u32, error: io::Error) -> Error {
        read_error(&*self.file, &self.path, from, error)
    }

    fn corrupt(&self, offset: u32, reason: impl Into<String>) -> Error {
        Error::corrupt(&self.path, offset, reason)
    }
}

/// The error for a failed read at `from` or later. An EIO that repeats is how a disk reports a bad sector,
/// so it is damage. It is named by its page, which does not depend on where the read began.
fn read_error(file: &dyn DiskFile, path: &Path, from: u32, error: io::Error) -> Error {
    let is_eio = |error: &io::Error| Errno::from_io_error(error) == Some(Errno::IO);
    if is_eio(&error) {
        let mut page = [0; PAGE_BYTES as usize];
        for offset in (from - from % PAGE_BYTES..u32::MAX).step_by(page.len()) {
            match file.read_at(u64::from(offset), &mut page) {
                Ok(1..) => {}
                Err(again) if is_eio(&again) => {
                    return Error::corrupt(
                        path,
                        offset,
                        format!("the disk returned a read error: {again}"),
                    );
                }
                Ok(0) | Err(_) => break,
            }
        }
    }
    Error::io("read", path)(error)
}

/// Applies records in the order in which they were written.
struct Replay {
    retention: MemoryRetention,
    state: Option<LogState>,
    /// All entries from this index to the last one were read.
    held_from: LogIndex,
    /// Entries that are kept in memory.
    entries: VecDeque<Entry>,
    /// Bytes of the kept entries before the index from which on all are kept.
    older_bytes: usize,
    /// The highest index of an entry of the current segment, since the last restart.
    index_max: u64,
    /// True when the log restarts in the current segment.
    restarted: bool,
}

impl Replay {
    fn new(retention: MemoryRetention) -> Self {
        Self {
            retention,
            state: None,
            held_from: LogIndex(0),
            entries: VecDeque::new(),
            older_bytes: 0,
            index_max: 0,
            restarted: false,
        }
    }

    /// The first record. It was synced before the segment got its name.
    fn read_base(&mut self, cursor: &mut Cursor<'_>, segment: &OpenSegment) -> Result<(), Error> {
        let at = cursor.at;
        let known = "; this is not a torn write, because a segment file gets its final name only after \
             its first record is synced";
        let record = cursor.next().map_err(|stop| segment.stopped(at, stop, known))?;
        let last = marker(&record);
        let base = (record.kind == Kind::Base)
            .then(|| Base::decode(last, &record.payload))
            .flatten()
            .ok_or_else(|| segment.corrupt(at, "the segment does not start with a base record"))?;
        // The base was synced before the segment got its name.
        cursor.claim(cursor.at);
        (self.index_max, self.restarted) = (0, false);
        match &self.state {
            None => {
                self.held_from = base.last.index.next();
                self.state = Some(LogState::from_base(base));
            }
            // The base repeats the state at the end of the previous segment.
            Some(state) if state.base == base => mark!("wal.read_on_in_next_segment"),
            Some(_) => {
                let reason = "the segment's base disagrees with the segment before it";
                return Err(segment.corrupt(at, reason));
            }
        }
        Ok(())
    }

    /// Reads a segment that has a successor: it was synced as a whole, up to the end that the
    /// successor records.
    fn read_to(
        &mut self,
        cursor: &mut Cursor<'_>,
        segment: &OpenSegment,
        next: &OpenSegment,
    ) -> Result<(), Error> {
        let end = next.header.previous_end;
        while cursor.at < end {
            let at = cursor.at;
            let record = cursor.next().map_err(|stop| {
                let known = format!(
                    "; this is not a torn write, because the next segment records that {end} \
                     bytes were synced"
                );
                segment.stopped(at, stop, &known)
            })?;
            self.apply(record).map_err(|reason| segment.corrupt(at, reason))?;
        }
        if cursor.at != end || cursor.chain != next.header.previous_chain {
            return Err(next.corrupt(0, "the segment does not continue from the previous segment"));
        }
        Ok(())
    }

    /// Reads the last segment. It ends with the first invalid record, unless later records prove
    /// damage.
    fn read_to_end(
        &mut self,
        cursor: &mut Cursor<'_>,
        segment: &OpenSegment,
    ) -> Result<Option<TornTail>, Error> {
        let stop = loop {
            let at = cursor.at;
            match cursor.next() {
                Ok(record) => self.apply(record).map_err(|reason| segment.corrupt(at, reason))?,
                Err(stop @ Stop::Invalid(_)) => break stop,
                Err(stop) => return Err(segment.stopped(at, stop, "")),
            }
        };
        let at = cursor.at;
        // A checksum cannot tell a torn write from damage; later records can. Let the record at
        // byte 800 be invalid. If one behind it says "800 bytes were synced", both belong to a
        // batch that may never have been synced, and the log ends at 800. If it says "960", the
        // record was durable and may have been acknowledged, so cutting it off would lose data.
        match cursor.behind().map_err(|error| segment.unread(at, error))? {
            TailKind::Nothing => Ok(None),
            TailKind::Torn => {
                mark!("wal.torn_tail_cut");
                Ok(Some(TornTail { file: segment.path.clone(), offset: u64::from(at) }))
            }
            TailKind::Proof(proof) => {
                let known = format!(
                    "; this is not a torn write, because the record at byte {proof} shows that \
                     the data was synced"
                );
                Err(segment.stopped(at, stop, &known))
            }
        }
    }

    fn apply(&mut self, record: Record) -> Result<(), &'static str> {
        let mark = marker(&record);
        let state = self.state.as_mut().ok_or("a record precedes the segment's base record")?;
        match record.kind {
            Kind::Entry => {
                let kind = EntryKind::from_number(record.header.flag)
                    .ok_or("the entry has an unknown type")?;
                state.check_entry(mark.index, mark.term)?;
                state.push(mark.index, mark.term);
                self.held_from = self.held_from.min(mark.index);
                self.index_max = self.index_max.max(mark.index.0);
                // An entry replaces all existing ones from its index on.
                while self.entries.back().is_some_and(|entry| entry.index >= mark.index) {
                    mark!("wal.overruled_entry_read");
                    let overruled = self.entries.pop_back();
                    self.forget(overruled);
                }
                let data = own(record.payload);
                self.keep(Entry { term: mark.term, index: mark.index, kind, data });
            }
            Kind::State => {
                if record.payload.len() != 8 {
                    return Err("the hard state has the wrong length");
                }
                state.base.hard_state.term = mark.term;
                state.base.hard_state.commit = mark.index;
                state.base.hard_state.vote = MemberId(get64(&record.payload, 0));
            }
            Kind::Compact => {
                state.compact(mark)?;
                if record.header.flag != 0 {
                    state.base.conf = Bytes::copy_from_slice(&record.payload);
                }
                while self.entries.front().is_some_and(|entry| entry.index <= mark.index) {
                    let dropped = self.entries.pop_front();
                    self.forget(dropped);
                }
            }
            Kind::Restart => {
                mark!("wal.snapshot_mark_read");
                state.restart(mark)?;
                state.base.conf = Bytes::copy_from_slice(&record.payload);
                self.entries.clear();
                self.older_bytes = 0;
                self.held_from = mark.index.next();
                (self.index_max, self.restarted) = (0, true);
            }
            Kind::Base => return Err("a base record appears in the middle of the segment"),
            Kind::Open if state.base.last != mark => {
                return Err("the last entry differs from the one recorded when the log was opened");
            }
            Kind::Open | Kind::Attest => {}
        }
        Ok(())
    }

    fn keep(&mut self, entry: Entry) {
        if entry.index < self.retention.from {
            self.older_bytes += size_of::<Entry>() + entry.data.len();
        }
        self.entries.push_back(entry);
        while self.older_bytes > self.retention.older_bytes_max {
            let oldest = self.entries.pop_front();
            self.forget(oldest);
        }
    }

    /// Stops counting an entry that is no longer kept.
    fn forget(&mut self, entry: Option<Entry>) {
        if let Some(entry) = entry.filter(|entry| entry.index < self.retention.from) {
            self.older_bytes -= size_of::<Entry>() + entry.data.len();
        }
    }

    /// After a restart of the log, no entry in older segments is valid.
    fn finish_segment(&mut self, older: &mut VecDeque<Sealed>) {
        if self.restarted {
            older.iter_mut().for_each(|sealed| sealed.index_max = 0);
        }
    }

    /// Checks that every entry after the start mark was read.
    fn check_whole(&self, segment: &OpenSegment) -> Result<(), Error> {
        let start = self.state.as_ref().map(|state| state.base.start.index).unwrap_or_default();
        if self.held_from > start.next() {
            let reason = format!(
                "a segment is missing: the log should start right after index {start}, but \
                 starts at {}",
                self.held_from
            );
            return Err(segment.corrupt(0, reason));
        }
        Ok(())
    }

    fn recovered(&mut self, torn: Option<TornTail>) -> Recovered {
        let state = self.state.clone().unwrap_or_default();
        // The fault: the last whole record is truncated together with the torn one after it.
        if torn.is_some() && self.entries.len() > 1 && mutant!("wal.torn_tail_cut_early") {
            self.entries.pop_back();
        }
        let entries = Vec::from(std::mem::take(&mut self.entries));
        let before = entries.first().map_or(state.base.last, |first| {
            let index = LogIndex(first.index.0 - 1);
            Applied { index, term: state.term(index).unwrap_or_default() }
        });
        Recovered {
            hard_state: state.base.hard_state,
            start: state.base.start,
            conf: state.base.conf,
            last: state.base.last,
            before,
            entries,
            torn,
        }
    }
}

/// Copies a small payload out of its read buffer.
pub(crate) fn own(payload: Bytes) -> Bytes {
    match payload.len() < SHARED_BYTES_MIN {
        true => Bytes::copy_from_slice(&payload),
        false => payload,
    }
}

pub(crate) fn marker(record: &Record) -> Applied {
    Applied { index: LogIndex(record.header.index), term: Term(record.header.term) }
}

#[cfg(test)]
mod tests;
