//! Writes and removes the files of a directory that several members share. All of it blocks.
//!
//! An object is written as `NAME#NUMBER`, which `object_store` does not list, and then renamed. Its
//! writer locks the file, so one without a lock was left by a process that has ended.

use object_store::PutPayload;
use ring::rand::{SystemRandom, generate};
use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Another writer may remove a new folder while it is empty, or a new file before it is locked.
const CREATE_ATTEMPTS_MAX: usize = 100;
/// Where there are no locks, a file is abandoned if it was not written for so long.
const ABANDONED_AFTER: Duration = Duration::from_secs(24 * 3600);

/// The file of an object that is being written. It is removed when this is dropped.
#[derive(Debug)]
pub(super) struct Staged {
    pub(super) destination: PathBuf,
    root: Arc<Path>,
    path: PathBuf,
    file: File,
    written: AtomicU64,
}

impl Staged {
    pub(super) fn create(root: Arc<Path>, destination: PathBuf) -> io::Result<Self> {
        let mut attempts = 1;
        loop {
            match create_locked(&destination) {
                Ok((path, file)) => {
                    return Ok(Self { destination, root, path, file, written: AtomicU64::new(0) });
                }
                Err(error) if is_missing(&error) && attempts < CREATE_ATTEMPTS_MAX => attempts += 1,
                Err(error) => return Err(error),
            }
        }
    }

    pub(super) fn write(&self, mut offset: u64, payload: &PutPayload) -> io::Result<()> {
        for bytes in payload {
            self.file.write_all_at(bytes, offset)?;
            offset += bytes.len() as u64;
            self.written.fetch_add(bytes.len() as u64, Ordering::SeqCst);
        }
        Ok(())
    }

    /// Makes it the object, durably, if all its `bytes` were written.
    pub(super) fn publish(&self, bytes: u64, replaces: bool) -> io::Result<()> {
        if self.written.load(Ordering::SeqCst) != bytes {
            return Err(io::Error::other("part of the upload was not written"));
        }
        self.file.sync_all()?;
        if replaces {
            fs::rename(&self.path, &self.destination)?;
        } else {
            fs::hard_link(&self.path, &self.destination)?;
        }
        // All folders: another writer may have created one and not synced it yet.
        let folders = self.destination.ancestors().skip(1);
        folders.take_while(|folder| folder.starts_with(&self.root)).try_for_each(sync)
    }

    pub(super) fn discard(&self) {
        // It is gone if it was renamed. After any other error a sweep removes it.
        let _ = remove(&self.root, &self.path);
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        self.discard();
    }
}

fn create_locked(destination: &Path) -> io::Result<(PathBuf, File)> {
    let folder = destination.parent().ok_or(ErrorKind::InvalidInput)?;
    create_folders(folder)?;
    // A name is never used twice, or a writer whose file was swept would rename that of another.
    let random = generate(&SystemRandom::new())
        .map_err(|_| io::Error::other("the system's random number generator failed"))?;
    let mut path = destination.as_os_str().to_owned();
    path.push(format!("#{}", u64::from_le_bytes(random.expose())));
    let file = File::options().write(true).create_new(true).mode(0o600).open(&path)?;
    if let Err(error) = file.lock() {
        tracing::debug!(%error, "the backup directory's file system does not support locks");
    }
    // This also fails if the file was swept before it was locked.
    let is_roots = fs::metadata(&path)?.uid() == 0;
    // The members must be able to read what `sudo drystone utl backup image` writes into their folder.
    if is_roots
        && let owner @ 1.. = fs::metadata(folder)?.uid()
        && let Err(error) = fchown(&file, Some(owner), None)
    {
        tracing::debug!(%error, "failed to change a backup file's owner to match its directory");
    }
    Ok((path.into(), file))
}

/// Creates the missing folders, durably, and only for this user: an archive has every key.
pub(super) fn create_folders(folder: &Path) -> io::Result<()> {
    if folder.exists() {
        return Ok(());
    }
    let Some(parent) = folder.parent() else { return Ok(()) };
    create_folders(parent)?;
    match DirBuilder::new().mode(0o700).create(folder) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        _ => sync(parent),
    }
}

/// Removes a file, and the folders below `root` that become empty.
pub(super) fn remove(root: &Path, path: &Path) -> io::Result<()> {
    fs::remove_file(path)?;
    let mut folders = path.ancestors().skip(1).take_while(|folder| *folder != root);
    // It ends at the first one that is not empty.
    let _ = folders.try_for_each(fs::remove_dir);
    Ok(())
}

/// Removes abandoned files and empty folders. What cannot be removed must not stop a backup.
pub(super) fn sweep(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let Ok(kind) = entry.file_type() else { continue };
        if kind.is_dir() {
            sweep(&entry.path());
        } else if kind.is_file()
            && is_staged(&entry.file_name())
            && let Err(error) = remove_if_abandoned(&entry.path())
            && !is_missing(&error)
        {
            let path = entry.path().display().to_string();
            tracing::warn!(path, %error, "failed to remove an incomplete backup file");
        }
    }
    let _ = fs::remove_dir(folder);
}

fn remove_if_abandoned(path: &Path) -> io::Result<()> {
    // NFS locks only files that are open for writing.
    let file = File::options().write(true).open(path)?;
    let is_abandoned = match file.try_lock() {
        Ok(()) => true,
        Err(TryLockError::WouldBlock) => false,
        Err(TryLockError::Error(_)) => {
            file.metadata()?.modified()?.elapsed().is_ok_and(|age| age > ABANDONED_AFTER)
        }
    };
    if is_abandoned { fs::remove_file(path) } else { Ok(()) }
}

/// Whether there is no object below it. One that cannot be read may have some.
pub(super) fn is_empty(folder: &Path) -> bool {
    let is_no_object = |entry: fs::DirEntry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => is_empty(&entry.path()),
        _ => is_staged(&entry.file_name()),
    };
    match fs::read_dir(folder) {
        Ok(mut entries) => entries.all(|entry| entry.is_ok_and(is_no_object)),
        Err(error) => is_missing(&error),
    }
}

fn is_staged(name: &OsStr) -> bool {
    let number = name.to_str().and_then(|name| name.split_once('#')).map(|(_, number)| number);
    number.is_some_and(|number| number.parse::<u64>().is_ok())
}

fn is_missing(error: &io::Error) -> bool {
    error.kind() == ErrorKind::NotFound
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}
