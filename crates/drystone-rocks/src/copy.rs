//! A checkpoint on a file system without hard links.
//!
//! The manifest is copied first, while the store deletes no files. Data files are complete before a manifest
//! names them, so the directory then has all that the copy needs. A half-written last record of the manifest
//! is ignored, as after a crash.

use crate::error::FREE_BYTES_MIN;
use crate::files::file_names;
use drystone_common::disk::Space;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

/// Whether a checkpoint has failed at a hard link. The text is that of RocksDB's `env/fs_posix.cc`.
pub(crate) fn is_link_error(error: &rocksdb::Error) -> bool {
    error.as_ref().contains("while link file to")
}

/// Copies the flushed state of the store in `from` into the new directory `to`, and syncs it. The store must
/// not delete files meanwhile. The copy may have data files that its manifest does not name.
pub(crate) fn copy_store(from: &Path, to: &Path) -> io::Result<()> {
    // RocksDB uses the same suffix, so a start removes what a crash has left.
    let mut unfinished = to.as_os_str().to_owned();
    unfinished.push(".tmp");
    let unfinished = Path::new(&unfinished);

    // Where directory entries have no type, RocksDB fails to remove its own attempt.
    let _ = fs::remove_dir_all(unfinished);
    fs::create_dir(unfinished)?;
    copy_files(from, unfinished).and_then(|()| fs::rename(unfinished, to)).inspect_err(|_| {
        let _ = fs::remove_dir_all(unfinished);
    })
}

fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    let copy = |name: &str| {
        require_room(to, from.join(name).metadata()?.len())?;
        fs::copy(from.join(name), to.join(name))?;
        File::open(to.join(name))?.sync_all()
    };
    copy("CURRENT")?;
    copy(fs::read_to_string(to.join("CURRENT"))?.trim_end())?;

    let is_needed = |name: &&String| {
        name.ends_with(".sst") || name.starts_with("OPTIONS-") && !name.contains('.')
    };
    for name in file_names(from)?.iter().filter(is_needed) {
        match copy(name) {
            // A deletion may have been under way. Opening the copy shows whether it is complete.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            copied => copied?,
        }
    }
    File::open(to)?.sync_all()
}

/// A full disk would stop the member.
fn require_room(dir: &Path, bytes: u64) -> io::Result<()> {
    if Space::of(dir)?.lacks(bytes.saturating_add(2 * FREE_BYTES_MIN)) {
        let reason = "the file system does not support hard links, and has too little free space \
                      for a copy of the store; free some space, or enlarge the disk";
        return Err(io::Error::new(ErrorKind::StorageFull, reason));
    }
    Ok(())
}
