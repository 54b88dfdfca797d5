//! Reads and writes the small files of the directory.

use anyhow::Context as _;
use std::fs::{self, DirBuilder, File, Permissions, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

pub(crate) fn create_dir(dir: &Path) -> anyhow::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
        .with_context(|| format!("cannot create {}", dir.display()))
}

pub(crate) fn read_bytes(path: &Path) -> anyhow::Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

pub(crate) fn read(path: &Path) -> anyhow::Result<String> {
    drystone_common::text::decode(&read_bytes(path)?)
        .with_context(|| format!("cannot read {}", path.display()))
}

pub(crate) fn write(dir: &Path, name: &str, text: &str) -> anyhow::Result<()> {
    write_bytes(dir, name, text.as_bytes())
}

/// Replaces a file atomically and durably. Only certificates and revocation lists are readable for other users.
pub(crate) fn write_bytes(dir: &Path, name: &str, bytes: &[u8]) -> anyhow::Result<()> {
    let path = dir.join(name);
    let write = || -> io::Result<()> {
        let mut file = tempfile::NamedTempFile::new_in(dir)?;
        file.write_all(bytes)?;
        if path.extension().is_some_and(|extension| extension == "crt" || extension == "crl") {
            file.as_file().set_permissions(Permissions::from_mode(0o644))?;
        }
        file.as_file().sync_all()?;
        file.persist(&path)?;
        File::open(dir)?.sync_all()
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

/// Leaves a file alone that the operator may have edited.
pub(crate) fn write_if_missing(dir: &Path, name: &str, text: &str) -> anyhow::Result<()> {
    if dir.join(name).exists() { Ok(()) } else { write(dir, name, text) }
}

/// A file that is already gone is no error.
pub(crate) fn remove(dir: &Path, name: &str) -> anyhow::Result<()> {
    let path = dir.join(name);
    match fs::remove_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed
            .and_then(|()| File::open(dir)?.sync_all())
            .with_context(|| format!("cannot remove {}", path.display())),
    }
}

/// The sorted contents of a directory. Anything else has none.
pub(crate) fn list(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut paths = Vec::from_iter(entries.map(|entry| entry.path()));
    paths.sort();
    paths
}

/// Waits for other runs, because each run rewrites the record and the lists as a whole.
pub(crate) fn lock(dir: &Path) -> anyhow::Result<File> {
    let path = dir.join("lock");
    let lock = || -> io::Result<File> {
        let file = File::options().create(true).append(true).open(&path)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                eprintln!("Waiting for another `drystone init` to release {}.", path.display());
                file.lock()?;
            }
            Err(TryLockError::Error(error)) => return Err(error),
        }
        Ok(file)
    };
    lock().with_context(|| format!("cannot lock {}", path.display()))
}
