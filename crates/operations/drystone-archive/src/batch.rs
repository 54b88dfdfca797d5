//! The format of a batch of log entries (`docs/internals/formats/backup-archive.md`).

use crate::chain::{Chain, Link};
use crate::clock::Idle;
use crate::error::Invalid;
use crate::record::number;
use bytes::Bytes;
use drystone_machine::HistoryId;
use drystone_mvcc::DigestMark;
use drystone_probe::mutant;
use drystone_types::{Entry, EntryKind, LogIndex, Term};
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use std::io::{Read, Write};

/// The version follows: 1, or 2 for a batch with a [`Header`].
const MAGIC: &[u8; 7] = b"DRYLOG\x00";
const SUM_AT: usize = 40;
const HEAD_BYTES: usize = 44;
const HEADER_NUMBERS: usize = 9;
/// The most that one entry can have. Larger lengths are damage.
const ENTRY_BYTES_MAX: u64 = 1 << 30;

/// Whether an object is an unencrypted batch, by its first bytes.
pub(crate) fn is_batch(beginning: &[u8]) -> bool {
    beginning.starts_with(MAGIC)
}

/// An applied entry, and its time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoggedEntry {
    /// The entry.
    pub entry: Entry,
    /// When it took effect, or a later time, in milliseconds since 1970.
    pub time_ms: u64,
}

/// Settings of the cluster that change what entries do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// The shortest time that a lease gets.
    pub lease_ttl_seconds_min: i64,
    /// The most learners in the cluster.
    pub learners_max: u64,
}

/// What the entries of a batch did to the store of the member that archived them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct State {
    /// The revision after them; 0 if it is not known.
    pub(crate) revision: i64,
    /// The revision before them; 0 if it is not known, and neither is the digest.
    pub(crate) revision_before: i64,
    /// The digest of the records of the revisions between.
    pub(crate) digest: u64,
}

impl State {
    pub(crate) fn between(before: Option<DigestMark>, after: Option<DigestMark>) -> Self {
        let Some(after) = after else { return Self::default() };
        let digest = before.map_or(0, |before| after.sum.wrapping_sub(before.sum));
        let revision_before = before.map_or(0, |before| before.revision);
        Self { revision: after.revision, revision_before, digest }
    }

    /// Whether the two differ in what both know.
    pub(crate) fn contradicts(self, other: Self) -> bool {
        let have_digests = self.revision_before != 0 && other.revision_before != 0;
        let have_revisions = self.revision != 0 && other.revision != 0;
        have_digests && self != other || have_revisions && self.revision != other.revision
    }
}

/// What format 2 adds to a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Header {
    /// With the chain before the first entry.
    pub(crate) link: Link,
    /// The time before the first entry.
    pub(crate) idle: Idle,
    /// False if the entries were applied at their times or any time earlier.
    pub(crate) has_exact_times: bool,
    pub(crate) state: State,
}

impl Header {
    fn numbers(self) -> [u64; HEADER_NUMBERS] {
        let Self { link: Link { history, chain }, idle, has_exact_times, state } = self;
        let [until, since, jumped] = idle.numbers();
        let before = state.revision_before.cast_unsigned();
        let after = state.revision.cast_unsigned();
        let exact = has_exact_times.into();
        [history.0, chain.0, before, after, state.digest, exact, until, since, jumped]
    }

    fn from_numbers(numbers: [u64; HEADER_NUMBERS]) -> Self {
        let [history, chain, before, after, digest, exact, idle @ ..] = numbers;
        let revision_before = before.cast_signed();
        let revision = after.cast_signed();
        Self {
            link: Link { history: HistoryId(history), chain: Chain(chain) },
            idle: Idle::from_numbers(idle),
            has_exact_times: exact != 0,
            state: State { revision, revision_before, digest },
        }
    }
}

/// A batch whose checksum is correct.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The settings of the cluster at that time.
    pub settings: Settings,
    /// `None` in format 1.
    pub(crate) header: Option<Header>,
    pub(crate) first: LogIndex,
    count: u64,
    compressed: Bytes,
}

/// Writes consecutive entries as one batch of format 1, which does not say what it continues.
///
/// # Errors
/// When an entry is longer than the format allows, or does not follow the one before.
pub fn encode(settings: Settings, entries: &[LoggedEntry]) -> Result<Vec<u8>, Invalid> {
    encode_linked(settings, None, entries)
}

pub(crate) fn encode_linked(
    settings: Settings,
    header: Option<Header>,
    entries: &[LoggedEntry],
) -> Result<Vec<u8>, Invalid> {
    let has_hole = entries.windows(2).any(|pair| pair[0].entry.index.next() != pair[1].entry.index);
    if has_hole && !mutant!("archive.batch_hides_a_hole") {
        return Err(Invalid("its entries are not consecutive"));
    }
    let first = entries.first().map_or(0, |applied| applied.entry.index.0);
    let mut out = Vec::with_capacity(HEAD_BYTES);
    out.extend_from_slice(MAGIC);
    out.push(if header.is_some() { 2 } else { 1 });
    let numbers = [
        u64::from_le_bytes(settings.lease_ttl_seconds_min.to_le_bytes()),
        settings.learners_max,
        first,
        entries.len() as u64,
    ];
    out.extend(numbers.iter().flat_map(|number| number.to_le_bytes()));
    out.extend_from_slice(&[0; HEAD_BYTES - SUM_AT]);
    out.extend(header.into_iter().flat_map(Header::numbers).flat_map(u64::to_le_bytes));
    let mut out = DeflateEncoder::new(out, Compression::fast());
    let in_memory = |_| Invalid("the batch cannot be compressed");
    for LoggedEntry { entry, time_ms } in entries {
        let length = u32::try_from(entry.data.len()).ok();
        let length = length.filter(|length| u64::from(*length) <= ENTRY_BYTES_MAX);
        let length = length.ok_or(Invalid("an entry is too long"))?;
        let mut head = [0; 21];
        head[..8].copy_from_slice(&entry.term.0.to_le_bytes());
        head[8..16].copy_from_slice(&time_ms.to_le_bytes());
        head[16] = entry.kind as u8;
        head[17..].copy_from_slice(&length.to_le_bytes());
        out.write_all(&head).and_then(|()| out.write_all(&entry.data)).map_err(in_memory)?;
    }
    let mut out = out.finish().map_err(in_memory)?;
    let sum = sum_of(&out);
    out[SUM_AT..HEAD_BYTES].copy_from_slice(&sum.to_le_bytes());
    Ok(out)
}

fn sum_of(bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&bytes[..SUM_AT]), &bytes[HEAD_BYTES..])
}

impl Batch {
    /// Checks the checksum and reads the head.
    ///
    /// # Errors
    /// When the bytes are no batch, or a damaged one.
    pub fn decode(bytes: &Bytes) -> Result<Self, Invalid> {
        if bytes.len() < HEAD_BYTES || !bytes.starts_with(MAGIC) {
            return Err(Invalid("it is not a batch of log entries"));
        }
        if !(1..=2).contains(&bytes[7]) {
            return Err(Invalid("it was written by a newer version of Drystone"));
        }
        if bytes[SUM_AT..HEAD_BYTES] != sum_of(bytes).to_le_bytes() {
            return Err(Invalid("checksum mismatch"));
        }
        let first = number(bytes, 24);
        let count = number(bytes, 32);
        if first.checked_add(count).is_none() {
            return Err(Invalid("its indexes are too large"));
        }
        let entries_at = HEAD_BYTES + if bytes[7] == 2 { 8 * HEADER_NUMBERS } else { 0 };
        if bytes.len() < entries_at {
            return Err(Invalid("its header is truncated"));
        }
        let numbers = || std::array::from_fn(|at| number(bytes, HEAD_BYTES + 8 * at));
        Ok(Self {
            header: (bytes[7] == 2).then(|| Header::from_numbers(numbers())),
            settings: Settings {
                lease_ttl_seconds_min: i64::from_le_bytes(number(bytes, 8).to_le_bytes()),
                learners_max: number(bytes, 16),
            },
            first: LogIndex(first),
            count,
            compressed: bytes.slice(entries_at..),
        })
    }

    /// The number of entries.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The entries, decompressed one by one: compressed data may expand a thousandfold.
    pub fn entries(&self) -> impl Iterator<Item = Result<LoggedEntry, Invalid>> + '_ {
        let mut rest = DeflateDecoder::new(&self.compressed[..]);
        let mut next = 0;
        std::iter::from_fn(move || {
            if next == self.count {
                return None;
            }
            let entry = read_entry(&mut rest, LogIndex(self.first.0 + next));
            // Nothing follows an error.
            next = if entry.is_ok() { next + 1 } else { self.count };
            Some(entry)
        })
    }
}

fn read_entry(from: &mut impl Read, index: LogIndex) -> Result<LoggedEntry, Invalid> {
    let mut head = [0; 21];
    from.read_exact(&mut head).map_err(|_| Invalid("an entry is truncated"))?;
    let kind = EntryKind::from_number(head[16]).ok_or(Invalid("an entry has an unknown type"))?;
    let length = u64::from(u32::from_le_bytes([head[17], head[18], head[19], head[20]]));
    if length > ENTRY_BYTES_MAX {
        return Err(Invalid("an entry is too long"));
    }
    // Grows with what is really there.
    let mut data = Vec::new();
    let read = from.take(length).read_to_end(&mut data);
    if read.ok().map(|bytes| bytes as u64) != Some(length) {
        return Err(Invalid("an entry is truncated"));
    }
    let entry = Entry { term: Term(number(&head, 0)), index, kind, data: data.into() };
    Ok(LoggedEntry { entry, time_ms: number(&head, 8) })
}

#[cfg(test)]
mod tests;
