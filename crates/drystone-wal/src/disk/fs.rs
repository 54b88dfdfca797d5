//! Real files.

use super::{DirLock, Disk, DiskFile};
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _};
use std::path::Path;

/// A log contains user data, so only its owner can read it.
const FILE_MODE: u32 = 0o600;
/// The same for directories that are created here.
const DIR_MODE: u32 = 0o700;
/// How many zeros are written at once where the system cannot preallocate.
const ZERO_BYTES: usize = 1 << 16;
/// Size of the writes to a new file. Linux caches a file in units as large as its first writes, and
/// each later sync works through every unit that it has touched.
const FIRST_WRITE_BYTES: usize = 4 << 10;

/// The file system of this machine.
///
/// Locks are the system's advisory locks on a file `LOCK` in the directory, so they end with the
/// process in any case. Only the owner can access the files and directories that it creates.
#[derive(Clone, Copy, Debug, Default)]
pub struct FsDisk;

impl FsDisk {
    /// Name of a directory's lock file. It is not removed with the lock.
    #[doc(hidden)]
    pub const LOCK_NAME: &str = "LOCK";
}

impl Disk for FsDisk {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let missing: Vec<&Path> =
            dir.ancestors().take_while(|d| !d.as_os_str().is_empty() && !d.exists()).collect();
        DirBuilder::new().recursive(true).mode(DIR_MODE).create(dir)?;
        for created in missing.iter().rev() {
            match created.parent() {
                Some(parent) if !parent.as_os_str().is_empty() => self.sync_dir(parent)?,
                _ => self.sync_dir(Path::new("."))?,
            }
        }
        Ok(())
    }

    fn lock(&self, dir: &Path) -> io::Result<Box<dyn DirLock>> {
        let path = dir.join(Self::LOCK_NAME);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false).mode(FILE_MODE);
        FsLock::take(options.open(path)?, File::try_lock)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if entry.file_type()?.is_file()
                && let Ok(name) = entry.file_name().into_string()
            {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true).mode(FILE_MODE);
        let file = options.open(path)?;
        Ok(Box::new(FsFile { file, is_new: true }))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        Ok(Box::new(FsFile { file, is_new: false }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }
}

/// [`FsDisk`] for tools that only read a log. It also works on a read-only mount.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReadOnlyDisk;

impl Disk for ReadOnlyDisk {
    fn lock(&self, dir: &Path) -> io::Result<Box<dyn DirLock>> {
        use io::ErrorKind::{NotFound, PermissionDenied, ReadOnlyFilesystem};
        match FsDisk.lock(dir) {
            Err(error) if matches!(error.kind(), ReadOnlyFilesystem | PermissionDenied) => {}
            locked => return locked,
        }

        // A server may use the directory through another mount. It would have created the file.
        match File::open(dir.join(FsDisk::LOCK_NAME)) {
            Err(error) if error.kind() == NotFound => Ok(Box::new(FsLock { _file: None })),
            file => FsLock::take(file?, File::try_lock_shared),
        }
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        FsDisk.list(dir)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(FsFile { file: File::open(path)?, is_new: false }))
    }

    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn create(&self, _: &Path) -> io::Result<Box<dyn DiskFile>> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }
}

#[derive(Debug)]
struct FsLock {
    _file: Option<File>,
}

impl FsLock {
    fn take(
        file: File,
        lock: fn(&File) -> Result<(), TryLockError>,
    ) -> io::Result<Box<dyn DirLock>> {
        match lock(&file) {
            Ok(()) => Ok(Box::new(Self { _file: Some(file) })),
            Err(TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }
}

impl DirLock for FsLock {}

#[derive(Debug)]
struct FsFile {
    file: File,
    /// The file was just created, so that none of it is cached.
    is_new: bool,
}

impl FsFile {
    fn zero(&self, from: u64, to: u64) -> io::Result<()> {
        let zeros = [0; ZERO_BYTES];
        let mut at = from;
        while at < to {
            let piece = usize::try_from(to - at).map_or(ZERO_BYTES, |left| left.min(ZERO_BYTES));
            self.file.write_all_at(&zeros[..piece], at)?;
            at += piece as u64;
        }
        Ok(())
    }
}

impl DiskFile for FsFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut done = 0;
        while done < buffer.len() {
            match self.file.read_at(&mut buffer[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(read) => done += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }

    #[cfg(target_os = "linux")]
    fn unwritten_from(&self) -> Option<u64> {
        use rustix::fs::{SeekFrom, seek};
        let hole = seek(&self.file, SeekFrom::Hole(0)).ok()?;
        // This error means that no data follows.
        (seek(&self.file, SeekFrom::Data(hole)) == Err(rustix::io::Errno::NXIO)).then_some(hole)
    }

    fn drop_cached(&self) {
        // It is only a hint, so an error does not matter.
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fadvise(&self.file, 0, None, rustix::fs::Advice::DontNeed);
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if !self.is_new {
            return self.file.write_all_at(bytes, offset);
        }
        let offsets = (offset..).step_by(FIRST_WRITE_BYTES);
        let mut pieces = bytes.chunks(FIRST_WRITE_BYTES).zip(offsets);
        pieces.try_for_each(|(piece, offset)| self.file.write_all_at(piece, offset))
    }

    fn lay_out(&mut self, bytes: u64) -> io::Result<()> {
        let len = self.len()?;
        if len >= bytes {
            return Ok(());
        }
        #[cfg(target_os = "linux")]
        {
            use rustix::fs::{FallocateFlags, fallocate};
            use rustix::io::{Errno, retry_on_intr};
            let lay = || fallocate(&self.file, FallocateFlags::empty(), len, bytes - len);
            match retry_on_intr(lay) {
                Ok(()) => return Ok(()),
                // Not every file system supports it; writing zeros allocates the same blocks.
                Err(Errno::OPNOTSUPP | Errno::NOSYS) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.zero(len, bytes)
    }

    fn truncate(&mut self, bytes: u64) -> io::Result<()> {
        if self.len()? > bytes { self.file.set_len(bytes) } else { Ok(()) }
    }

    fn sync_data(&mut self) -> io::Result<()> {
        self.file.sync_data()
    }
}
