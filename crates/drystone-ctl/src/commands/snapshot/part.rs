//! The file of a snapshot while it is incomplete: `<name>.part`.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::Write as _;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use drystone_api::etcdserverpb as pb;
use sha2::{Digest as _, Sha256};

use crate::exit::{Exit, Failure};
use crate::go;

/// Only the owner may read the keys.
const MODE: u32 = 0o600;

/// The checksum after the database, in bytes.
const CHECKSUM_BYTES: usize = 32;

/// The database is a multiple of this size in bytes, which shows whether a checksum follows.
const BLOCK_BYTES: u64 = 512;

/// Bytes after which writing to the disk is started.
const WRITEBACK_BYTES: u64 = 256 << 10;

/// How far back pages that were written meanwhile are dropped from the page cache.
const UNCACHE_BYTES: u64 = 32 << 20;

/// Removes itself when dropped, unless it was [finished](PartFile::finish).
#[derive(Debug)]
pub(super) struct PartFile {
    /// The name of the complete file.
    target: PathBuf,
    path: PathBuf,
    file: File,
    bytes: u64,
    checksum: Checksum,
    renamed: bool,
}

impl PartFile {
    pub(super) fn create(target: &Path) -> Result<PartFile, Failure> {
        let mut name = OsString::from(target);
        name.push(".part");
        let path = PathBuf::from(name);
        let opened =
            OpenOptions::new().write(true).create(true).truncate(true).mode(MODE).open(&path);
        let file = opened.map_err(|error| {
            let (shown, reason) = (path.display(), go::io_error(&error));
            failed(format!("could not open {shown} (open {shown}: {reason})"))
        })?;
        let part = PartFile {
            target: target.to_owned(),
            path,
            file,
            bytes: 0,
            checksum: Checksum::default(),
            renamed: false,
        };
        // An older file keeps its mode when it is opened.
        part.file.set_permissions(Permissions::from_mode(MODE))?;
        Ok(part)
    }

    /// How many bytes were written.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Fails if the rest of the snapshot does not fit on the disk. `first` is its first piece, which
    /// does not always tell the size.
    pub(super) fn check_space(&self, first: &pb::SnapshotResponse) -> Result<(), Failure> {
        if first.remaining_bytes == 0 {
            return Ok(());
        }
        let around = (first.blob.len() + CHECKSUM_BYTES) as u64;
        let needed = first.remaining_bytes.saturating_add(around);
        let disk = rustix::fs::fstatvfs(&self.file).map_err(std::io::Error::from)?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        match needed.checked_sub(free) {
            None | Some(0) => Ok(()),
            Some(missing) => Err(failed(format!(
                "not enough space for {}: the snapshot has {needed} bytes, {missing} more than \
                 are free",
                self.target.display()
            ))),
        }
    }

    pub(super) fn write(&mut self, piece: &[u8]) -> Result<(), Failure> {
        self.file.write_all(piece)?;
        let before = self.bytes;
        self.bytes += piece.len() as u64;
        if before / WRITEBACK_BYTES != self.bytes / WRITEBACK_BYTES {
            self.start_writeback();
        }
        self.checksum.update(piece);
        Ok(())
    }

    /// Makes the kernel write the newest bytes now. Otherwise it writes gigabytes at once, and a server
    /// on the same disk waits for them when it syncs its log.
    fn start_writeback(&self) {
        let end = self.bytes / WRITEBACK_BYTES * WRITEBACK_BYTES;
        let start = end.saturating_sub(UNCACHE_BYTES);
        // Only advice: `finish` syncs.
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fadvise(
            &self.file,
            start,
            std::num::NonZeroU64::new(end - start),
            rustix::fs::Advice::DontNeed,
        );
    }

    /// Checks the content and gives the file its name; both survive a power failure afterwards.
    pub(super) fn finish(mut self) -> Result<(), Failure> {
        if self.bytes % BLOCK_BYTES != CHECKSUM_BYTES as u64 {
            return Err(failed(format!("sha256 checksum not found [bytes: {}]", self.bytes)));
        }
        std::mem::take(&mut self.checksum).check()?;
        self.file.sync_all()?;
        fs::rename(&self.path, &self.target)?;
        self.renamed = true;
        let folder = self.target.parent().filter(|folder| !folder.as_os_str().is_empty());
        Ok(File::open(folder.unwrap_or(Path::new(".")))?.sync_all()?)
    }
}

impl Drop for PartFile {
    fn drop(&mut self) {
        if !self.renamed {
            // Somebody else may have removed it.
            let _ = fs::remove_file(&self.path);
        }
    }
}

fn failed(message: String) -> Failure {
    Failure::new(Exit::INTERRUPTED, message)
}

/// The SHA-256 of everything except the last 32 bytes, which should be equal to it.
#[derive(Debug, Default)]
struct Checksum {
    hasher: Sha256,
    /// The last bytes, which are hashed once others follow.
    tail: Vec<u8>,
}

impl Checksum {
    fn update(&mut self, piece: &[u8]) {
        self.tail.extend_from_slice(piece);
        let followed = self.tail.len().saturating_sub(CHECKSUM_BYTES);
        self.hasher.update(&self.tail[..followed]);
        self.tail.drain(..followed);
    }

    fn check(self) -> Result<(), Failure> {
        let actual = self.hasher.finalize();
        if actual.as_slice() == self.tail {
            return Ok(());
        }
        let hex = |bytes: &[u8]| bytes.iter().map(|b| format!("{b:02x}")).collect::<String>();
        let (expected, actual) = (hex(&self.tail), hex(&actual));
        Err(failed(format!("the snapshot is damaged: expected sha256 {expected}, got {actual}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_checksum_does_not_depend_on_the_pieces(
            content in prop::collection::vec(any::<u8>(), 0..600),
            sizes in prop::collection::vec(1_usize..100, 1..20),
            damaged in any::<Option<prop::sample::Index>>(),
        ) {
            let mut whole = content.clone();
            whole.extend_from_slice(&Sha256::digest(&content));
            if let Some(place) = damaged {
                let place = place.index(whole.len());
                whole[place] ^= 1;
            }
            let mut checksum = Checksum::default();
            let mut rest = whole.as_slice();
            for size in sizes.iter().cycle() {
                let (piece, later) = rest.split_at((*size).min(rest.len()));
                checksum.update(piece);
                rest = later;
                if rest.is_empty() {
                    break;
                }
            }
            prop_assert_eq!(checksum.check().is_ok(), damaged.is_none());
        }
    }
}
