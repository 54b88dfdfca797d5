//! The log, and the snapshot that it begins with.

use crate::{Config, Error};
use drystone_raft::SnapshotMeta;
use drystone_types::{Applied, ClusterId, LogIndex};
use drystone_wal::{Disk, Identity, Recovered, SnapshotMark, Wal};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct Storage {
    pub(crate) wal: Wal,
    disk: Arc<dyn Disk>,
    snapshots: PathBuf,
}

impl Storage {
    pub(crate) fn open(dir: &Path, config: &Config) -> Result<(Self, Recovered), Error> {
        let disk = config.disk.clone();
        let log = dir.join("wal");
        let snapshots = dir.join("snapshots");
        let cluster = ClusterId(crc32c::crc32c(config.group.as_bytes()).into());
        let owner = Identity { cluster, member: config.raft.id };
        let mut settings = config.wal.clone();
        settings.checksum_seed = config.seed.unwrap_or_else(rand::random);
        let names = disk.list(&snapshots).unwrap_or_default();
        let stored =
            BTreeSet::from_iter(names.iter().filter_map(|it| it.parse().ok().map(LogIndex)));
        // Snapshots without a log mean that the log was lost, which `Wal::open` reports.
        let (wal, found) = if Wal::exists(&*disk, &log)? || !stored.is_empty() {
            Wal::open(disk.clone(), &log, settings, owner, LogIndex(0))?
        } else {
            (Wal::create(disk.clone(), &log, settings, owner)?, Recovered::default())
        };
        // A snapshot is removed only after the log has marked a newer one.
        if stored.first().is_some_and(|oldest| *oldest > found.start.index) {
            return Err(Error::LogTruncated { path: log });
        }
        Ok((Self { wal, disk, snapshots }, found))
    }

    /// The snapshot that the log begins with.
    pub(crate) fn load(&self, log: &Recovered) -> Result<SnapshotMeta, Error> {
        let path = self.snapshots.join(log.start.index.0.to_string());
        let read = || {
            let file = self.disk.open(&path)?;
            let mut bytes = vec![0; file.len()?.try_into().map_err(io::Error::other)?];
            file.read_at(0, &mut bytes)?;
            if log.conf != crc32c::crc32c(&bytes).to_le_bytes()[..] {
                return Err(io::Error::other("checksum mismatch; replace this member"));
            }
            SnapshotMeta::decode(bytes).map_err(io::Error::other)
        };
        read().map_err(|source| Error::Snapshot { path, source })
    }

    /// Makes the log begin with `snapshot`. The mark in the log decides: after a crash before it, the
    /// previous file is still there.
    pub(crate) fn save(&mut self, snapshot: &SnapshotMeta) -> Result<(), Error> {
        let Self { wal, disk, snapshots } = self;
        let name = snapshot.index.0.to_string();
        let bytes = snapshot.encode();
        let path = snapshots.join(&name);
        let write = || {
            disk.create_dir_all(snapshots)?;
            let others = disk.list(snapshots)?;
            if others.contains(&name) {
                disk.remove(&path)?;
            }
            let mut file = disk.create(&path)?;
            file.write_at(0, &bytes)?;
            file.sync_data()?;
            disk.sync_dir(snapshots).map(|()| others)
        };
        let others = write().map_err(|source| Error::Snapshot { path, source })?;
        let conf = crc32c::crc32c(&bytes).to_le_bytes().to_vec().into();
        let at = Applied { index: snapshot.index, term: snapshot.term };
        wal.mark_snapshot(&SnapshotMark { at, conf })?;
        wal.sync()?;
        for old in others.iter().filter(|old| **old != name && old.parse::<u64>().is_ok()) {
            // The next snapshot tries again.
            let _ = disk.remove(&snapshots.join(old));
        }
        Ok(())
    }
}
