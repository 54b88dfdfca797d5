//! The size and the free space of a file system.

use std::io;
use std::path::Path;

/// What a file system offers to a process without privileges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Zero if the file system does not know its size.
    pub total_bytes: u64,
    /// Without the blocks that are reserved for root.
    pub free_bytes: u64,
    /// `None` if the file system has no fixed number of inodes.
    pub free_inodes: Option<u64>,
}

impl Space {
    /// Reads the space of the file system that contains `path`.
    ///
    /// # Errors
    /// The path does not exist, or cannot be reached.
    pub fn of(path: &Path) -> io::Result<Self> {
        let disk = rustix::fs::statvfs(path)?;
        Ok(Self {
            total_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
            free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
            free_inodes: (disk.f_files > 0).then_some(disk.f_favail),
        })
    }

    /// Whether `bytes` are known not to fit.
    #[must_use]
    pub fn lacks(&self, bytes: u64) -> bool {
        self.total_bytes > 0 && self.free_bytes < bytes
    }
}
