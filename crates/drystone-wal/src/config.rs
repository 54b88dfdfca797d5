//! Settings and their bounds.

use crate::Error;
use drystone_common::splitmix;

/// Largest payload of one record that the format allows, in bytes.
pub const RECORD_BYTES_MAX: u32 = 512 << 20;
/// Largest configuration that a snapshot mark may carry, in bytes.
pub const CONF_BYTES_MAX: usize = 1 << 20;
/// Smallest size that can be preallocated for a segment, in bytes.
pub const SEGMENT_BYTES_MIN: u32 = 512;
/// Largest size that can be preallocated for a segment, in bytes. Offsets inside a segment are 32
/// bits wide, also where one oversized batch makes a segment longer than this.
pub const SEGMENT_BYTES_MAX: u32 = 1 << 30;

/// WAL settings. Any of them may change each time the log is opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The size that is preallocated for a segment, and at which a new segment is started. A larger
    /// batch is written into one longer segment.
    pub segment_bytes: u32,
    /// How many files that the log no longer needs are kept, preallocated, for later segments. Zero
    /// disables recycling, and with it the segment that [`crate::Wal::tend`] prepares.
    pub recycle_segments_max: usize,
    /// Largest payload of one entry, in bytes; at most [`RECORD_BYTES_MAX`].
    pub record_bytes_max: u32,
    /// The maximum number of encoded bytes that may wait for a sync. A single record may exceed it.
    /// At most [`SEGMENT_BYTES_MAX`].
    pub buffer_bytes_max: usize,
    /// When a log is opened, it also returns up to this many bytes of entries before the requested
    /// index, preferring the newest.
    pub older_bytes_max: usize,
    /// Mixed into the checksums of new segments, so that clients cannot choose values that look
    /// like records. A server uses a random number, a simulation its seed.
    pub checksum_seed: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            segment_bytes: 64 << 20,
            recycle_segments_max: 2,
            record_bytes_max: RECORD_BYTES_MAX,
            buffer_bytes_max: 64 << 20,
            older_bytes_max: 0,
            checksum_seed: 0,
        }
    }
}

impl Config {
    pub(crate) fn check(&self) -> Result<(), Error> {
        let refuse = |reason| Err(Error::Config { reason });
        if !(SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&self.segment_bytes) {
            return refuse("segment_bytes must be from 512 bytes to 1 GiB");
        }
        if !(1..=RECORD_BYTES_MAX).contains(&self.record_bytes_max) {
            return refuse("record_bytes_max must be from 1 byte to 512 MiB");
        }
        if !(1..=SEGMENT_BYTES_MAX as usize).contains(&self.buffer_bytes_max) {
            return refuse("buffer_bytes_max must be from 1 byte to 1 GiB");
        }
        Ok(())
    }

    /// The seed of the checksums of one segment.
    pub(crate) fn salt(&self, segment: u64) -> u32 {
        let seed = self.checksum_seed ^ segment.wrapping_mul(splitmix::STEP);
        let [.., a, b, c, d] = splitmix::finalize(seed).to_be_bytes();
        u32::from_be_bytes([a, b, c, d])
    }
}
