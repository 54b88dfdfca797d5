//! The file of a snapshot while it is incomplete: `<name>.part`.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use drystone_api::etcdserverpb as pb;
use drystone_common::disk::Space;
use drystone_go::rotation::folder_of;

use crate::exit::{Exit, Failure};
use crate::go;

/// Only the owner may read the keys.
const MODE: u32 = 0o600;

/// The checksum after the database, in bytes.
const CHECKSUM_BYTES: usize = 32;

/// Bytes after which writing to the disk is started.
const WRITEBACK_BYTES: u64 = 256 << 10;

/// How far back pages that were written meanwhile are dropped from the page cache.
const UNCACHE_BYTES: u64 = 32 << 20;

/// How often the file is created anew after other saves have taken its name meanwhile.
const ATTEMPTS_MAX: usize = 8;

/// Is locked against other saves to the same name. Removes itself when dropped, unless it was [finished](PartFile::finish).
#[derive(Debug)]
pub(super) struct PartFile {
    /// The name of the complete file.
    target: PathBuf,
    path: PathBuf,
    file: File,
    bytes: u64,
}

impl PartFile {
    pub(super) fn create(target: &Path) -> Result<PartFile, Failure> {
        check_target(target)?;
        let mut name = OsString::from(target);
        name.push(".part");
        let path = PathBuf::from(name);
        let shown = path.display();
        let file = match create_locked(&path) {
            Ok(file) => file,
            Err(TryLockError::WouldBlock) => {
                return Err(failed(format!(
                    "another snapshot save is writing {shown}; wait for it to finish, or choose \
                     a different file name"
                )));
            }
            Err(TryLockError::Error(error)) => {
                let reason = go::io_error(&error);
                return Err(failed(format!("could not open {shown} (open {shown}: {reason})")));
            }
        };
        Ok(PartFile { target: target.to_owned(), path, file, bytes: 0 })
    }

    /// How many bytes were written.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Fails if the rest of the snapshot does not fit on the disk. `first` is its first piece, which
    /// does not always tell the size.
    pub(super) fn check_space(&self, first: &pb::SnapshotResponse) -> Result<(), Failure> {
        if first.remaining_bytes == 0 {
            return Ok(());
        }
        let around = (first.blob.len() + CHECKSUM_BYTES) as u64;
        let needed = first.remaining_bytes.saturating_add(around);
        match Space::of(&self.path) {
            Ok(space) if space.lacks(needed) => Err(failed(format!(
                "not enough space for {}: the snapshot needs {needed} bytes, which is {} more than \
                 the free disk space",
                self.target.display(),
                needed - space.free_bytes
            ))),
            _ => Ok(()),
        }
    }

    pub(super) fn write(&mut self, piece: &[u8]) -> Result<(), Failure> {
        self.file.write_all(piece).map_err(step("write", &self.path))?;
        let before = self.bytes;
        self.bytes += piece.len() as u64;
        if before / WRITEBACK_BYTES != self.bytes / WRITEBACK_BYTES {
            self.start_writeback();
        }
        Ok(())
    }

    /// Makes the kernel write the newest bytes now. Otherwise it writes gigabytes at once, and a server
    /// on the same disk waits for them when it syncs its log.
    fn start_writeback(&self) {
        let end = self.bytes / WRITEBACK_BYTES * WRITEBACK_BYTES;
        let start = end.saturating_sub(UNCACHE_BYTES);
        // Only advice: `finish` syncs.
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fadvise(
            &self.file,
            start,
            std::num::NonZeroU64::new(end - start),
            rustix::fs::Advice::DontNeed,
        );
    }

    /// Syncs the content and gives the file its name; both survive a power failure afterwards.
    pub(super) fn finish(self) -> Result<(), Failure> {
        self.file.sync_all().map_err(step("sync", &self.path))?;
        // Without locks, another save may have put its incomplete file there.
        if !self.is_in_place() {
            return Err(failed(format!(
                "{} was removed or replaced while the snapshot was being saved",
                self.path.display()
            )));
        }
        let renamed = fs::rename(&self.path, &self.target);
        renamed.map_err(step(&format!("rename {} to", self.path.display()), &self.target))?;
        let synced = File::open(folder_of(&self.target)).and_then(|it| it.sync_all());
        let synced = synced.or_else(|error| match error.kind() {
            // The folder may not be read, or its file system does not sync folders. Those with a
            // journal also write the new name when the file is synced.
            ErrorKind::PermissionDenied | ErrorKind::InvalidInput | ErrorKind::Unsupported => {
                self.file.sync_all()
            }
            _ => Err(error),
        });
        synced.map_err(step("sync the directory of", &self.target))
    }

    fn is_in_place(&self) -> bool {
        has_name(&self.file, &self.path).unwrap_or(false)
    }
}

/// The rename would put a file in the place of a pipe or a device, whose reader gets nothing.
fn check_target(target: &Path) -> Result<(), Failure> {
    // `/dev/stdout` is such a link, and leads to a regular file if the output is redirected.
    let is_descriptor = fs::read_link(target)
        .is_ok_and(|to| ["/proc", "/dev/fd", "fd"].iter().any(|folder| to.starts_with(folder)));
    if is_descriptor || fs::metadata(target).is_ok_and(|found| !found.is_file()) {
        return Err(failed(format!(
            "{} is not a regular file; save the snapshot to a file, and copy it from there",
            target.display()
        )));
    }
    Ok(())
}

/// A new file, which has its mode from the start: some file systems refuse to change it. Only who
/// holds the lock of the file at `path` removes or renames it.
fn create_locked(path: &Path) -> Result<File, TryLockError> {
    for _ in 0..ATTEMPTS_MAX {
        match OpenOptions::new().write(true).create_new(true).mode(MODE).open(path) {
            Ok(file) if lock(&file, path)? => return Ok(file),
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::AlreadyExists => match remove_stale(path) {
                Err(TryLockError::Error(error)) if error.kind() == ErrorKind::NotFound => {}
                removed => removed?,
            },
            Err(error) => return Err(TryLockError::Error(error)),
        }
    }
    Err(TryLockError::WouldBlock)
}

/// Removes what a killed save has left.
fn remove_stale(path: &Path) -> Result<(), TryLockError> {
    if !fs::symlink_metadata(path).map_err(TryLockError::Error)?.is_file() {
        return fs::remove_file(path).map_err(TryLockError::Error);
    }
    // NFS locks only files that are open for writing.
    let file = OpenOptions::new().write(true).open(path).map_err(TryLockError::Error)?;
    if lock(&file, path)? {
        fs::remove_file(path).map_err(TryLockError::Error)?;
    }
    Ok(())
}

/// Locks the file, and returns whether it still has this name.
fn lock(file: &File, path: &Path) -> Result<bool, TryLockError> {
    // Other errors come from file systems without locks, which must still take a snapshot.
    if let Err(TryLockError::WouldBlock) = file.try_lock() {
        return Err(TryLockError::WouldBlock);
    }
    has_name(file, path).map_err(TryLockError::Error)
}

fn has_name(file: &File, path: &Path) -> io::Result<bool> {
    let own = file.metadata()?;
    Ok(fs::symlink_metadata(path).is_ok_and(|it| (it.dev(), it.ino()) == (own.dev(), own.ino())))
}

/// The error of a step, with the step and the file.
fn step<'a>(what: &'a str, path: &'a Path) -> impl FnOnce(io::Error) -> Failure + 'a {
    move |error| failed(format!("could not {what} {}: {}", path.display(), go::io_error(&error)))
}

impl Drop for PartFile {
    fn drop(&mut self) {
        if self.is_in_place() {
            // The error that ends the command is the one to report.
            let _ = fs::remove_file(&self.path);
        }
    }
}

fn failed(message: String) -> Failure {
    Failure::new(Exit::INTERRUPTED, message)
}
