//! Watches files: reads them again when they change, and only then.

use crate::Error;
use drystone_types::text::with_sources;
use parking_lot::Mutex;
use ring::digest::{Digest, SHA256, digest};
use std::collections::VecDeque;
use std::fs::{File, Metadata};
use std::io::Read;
#[cfg(unix)]
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// The largest accepted file. Revocation lists are the largest: this is enough for a million
/// entries.
const FILE_BYTES_MAX: u64 = 32 << 20;
/// The pipes whose content is kept. A member has far fewer TLS files.
const PIPES_MAX: usize = 64;
/// A file that was modified less than this before it was read may change again and keep its
/// timestamp, where the file system's clock is coarse. It is read again until it is older.
const SETTLED_AFTER: Duration = Duration::from_secs(3);

/// Identifies a version of a file without reading it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Stamp {
    device: u64,
    inode: u64,
    bytes: u64,
    modified: (i64, i64),
    changed: (i64, i64),
    is_pipe: bool,
}

impl Stamp {
    #[cfg(not(unix))]
    fn of(data: &Metadata) -> Self {
        let time =
            data.modified().ok().and_then(|it| it.duration_since(SystemTime::UNIX_EPOCH).ok());
        let modified =
            time.map_or((0, 0), |it| (it.as_secs().cast_signed(), it.subsec_nanos().into()));
        Self { device: 0, inode: 0, bytes: data.len(), modified, changed: modified, is_pipe: false }
    }

    #[cfg(unix)]
    fn of(data: &Metadata) -> Self {
        Self {
            device: data.dev(),
            inode: data.ino(),
            bytes: data.size(),
            modified: (data.mtime(), data.mtime_nsec()),
            changed: (data.ctime(), data.ctime_nsec()),
            is_pipe: data.file_type().is_fifo(),
        }
    }

    fn is_settled(&self) -> bool {
        let since_1970 = u64::try_from(self.changed.0).unwrap_or_default();
        let changed = SystemTime::UNIX_EPOCH + Duration::from_secs(since_1970);
        changed.elapsed().is_ok_and(|age| age >= SETTLED_AFTER)
    }
}

/// What handshakes do while changed files are invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WhileInvalid {
    UseLastValid,
    RefuseAll,
}

/// A value built from files. Every check reads the files' metadata; their content is read when it
/// differs.
pub(crate) struct Watched<T> {
    what: &'static str,
    while_invalid: WhileInvalid,
    paths: Vec<PathBuf>,
    make: Make<T>,
    state: Mutex<State<T>>,
}

type Make<T> = Box<dyn Fn(&[Vec<u8>]) -> Result<T, Error> + Send + Sync>;

struct State<T> {
    seen: Option<Seen>,
    last_good: Option<Arc<T>>,
    invalid: Option<Error>,
}

/// The version that was read last, valid or not.
struct Seen {
    stamps: Vec<Stamp>,
    settled: bool,
    digests: Vec<Digest>,
}

/// The result of a check.
pub(crate) struct FileStatus<T> {
    /// The last valid value.
    pub(crate) last_good: Option<Arc<T>>,
    /// Why the current content is invalid, if it is.
    pub(crate) invalid: Option<Error>,
}

impl<T> Watched<T> {
    pub(crate) fn new(
        what: &'static str,
        while_invalid: WhileInvalid,
        paths: &[&Path],
        make: impl Fn(&[Vec<u8>]) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Self {
        Self {
            what,
            while_invalid,
            paths: paths.iter().map(|&path| path.to_owned()).collect(),
            make: Box::new(make),
            state: Mutex::new(State { seen: None, last_good: None, invalid: None }),
        }
    }

    /// Checks the files, and fails when there is no valid value. Blocks on file I/O.
    ///
    /// # Errors
    /// Why there is no valid value.
    pub(crate) fn open(&self) -> Result<Arc<T>, Error> {
        let status = self.check();
        match (status.invalid, status.last_good) {
            (None, Some(good)) => Ok(good),
            (invalid, _) => Err(invalid.unwrap_or(Error::NoPair)),
        }
    }

    /// Checks whether the files changed, and reads them if so. Blocks on file I/O.
    pub(crate) fn check(&self) -> FileStatus<T> {
        let mut state = self.state.lock();
        if let Err(error) = self.refresh(&mut state) {
            let logged = state.invalid.as_ref().map(|before| with_sources(before));
            let text = with_sources(&error);
            if logged.as_ref() != Some(&text) {
                self.warn(&text, state.last_good.is_some());
            }
            state.invalid = Some(error);
        }
        FileStatus { last_good: state.last_good.clone(), invalid: state.invalid.clone() }
    }

    fn warn(&self, error: &str, was_valid: bool) {
        let what = self.what;
        match self.while_invalid {
            WhileInvalid::UseLastValid if was_valid => tracing::warn!(
                error,
                what,
                "the updated TLS files are invalid; continuing to use the last valid files"
            ),
            // The start fails with this error.
            WhileInvalid::UseLastValid => {}
            WhileInvalid::RefuseAll => tracing::warn!(
                error,
                what,
                "a TLS file is invalid; all new connections are rejected until the file is \
                 replaced"
            ),
        }
    }

    fn refresh(&self, state: &mut State<T>) -> Result<(), Error> {
        let stamps = self.stamps().inspect_err(|_| state.seen = None)?;
        let same = state.seen.as_ref().filter(|seen| seen.stamps == stamps);
        if same.is_some_and(|seen| seen.settled) {
            return Ok(());
        }
        let contents = self.read(&stamps).inspect_err(|_| state.seen = None)?;
        let digests: Vec<Digest> = contents.iter().map(|bytes| digest(&SHA256, bytes)).collect();
        let settled = stamps.iter().all(Stamp::is_settled) && self.stamps()? == stamps;
        let known = state.seen.as_ref().is_some_and(|seen| {
            seen.digests.iter().zip(&digests).all(|(old, new)| old.as_ref() == new.as_ref())
        });
        state.seen = Some(Seen { stamps, settled, digests });
        if known {
            return Ok(());
        }
        let made = (self.make)(&contents)?;
        if state.last_good.replace(Arc::new(made)).is_some() {
            tracing::info!(what = self.what, "reloaded changed TLS files");
        }
        state.invalid = None;
        Ok(())
    }

    fn stamps(&self) -> Result<Vec<Stamp>, Error> {
        let stamp = |path: &PathBuf| match std::fs::metadata(path) {
            Ok(data) => Ok(Stamp::of(&data)),
            Err(error) => Err(unread(path, error)),
        };
        self.paths.iter().map(stamp).collect()
    }

    fn read(&self, stamps: &[Stamp]) -> Result<Vec<Vec<u8>>, Error> {
        let files = self.paths.iter().zip(stamps);
        files
            .map(
                |(path, stamp)| {
                    if stamp.is_pipe { read_pipe(path, stamp.inode) } else { read(path) }
                },
            )
            .collect()
    }
}

/// A pipe gives its content once, and opening it again would wait for ever. But a listener and a
/// connector may both name it, and a file beside it may change.
fn read_pipe(path: &Path, inode: u64) -> Result<Vec<u8>, Error> {
    struct Pipe {
        path: PathBuf,
        inode: u64,
        content: Vec<u8>,
    }
    static CONTENTS: Mutex<VecDeque<Pipe>> = Mutex::new(VecDeque::new());
    // Held during the read, so that two callers do not each get a part of one pipe.
    let mut contents = CONTENTS.lock();
    if let Some(known) = contents.iter().find(|pipe| pipe.path == path && pipe.inode == inode) {
        return Ok(known.content.clone());
    }
    let bytes = read(path)?;
    if contents.len() == PIPES_MAX {
        contents.pop_front();
    }
    contents.push_back(Pipe { path: path.to_owned(), inode, content: bytes.clone() });
    Ok(bytes)
}

fn unread(path: &Path, error: std::io::Error) -> Error {
    Error::Read { path: path.to_owned(), source: Arc::new(error) }
}

fn read(path: &Path) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| unread(path, error))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(Error::TooLong { path: path.to_owned(), bytes_max: FILE_BYTES_MAX });
    }
    Ok(bytes)
}

/// Shows the paths, not the content.
impl<T> std::fmt::Debug for Watched<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Watched").field("paths", &self.paths).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
