//! The log's file system for a running member.

use crate::layout::leads_to;
use drystone_wal::{DirLock, Disk, DiskFile, FsDisk};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// Real files, which are only touched while their directory still has the lock file that was locked.
///
/// A `--wal-dir` is often a mount point, so operators replace its files and not the directory.
/// Pinning the directory does not cover that.
#[derive(Debug, Default)]
pub(crate) struct LockedDisk {
    lock: OnceLock<(PathBuf, File)>,
}

impl LockedDisk {
    fn checked(&self) -> io::Result<FsDisk> {
        match self.lock.get() {
            Some((path, file)) if !leads_to(path, file)? => Err(io::Error::other(
                "the WAL files were moved or deleted while the member was running",
            )),
            _ => Ok(FsDisk),
        }
    }
}

impl Disk for LockedDisk {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.checked()?.create_dir_all(dir)
    }

    fn lock(&self, dir: &Path) -> io::Result<Box<dyn DirLock>> {
        let lock = self.checked()?.lock(dir)?;
        let path = dir.join(FsDisk::LOCK_NAME);
        let file = File::open(&path)?;
        self.lock.get_or_init(|| (path, file));
        Ok(lock)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.checked()?.list(dir)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.checked()?.create(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.checked()?.open(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.checked()?.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.checked()?.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        FsDisk.sync_dir(dir)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn the_files_of_a_log_that_replaced_the_locked_one_are_not_touched() {
        let dir = tempfile::tempdir().unwrap();
        let [lock, segment, new] = ["LOCK", "segment", "new"].map(|name| dir.path().join(name));
        let disk = LockedDisk::default();
        let _lock = disk.lock(dir.path()).unwrap();
        disk.create(&segment).unwrap();

        fs::remove_file(&lock).and_then(|()| fs::write(&lock, "")).unwrap();

        disk.open(&segment).unwrap_err();
        disk.create(&new).unwrap_err();
        disk.rename(&segment, &new).unwrap_err();
        disk.remove(&segment).unwrap_err();
        assert_eq!(FsDisk.list(dir.path()).unwrap(), ["LOCK", "segment"]);
    }
}
