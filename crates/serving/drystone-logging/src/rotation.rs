//! Log files with rotation.
//!
//! Names, sizes and ages are those of the library that etcd uses, so that tools which gather
//! its backups find these.

use drystone_config::LogRotation;
use drystone_go::rotation::{backup_path, backups, inherit_access};
use flate2::Compression;
use flate2::write::GzEncoder;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

/// Mode of a file that only its owner may read. A first file with rotation has it, as in etcd.
pub(crate) const PRIVATE_MODE: u32 = 0o600;
/// Mode of etcd's log without rotation, before the umask.
pub(crate) const PLAIN_MODE: u32 = 0o666;
/// Bytes of a megabyte in the configuration.
const MEGABYTE: u64 = 1 << 20;
/// Suffix of compressed backups.
const GZIP: &str = ".gz";

/// A file that lines are appended to.
#[derive(Debug)]
pub(crate) struct LogFile {
    path: PathBuf,
    file: File,
    bytes: u64,
    rotation: Option<LogRotation>,
    /// Whether a thread is compressing and removing backups.
    tidying: Arc<AtomicBool>,
}

impl LogFile {
    /// Opens or creates the file. `mode` is that of a new file without rotation.
    pub(crate) fn open(path: &Path, rotation: Option<LogRotation>, mode: u32) -> io::Result<Self> {
        let mode = if rotation.is_some() { PRIVATE_MODE } else { mode };
        if let (Some(folder), true) = (path.parent(), rotation.is_some()) {
            std::fs::create_dir_all(folder)?;
        }
        let file = OpenOptions::new().create(true).append(true).mode(mode).open(path)?;
        let bytes = file.metadata()?.len();
        let path = path.to_path_buf();
        Ok(Self { path, file, bytes, rotation, tidying: Arc::default() })
    }

    /// Appends whole lines. Rotates first if they do not fit.
    pub(crate) fn write(&mut self, lines: &[u8]) -> io::Result<()> {
        if let Some(rotation) = &self.rotation {
            let fits = self.bytes + lines.len() as u64 <= rotation.megabytes_max * MEGABYTE;
            // If rotation fails, lines go on to the old file.
            if !fits && self.bytes > 0 {
                let _ = self.rotate(SystemTime::now());
            }
        }
        self.file.write_all(lines)?;
        self.bytes += lines.len() as u64;
        Ok(())
    }

    fn rotate(&mut self, now: SystemTime) -> io::Result<()> {
        let Some(rotation) = self.rotation.clone() else {
            return Ok(());
        };
        let backup = backup_path(&self.path, now);
        if backup.try_exists()? {
            // Two rotations in one millisecond: rotate at the next write.
            return Ok(());
        }
        std::fs::rename(&self.path, backup)?;
        let next = Self::open(&self.path, Some(rotation), PRIVATE_MODE)?;
        let inherited = self.file.metadata().and_then(|old| inherit_access(&next.file, &old));
        *self = Self { tidying: self.tidying.clone(), ..next };
        self.tidy(now);
        inherited
    }

    /// Compresses and removes backups on a thread, since it may take seconds.
    fn tidy(&self, now: SystemTime) {
        let Some(rotation) = self.rotation.clone() else {
            return;
        };
        if self.tidying.swap(true, Ordering::AcqRel) {
            // The next rotation does it.
            return;
        }
        let path = self.path.clone();
        let tidying = self.tidying.clone();
        let work = move || {
            let done = tidy(&path, &rotation, now);
            tidying.store(false, Ordering::Release);
            if let Err(error) = done {
                let path = path.display();
                tracing::warn!(%error, %path, "cannot compress or remove rotated log files");
            }
        };
        if std::thread::Builder::new().name("log-tidy".to_owned()).spawn(work).is_err() {
            self.tidying.store(false, Ordering::Release);
        }
    }
}

/// Removes backups that are too many or too old, and compresses the others if configured.
fn tidy(path: &Path, rotation: &LogRotation, now: SystemTime) -> io::Result<()> {
    let oldest = rotation.days_max.checked_mul(24 * 3_600).map(Duration::from_secs);
    for (number, (at, backup)) in backups(path, GZIP)?.into_iter().rev().enumerate() {
        let too_many = rotation.backups_max > 0 && number as u64 >= rotation.backups_max;
        let age = now.duration_since(at).unwrap_or_default();
        let too_old = rotation.days_max > 0 && oldest.is_some_and(|oldest| age > oldest);
        if too_many || too_old {
            std::fs::remove_file(backup)?;
        } else if rotation.compress && !backup.to_string_lossy().ends_with(GZIP) {
            compress(&backup)?;
        }
    }
    Ok(())
}

/// Replaces a file by a compressed one. The original is removed last.
fn compress(path: &Path) -> io::Result<()> {
    let mut to = path.to_path_buf().into_os_string();
    to.push(GZIP);
    let mut options = OpenOptions::new();
    let out = options.create(true).write(true).truncate(true).mode(PRIVATE_MODE).open(&to)?;
    inherit_access(&out, &path.metadata()?)?;
    let mut encoder = GzEncoder::new(out, Compression::default());
    io::copy(&mut File::open(path)?, &mut encoder)?;
    encoder.finish()?.sync_all()?;
    std::fs::remove_file(path)
}

#[cfg(test)]
mod tests;
