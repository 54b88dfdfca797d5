//! Names and signatures of `drystone-wal`.

use bytes::Bytes;
use drystone_types::{ClusterId, Entry, HardState, LogIndex, MemberId, Term};
use drystone_wal::{
    CONF_BYTES_MAX, Config, DirLock, Disk, DiskFile, Durable, Error, FsDisk, Identity, Marker,
    Position, RECORD_BYTES_MAX, Reader, Recovered, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN,
    SnapshotMark, TornTail, Wal, testing,
};
use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A program's own implementation of a trait, around another one.
#[derive(Debug)]
struct Mine<T>(T);

const _: usize = CONF_BYTES_MAX;

implements! { Config: Clone + Debug + PartialEq + Eq + Default + Send + Sync }
fields! { Config {
    segment_bytes: u32,
    recycle_segments_max: usize,
    record_bytes_max: u32,
    buffer_bytes_max: usize,
    older_bytes_max: usize,
    checksum_seed: u64,
} }

implements! { Identity: Clone + Copy + Debug + PartialEq + Eq + Display + Send + Sync }
fields! { Identity { cluster: ClusterId, member: MemberId } }

const _: u32 = RECORD_BYTES_MAX;
const _: u32 = SEGMENT_BYTES_MAX;
const _: u32 = SEGMENT_BYTES_MIN;

impl<T: DirLock> DirLock for Mine<T> {}

impl<T: Disk> Disk for Mine<T> {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.0.create_dir_all(dir)
    }

    fn lock(&self, dir: &Path) -> io::Result<Box<dyn DirLock>> {
        self.0.lock(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.0.list(dir)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.0.create(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        self.0.open(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.0.sync_dir(dir)
    }
}

impl<T: DiskFile> DiskFile for Mine<T> {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(offset, buffer)
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, bytes)
    }

    fn lay_out(&mut self, bytes: u64) -> io::Result<()> {
        self.0.lay_out(bytes)
    }

    fn truncate(&mut self, bytes: u64) -> io::Result<()> {
        self.0.truncate(bytes)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        self.0.sync_data()
    }
}
fn disk_file_provided<T: DiskFile>() {
    let _: fn(&T) -> io::Result<bool> = T::is_empty;
    let _: fn(&T) = T::drop_cached;
}

implements! { FsDisk: Clone + Copy + Debug + Default + Disk + Send + Sync }

implements! { Error: Debug + std::error::Error + Send + Sync }
variants! { Error {
    Io { action: &'static str, path: PathBuf, source: io::Error },
    Corrupt { file: PathBuf, offset: u64, reason: String },
    Unsteady { file: PathBuf, offset: u64 },
    Poisoned,
    Locked { dir: PathBuf },
    Missing { dir: PathBuf },
    Exists { dir: PathBuf },
    Foreign { file: PathBuf, found: Identity, expected: Identity },
    Version { file: PathBuf, found: u32, supported: u32 },
    BufferFull { buffered_bytes: usize, asked_bytes: usize, limit_bytes: usize },
    RecordTooLarge { bytes: usize, limit_bytes: usize },
    OutOfOrder { index: LogIndex, first: LogIndex, last: LogIndex, reason: &'static str },
    Config { reason: &'static str },
} }

implements! { Durable: Clone + Copy + Debug + PartialEq + Eq + Send + Sync }
fields! { Durable { last: Marker, hard_state: HardState, position: Position } }

implements! {
    Position: Clone + Copy + Debug + Default + PartialEq + Eq + PartialOrd + Ord + Send + Sync
}
fields! { Position { segment: u64, offset: u32 } }

implements! { Recovered: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Recovered {
    hard_state: HardState,
    start: Marker,
    conf: Bytes,
    last: Marker,
    before: Marker,
    entries: Vec<Entry>,
    torn: Option<TornTail>,
} }

implements! { SnapshotMark: Clone + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { SnapshotMark { at: Marker, conf: Bytes } }

implements! { TornTail: Clone + Debug + PartialEq + Eq + Send + Sync }
fields! { TornTail { file: PathBuf, offset: u64 } }

implements! { Reader: Debug + Send }
const _: fn(&mut Reader, &[Marker], usize) -> Result<Vec<Entry>, Error> = Reader::read;

implements! { Marker: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Marker { index: LogIndex, term: Term } }

implements! { Wal: Debug + Send }
const _: fn(&dyn Disk, &Path) -> Result<bool, Error> = Wal::exists;
const _: fn(Arc<dyn Disk>, &Path, Config, Identity) -> Result<Wal, Error> = Wal::create;
const _: fn(Arc<dyn Disk>, &Path, Config, Identity, LogIndex) -> Result<(Wal, Recovered), Error> =
    Wal::open;
const _: fn(&mut Wal, &[Entry], Option<HardState>) -> Result<(), Error> = Wal::append;
const _: fn(&mut Wal, &[Entry], Option<HardState>) -> Result<Durable, Error> = Wal::append_and_sync;
const _: fn(&mut Wal) -> Result<Durable, Error> = Wal::sync;
const _: fn(&Wal) -> Reader = Wal::reader;
const _: fn(&mut Wal, LogIndex) -> Result<(), Error> = Wal::compact;
const _: fn(&mut Wal, &SnapshotMark) -> Result<(), Error> = Wal::mark_snapshot;
const _: fn(&mut Wal) -> Result<(), Error> = Wal::attest;
const _: fn(&mut Wal, u64) -> Result<bool, Error> = Wal::tend;
const _: fn(Wal) -> Result<(), Error> = Wal::close;
const _: fn(&Wal) -> &Path = Wal::dir;
const _: fn(&Wal) -> Durable = Wal::durable;
const _: fn(&Wal) -> Marker = Wal::start;
const _: fn(&Wal) -> Marker = Wal::last;
const _: fn(&Wal, LogIndex) -> Option<Term> = Wal::term;
const _: fn(&Wal) -> usize = Wal::buffered_bytes;
const _: fn(&Wal) -> usize = Wal::segments;
const _: fn(&Wal) -> usize = Wal::segments_spare;
const _: fn(&Wal) -> bool = Wal::is_poisoned;

implements! {
    testing::CrashMode: Clone + Copy + Debug + PartialEq + Eq + PartialOrd + Ord + Send + Sync
}
variants! { testing::CrashMode { Keep, Lose, Prefix, Scatter, Zeros, Any } }

implements! {
    testing::Injected: Clone + Copy + Debug + PartialEq + Eq + PartialOrd + Ord + Send + Sync
}
variants! { testing::Injected {
    Crash(testing::CrashMode),
    Kill,
    LostWrite,
    TornWrite,
    ZeroedTail,
    LostName,
    Failed(testing::Op),
    Full,
    Misread(testing::Misread),
} }

implements! {
    testing::Misread: Clone + Copy + Debug + PartialEq + Eq + PartialOrd + Ord + Send + Sync
}
variants! { testing::Misread { Flip, Stale, Misdirected } }

implements! { testing::Op: Clone + Copy + Debug + PartialEq + Eq + PartialOrd + Ord + Send + Sync }
variants! { testing::Op {
    Read,
    Write,
    Resize,
    SyncData,
    Create,
    Rename,
    Remove,
    SyncDir,
    AnyChange,
} }

implements! { testing::Sector: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
variants! { testing::Sector { Bytes512, Bytes4096 } }

implements! { testing::SimDisk: Clone + Debug + Disk + Send + Sync }
const _: fn(u64) -> testing::SimDisk = testing::SimDisk::new;
const _: fn(u64, testing::Sector) -> testing::SimDisk = testing::SimDisk::with_sector;
const _: fn(&testing::SimDisk, u64) -> testing::SimDisk = testing::SimDisk::fork;
const _: fn(&testing::SimDisk, testing::CrashMode) = testing::SimDisk::crash;
const _: fn(&testing::SimDisk) = testing::SimDisk::kill;
const _: fn(&testing::SimDisk) = testing::SimDisk::drop_caches;
const _: fn(&testing::SimDisk, testing::Op, u64) = testing::SimDisk::fail_nth;
const _: fn(&testing::SimDisk, testing::Misread, u64) = testing::SimDisk::misread_nth;
const _: fn(&testing::SimDisk, Option<u64>) = testing::SimDisk::set_capacity_bytes;
const _: fn(&testing::SimDisk) -> u64 = testing::SimDisk::used_bytes;
const _: fn(&testing::SimDisk, testing::Op) -> u64 = testing::SimDisk::count;
const _: fn(&testing::SimDisk) -> BTreeMap<testing::Injected, u64> = testing::SimDisk::injected;
const _: fn(&testing::SimDisk, &Path) -> Option<Vec<u8>> = testing::SimDisk::contents;
const _: fn(&testing::SimDisk, &Path, &[u8]) = testing::SimDisk::set_contents;
const _: fn(&testing::SimDisk, &Path, usize, u8) -> bool = testing::SimDisk::flip_bit;

const _: fn(&dyn Disk, &Path) = testing::suite;
