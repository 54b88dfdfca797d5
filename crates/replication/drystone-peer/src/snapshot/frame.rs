//! The framing of a native snapshot, version 1. All integers are big-endian, each `crc` is CRC-32C.
//!
//! ```text
//! u64 length | raftpb Message                       as in etcd
//! 1 | u16 length | u64 bytes | name | u32 crc       a file begins; crc over the four before
//! 2 | u32 length | u32 crc   | data                 a piece of it; crc over data
//! 3 | u32 crc                                       it ends; crc over all its data
//! 4 | u32 files  | u64 bytes | u32 crc              all of it; crc over the three before
//! ```

use bytes::{Buf, BufMut, BytesMut};
use std::io::{self, Read, Write};

const FILE: u8 = 1;
const DATA: u8 = 2;
const FILE_END: u8 = 3;
const END: u8 = 4;

/// The largest accepted piece.
pub(crate) const PIECE_BYTES_MAX: usize = 1 << 20;
/// The longest name of a file, including its directories.
pub(crate) const NAME_BYTES_MAX: usize = 255;
/// Deepest nesting of directories in a name.
const NAME_PARTS_MAX: usize = 8;

/// Why a stream of files is invalid, or cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("unknown frame {0}")]
    Unknown(u8),
    #[error("unexpected frame")]
    OutOfPlace,
    #[error("invalid file name")]
    Name,
    #[error("checksum mismatch in {0}")]
    Checksum(&'static str),
    #[error("invalid chunk size {0}")]
    Piece(usize),
    #[error("a file's size differs from its announced size")]
    FileBytes,
    #[error("more than {0} files")]
    TooManyFiles(u32),
    #[error("more than {0} bytes")]
    TooManyBytes(u64),
    #[error("the received totals differ from the announced totals")]
    Totals,
    #[error("unexpected EOF")]
    Truncated,
    #[error("unexpected data after the end of the snapshot")]
    Trailing,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Accepts relative paths of plain names: without `..`, not absolute, and without characters that a
/// shell or another system would interpret differently.
pub(crate) fn is_name(name: &str) -> bool {
    let plain = |part: &str| {
        let mut bytes = part.bytes();
        let allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'-' | b'_');
        !part.is_empty() && bytes.all(allowed) && !part.bytes().all(|b| b == b'.')
    };
    name.len() <= NAME_BYTES_MAX
        && name.split('/').count() <= NAME_PARTS_MAX
        && name.split('/').all(plain)
}

fn put_crc(out: &mut BytesMut, start: usize) {
    let crc = crc32c::crc32c(&out[start..]);
    out.put_u32(crc);
}

/// Appends the start of a file. `name` must be accepted by [`is_name`].
pub(crate) fn put_file(out: &mut BytesMut, name: &str, bytes: u64) {
    let start = out.len();
    out.put_u8(FILE);
    out.put_u16(u16::try_from(name.len()).unwrap_or(u16::MAX));
    out.put_u64(bytes);
    out.put_slice(name.as_bytes());
    put_crc(out, start);
}

/// Appends a piece of a file, of 1 to [`PIECE_BYTES_MAX`] bytes.
pub(crate) fn put_data(out: &mut BytesMut, data: &[u8]) {
    out.put_u8(DATA);
    out.put_u32(u32::try_from(data.len()).unwrap_or(u32::MAX));
    out.put_u32(crc32c::crc32c(data));
    out.put_slice(data);
}

/// Appends the end of a file, with the checksum of all its data.
pub(crate) fn put_file_end(out: &mut BytesMut, crc: u32) {
    out.put_u8(FILE_END);
    out.put_u32(crc);
}

/// Appends the end of the snapshot.
pub(crate) fn put_end(out: &mut BytesMut, files: u32, bytes: u64) {
    let start = out.len();
    out.put_u8(END);
    out.put_u32(files);
    out.put_u64(bytes);
    put_crc(out, start);
}

/// Decodes a stream of files. Holds one piece at most.
#[derive(Debug)]
pub(crate) struct Decoder<R> {
    input: R,
    files_max: u32,
    bytes_max: u64,
    files: u32,
    bytes: u64,
    /// What has been read of the current frame.
    frame: Vec<u8>,
}

impl<R: Read> Decoder<R> {
    /// Accepts at most this many files and bytes; 0 bytes is no limit.
    pub(crate) fn new(input: R, files_max: u32, bytes_max: u64) -> Self {
        Self { input, files_max, bytes_max, files: 0, bytes: 0, frame: Vec::new() }
    }

    /// The name and the size of the next file, which [`Self::copy_file`] must read next. `None` once the whole
    /// snapshot is verified.
    pub(crate) fn next_file(&mut self) -> Result<Option<(String, u64)>, FrameError> {
        if self.begin_frame([FILE, END])? == END {
            return self.end().map(|()| None);
        }

        let name_bytes = usize::from(self.take(2)?.get_u16());
        if name_bytes > NAME_BYTES_MAX {
            return Err(FrameError::Name);
        }
        let bytes = self.take(8)?.get_u64();
        let name = String::from_utf8(self.take(name_bytes)?.to_vec());
        self.check_frame("a file header")?;
        let name = name.ok().filter(|name| is_name(name)).ok_or(FrameError::Name)?;

        if self.files >= self.files_max {
            return Err(FrameError::TooManyFiles(self.files_max));
        }
        let total = self.bytes.checked_add(bytes);
        let total = total.filter(|total| self.bytes_max == 0 || *total <= self.bytes_max);
        self.bytes = total.ok_or(FrameError::TooManyBytes(self.bytes_max))?;
        self.files += 1;
        Ok(Some((name, bytes)))
    }

    /// Copies a file of `bytes` to `out`. Each piece is verified before it is written.
    pub(crate) fn copy_file(&mut self, bytes: u64, out: &mut impl Write) -> Result<(), FrameError> {
        let mut bytes_left = bytes;
        let mut file_crc = 0;
        while self.begin_frame([DATA, FILE_END])? == DATA {
            let length = usize::try_from(self.take(4)?.get_u32()).unwrap_or(usize::MAX);
            if length == 0 || length > PIECE_BYTES_MAX {
                return Err(FrameError::Piece(length));
            }
            let crc = self.take(4)?.get_u32();
            let data = self.take(length)?;
            if crc32c::crc32c(data) != crc {
                return Err(FrameError::Checksum("a file chunk"));
            }

            bytes_left = bytes_left.checked_sub(length as u64).ok_or(FrameError::FileBytes)?;
            file_crc = crc32c::crc32c_append(file_crc, data);
            out.write_all(data)?;
        }

        let crc = self.take(4)?.get_u32();
        if bytes_left != 0 {
            return Err(FrameError::FileBytes);
        }
        if crc == file_crc { Ok(()) } else { Err(FrameError::Checksum("a file")) }
    }

    fn end(&mut self) -> Result<(), FrameError> {
        let totals = (self.take(4)?.get_u32(), self.take(8)?.get_u64());
        self.check_frame("the end frame")?;
        if totals != (self.files, self.bytes) {
            return Err(FrameError::Totals);
        }
        if self.input.read(&mut [0])? == 0 { Ok(()) } else { Err(FrameError::Trailing) }
    }

    /// Reads the kind of the next frame, which must be among those `allowed`.
    fn begin_frame(&mut self, allowed: [u8; 2]) -> Result<u8, FrameError> {
        self.frame.clear();
        match self.take(1)?[0] {
            kind if allowed.contains(&kind) => Ok(kind),
            FILE..=END => Err(FrameError::OutOfPlace),
            other => Err(FrameError::Unknown(other)),
        }
    }

    /// Reads a checksum, and compares it with that of the frame so far.
    fn check_frame(&mut self, what: &'static str) -> Result<(), FrameError> {
        let crc = crc32c::crc32c(&self.frame);
        if self.take(4)?.get_u32() == crc { Ok(()) } else { Err(FrameError::Checksum(what)) }
    }

    /// The next bytes of the frame. Memory is allocated as they arrive, not for the announced length.
    fn take(&mut self, length: usize) -> Result<&[u8], FrameError> {
        let start = self.frame.len();
        let read = self.input.by_ref().take(length as u64).read_to_end(&mut self.frame)?;
        if read == length { Ok(&self.frame[start..]) } else { Err(FrameError::Truncated) }
    }
}

#[cfg(test)]
mod tests;
