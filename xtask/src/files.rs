//! File operations whose errors name the file.

use anyhow::Context as _;
use std::fs;
use std::path::{Path, PathBuf};

/// Makes a folder, and removes what an earlier run has left in it.
pub(crate) fn empty_folder(path: &Path) -> anyhow::Result<()> {
    if path.exists() {
        fs::remove_dir_all(path).with_context(|| format!("cannot remove {}", path.display()))?;
    }
    fs::create_dir_all(path).with_context(|| format!("cannot create {}", path.display()))
}

/// Copies a file. It never writes into `to`, which may be a hard link into cargo's cache.
pub(crate) fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    let temporary = to.with_extension("copying");
    fs::create_dir_all(to.parent().context("a file is in a folder")?)
        .and_then(|()| fs::copy(from, &temporary))
        .and_then(|_| fs::rename(&temporary, to))
        .with_context(|| format!("cannot copy {} to {}", from.display(), to.display()))
}

/// The entries of a folder, by name.
pub(crate) fn list(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut paths: Vec<PathBuf> = fs::read_dir(folder)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect())
        .with_context(|| format!("cannot read {}", folder.display()))?;
    paths.sort();
    Ok(paths)
}
