//! Free and used space on disks.

use anyhow::{Context, bail};
use std::fs;
use std::path::Path;

/// The directory in which `dir` is, or will be created.
pub(crate) fn existing(dir: &Path) -> &Path {
    // A relative path may have no ancestor that exists: the last one is empty.
    dir.ancestors().find(|dir| dir.exists()).unwrap_or(Path::new("."))
}

/// The bytes that are free for a directory, which need not exist.
pub(crate) fn free_bytes(dir: &Path) -> anyhow::Result<u64> {
    let dir = existing(dir);
    let disk = rustix::fs::statvfs(dir)
        .with_context(|| format!("cannot read the free space of {}", dir.display()))?;
    Ok(disk.f_bavail * disk.f_frsize)
}

/// Fails before anything is written if the disk is too small.
pub(crate) fn check_space(data_dir: &Path, needed: u64) -> anyhow::Result<()> {
    let free = free_bytes(data_dir)?;
    if free < needed {
        bail!(
            "{needed} bytes are needed, but only {free} bytes are free for {}",
            data_dir.display()
        );
    }
    Ok(())
}

/// The bytes of all files below a directory; 0 for what cannot be read.
pub(crate) fn bytes_below(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let sizes = entries.filter_map(|entry| {
        let found = entry.metadata().ok()?;
        Some(if found.is_dir() { bytes_below(&entry.path()) } else { found.len() })
    });
    sizes.sum()
}
