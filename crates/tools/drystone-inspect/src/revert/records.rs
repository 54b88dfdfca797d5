//! The directories with the records of reverts.
//!
//! A record is removed when a revert begins more than 30 days after its last write. Only files whose names are
//! those of records are touched.

use super::record::{Header, RecordReader, RecordWriter};
use crate::error::{Error, Result};
use crate::identity::Identity;
use crate::time::now_ms;
use std::cmp::Reverse;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

const EXTENSION: &str = "revert";
pub(super) const ID_DIGITS: usize = 12;
const KEPT_FOR: Duration = Duration::from_secs(30 * 24 * 3_600);

/// Where records are. A new one goes into the first directory that can be written.
#[derive(Clone, Debug, Default)]
pub struct Records {
    dirs: Vec<PathBuf>,
}

/// A revert that has a record.
#[derive(Clone, Debug)]
pub struct Recorded {
    /// Who has reverted what.
    pub header: Header,
    /// The keys that it has reverted, also if the response was lost.
    pub keys: u64,
    /// Whether the outcome of its last transaction is unknown. `keys` does not count that one.
    pub may_have_more: bool,
}

fn is_id(text: &str) -> bool {
    text.len() == ID_DIGITS && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn path_in(dir: &Path, id: &str) -> PathBuf {
    dir.join(id).with_extension(EXTENSION)
}

/// The records in a directory, with the times of their last writes.
fn files_in(dir: &Path) -> impl Iterator<Item = (SystemTime, PathBuf)> {
    fs::read_dir(dir).into_iter().flatten().flatten().filter_map(|entry| {
        let path = entry.path();
        let is_record = path.extension()? == EXTENSION && is_id(path.file_stem()?.to_str()?);
        let metadata = entry.metadata().ok().filter(|it| is_record && it.is_file())?;
        Some((metadata.modified().ok()?, path))
    })
}

impl Records {
    /// The newest records that are listed.
    pub const LISTED_MAX: usize = 200;

    /// None of the directories has to exist.
    #[must_use]
    pub fn new(dirs: Vec<PathBuf>) -> Self {
        Self { dirs }
    }

    pub(super) fn find(&self, id: &str) -> Option<PathBuf> {
        if !is_id(id) {
            return None;
        }
        self.dirs.iter().map(|dir| path_in(dir, id)).find(|path| path.is_file())
    }

    pub(super) fn read(&self, id: &str) -> Result<RecordReader> {
        let Some(path) = self.find(id) else {
            let dirs =
                Vec::from_iter(self.dirs.iter().map(|dir| dir.display().to_string())).join(" or ");
            return Err(Error::Invalid(format!(
                "revert record {id:?} not found in {dirs}. Records are stored on the machine \
                 that ran the revert. Run this command there, or copy the record file and set \
                 --record-dir"
            )));
        };
        RecordReader::open(&path).map_err(|error| unreadable(id, &error))
    }

    /// The newest reverts of a cluster since it was founded or restored, the newest first.
    #[must_use]
    pub fn list(&self, cluster: Identity) -> Vec<Recorded> {
        let summarize = |mut reader: RecordReader| {
            let (keys, may_have_more) = reader.count().ok()?;
            Some(Recorded { header: reader.header, keys, may_have_more })
        };
        let own = self.written_since(0).filter(|it| it.header.cluster().may_be(cluster));
        own.filter_map(summarize).take(Self::LISTED_MAX).collect()
    }

    /// The readable records whose last write is not before a time, the newest first.
    pub(super) fn written_since(&self, time_ms: u64) -> impl Iterator<Item = RecordReader> {
        let since = SystemTime::UNIX_EPOCH + Duration::from_millis(time_ms);
        let files = self.dirs.iter().flat_map(|dir| files_in(dir));
        let mut files = Vec::from_iter(files.filter(|(modified, _)| *modified >= since));
        files.sort_by_key(|(modified, _)| Reverse(*modified));
        files.into_iter().filter_map(|(_, path)| RecordReader::open(&path).ok())
    }

    /// When the reverts of a cluster began that have written within `span`. This reads only their headers.
    #[must_use]
    pub fn times_ms(&self, cluster_id: u64, span: Duration) -> Vec<u64> {
        let files = self.dirs.iter().flat_map(|dir| files_in(dir));
        let recent = files.filter(|(modified, _)| !modified.elapsed().is_ok_and(|age| age > span));
        let headers = recent.filter_map(|(_, path)| Some(RecordReader::open(&path).ok()?.header));
        headers
            .filter(|it| it.cluster_id == cluster_id)
            .map(|it| it.time_ms)
            .take(Self::LISTED_MAX)
            .collect()
    }

    /// Opens the record for the header of a plan. It is removed again if nothing is written.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the same revert is running, and [`Error::Unreadable`] if no directory can be written.
    pub fn begin(&self, planned: &Header, user: &str) -> Result<RecordWriter> {
        let header = Header { user: user.to_owned(), time_ms: now_ms(), ..planned.clone() };
        let paths = match self.find(&header.id) {
            Some(begun) => vec![begun],
            None => self.dirs.iter().map(|dir| path_in(dir, &header.id)).collect(),
        };
        let mut failures = Vec::new();
        for path in paths {
            let dir = path.parent().unwrap_or(&path);
            let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
            match created.and_then(|()| RecordWriter::open(&path, &header)) {
                Ok(Some(writer)) => {
                    remove_old(dir, &path);
                    return Ok(writer);
                }
                Ok(None) => {
                    return Err(Error::Invalid(
                        "the same revert is already running in another process".into(),
                    ));
                }
                Err(error) => failures.push(format!("{}: {error}", dir.display())),
            }
        }
        Err(Error::Unreadable(format!(
            "cannot record the revert, so nothing was changed ({}). Set --record-dir to a writable \
             directory",
            failures.join("; ")
        )))
    }
}

fn remove_old(dir: &Path, kept: &Path) {
    for (modified, path) in files_in(dir) {
        if path != kept && modified.elapsed().is_ok_and(|age| age > KEPT_FOR) {
            // One that stays does no harm.
            drop(fs::remove_file(path));
        }
    }
}

pub(super) fn unreadable(id: &str, error: &io::Error) -> Error {
    Error::Unreadable(format!("cannot read revert record {id}: {error}"))
}
