//! The backends of a member that keeps its data on disk, and their transfer between members.
//!
//! `DIR/stores/current` is a link to the directory `a` or `b` beside it. An import fills the other one, and replacing
//! the link makes that the member's store in one step.

use super::Result;
use drystone_mvcc::backend::{APPLIED_INDEX_KEY, APPLIED_TERM_KEY, applied_of};
use drystone_mvcc::backend::{Backend, Batch, MemBackend, Read, Table};
use drystone_raft_wal::{Applied, Bytes, Pieces};
use std::ops::{Bound, ControlFlow};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io, iter};

const PIECE_BYTES: usize = 1 << 20;
const GROUP_KEY: &[u8] = b"app/group";

/// Opens or creates the backend in a directory.
pub(crate) type Open = fn(&Path) -> Result<Arc<dyn Backend>>;

pub(crate) struct Disk {
    dir: PathBuf,
    group: String,
    open: Open,
    /// The current store and the other one.
    names: [&'static str; 2],
    /// The backend that is being filled, and the newest entry that it will include.
    import: Option<(Arc<dyn Backend>, Applied)>,
}

impl Disk {
    pub(crate) fn new(dir: &Path, group: &str, open: Open) -> Result<Self> {
        let dir = dir.join("stores");
        fs::create_dir_all(&dir)?;
        let names = match fs::read_link(dir.join("current")) {
            Ok(name) if name == Path::new("b") => ["b", "a"],
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
            _ => ["a", "b"],
        };
        Ok(Self { dir, group: group.to_owned(), open, names, import: None })
    }

    pub(crate) fn open_current(&self) -> Result<Arc<dyn Backend>> {
        let dir = self.dir.join(self.names[0]);
        let backend = (self.open)(&dir)?;

        // The replica would take another group's store for one that is merely ahead.
        if backend.get(Table::Meta, GROUP_KEY)?.is_some_and(|group| group != self.group) {
            return Err(format!("{} belongs to another group", dir.display()).into());
        }
        let mut batch = Batch::new();
        batch.put(Table::Meta, GROUP_KEY, self.group.clone());
        backend.write(&batch)?;
        Ok(backend)
    }

    pub(crate) fn begin_import(&mut self) -> Result<()> {
        self.import = None;
        self.remove_other()?;
        self.import = Some(((self.open)(&self.dir.join(self.names[1]))?, Applied::default()));
        Ok(())
    }

    pub(crate) fn import(&mut self, piece: &[u8]) -> Result<()> {
        let (backend, applied) = self.import.as_mut().ok_or("no import has begun")?;
        let piece = MemBackend::from_bytes(piece)?;
        *applied = piece.applied();

        let mut batch = Batch::new();
        for table in Table::ALL {
            copy(&piece, table, &[], usize::MAX, &mut batch)?;
        }
        Ok(backend.write(&batch)?)
    }

    pub(crate) fn take_import(&mut self) -> Result<(Arc<dyn Backend>, Applied)> {
        Ok(self.import.take().ok_or("no import has begun")?)
    }

    /// Makes the imported store the current one. It must be durable, and the old one closed.
    pub(crate) fn switch(&mut self) -> io::Result<()> {
        self.names.reverse();
        let link = self.dir.join("next");
        let _ = fs::remove_file(&link);
        std::os::unix::fs::symlink(self.names[0], &link)?;
        fs::rename(link, self.dir.join("current"))?;
        fs::File::open(&self.dir)?.sync_all()?;
        self.remove_other()
    }

    pub(crate) fn remove_other(&self) -> io::Result<()> {
        let other = self.dir.join(self.names[1]);
        if other.exists() { fs::remove_dir_all(other) } else { Ok(()) }
    }
}

/// Each piece is a small backend, because that has an encoding with a checksum.
pub(crate) fn export(backend: &dyn Backend) -> Result<Pieces> {
    let view = backend.view()?;
    let applied = applied_of(&*view)?;
    let (mut tables, mut from) = (Vec::from(Table::ALL), Vec::new());

    let mut next = move || -> Result<Option<Bytes>> {
        let Some(table) = tables.last() else { return Ok(None) };
        let mut batch = Batch::new();
        batch.set_applied(applied);
        from = copy(&*view, *table, &from, PIECE_BYTES, &mut batch)?.unwrap_or_else(|| {
            tables.pop();
            Vec::new()
        });

        let piece = MemBackend::new();
        piece.write(&batch)?;
        Ok(Some(piece.to_bytes()))
    };
    Ok(Box::new(iter::from_fn(move || next().map_err(io::Error::other).transpose())))
}

/// Copies records until the batch has `bytes_max`. Returns the key to go on with.
fn copy(
    source: &dyn Read,
    table: Table,
    from: &[u8],
    bytes_max: usize,
    batch: &mut Batch,
) -> Result<Option<Vec<u8>>> {
    let mut next = None;
    source.scan(table, (Bound::Included(from), Bound::Unbounded), &mut |key, value| {
        if batch.bytes() >= bytes_max {
            next = Some(key.to_vec());
            return ControlFlow::Break(());
        }
        // Only a backend itself writes these.
        if table != Table::Meta || ![APPLIED_INDEX_KEY, APPLIED_TERM_KEY].contains(&key) {
            batch.put(table, key.to_vec(), value.to_vec());
        }
        ControlFlow::Continue(())
    })?;
    Ok(next)
}
