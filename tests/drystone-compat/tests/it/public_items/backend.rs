//! Names and signatures of `drystone-backend`.

use bytes::Bytes;
use drystone_backend::{
    APPLIED_INDEX_KEY, APPLIED_TERM_KEY, Backend, BackendError, Batch, Change, KeyBounds,
    MemBackend, MemConfig, Read, Size, Table, Visit, applied_of, bounds_are_empty, testing,
};
use drystone_types::Applied;
use std::fmt::Debug;
use std::hash::Hash;
use std::ops::{Bound, ControlFlow};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A program's own implementation of a trait, around another one.
#[derive(Debug)]
struct Mine<T>(T);

implements! { Batch: Clone + Debug + Default + Send + Sync }
const _: fn() -> Batch = Batch::new;
const _: fn(&mut Batch, Table, &'static str, &'static str) = Batch::put;
const _: fn(&mut Batch, Table, &'static str) = Batch::delete;
const _: fn(&mut Batch, Applied) = Batch::set_applied;
const _: fn(&Batch) -> Option<Applied> = Batch::applied;
const _: fn(&Batch) -> &[Change] = Batch::changes;
const _: fn(&Batch) -> usize = Batch::bytes;
const _: fn(&Batch) -> bool = Batch::is_empty;
const _: fn(&mut Batch) = Batch::clear;

implements! { Change: Clone + Debug + PartialEq + Eq + Send + Sync }
variants! { Change {
    Put { table: Table, key: Bytes, value: Bytes },
    Delete { table: Table, key: Bytes },
} }

implements! { BackendError: Debug + std::error::Error + Send + Sync }
variants! { BackendError {
    Io { action: &'static str, reason: String },
    Corrupt { place: String, reason: String },
    Poisoned,
    InUse { place: String },
    AppliedBackwards { store: Applied, batch: Applied },
} }
const _: fn(&'static str, &'static str) -> BackendError = BackendError::io;
const _: fn(&'static str, &'static str) -> BackendError = BackendError::corrupt;

const _: &[u8] = APPLIED_INDEX_KEY;
const _: &[u8] = APPLIED_TERM_KEY;
const _: fn(&dyn Read) -> Result<Applied, BackendError> = applied_of;
const _: fn(KeyBounds<'_>) -> bool = bounds_are_empty;

implements! { MemBackend: Clone + Default + Read + Backend + Debug + Send + Sync }
const _: fn() -> MemBackend = MemBackend::new;
const _: fn(MemConfig) -> MemBackend = MemBackend::with_config;
const _: fn(&Path) -> Result<MemBackend, BackendError> = MemBackend::open_checkpoint;
const _: fn(&MemBackend, usize) -> MemBackend = MemBackend::crash;
const _: fn(&MemBackend) -> usize = MemBackend::unflushed;
const _: fn(&MemBackend) -> MemBackend = MemBackend::fork;
const _: fn(&MemBackend, usize) = MemBackend::fail_write_after;
const _: fn(&MemBackend, usize) = MemBackend::fail_flush_after;

implements! { MemConfig: Clone + Copy + Debug + PartialEq + Eq + Default + Send + Sync }
fields! { MemConfig { unflushed_batches_max: usize } }

impl<T: Backend> Backend for Mine<T> {
    fn view(&self) -> Result<Arc<dyn Read>, BackendError> {
        self.0.view()
    }

    fn write(&self, batch: &Batch) -> Result<(), BackendError> {
        self.0.write(batch)
    }

    fn applied(&self) -> Applied {
        self.0.applied()
    }

    fn durable(&self) -> Applied {
        self.0.durable()
    }

    fn flush(&self) -> Result<Applied, BackendError> {
        self.0.flush()
    }

    fn size(&self) -> Size {
        self.0.size()
    }

    fn checkpoint(&self, dir: &Path) -> Result<Applied, BackendError> {
        self.0.checkpoint(dir)
    }
}

const _: fn(KeyBounds<'_>) -> (Bound<&[u8]>, Bound<&[u8]>) = |it| it;

impl<T: Read> Read for Mine<T> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        self.0.get(table, key)
    }

    fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        self.0.scan(table, bounds, visit)
    }
}
fn read_provided<T: Read>() {
    let _: fn(&T, Table, &[Bytes]) -> Result<Vec<Option<Bytes>>, BackendError> = T::get_many;
}

implements! { Size: Clone + Copy + Debug + Default + PartialEq + Eq + Send + Sync }
fields! { Size { allocated_bytes: u64, in_use_bytes: u64 } }

const _: fn(&mut Visit<'_>) -> ControlFlow<()> = |visit| visit(b"key", b"value");

implements! { Table: Clone + Copy + Debug + PartialEq + Eq + PartialOrd + Ord + Hash + Send + Sync }
variants! { Table {
    Alarm,
    Auth,
    AuthRoles,
    AuthUsers,
    Cluster,
    Key,
    Lease,
    Members,
    MembersRemoved,
    Meta,
} }
const _: [Table; 10] = Table::ALL;
const _: fn(Table) -> &'static str = Table::name;
const _: fn(Table) -> usize = Table::position;
const _: fn(&str) -> Option<Table> = Table::from_name;

impl<T: testing::Victim> testing::Victim for Mine<T> {
    fn kill_writer(&mut self, seed: u64, reports: u64) -> Applied {
        self.0.kill_writer(seed, reports)
    }

    fn open(&mut self) -> Box<dyn Backend> {
        self.0.open()
    }
}

const _: fn(&mut dyn testing::Victim, u64, u64) -> u64 = testing::kill_rounds;
const _: fn(
    &dyn Backend,
    u64,
    &mut dyn FnMut(Applied) -> ControlFlow<()>,
) -> Result<(), BackendError> = testing::write_on;

impl<T: testing::Fixture> testing::Fixture for Mine<T> {
    fn store(&self) -> &dyn Backend {
        self.0.store()
    }

    fn crash(&mut self) {
        self.0.crash()
    }

    fn scratch(&self) -> PathBuf {
        self.0.scratch()
    }

    fn open_checkpoint(&self, dir: &Path) -> Box<dyn Backend> {
        self.0.open_checkpoint(dir)
    }
}
fn fixture_provided<T: testing::Fixture>() {
    let _: fn(&mut T) -> bool = T::break_disk;
}

const _: fn(&testing::Make<'_>) -> Box<dyn testing::Fixture> = |make| make();

const _: fn(&testing::Make<'_>, u32) = testing::suite;
