//! The file in the data directory that says how far the trail is complete.
//!
//! The trail's last line does not say that: most entries of an idle cluster get no line, and a log shipper
//! may have moved the file away. The position is written only after the lines before it are synced.

use crate::line::TrailId;
use crate::trail::Position;
use drystone_types::{ClusterId, LogIndex};
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

/// Cluster, trail, index, revision, time of the last gap, and the CRC-32C of these, as little-endian `u64`.
const BYTES: usize = 48;

/// What the file has.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Saved {
    pub(crate) id: TrailId,
    pub(crate) position: Position,
    /// When the trail last got a gap, so that a restart does not end the alert. 0 if it has none.
    pub(crate) gap_ms: u64,
}

#[derive(Debug)]
pub(crate) struct PositionFile(File);

impl PositionFile {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let mut options = File::options();
        let file = options.read(true).write(true).create(true).mode(0o600).open(path)?;
        crate::files::sync_folder_of(path)?;
        Ok(Self(file))
    }

    /// `None` if the file is new or damaged.
    pub(crate) fn read(&self) -> Option<Saved> {
        let mut bytes = [0; BYTES];
        self.0.read_exact_at(&mut bytes, 0).ok()?;
        let number = |at: usize| u64::from_le_bytes(bytes.as_chunks().0[at]);
        let id = TrailId { cluster: ClusterId(number(0)), trail: u32::try_from(number(1)).ok()? };
        let position =
            Position { index: LogIndex(number(2)), parts: 0, revision: number(3).cast_signed() };
        let saved = Saved { id, position, gap_ms: number(4) };
        (encode(saved) == bytes).then_some(saved)
    }

    pub(crate) fn write(&self, saved: Saved) -> io::Result<()> {
        self.0.write_all_at(&encode(saved), 0)
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}

fn encode(Saved { id, position, gap_ms }: Saved) -> Vec<u8> {
    let numbers = [
        id.cluster.0,
        id.trail.into(),
        position.index.0,
        position.revision.cast_unsigned(),
        gap_ms,
    ];
    let mut bytes = numbers.map(u64::to_le_bytes).concat();
    bytes.extend(u64::from(crc32c::crc32c(&bytes)).to_le_bytes());
    bytes
}
