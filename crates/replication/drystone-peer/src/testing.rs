//! The decoders of snapshots and renewals without a network, for fuzzing.

use crate::renewals;
use crate::snapshot::frame::{Decoder, Event};
use bytes::BytesMut;

/// Limits on files and bytes of a snapshot.
const FILES_MAX: u32 = 16;
const BYTES_MAX: u64 = 1 << 20;

/// Reads a stream of files that arrives in pieces of `piece_bytes` (at least 1): the name and the
/// content of each. Stops at the end of the snapshot or of the stream.
///
/// # Errors
/// Why the stream is invalid.
pub fn read_snapshot(stream: &[u8], piece_bytes: usize) -> Result<Vec<(String, Vec<u8>)>, String> {
    let mut decoder = Decoder::new(FILES_MAX, BYTES_MAX);
    let mut buf = BytesMut::new();
    let mut files = Vec::new();
    for piece in stream.chunks(piece_bytes) {
        buf.extend_from_slice(piece);
        while let Some(event) = decoder.next(&mut buf).map_err(|error| error.to_string())? {
            match event {
                Event::File(name) => files.push((name, Vec::new())),
                Event::Data(data) => {
                    if let Some((_, content)) = files.last_mut() {
                        content.extend_from_slice(&data);
                    }
                }
                Event::FileEnd => {}
                Event::End => return Ok(files),
            }
        }
    }
    Ok(files)
}

/// The numbers in a body of `/drystone/leases`; `None` if it is invalid.
#[must_use]
pub fn read_renewals(body: &[u8]) -> Option<Vec<i64>> {
    renewals::decode(body)
}
