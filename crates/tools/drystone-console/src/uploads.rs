//! Keeps the files that visitors have uploaded, from an import's plan until its confirmation.

use crate::guard::{is_secret, new_secret};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::VecDeque;

/// Of an export or an import.
pub(crate) const FILE_BYTES_MAX: usize = 16 << 20;
/// Another upload drops the oldest.
const FILES_MAX: usize = 4;

/// By their random IDs, the newest first.
#[derive(Default)]
pub(crate) struct Uploads(Mutex<VecDeque<(String, Bytes)>>);

impl Uploads {
    pub(crate) fn add(&self, file: Bytes) -> String {
        let id = new_secret();
        let mut files = self.0.lock();
        files.push_front((id.clone(), file));
        files.truncate(FILES_MAX);
        id
    }

    pub(crate) fn get(&self, id: &str) -> Option<Bytes> {
        self.0.lock().iter().find(|(known, _)| is_secret(id, known)).map(|(_, file)| file.clone())
    }
}
