//! A snapshot that the user names, in etcd's format or in Drystone's own.

use crate::print::reading;
use crate::space::check_space;
use crate::workspace::Workspace;
use anyhow::{Context, bail};
use drystone_backend::Backend;
use drystone_common::text::shell_path;
use drystone_datadir::etcd::is_unused_database;
use drystone_datadir::is_placeholder;
use drystone_rocks::RocksBackend;
use drystone_snapshot::{SnapshotFile, Trailer, checkpoint};
use std::fs::{self, File};
use std::io::{BufReader, Read as _};
use std::path::Path;
use std::sync::Arc;

/// The length of a database is a multiple of this.
const SECTOR_BYTES: u64 = 512;
/// How compressed files begin, their format, and the command that unpacks them.
const COMPRESSED: [(&[u8], &str, &str); 6] = [
    (b"\x1f\x8b", "gzip", "gzip -dc"),
    (b"\x28\xb5\x2f\xfd", "zstd", "zstd -dc"),
    (b"\xfd7zXZ\0", "xz", "xz -dc"),
    (b"BZh", "bzip2", "bzip2 -dc"),
    (b"\x04\x22\x4d\x18", "lz4", "lz4 -dc"),
    (b"PK\x03\x04", "zip", "unzip -p"),
];

pub(crate) struct Snapshot<'a> {
    path: &'a Path,
    pub(crate) bytes: u64,
    /// Whether it is a checkpoint archive, which must be unpacked to be read.
    pub(crate) is_native: bool,
}

impl<'a> Snapshot<'a> {
    pub(crate) fn at(path: &'a Path) -> anyhow::Result<Self> {
        refuse_data_dir(path)?;
        let mut head = Vec::new();
        let mut find = || -> std::io::Result<Self> {
            let file = File::open(path)?;
            let bytes = file.metadata()?.len();
            (&file).take(SECTOR_BYTES).read_to_end(&mut head)?;
            let is_native = checkpoint::is_archive(head.as_slice().chain(file))?;
            Ok(Self { path, bytes, is_native })
        };
        let shown = path.display();
        let snapshot = find().with_context(|| format!("open {shown}"))?;
        if let Some((_, format, command)) = COMPRESSED.iter().find(|it| head.starts_with(it.0)) {
            bail!("{shown} is compressed with {format}; unpack it first: {command} {shown} > FILE");
        }
        Ok(snapshot)
    }

    /// Compares the file with the SHA-256 at its end, which it must have.
    pub(crate) fn check_hash(&self) -> anyhow::Result<()> {
        if !self.check_hash_if_any()? {
            // Skipping the check helps only a whole database.
            self.database()?;
            bail!("snapshot missing hash but --skip-hash-check=false");
        }
        Ok(())
    }

    /// Compares the file with the SHA-256 at its end. False for a copy of etcd's database, which has
    /// none.
    pub(crate) fn check_hash_if_any(&self) -> anyhow::Result<bool> {
        let verify = || SnapshotFile::verify_trailer(self.path);
        match reading("checking the SHA-256", self.bytes, verify)? {
            Trailer::Valid => Ok(true),
            Trailer::Absent if !self.is_native && self.bytes.is_multiple_of(SECTOR_BYTES) => {
                Ok(false)
            }
            Trailer::Absent | Trailer::Invalid => bail!(
                "the SHA-256 at the end of {} does not match its contents. The file is \
                 corrupted, truncated, or not a snapshot; take a new snapshot",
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

    /// Checks the SHA-256, and passes the content to `read`. A checkpoint archive is in a temporary
    /// folder below `temp_dir` meanwhile.
    pub(crate) fn read<T>(
        &self,
        temp_dir: &Path,
        read: impl FnOnce(Arc<dyn Backend>) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        if !self.is_native {
            let database = self.database()?;
            self.check_hash_if_any()?;
            return read(Arc::new(database));
        }
        self.check_hash()?;
        let workspace = Workspace::create(temp_dir)?;
        read(self.open(workspace.dir())?)
    }
}

/// Fails for a data directory of Drystone, and for the place in it where etcd has its database.
fn refuse_data_dir(path: &Path) -> anyhow::Result<()> {
    let is_database = path.ends_with("member/snap/db")
        && (!path.exists() || is_placeholder(path) || is_unused_database(path));
    let dir = if is_database { path.ancestors().nth(3).unwrap_or(path) } else { path };
    let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    if dir.join("member/identity.json").exists() {
        bail!(
            "{} is not a snapshot: a Drystone data directory does not contain a snapshot file. \
             Stop the member, then create a snapshot with `drystone utl export --data-dir {} \
             FILE`",
            path.display(),
            shell_path(dir)
        );
    }
    if is_placeholder(path) {
        bail!(
            "{} is not a snapshot: it is the placeholder that Drystone keeps at \
             member/snap/db. Stop the member, then create a snapshot with `drystone utl \
             export --data-dir DIR FILE`",
            path.display()
        );
    }
    Ok(())
}
