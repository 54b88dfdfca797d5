//! Reads a trail's files: the current one, and those that the member or logrotate has rotated.

use crate::files::{LINE_BYTES_MAX, line_before, line_start};
use drystone_go::rotation::{backup_time, folder_of};
use flate2::read::MultiGzDecoder;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

const GZIP: &str = ".gz";
/// What logrotate's `compresscmd` may produce instead.
const OTHER_COMPRESSIONS: [&str; 4] = [".bz2", ".lz4", ".xz", ".zst"];

/// A file that was once the current one.
#[derive(Debug)]
pub(crate) struct Rotated {
    pub(crate) path: PathBuf,
    pub(crate) modified: SystemTime,
    /// Whether the member has rotated it, and not another program.
    pub(crate) is_own: bool,
    pub(crate) is_readable: bool,
}

/// The newest first.
pub(crate) fn rotated(current: &Path) -> io::Result<Vec<Rotated>> {
    let own_name = current.file_name().unwrap_or_default().to_string_lossy();
    let mut names = BTreeSet::new();
    for entry in std::fs::read_dir(folder_of(current))? {
        names.extend(entry?.file_name().into_string());
    }

    let mut files = Vec::new();
    for name in &names {
        let compression =
            OTHER_COMPRESSIONS.into_iter().chain([GZIP]).find(|it| name.ends_with(it));
        let plain_name = &name[..name.len() - compression.map_or(0, str::len)];
        let is_own = backup_time(current, plain_name, "").is_some();
        let is_being_compressed = compression.is_some() && names.contains(plain_name);
        if is_being_compressed || !is_own && !is_from_logrotate(&own_name, plain_name) {
            continue;
        }

        // It may have been rotated again since the listing.
        let path = current.with_file_name(name);
        if let Some(found) = path.metadata().ok().filter(std::fs::Metadata::is_file) {
            let is_readable = compression.is_none_or(|it| it == GZIP);
            files.push(Rotated { path, modified: found.modified()?, is_own, is_readable });
        }
    }
    files.sort_by(|a, b| (b.modified, &b.path).cmp(&(a.modified, &a.path)));
    Ok(files)
}

/// `audit.log.1`, `audit.log-20260131` with `dateext`, or `audit.1.log` with `extension`. logrotate adds `.backup` if a
/// name is taken.
fn is_from_logrotate(own_name: &str, name: &str) -> bool {
    let name = name.strip_suffix(".backup").unwrap_or(name);
    let with_extension = || {
        let (stem, extension) = own_name.split_at(own_name.rfind('.')?);
        name.strip_prefix(stem)?.strip_suffix(extension)
    };

    let added = name.strip_prefix(own_name).or_else(with_extension);
    added.and_then(|it| it.strip_prefix(['.', '-', '_'])).is_some_and(|it| {
        it.starts_with(|first: char| first.is_ascii_digit())
            && it.chars().all(|it| it.is_ascii_digit() || "-_.".contains(it))
    })
}

/// An open file of a trail.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) path: PathBuf,
    pub(crate) file: File,
    /// The end of its last whole line. `None` if it is compressed, and so can only be read from its beginning.
    pub(crate) end: Option<u64>,
}

impl Segment {
    /// `None` if the file has been removed.
    pub(crate) fn open(path: &Path) -> io::Result<Option<Self>> {
        let file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file?,
        };
        if path.to_string_lossy().ends_with(GZIP) {
            return Ok(Some(Self { path: path.to_owned(), file, end: None }));
        }

        // The last line may be in the middle of being written.
        let end = Some(line_start(&file, file.metadata()?.len())?);
        Ok(Some(Self { path: path.to_owned(), file, end }))
    }

    /// The lines in a range of bytes, which a compressed file ignores. Earlier [`Lines`] must not be read any more.
    pub(crate) fn lines(&self, range: Range<u64>) -> io::Result<Lines> {
        let mut file = self.file.try_clone()?;
        let source: Box<dyn Read + Send> = match self.end {
            Some(end) => {
                file.seek(SeekFrom::Start(range.start))?;
                Box::new(file.take(range.end.min(end).saturating_sub(range.start)))
            }
            None => {
                file.rewind()?;
                Box::new(MultiGzDecoder::new(file))
            }
        };
        Ok(Lines { path: self.path.clone(), source: BufReader::new(source), line: Vec::new() })
    }

    pub(crate) fn all_lines(&self) -> io::Result<Lines> {
        self.lines(0..u64::MAX)
    }

    /// Empty if there is none.
    pub(crate) fn last_line(&self) -> io::Result<Vec<u8>> {
        if let Some(end) = self.end {
            return line_before(&self.file, end);
        }

        let mut lines = self.all_lines()?;
        let mut last = Vec::new();
        while let Some(line) = lines.next()? {
            line.clone_into(&mut last);
        }
        Ok(last)
    }
}

pub(crate) struct Lines {
    pub(crate) path: PathBuf,
    source: BufReader<Box<dyn Read + Send>>,
    line: Vec<u8>,
}

impl Lines {
    /// The next whole line, with its line feed.
    pub(crate) fn next(&mut self) -> io::Result<Option<&[u8]>> {
        self.line.clear();
        (&mut self.source).take(LINE_BYTES_MAX).read_until(b'\n', &mut self.line)?;
        Ok(self.line.ends_with(b"\n").then_some(&self.line[..]))
    }
}

impl std::fmt::Debug for Lines {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Lines").finish_non_exhaustive()
    }
}
