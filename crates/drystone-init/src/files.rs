//! Reads and writes the small files of the directory.

use anyhow::Context as _;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;

pub(crate) fn create_dir(dir: &Path) -> anyhow::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
        .with_context(|| format!("cannot create {}", dir.display()))
}

pub(crate) fn read(path: &Path) -> anyhow::Result<String> {
    let read = || anyhow::Ok(drystone_types::text::decode(&fs::read(path)?)?);
    read().with_context(|| format!("cannot read {}", path.display()))
}

/// Replaces a file atomically and durably. Only certificates are readable for other users.
pub(crate) fn write(dir: &Path, name: &str, text: &str) -> anyhow::Result<()> {
    let path = dir.join(name);
    let write = || -> io::Result<()> {
        let mut file = tempfile::NamedTempFile::new_in(dir)?;
        file.write_all(text.as_bytes())?;
        if path.extension().is_some_and(|extension| extension == "crt") {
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
