//! The decoders of snapshots and renewals without a network, for fuzzing.

use crate::renewals;
use crate::snapshot::frame::{Decoder, FrameError};
use std::io::BufReader;

/// Limits on files and bytes of a snapshot.
const FILES_MAX: u32 = 16;
const BYTES_MAX: u64 = 1 << 20;

/// Reads a stream of files that arrives in pieces of `piece_bytes` (at least 1): the name and the
/// content of each. Stops at the end of the snapshot or of the stream.
///
/// # Errors
/// Why the stream is invalid.
pub fn read_snapshot(stream: &[u8], piece_bytes: usize) -> Result<Vec<(String, Vec<u8>)>, String> {
    let input = BufReader::with_capacity(piece_bytes.min(stream.len()), stream);
    let mut decoder = Decoder::new(input, FILES_MAX, BYTES_MAX);
    let mut files = Vec::new();
    let mut read = || {
        while let Some((name, bytes)) = decoder.next_file()? {
            decoder.copy_file(bytes, &mut files.push_mut((name, Vec::new())).1)?;
        }
        Ok(())
    };
    match read() {
        Ok(()) | Err(FrameError::Truncated | FrameError::Trailing) => Ok(files),
        Err(error) => Err(error.to_string()),
    }
}

/// The numbers in a body of `/drystone/leases`; `None` if it is invalid.
#[must_use]
pub fn read_renewals(body: &[u8]) -> Option<Vec<i64>> {
    renewals::decode(body)
}
