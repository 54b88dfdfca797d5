//! The end of each value, by which a watcher times and checks its events without shared state.
//!
//! It is a protobuf field that Kubernetes' envelope does not have, and that its decoder skips.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

/// Field 15, with 20 bytes.
const TAG: [u8; 2] = [15 << 3 | 2, 20];
pub(super) const BYTES: usize = 22;

static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);

/// What a value says of itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trailer {
    /// The version that its key has with it.
    pub(super) version: u64,
    sent: Duration,
}

/// Ends a text that has a key without its prefix, and then a value.
pub(super) fn append(text: &mut Vec<u8>, version: u64) {
    let sent = u64::try_from(EPOCH.elapsed().as_micros()).unwrap_or(u64::MAX);
    text.extend_from_slice(&TAG);
    text.extend_from_slice(&sent.to_le_bytes());
    text.extend_from_slice(&version.to_le_bytes());
    let checksum = crc32c::crc32c(text);
    text.extend_from_slice(&checksum.to_le_bytes());
}

impl Trailer {
    /// `None` if the value is damaged, or was not written for this key.
    pub(super) fn read(key: &[u8], value: &[u8]) -> Option<Trailer> {
        let (rest, checksum) = value.split_last_chunk()?;
        if crc32c::crc32c_append(crc32c::crc32c(key), rest) != u32::from_le_bytes(*checksum) {
            return None;
        }
        let (rest, version) = rest.split_last_chunk()?;
        let sent = Duration::from_micros(u64::from_le_bytes(*rest.last_chunk()?));
        Some(Trailer { version: u64::from_le_bytes(*version), sent })
    }

    /// The time since this process sent the value.
    pub(super) fn age(&self) -> Duration {
        EPOCH.elapsed().saturating_sub(self.sent)
    }
}
