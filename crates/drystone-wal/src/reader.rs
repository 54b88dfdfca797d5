//! Reads entries back from disk while the log is written to.

use crate::disk::Disk;
use crate::format::Kind;
use crate::identity::Identity;
use crate::recover::{Listing, Named, OpenSegment};
use crate::scan::{Cursor, Place, Stop};
use crate::{Error, recover};
use drystone_types::{Applied, Entry, EntryKind, LogIndex};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Reads old entries of a log for peers that lag behind, on a thread of its own.
///
/// It takes no lock and writes nothing. All entries that it returns passed their checksums; entries
/// in segments that were dropped meanwhile are missing. Continuing where the last call ended has no
/// extra cost.
#[derive(Debug)]
pub struct Reader {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    identity: Identity,
    /// The segment that was read last, the position in it, and the next entry.
    at: Option<(OpenSegment, Place, LogIndex)>,
}

/// The entries found so far, out of the wanted ones.
struct Found<'a> {
    wanted: &'a [Applied],
    bytes_max: usize,
    bytes: usize,
    entries: Vec<Entry>,
}

impl Found<'_> {
    fn is_enough(&self) -> bool {
        let is_full = self.bytes >= self.bytes_max && !self.entries.is_empty();
        is_full || self.entries.len() == self.wanted.len()
    }

    /// Reads until there are enough; returns the reason when there is no next record.
    fn take_from(&mut self, cursor: &mut Cursor<'_>) -> Option<Stop> {
        while !self.is_enough() {
            let record = match cursor.next() {
                Ok(record) => record,
                Err(stop) => return Some(stop),
            };
            let at = recover::marker(&record);
            if record.kind == Kind::Entry
                && self.wanted.get(self.entries.len()) == Some(&at)
                && let Some(kind) = EntryKind::from_number(record.header.flag)
            {
                let data = recover::own(record.payload);
                self.bytes += data.len();
                self.entries.push(Entry { term: at.term, index: at.index, kind, data });
            }
        }
        None
    }
}

impl Reader {
    /// Reads the log in `dir`, which need not be open.
    #[must_use]
    pub fn new(disk: Arc<dyn Disk>, dir: &Path, identity: Identity) -> Self {
        Self { disk, dir: dir.to_owned(), identity, at: None }
    }

    /// Reads the first of the `wanted` entries, up to `bytes_max` bytes in total but at least one
    /// entry. Indexes are consecutive, and terms distinguish the entries from any that they
    /// replaced. Returns fewer entries if the log does not, or no longer does, contain them.
    ///
    /// # Errors
    /// [`Error::Io`], or an error for an invalid segment header.
    pub fn read(&mut self, wanted: &[Applied], bytes_max: usize) -> Result<Vec<Entry>, Error> {
        let Some(first) = wanted.first().map(|first| first.index) else { return Ok(Vec::new()) };
        let (mut segment, mut place) = match self.at.take() {
            Some((segment, place, next)) if next == first => (segment, place),
            _ => match self.begin(first)? {
                Some(segment) => segment,
                None => return Ok(Vec::new()),
            },
        };
        let mut found = Found { wanted, bytes_max, bytes: 0, entries: Vec::new() };
        while !found.is_enough() {
            let mut cursor = Cursor::resume(&*segment.file, segment.len()?, segment.header, place);
            let stop = found.take_from(&mut cursor);
            place = cursor.place();
            match stop {
                None => {}
                Some(Stop::Io(error)) => return Err(Error::io("read", &segment.path)(error)),
                // The segment ends here.
                Some(Stop::Invalid(_)) => match self.behind(&segment.named)? {
                    Some(next) => (segment, place) = next,
                    None => break,
                },
            }
        }
        if let Some(last) = found.entries.last() {
            self.at = Some((segment, place, last.index.next()));
        }
        Ok(found.entries)
    }

    /// The positions of the entries from `first` to `last`, for [`Reader::read`]. All of these
    /// entries must be committed, because the log keeps only the last version of each index. Empty
    /// if `first` is no longer in the log. Entries that a snapshot has overruled are left out.
    ///
    /// # Errors
    /// [`Error::Io`], or an error for an invalid segment header.
    pub fn positions(&self, first: LogIndex, last: LogIndex) -> Result<Vec<Applied>, Error> {
        let mut found: Vec<Applied> = Vec::new();
        let mut commit = LogIndex(0);
        let Some((mut segment, mut place)) = self.begin(first)? else { return Ok(found) };
        loop {
            let mut cursor = Cursor::resume(&*segment.file, segment.len()?, segment.header, place);
            let stop = loop {
                let record = match cursor.next() {
                    Ok(record) => record,
                    Err(stop) => break stop,
                };
                let at = recover::marker(&record);
                // No later record replaces a committed entry, so the rest of the log need not be read.
                let is_complete = found.last().is_some_and(|it| it.index == last);
                if is_complete && record.kind == Kind::State && at.index >= last {
                    return Ok(found);
                }
                match record.kind {
                    Kind::Entry => {
                        // An entry replaces all from its index on.
                        let kept = at.index.0.saturating_sub(first.0);
                        found.truncate(usize::try_from(kept).unwrap_or(usize::MAX));
                        let next = first.0 + found.len() as u64;
                        if at.index.0 == next && at.index <= last {
                            found.push(at);
                        }
                    }
                    Kind::State => commit = at.index,
                    // Another member's snapshot may contain other entries than the uncommitted ones here.
                    Kind::Restart => found.retain(|it| it.index <= commit),
                    _ => {}
                }
            };
            if let Stop::Io(error) = stop {
                return Err(Error::io("read", &segment.path)(error));
            }
            match self.behind(&segment.named)? {
                Some(next) => (segment, place) = next,
                None => return Ok(found),
            }
        }
    }

    /// The segment at which the search for an entry starts. When a segment was begun, the log ended
    /// before its first index.
    fn begin(&self, index: LogIndex) -> Result<Option<(OpenSegment, Place)>, Error> {
        let segments = Listing::read(&*self.disk, &self.dir)?.segments;
        let from = segments.iter().rposition(|named| named.first_index <= index.0).unwrap_or(0);
        segments.into_iter().nth(from).map(|named| self.open(named)).transpose()
    }

    /// The segment after another.
    fn behind(&self, named: &Named) -> Result<Option<(OpenSegment, Place)>, Error> {
        let segments = Listing::read(&*self.disk, &self.dir)?.segments;
        let next = segments.into_iter().find(|next| next.segment == named.segment + 1);
        next.map(|named| self.open(named)).transpose()
    }

    fn open(&self, named: Named) -> Result<(OpenSegment, Place), Error> {
        let segment = OpenSegment::open(&*self.disk, &self.dir, named, self.identity, false)?;
        let place = Place::first(&segment.header);
        Ok((segment, place))
    }
}
