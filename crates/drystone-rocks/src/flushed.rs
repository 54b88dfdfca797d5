//! A file with an entry that the store is known to have flushed.
//!
//! A manifest that has lost its end looks like one whose last write a crash has interrupted. This file
//! tells them apart. It is written after the manifest was synced, so it is never ahead of a whole
//! manifest. It needs no sync itself: if it is old, torn or missing, it only proves less.

use crate::error::from_file;
use drystone_backend::BackendError;
use drystone_types::LogIndex;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

pub(crate) const NAME: &str = "FLUSHED";

/// The entry in the file; `None` if the file is missing or torn.
pub(crate) fn read(dir: &Path) -> Result<Option<LogIndex>, BackendError> {
    let path = dir.join(NAME);
    let bytes = match fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(from_file(&path, &error)),
    };
    let index = bytes.first_chunk().map(|first| LogIndex(u64::from_le_bytes(*first)));
    Ok(index.filter(|index| encode(*index) == bytes))
}

/// The index, and its complement as a check.
fn encode(index: LogIndex) -> Vec<u8> {
    [index.0.to_le_bytes(), (!index.0).to_le_bytes()].concat()
}

/// The open file.
pub(crate) struct FlushedFile(File);

impl FlushedFile {
    pub(crate) fn open(dir: &Path) -> Result<Self, BackendError> {
        let path = dir.join(NAME);
        let file = File::options().write(true).create(true).truncate(false).open(&path);
        file.map(Self).map_err(|error| from_file(&path, &error))
    }

    /// Notes that `index` is durable. A failure leaves an older value, which is still true.
    pub(crate) fn write(&self, index: LogIndex) {
        let _ = self.0.write_all_at(&encode(index), 0);
    }
}
