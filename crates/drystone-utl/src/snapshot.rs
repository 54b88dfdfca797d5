//! A snapshot that the user names, in etcd's format or in Drystone's own.

use crate::print::reading;
use crate::space::check_space;
use crate::workspace::Workspace;
use anyhow::{Context, bail};
use drystone_backend::Backend;
use drystone_rocks::RocksBackend;
use drystone_snapshot::{SnapshotFile, Trailer, checkpoint};
use std::fs::{self, File};
use std::io::BufReader;
use std::path::Path;
use std::sync::Arc;

pub(crate) struct Snapshot<'a> {
    path: &'a Path,
    pub(crate) bytes: u64,
    /// Whether it is a checkpoint archive, which must be unpacked to be read.
    pub(crate) is_native: bool,
}

impl<'a> Snapshot<'a> {
    pub(crate) fn at(path: &'a Path) -> anyhow::Result<Self> {
        let find = || -> std::io::Result<Self> {
            let file = File::open(path)?;
            Ok(Self {
                path,
                bytes: file.metadata()?.len(),
                is_native: checkpoint::is_archive(file)?,
            })
        };
        find().with_context(|| format!("open {}", path.display()))
    }

    /// Compares the file with the SHA-256 at its end.
    pub(crate) fn check_hash(&self) -> anyhow::Result<()> {
        let verify = || SnapshotFile::verify_trailer(self.path);
        match reading("checking the SHA-256", self.bytes, verify)? {
            Trailer::Valid => Ok(()),
            Trailer::Absent if !self.is_native => {
                bail!("snapshot missing hash but --skip-hash-check=false")
            }
            Trailer::Absent | Trailer::Invalid => bail!(
                "the SHA-256 at the end of {} is not that of its data: the file was damaged or \
                 cut; take another snapshot",
                self.path.display()
            ),
        }
    }

    /// Opens a snapshot in etcd's format.
    pub(crate) fn database(&self) -> anyhow::Result<SnapshotFile> {
        SnapshotFile::open(self.path).with_context(|| format!("open {}", self.path.display()))
    }

    /// Opens either format. A checkpoint archive is unpacked below `scratch`.
    pub(crate) fn open(&self, scratch: &Path) -> anyhow::Result<Arc<dyn Backend>> {
        if !self.is_native {
            return Ok(Arc::new(self.database()?));
        }
        let dir = scratch.join("checkpoint");
        crate::cancel::remove(&dir);
        check_space(scratch, self.bytes)?;
        fs::create_dir(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
        let archive = BufReader::with_capacity(1 << 20, File::open(self.path)?);
        reading("unpacking", self.bytes, || checkpoint::unpack(archive, &dir))?;
        Ok(Arc::new(RocksBackend::open(&dir, drystone_rocks::Config::default())?))
    }

    /// Passes the content to `read`. A checkpoint archive is checked, and is in a temporary folder
    /// below `temp_dir` meanwhile.
    pub(crate) fn read<T>(
        &self,
        temp_dir: &Path,
        read: impl FnOnce(Arc<dyn Backend>) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        if !self.is_native {
            return read(Arc::new(self.database()?));
        }
        self.check_hash()?;
        let workspace = Workspace::create(temp_dir)?;
        read(self.open(workspace.dir())?)
    }
}
