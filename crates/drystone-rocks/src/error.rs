//! Converts RocksDB's errors to those of the backend.

use drystone_backend::BackendError;
use drystone_common::disk::Space;
use rocksdb::ErrorKind;
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

/// With less free space a file of the engine may not fit.
pub(crate) const FREE_BYTES_MIN: u64 = 64 << 20;

/// The backend error for `count` failed flushes or compactions. `cause` is what the engine says, if
/// it still does. Its own log has the rest, unless the disk is full.
pub(crate) fn from_background(
    dir: &Path,
    count: u64,
    cause: Option<&rocksdb::Error>,
) -> BackendError {
    const ACTION: &str = "flush or compact in the background";
    if let Some(cause) = cause {
        return from_engine(ACTION, dir, cause);
    }
    let free = Space::of(dir).map(|space| space.free_bytes);
    let shown = dir.display();
    let reason = match free {
        Ok(free @ ..FREE_BYTES_MIN) => {
            format!("No space left on device: {free} bytes are free (store {shown})")
        }
        _ => format!("{count} failures; see {shown}/LOG for details"),
    };
    from_text(ACTION, reason)
}

/// The backend error for RocksDB's `error` during `action` on the store in `dir`.
pub(crate) fn from_engine(
    action: &'static str,
    dir: &Path,
    error: &rocksdb::Error,
) -> BackendError {
    if error.kind() == ErrorKind::Corruption {
        let place = damaged_file(error.as_ref()).unwrap_or_else(|| dir.display().to_string());
        return BackendError::corrupt(place, error);
    }
    if let Some(file) = unreadable_file(error.as_ref()) {
        return BackendError::corrupt(file, error);
    }
    from_text(action, format!("{error} (store {})", dir.display()))
}

/// RocksDB passes on only the system's text for a failed call, so the kind is found by that text.
pub(crate) fn from_text(action: &'static str, reason: String) -> BackendError {
    let known = [Errno::NOSPC, Errno::DQUOT, Errno::FBIG, Errno::ROFS, Errno::ACCESS];
    let errno = known.into_iter().find(|errno| reason.contains(&system_text(*errno)));
    let kind = errno.map_or(io::ErrorKind::Other, Errno::kind);
    BackendError::Io { action, kind, reason }
}

/// The system's text for an error, without the number that Rust adds.
fn system_text(errno: Errno) -> String {
    let text = io::Error::from(errno).to_string();
    text.split(" (").next().unwrap_or_default().to_owned()
}

/// The backend error for a failure on `path` while a store is opened.
pub(crate) fn from_file(path: &Path, error: &io::Error) -> BackendError {
    if is_eio(error) && has_bad_sector(path, 0..u64::MAX) {
        return BackendError::corrupt(path.display(), error);
    }
    BackendError::file("open", path, error)
}

/// The file of a read that has failed with EIO, if the same bytes fail again. That is how a disk reports
/// a bad sector. The texts are those of RocksDB's `env/io_posix.cc`.
fn unreadable_file(text: &str) -> Option<&str> {
    let (bytes, rest) = match text.split_once("While pread offset ") {
        Some((_, rest)) => {
            let (offset, rest) = rest.split_once(" len ")?;
            let (length, rest) = rest.split_once(": ")?;
            let offset: u64 = offset.parse().ok()?;
            (offset..offset.saturating_add(length.parse().ok()?), rest)
        }
        None => (0..u64::MAX, text.split_once("While reading file sequentially: ")?.1),
    };
    let (file, _) = rest.split_once(&format!(": {}", system_text(Errno::IO)))?;
    has_bad_sector(Path::new(file), bytes).then_some(file)
}

/// Whether reading these bytes of a file fails with EIO.
fn has_bad_sector(path: &Path, mut bytes: Range<u64>) -> bool {
    let Ok(file) = File::open(path) else { return false };
    let mut piece = [0; 4096];
    while !bytes.is_empty() {
        match file.read_at(&mut piece, bytes.start) {
            Ok(0) => break,
            Ok(read) => bytes.start += read as u64,
            Err(error) => return is_eio(&error),
        }
    }
    false
}

fn is_eio(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::IO)
}

/// Like [`from_engine`] for opening, where a locked directory has its own error.
pub(crate) fn from_opening(dir: &Path, error: &rocksdb::Error) -> BackendError {
    let text: &str = error.as_ref();
    // Two texts, for a holder in this process and in another (RocksDB's `env/fs_posix.cc`).
    let locked = text.contains("lock hold by current process")
        || text.contains("While lock file") && text.contains("Resource temporarily unavailable");
    if error.kind() == ErrorKind::IOError && locked {
        return BackendError::InUse { place: dir.display().to_string() };
    }
    // Such as the manifest that a damaged CURRENT names.
    if text.contains("No such file or directory")
        && let Some(file) = damaged_file(text)
    {
        return BackendError::corrupt(file, error);
    }
    from_engine("open", dir, error)
}

/// The file that a corruption status names, if it names one.
fn damaged_file(text: &str) -> Option<String> {
    text.split_whitespace()
        .map(|part| {
            let bare = |c: char| matches!(c, ':' | ',' | ';' | '(' | ')' | '\'' | '"');
            part.trim_matches(bare).trim_end_matches('.')
        })
        .find(|part| {
            let name = part.rsplit('/').next().unwrap_or(part);
            name.ends_with(".sst") || name.starts_with("MANIFEST-") || name == "CURRENT"
        })
        .map(str::to_owned)
}

#[cfg(test)]
mod tests;
