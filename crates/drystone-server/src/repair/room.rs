//! The disk space for a repair, which keeps the old log and the old store beside the new ones.

use crate::member::snapshots::{NEW_LOG_BYTES, room_beside_new_log};
use drystone_datadir::Layout;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// The space that would be left for a new store, once a repair has removed the files of the one before it
/// and has made its log. It is 0 if the log does not fit.
pub(super) fn room_bytes(layout: &Layout) -> anyhow::Result<u64> {
    room_beside_new_log(layout, layout.damaged().map(|folder| allocated_bytes(&folder)))
}

/// What removing a folder frees. What cannot be read counts as nothing.
fn allocated_bytes(folder: &Path) -> u64 {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => allocated_bytes(&entry.path()),
        // Another name, as of a copy made with `cp -l`, would keep the blocks.
        Ok(metadata) if metadata.nlink() == 1 => metadata.blocks() * 512,
        _ => 0,
    });
    sizes.sum()
}

pub(super) fn explain(needed_bytes: u64, layout: &Layout) -> String {
    let found = match room_bytes(layout) {
        Ok(room_bytes) => {
            format!("only {room_bytes} bytes are available after reserving space for the WAL")
        }
        Err(error) => format!("the free space cannot be determined ({error:#})"),
    };
    format!(
        "in addition to the old files, a repair needs {needed_bytes} bytes in {} for a new store \
         and {NEW_LOG_BYTES} bytes in {} for a new WAL, but {found}. Enlarge the disk, or \
         replace the member",
        layout.member().display(),
        layout.wal().display()
    )
}
