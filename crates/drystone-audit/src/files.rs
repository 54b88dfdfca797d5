//! The file that lines are appended to, and its rotated predecessors.
//!
//! Two things are removed here. One is the end of a line that a crash or a full disk has cut; it is written again. The
//! other is the oldest rotated file, after a rotation has succeeded, and only if its name is one of ours.

use crate::line::BEGINNING;
use chrono::{DateTime, NaiveDateTime};
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

/// In the name of a rotated file, as in those of the server's log.
const STAMP: &str = "%Y-%m-%dT%H-%M-%S%.3f";
const BLOCK_BYTES: usize = 16 << 10;
/// A key of the largest request, with escapes for all its bytes, is shorter.
pub(crate) const LINE_BYTES_MAX: u64 = 64 << 20;

/// When files are rotated and removed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rotation {
    /// 0 for no rotation.
    pub file_bytes_max: u64,
    /// 0 to keep all rotated files.
    pub backups_max: u64,
}

/// The current file of a trail. No other member can open it meanwhile.
#[derive(Debug)]
pub struct TrailFile {
    pub(crate) path: PathBuf,
    pub(crate) file: File,
}

impl TrailFile {
    /// Opens or creates the file, and its folder. Only the owner may read them.
    ///
    /// # Errors
    /// Those of the file system; also if it is no regular file, or is in use.
    pub fn open(path: &Path) -> io::Result<Self> {
        // Opening a pipe would wait for ever.
        if path == Path::new("-") || path.metadata().is_ok_and(|found| !found.is_file()) {
            return Err(io::Error::other(
                "it must be a regular file, which is read again after a crash",
            ));
        }
        DirBuilder::new().recursive(true).mode(0o700).create(folder_of(path))?;
        let file = File::options().read(true).append(true).create(true).mode(0o600).open(path)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(io::Error::other(
                    "another member writes to it; give each its own file",
                ));
            }
            Err(TryLockError::Error(error)) => return Err(error),
        }
        sync_folder_of(path)?;
        Ok(Self { path: path.to_owned(), file })
    }

    /// Makes the file end with a whole line, and returns that.
    pub(crate) fn repair_end(&self) -> io::Result<Vec<u8>> {
        let length = self.file.metadata()?.len();
        let end = line_start(&self.file, length)?;
        if end < length {
            let rest = self.read(end, length)?;
            // After a power loss, bytes that were not synced can read as zeros.
            let written = rest.split(|byte| *byte == 0).next().unwrap_or_default();
            if !written.iter().zip(BEGINNING.as_bytes()).all(|(found, ours)| found == ours) {
                io::Write::write_all(&mut &self.file, b"\n")?;
                return Ok(Vec::new());
            }
            self.file.set_len(end)?;
        }
        // What the last process wrote may be only in the page cache.
        self.file.sync_data()?;
        self.read(line_start(&self.file, end.saturating_sub(1))?, end)
    }

    /// Removes a line that this process could not finish.
    pub(crate) fn cut_to_whole_lines(&self) -> io::Result<()> {
        self.file.set_len(line_start(&self.file, self.file.metadata()?.len())?)
    }

    fn read(&self, start: u64, end: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(end - start).map_err(io::Error::other)?];
        self.file.read_exact_at(&mut bytes, start)?;
        Ok(bytes)
    }

    /// Whether another program, such as logrotate, has moved or removed the file.
    pub(crate) fn is_replaced(&self) -> io::Result<bool> {
        let open = self.file.metadata()?;
        match self.path.metadata() {
            Ok(named) => Ok((named.dev(), named.ino()) != (open.dev(), open.ino())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Renames the file and begins a new one.
    pub(crate) fn rotate(&mut self, backups_max: u64, now_ms: u64) -> io::Result<()> {
        let earlier = rotated_files(&self.path)?;
        // The names give the order, also after the clock was set back.
        let newest_ms = earlier.last().map_or(0, |(time_ms, _)| *time_ms);
        fs::rename(&self.path, rotated_path(&self.path, now_ms.max(newest_ms + 1)))?;
        *self = Self::open(&self.path)?;
        if backups_max > 0 {
            let kept = usize::try_from(backups_max - 1).unwrap_or(usize::MAX);
            for (_, path) in earlier.iter().rev().skip(kept) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

/// The offset after the last line feed before `end`; 0 without one.
pub(crate) fn line_start(file: &File, end: u64) -> io::Result<u64> {
    let mut block = [0; BLOCK_BYTES];
    let mut offset = end;
    while offset > 0 {
        if end - offset > LINE_BYTES_MAX {
            return Err(io::Error::other("it has something else than the lines of an audit trail"));
        }
        let block =
            &mut block[..usize::try_from(offset).map_or(BLOCK_BYTES, |it| it.min(BLOCK_BYTES))];
        offset -= block.len() as u64;
        file.read_exact_at(block, offset)?;
        if let Some(at) = block.iter().rposition(|byte| *byte == b'\n') {
            return Ok(offset + at as u64 + 1);
        }
    }
    Ok(0)
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

pub(crate) fn sync_folder_of(path: &Path) -> io::Result<()> {
    File::open(folder_of(path))?.sync_all()
}

/// What stands before and after the time in the name of a rotated file.
fn name_parts(path: &Path) -> (String, String) {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let extension = path.extension().map(|it| format!(".{}", it.to_string_lossy()));
    (format!("{stem}-"), extension.unwrap_or_default())
}

/// Such as `audit-2026-01-02T03-04-05.000.log`.
fn rotated_path(path: &Path, time_ms: u64) -> PathBuf {
    let (before, after) = name_parts(path);
    let time = DateTime::from_timestamp_millis(time_ms.cast_signed()).unwrap_or_default();
    path.with_file_name(format!("{before}{}{after}", time.format(STAMP)))
}

/// The rotated files with their times, the oldest first.
pub(crate) fn rotated_files(path: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let (before, after) = name_parts(path);
    let time_of = |name: &str| {
        let stamp = name.strip_prefix(&before)?.strip_suffix(&after)?;
        let time = NaiveDateTime::parse_from_str(stamp, STAMP).ok()?;
        u64::try_from(time.and_utc().timestamp_millis()).ok()
    };
    let mut files = Vec::new();
    for entry in fs::read_dir(folder_of(path))? {
        let entry = entry?;
        files.extend(
            time_of(&entry.file_name().to_string_lossy()).map(|time_ms| (time_ms, entry.path())),
        );
    }
    files.sort();
    Ok(files)
}
