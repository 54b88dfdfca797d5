//! Reads that the disk refuses: only an EIO that repeats at one place is damage.

use crate::world::small;
use drystone_types::{ClusterId, Entry, LogIndex, MemberId, Term};
use drystone_wal::testing::SimDisk;
use drystone_wal::{DirLock, Disk, DiskFile, Error, Identity, Wal};
use rustix::io::Errno;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

const OWNER: Identity = Identity { cluster: ClusterId(1), member: MemberId(2) };

/// A disk or a file on which so many reads of one byte fail.
#[derive(Debug)]
struct Failing<T> {
    inner: T,
    byte: u64,
    errno: Errno,
    times: Arc<AtomicUsize>,
}

impl Disk for Failing<SimDisk> {
    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        let (inner, times) = (self.inner.open(path)?, self.times.clone());
        Ok(Box::new(Failing { inner, byte: self.byte, errno: self.errno, times }))
    }
    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.inner.list(dir)
    }
    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        unreachable!()
    }
    fn lock(&self, _: &Path) -> io::Result<Box<dyn DirLock>> {
        unreachable!()
    }
    fn create(&self, _: &Path) -> io::Result<Box<dyn DiskFile>> {
        unreachable!()
    }
    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        unreachable!()
    }
    fn remove(&self, _: &Path) -> io::Result<()> {
        unreachable!()
    }
    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        unreachable!()
    }
}

impl DiskFile for Failing<Box<dyn DiskFile>> {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let is_hit = (offset..offset + buffer.len() as u64).contains(&self.byte);
        if is_hit && self.times.load(Ordering::Relaxed) > 0 {
            self.times.fetch_sub(1, Ordering::Relaxed);
            return Err(self.errno.into());
        }
        self.inner.read_at(offset, buffer)
    }
    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }
    fn write_at(&mut self, _: u64, _: &[u8]) -> io::Result<()> {
        unreachable!()
    }
    fn lay_out(&mut self, _: u64) -> io::Result<()> {
        unreachable!()
    }
    fn truncate(&mut self, _: u64) -> io::Result<()> {
        unreachable!()
    }
    fn sync_data(&mut self) -> io::Result<()> {
        unreachable!()
    }
}

#[test]
fn only_an_eio_that_repeats_is_damage_and_its_page_is_named() {
    let (disk, dir) = (SimDisk::new(1), Path::new("/wal"));
    let mut wal = Wal::create(Arc::new(disk.clone()), dir, small(64 << 10), OWNER).unwrap();
    let data = vec![7; 20_000].into();
    let entry = Entry { term: Term(1), index: LogIndex(1), data, ..Entry::default() };
    wal.append_and_sync(&[entry], None).unwrap();
    wal.close().unwrap();
    // In the header, in an entry, and behind the end, where a later record could be.
    for (byte, page) in [(10, 0), (10_000, 8_192), (50_000, 49_152)] {
        let error = |errno, times| {
            let times = Arc::new(AtomicUsize::new(times));
            let disk = Failing { inner: disk.clone(), byte, errno, times };
            Wal::inspect(&disk, dir, OWNER, LogIndex(0)).unwrap_err()
        };
        let damage = error(Errno::IO, usize::MAX);
        assert!(matches!(damage, Error::Corrupt { offset, .. } if offset == page), "{damage}");
        assert!(matches!(error(Errno::IO, 1), Error::Io { .. }));
        for errno in [Errno::ACCESS, Errno::NOSPC, Errno::MFILE] {
            assert!(matches!(error(errno, usize::MAX), Error::Io { .. }));
        }
    }
}
