//! Arguments of the commands that read the data directory of a stopped member.

use crate::workspace::Workspace;
use anyhow::{Context as _, bail};
use clap::Args;
use drystone_common::text::shell_path;
use drystone_datadir::{DataDir, Layout};
use drystone_wal::{Disk as _, ReadOnlyDisk};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Pause between two attempts to lock a data directory.
const LOCK_PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Args)]
pub(crate) struct Stopped {
    /// The data directory of a stopped member. It is not modified.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The member's --wal-dir, if it has one.
    #[arg(long, value_name = "DIR")]
    wal_dir: Option<PathBuf>,
}

impl Stopped {
    pub(crate) fn open(&self) -> anyhow::Result<DataDir> {
        DataDir::open(&self.data_dir, self.wal_dir.as_deref())
    }

    pub(crate) fn workspace(&self) -> anyhow::Result<Workspace> {
        workspace(&self.data_dir, &std::env::temp_dir())
    }
}

/// Opens a data directory for a command that etcdutl has too. While a server uses it, this waits for
/// `timeout`; for ever if that is zero.
pub(crate) fn open_within(
    timeout: Option<Duration>,
    data_dir: &Path,
    wal_dir: Option<&Path>,
) -> anyhow::Result<DataDir> {
    let layout = Layout::new(data_dir, wal_dir);
    if layout.has_etcd_database() && layout.identity()?.is_none() {
        bail!(
            "{} is a data directory of etcd, not Drystone; use etcd's own etcdutl for this \
             command",
            data_dir.display()
        );
    }
    let is_used = || {
        ReadOnlyDisk.lock(layout.wal()).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    };
    let begun = Instant::now();
    while timeout.is_some_and(|max| max.is_zero() || begun.elapsed() < max) && is_used() {
        std::thread::sleep(LOCK_PAUSE);
    }
    DataDir::open(data_dir, wal_dir)
}

/// A temporary folder on the file system of a data directory, where a copy of the store takes no
/// space. The next start of the member removes it if this process is killed. If the data directory is
/// not writable, the folder is in `fallback`.
pub(crate) fn workspace(data_dir: &Path, fallback: &Path) -> anyhow::Result<Workspace> {
    // If root created this directory, the member could not write to it.
    let snapshots = data_dir.join("member").join("snapshots");
    if let Ok(owner) = data_dir.join("member").metadata()
        && std::fs::create_dir(&snapshots).is_ok()
    {
        let _ = std::os::unix::fs::lchown(&snapshots, Some(owner.uid()), Some(owner.gid()));
    }

    Workspace::create(&snapshots)
        .or_else(|error| Workspace::create(fallback).with_context(|| format!("{error:#}")))
}

/// The flags with which a server finds a new data directory. `had_wal_dir` is whether the old one needed
/// `--wal-dir`: with that flag unchanged, the server would look for its log in the old place.
pub(crate) fn flags_for(data_dir: &Path, wal_dir: Option<&Path>, had_wal_dir: bool) -> String {
    let log = match wal_dir {
        Some(wal_dir) => format!(" --wal-dir={}", shell_path(wal_dir)),
        None if had_wal_dir => {
            " and without --wal-dir, because the WAL is now inside the data directory".to_owned()
        }
        None => String::new(),
    };
    format!("--data-dir={}{log}", shell_path(data_dir))
}
