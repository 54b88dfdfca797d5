//! Reads the entries that a store lacks from a corrupted log.
//!
//! Each record header has its own checksum and offset, so reading can resume after corrupted bytes.
//! The skipped records may have replaced earlier entries. Later records therefore count only once one
//! of them proves, by Raft's log matching property, that it continues the entries found so far.

use crate::disk::Disk;
use crate::format::{Kind, RECORD_ALIGN, RECORD_HEADER, RecordHeader, SEGMENT_HEADER, padded};
use crate::recover::{Listing, OpenSegment, PAGE_BYTES};
use crate::state::Base;
use crate::{Error, Identity, Recovered, Wal};
use bytes::Bytes;
use drystone_types::{Applied, Entry, EntryKind, LogIndex, Term};
use std::path::Path;

/// The result of [`Wal::salvage`].
#[doc(hidden)]
#[derive(Debug)]
pub struct Salvaged {
    /// Consecutive entries and their commit index. It has no vote, so no member may start from it.
    pub log: Recovered,
    /// Whether the entries reach the end of the log.
    pub is_complete: bool,
}

impl Wal {
    /// Reads as many consecutive entries after `applied` as are intact. Changes nothing.
    ///
    /// # Errors
    /// Those of [`Wal::inspect`], except for corruption.
    #[doc(hidden)]
    pub fn salvage(
        disk: &dyn Disk,
        dir: &Path,
        identity: Identity,
        applied: Applied,
    ) -> Result<Salvaged, Error> {
        let log =
            Recovered { start: applied, before: applied, last: applied, ..Recovered::default() };
        let mut found = Salvaged { log, is_complete: false };

        let listing = Listing::read(disk, dir)?;
        for named in listing.leftovers.into_iter().chain(listing.segments) {
            // The previous segment may have lost its end. This one's base record tells.
            found.is_complete = false;
            match OpenSegment::open(disk, dir, named, identity, false) {
                Ok(segment) => found.read_segment(&segment)?,
                Err(Error::Corrupt { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }
}

impl Salvaged {
    fn read_segment(&mut self, segment: &OpenSegment) -> Result<(), Error> {
        let bytes = readable_bytes(segment)?;
        let mut chain = segment.header.chain();
        let mut generation = segment.header.generation;

        let mut at = SEGMENT_HEADER;
        while let Some(skipped) =
            bytes.get(at..).and_then(|rest| RecordHeader::find(rest, segment.header.segment))
        {
            at += skipped;
            match record_at(&bytes, at, segment) {
                // A record of an earlier generation belongs to a write that was cut off.
                Some((header, crc, payload)) if header.generation >= generation => {
                    self.is_complete &= header.chain == chain;
                    self.take(&header, payload);
                    (chain, generation) = (crc, header.generation);
                    at += RECORD_HEADER + padded(payload.len());
                }
                _ => at += RECORD_ALIGN as usize,
            }
        }
        Ok(())
    }

    fn take(&mut self, header: &RecordHeader, payload: &[u8]) {
        let at = Applied { index: LogIndex(header.index), term: Term(header.term) };
        match Kind::from_number(header.kind) {
            Some(Kind::Entry) => self.take_entry(at, header.flag, payload),
            Some(Kind::State) => self.take_commit(at.index),
            Some(Kind::Base) => {
                self.take_end(at);
                if let Some(base) = Base::decode(at, &Bytes::copy_from_slice(payload)) {
                    self.take_commit(base.hard_state.commit);
                }
            }
            Some(Kind::Open | Kind::Attest | Kind::Restart) => self.take_end(at),
            Some(Kind::Compact) => {}
            None => self.is_complete = false,
        }
    }

    /// Takes the fact that the log ended with `last` at this point.
    fn take_end(&mut self, last: Applied) {
        if last.index <= self.log.start.index {
            self.log.entries.clear();
            self.log.last = self.log.start;
            self.is_complete = true;
        } else {
            self.is_complete = last == self.log.last;
        }
    }

    fn take_entry(&mut self, at: Applied, kind: u8, data: &[u8]) {
        if at.index <= self.log.start.index {
            return self.take_end(at);
        }

        let entries = &mut self.log.entries;
        let before = usize::try_from(at.index.0 - self.log.start.index.0 - 1).unwrap_or(usize::MAX);
        let follows = match before.checked_sub(1) {
            None => at.term >= self.log.start.term,
            Some(last) => {
                entries.get(last).is_some_and(|it| self.is_complete || it.term == at.term)
            }
        };

        let kind = EntryKind::from_number(kind).filter(|_| follows);
        self.is_complete = kind.is_some();
        if let Some(kind) = kind {
            entries.truncate(before);
            entries.push(Entry {
                term: at.term,
                index: at.index,
                kind,
                data: data.to_vec().into(),
            });
            self.log.last = at;
        }
    }

    fn take_commit(&mut self, commit: LogIndex) {
        // Otherwise it may refer to entries that replaced the ones found so far.
        if self.is_complete {
            self.log.hard_state.commit = commit.min(self.log.last.index);
        }
    }
}

/// The contents of a segment, with zeros for the pages that the disk cannot read.
fn readable_bytes(segment: &OpenSegment) -> Result<Vec<u8>, Error> {
    let mut bytes = vec![0; segment.len()? as usize];
    for (number, page) in (0..).zip(bytes.chunks_mut(PAGE_BYTES as usize)) {
        if segment.file.read_at(number * u64::from(PAGE_BYTES), page).is_err() {
            page.fill(0);
        }
    }
    Ok(bytes)
}

/// The header, header checksum and payload of the record at this offset, if it is intact.
fn record_at<'a>(
    bytes: &'a [u8],
    at: usize,
    segment: &OpenSegment,
) -> Option<(RecordHeader, u32, &'a [u8])> {
    let offset = u32::try_from(at).ok()?;
    let (header, crc) =
        RecordHeader::decode(&bytes[at..], offset, segment.header.segment, segment.header.salt)?;
    let length = header.length as usize;
    let payload = bytes[at + RECORD_HEADER..].get(..padded(length))?;
    (crc32c::crc32c(payload) == header.payload_crc).then_some((header, crc, &payload[..length]))
}
