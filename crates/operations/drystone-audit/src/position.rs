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
/// A file that 0.3.0 wrote has only this part.
const POSITION_BYTES: usize = 48;
/// With the fields of [`FileEnd`], and the CRC-32C of everything before it.
const BYTES: usize = POSITION_BYTES + 32;

/// What the file has.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Saved {
    pub(crate) id: TrailId,
    pub(crate) position: Position,
    /// When the trail last got a gap, so that a restart does not end the alert. 0 if it has none.
    pub(crate) gap_ms: u64,
    pub(crate) end: FileEnd,
}

/// How the member left the trail's file, so that the next start can detect a truncation.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FileEnd {
    pub(crate) inode: u64,
    pub(crate) bytes: u64,
    /// The last entry whose lines the file has in full.
    pub(crate) index: LogIndex,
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
        self.0.read_at(&mut bytes, 0).ok()?;

        let number = |at: usize| u64::from_le_bytes(bytes.as_chunks().0[at]);
        let id = TrailId { cluster: ClusterId(number(0)), trail: u32::try_from(number(1)).ok()? };
        let position =
            Position { index: LogIndex(number(2)), parts: 0, revision: number(3).cast_signed() };
        let end = FileEnd { inode: number(6), bytes: number(7), index: LogIndex(number(8)) };
        let saved = Saved { id, position, gap_ms: number(4), end };

        let expected = encode(saved);
        if expected == bytes {
            return Some(saved);
        }
        let has_position = expected[..POSITION_BYTES] == bytes[..POSITION_BYTES];
        has_position.then_some(Saved { end: FileEnd::default(), ..saved })
    }

    pub(crate) fn write(&self, saved: Saved) -> io::Result<()> {
        self.0.write_all_at(&encode(saved), 0)
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}

fn encode(Saved { id, position, gap_ms, end }: Saved) -> Vec<u8> {
    let numbers = [
        id.cluster.0,
        id.trail.into(),
        position.index.0,
        position.revision.cast_unsigned(),
        gap_ms,
    ];
    let mut bytes = numbers.map(u64::to_le_bytes).concat();
    bytes.extend(u64::from(crc32c::crc32c(&bytes)).to_le_bytes());

    bytes.extend([end.inode, end.bytes, end.index.0].map(u64::to_le_bytes).concat());
    bytes.extend(u64::from(crc32c::crc32c(&bytes)).to_le_bytes());
    bytes
}
