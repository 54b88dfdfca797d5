//! The records of one segment of etcd's log.
//!
//! ```text
//! length 8: the highest byte is 0x80 and the number of zeros, or 0; the rest the record's bytes
//! record    walpb.Record
//! zeros     to a multiple of 8
//! ```
//! A length of 0 is the end: segments are allocated before they are written.

use super::CHECKSUM;
use bytes::Bytes;
use drystone_api::walpb::Record;
use prost::Message;
use std::io::{self, Read};

/// A torn write leaves whole sectors of zeros.
const SECTOR_BYTES: u64 = 512;
const LENGTH_BYTES: u64 = 8;

/// Why a record is none.
#[derive(Debug, thiserror::Error)]
pub enum Damage {
    /// The bytes are wrong.
    #[error("{0}")]
    Invalid(&'static str),
    /// The segment cannot be read.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Reads the records of one segment, up to its end or the first damage.
#[derive(Debug)]
pub struct Records<R> {
    input: R,
    bytes: u64,
    offset: u64,
    checksum: u32,
    is_last: bool,
    is_done: bool,
    is_torn: bool,
}

impl<R: Read> Records<R> {
    /// Reads a segment of `bytes`. `checksum` is that of the segment before; 0 if it is not known.
    /// Only the last segment can have an incomplete write at its end.
    pub fn new(input: R, bytes: u64, checksum: u32, is_last: bool) -> Self {
        Self { input, bytes, offset: 0, checksum, is_last, is_done: false, is_torn: false }
    }

    /// The offset behind the last record.
    #[must_use]
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// The checksum over all records so far.
    #[must_use]
    pub fn checksum(&self) -> u32 {
        self.checksum
    }

    /// True if the segment ended with an incomplete write.
    #[must_use]
    pub fn is_torn(&self) -> bool {
        self.is_torn
    }

    fn read(&mut self) -> Result<Option<Record>, Damage> {
        let rest = self.bytes.saturating_sub(self.offset);
        if rest < LENGTH_BYTES {
            return Ok(None);
        }
        let mut length = [0; 8];
        self.input.read_exact(&mut length)?;
        let length = u64::from_le_bytes(length);
        if length == 0 {
            return Ok(None);
        }
        let padding = if length >> 63 == 1 { length >> 56 & 7 } else { 0 };
        let record_bytes = length & ((1 << 56) - 1);
        let frame_bytes = record_bytes + padding;
        if frame_bytes > rest - LENGTH_BYTES {
            return self.end_torn(true, "a record is longer than the segment");
        }
        let mut frame = Vec::new();
        let read = self.input.by_ref().take(frame_bytes).read_to_end(&mut frame)?;
        if read as u64 != frame_bytes {
            return self.end_torn(true, "the segment was truncated while it was being read");
        }
        let is_torn = has_empty_sector(&frame, self.offset + LENGTH_BYTES);
        let mut frame = Bytes::from(frame);
        frame.truncate(usize::try_from(record_bytes).unwrap_or(usize::MAX));
        let Ok(record) = Record::decode(frame) else {
            return self.end_torn(is_torn, "a record cannot be decoded");
        };
        let checksum = match record.r#type {
            // It must agree with what was read, if anything was.
            CHECKSUM if self.checksum == 0 => record.crc,
            CHECKSUM => self.checksum,
            _ => crc32c::crc32c_append(self.checksum, &record.data),
        };
        if checksum != record.crc {
            return self.end_torn(is_torn, "checksum mismatch");
        }
        self.checksum = checksum;
        self.offset += LENGTH_BYTES + frame_bytes;
        Ok(Some(record))
    }

    fn end_torn(&mut self, is_torn: bool, reason: &'static str) -> Result<Option<Record>, Damage> {
        if !(is_torn && self.is_last) {
            return Err(Damage::Invalid(reason));
        }
        self.is_torn = true;
        Ok(None)
    }
}

impl<R: Read> Iterator for Records<R> {
    type Item = Result<Record, Damage>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_done {
            return None;
        }
        let next = self.read().transpose();
        self.is_done = !matches!(next, Some(Ok(_)));
        next
    }
}

/// Whether the part of `frame` in some sector has only zeros. `offset` is where the frame begins in
/// the file.
fn has_empty_sector(frame: &[u8], offset: u64) -> bool {
    let first = usize::try_from(SECTOR_BYTES - offset % SECTOR_BYTES).unwrap_or(usize::MAX);
    let (first, rest) = frame.split_at(first.min(frame.len()));
    let sectors = rest.chunks(512).chain((!first.is_empty()).then_some(first));
    sectors.into_iter().any(|sector| sector.iter().all(|byte| *byte == 0))
}
