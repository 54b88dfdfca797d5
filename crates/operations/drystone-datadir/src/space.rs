//! Free and used space on disks, and whether a new data directory can be written.

use crate::layout::{Layout, any_pinned};
use crate::log::SEGMENT_BYTES;
use anyhow::{Context, ensure};
use drystone_common::disk::Space;
use drystone_wal::{Disk as _, FsDisk};
use rustix::fs::{Access, AtFlags, CWD};
use rustix::io::Errno;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// What must stay free on each disk, so that the member can run: two segments of the log, or a few
/// files of the store.
const RESERVE_BYTES: u64 = 2 * SEGMENT_BYTES as u64;
/// The store can create this many files before it merges some.
const RESERVE_INODES: u64 = 256;

/// The directory in which `dir` is, or will be created.
#[must_use]
pub fn existing(dir: &Path) -> &Path {
    // A relative path may have no ancestor that exists: the last one is empty.
    dir.ancestors().find(|dir| dir.exists()).unwrap_or(Path::new("."))
}

/// The bytes that are free for a directory, which need not exist.
///
/// # Errors
/// Those of the disk.
pub fn free_bytes(dir: &Path) -> anyhow::Result<u64> {
    let dir = existing(dir);
    let space = Space::of(dir)
        .with_context(|| format!("cannot determine the free disk space for {}", dir.display()))?;
    Ok(space.free_bytes)
}

/// The size of the file system of `dir`, or 0 if that is unknown.
#[must_use]
pub fn disk_bytes(dir: &Path) -> u64 {
    Space::of(existing(dir)).map_or(0, |space| space.total_bytes)
}

/// Whether the file system of `dir` has nearly run out of inodes.
#[must_use]
pub fn lacks_inodes(dir: &Path) -> bool {
    let space = Space::of(existing(dir));
    space.is_ok_and(|space| space.free_inodes.is_some_and(|free| free < RESERVE_INODES))
}

/// The text of an error that ends the process. If a directory in use has run out of inodes, it says so,
/// because the system reports that as a full disk.
#[must_use]
pub fn with_inode_advice(mut error: String, data_dir: Option<&Path>) -> String {
    // Whatever the error says, because RocksDB reports some failures without their cause.
    if data_dir.is_some_and(lacks_inodes) || any_pinned(lacks_inodes) {
        error.push_str(
            "; the file system has run out of inodes (see `df -i`). Delete files that are not \
             needed, or use a file system with more inodes",
        );
    }
    error
}

/// The bytes of all files below a directory; 0 for what cannot be read.
#[must_use]
pub fn bytes_below(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let sizes = entries.filter_map(|entry| {
        let found = entry.metadata().ok()?;
        Some(if found.is_dir() { bytes_below(&entry.path()) } else { found.len() })
    });
    sizes.sum()
}

/// Checks that this user can write a store and a log of these sizes into the new directories of `layout`,
/// and that a reserve stays free on each disk. Changes nothing. What an interrupted attempt wrote there is
/// kept or freed, so it counts as free.
///
/// # Errors
/// What is missing, and where.
pub fn check_room(layout: &Layout, store_bytes: u64, log_bytes: u64) -> anyhow::Result<()> {
    let data_dir = layout.data_dir();
    let log_dir = layout.wal();
    check_writable(data_dir)?;
    check_writable(log_dir)?;
    let written = bytes_below(&layout.stores()) + bytes_below(&layout.snapshots());
    let store_bytes = store_bytes.saturating_sub(written);
    // The log's directory may be the data directory, so only its own files count.
    let segments = FsDisk.list(log_dir).unwrap_or_default();
    let sizes = segments.iter().filter_map(|name| log_dir.join(name).metadata().ok());
    let log_bytes = log_bytes.saturating_sub(sizes.map(|file| file.len()).sum());
    if disk_of(data_dir)? == disk_of(log_dir)? {
        return check_disk(data_dir, store_bytes, log_bytes);
    }
    check_disk(data_dir, store_bytes, 0)?;
    check_disk(log_dir, 0, log_bytes)
}

fn check_disk(dir: &Path, store_bytes: u64, log_bytes: u64) -> anyhow::Result<()> {
    let needed = store_bytes.saturating_add(log_bytes).saturating_add(RESERVE_BYTES);
    let free = free_bytes(dir)?;
    ensure!(
        needed <= free,
        "not enough disk space: {needed} bytes are needed, but only {free} bytes are free \
         for {} ({store_bytes} for the database, {log_bytes} for the WAL and \
         {RESERVE_BYTES} in reserve). Free some space, or enlarge the disk",
        dir.display()
    );
    Ok(())
}

fn disk_of(dir: &Path) -> anyhow::Result<u64> {
    let dir = existing(dir);
    Ok(dir.metadata().with_context(|| format!("cannot read {}", dir.display()))?.dev())
}

/// Checks that this user can create, rename and sync files in a directory, or can create it.
pub(crate) fn check_writable(dir: &Path) -> anyhow::Result<()> {
    let dir = existing(dir);
    let all = Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK;
    match rustix::fs::accessat(CWD, dir, all, AtFlags::EACCESS) {
        Err(error @ (Errno::ACCESS | Errno::ROFS)) => Err(error).with_context(|| {
            format!(
                "cannot write to {}; check its owner and permissions, and that it is not \
                 mounted read-only",
                dir.display()
            )
        }),
        // Some sandboxes forbid the call itself.
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_store_the_log_and_the_reserve_add_up_on_one_disk() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::new(&folder.path().join("data"), Some(&folder.path().join("log")));
        check_room(&layout, 1, 1).unwrap();
        let error = check_room(&layout, 1 << 60, 5).unwrap_err().to_string();
        let needed = (1 << 60) + 5 + RESERVE_BYTES;
        assert!(error.contains(&format!("space: {needed} bytes are needed")), "{error}");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
