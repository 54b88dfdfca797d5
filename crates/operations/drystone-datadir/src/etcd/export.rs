//! A member's data for an etcd of the same cluster.
//!
//! The member's own directory is only read. The target must be unused and have room, and gets its folder
//! `member` last, so etcd never starts from a part of the data.

use super::ENTRY_OVERHEAD_BYTES;
use super::overlay::{CONF_STATE, Overlay};
use crate::layout::{Layout, PinnedDir, create_dir, make_room};
use crate::new_data_dir::refuse_arrived_log;
use crate::offline::DataDir;
use crate::space::check_room;
use anyhow::{Context as _, ensure};
use drystone_backend::{Backend as _, Batch, MemBackend, Read, Table, applied_of};
use drystone_etcd::{LogWriter, snap_file};
use drystone_machine::Membership;
use drystone_snapshot::Export;
use drystone_types::{HardState, MemberId};
use drystone_wal::{Disk as _, FsDisk, Recovered};
use serde_json::json;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, absolute};
use std::sync::Arc;

/// Bytes between two syncs of a file. One large sync would hold up the logs of members on that disk.
const SYNC_BYTES: usize = 8 << 20;

/// What etcd allocates for the next segment of its log when it starts.
const ETCD_SEGMENT_BYTES: u64 = 64_000_000;

/// A store as the database of a member of etcd.
#[derive(Debug)]
pub struct Database {
    membership: Membership,
    records: Overlay,
    export: Export,
}

impl Database {
    /// Reads all of `view`, to compute the size.
    ///
    /// # Errors
    /// When the store cannot be read, or its cluster is closed to etcd.
    pub fn plan(view: Arc<dyn Read>) -> anyhow::Result<Self> {
        let membership = Membership::load(&*view)?;
        ensure!(
            membership.is_open_to_etcd(),
            "the cluster is not in mixed mode, so etcd cannot take this member's place. While all \
             members are running, run `drystone ctl migrate reopen --to X.Y`, where X.Y is etcd's \
             minor version. To create a new etcd cluster instead, export a snapshot"
        );
        let small = MemBackend::new();
        let mut batch = Batch::new();
        let conf = membership.conf_state();
        let ids = |ids: &[MemberId]| ids.iter().map(|id| id.0).collect::<Vec<_>>();
        let conf = json!({"voters": ids(&conf.voters), "learners": ids(&conf.learners), "auto_leave": false});
        batch.put(Table::Meta, CONF_STATE, conf.to_string());
        small.write(&batch)?;
        // The overlay drops the record that says which revisions are live.
        let live = Arc::new(drystone_mvcc::scope::Scoped::live(view)?);
        let records = Overlay::new(live, &[], small)?;
        let export = Export::plan(&records, crate::version::storage(&membership).as_deref())?;
        Ok(Self { membership, records, export })
    }

    /// The members and the version of the cluster.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// The length of the file.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.export.database_bytes()
    }

    /// Writes the file in small pieces.
    ///
    /// # Errors
    /// Those of the store and of `out`.
    pub fn write(&self, out: impl Write) -> anyhow::Result<()> {
        Ok(self.export.write_database(&self.records, out)?)
    }
}

/// Creates a data directory in which etcd goes on as the member of `from`, with its term, its vote and
/// the entries after `database`. `write` calls [`Database::write`].
///
/// # Errors
/// When the target has data or too little room, or a disk fails. What was created is removed then.
pub fn write_data_dir(
    from: &DataDir,
    database: &Database,
    (data_dir, wal_dir): (&Path, Option<&Path>),
    write: impl FnOnce(&mut dyn Write) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let at = applied_of(&database.records)?;
    let membership = &database.membership;
    let log = from.log(at.index.next())?;
    check_exportable(from.member(), membership, &log)?;

    let layout = Layout::new(data_dir, wal_dir);
    crate::check_unused(data_dir, wal_dir)?;
    layout.refuse_unfinished()?;
    check_room(&layout, database.bytes(), log_bytes(&log))?;

    // The log's folder comes first, since it may be in the other.
    let new_dirs: Vec<&Path> =
        wal_dir.into_iter().chain([data_dir]).filter(|dir| !dir.exists()).collect();
    let _lock = layout.lock()?.context("another process is writing to the target directory")?;
    let target = PinnedDir::open(data_dir)?;

    // The folder gets its name when all is written.
    let part = target.path().join("member.part");
    let wal = match absolute(layout.wal())?.strip_prefix(absolute(layout.member())?) {
        Ok(inside) => part.join(inside),
        Err(_) => layout.wal().to_owned(),
    };
    let segment = |dir: &PinnedDir| dir.path().join(LogWriter::<File>::NAME);
    let mut own_log = None;
    let written = (|| {
        create(&part.join("snap").join("db"), write)?;
        target.refuse_moved()?;
        let (name, content) = snap_file(at, membership);
        create(&part.join("snap").join(name), |out| Ok(out.write_all(&content)?))?;

        // Copy the uncommitted entries too, because the member may have acknowledged them.
        // `own_log` is set after the check, so the cleanup spares a log that the check finds.
        refuse_arrived_log(&wal)?;
        create_dir(&wal)?;
        create(&segment(own_log.insert(PinnedDir::open(&wal)?)), |out| {
            let owner = (from.cluster(), from.member());
            let mut writer = LogWriter::new(out, owner, at, &membership.conf_state())?;
            let mut entries = log.entries.into_iter().filter(|entry| entry.index > at.index);
            entries.try_for_each(|entry| writer.entry(entry))?;
            Ok(writer.finish(HardState { commit: at.index, ..log.hard_state })?)
        })?;

        // This fails if the log is in that folder by another path.
        fs::rename(&part, target.path().join("member"))
            .context("cannot create the member subdirectory")?;
        anyhow::Ok(FsDisk.sync_dir(target.path())?)
    })();

    // `remove_dir` fails unless a directory is empty, so it deletes nobody else's files.
    if written.is_err() {
        // The first error is the one to report.
        let _ = (own_log.as_ref().map(segment).map(fs::remove_file), make_room(&part));
        for dir in new_dirs {
            let _ = fs::remove_dir(dir);
        }
    }
    written.map_err(|error| {
        own_log.iter().chain([&target]).fold(error, |error, dir| dir.explain(error))
    })
}

/// Fails if etcd could not safely take this member's place in the cluster.
fn check_exportable(id: MemberId, membership: &Membership, log: &Recovered) -> anyhow::Result<()> {
    ensure!(
        membership.member(id).is_some(),
        "the member was removed, or has not caught up with its cluster; add a new etcd \
         member with an empty data directory instead"
    );
    // Such a member withholds its vote in every term (`drystone_raft::Replica::has_lost_entries`).
    ensure!(
        log.hard_state.vote != MemberId(u64::MAX) || log.last.term >= log.hard_state.term,
        "the member has lost entries that it acknowledged; start it and let it catch up \
         before exporting"
    );
    Ok(())
}

/// The disk space that etcd needs for these entries and its next segment.
fn log_bytes(log: &Recovered) -> u64 {
    let entries = log.entries.iter().map(|entry| entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES);
    entries.sum::<u64>() + ETCD_SEGMENT_BYTES
}

/// Creates a file and its folder, durably and for the owner only.
fn create(
    path: &Path,
    write: impl FnOnce(&mut dyn Write) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let folder = path.parent().unwrap_or(path);
    let create = || {
        FsDisk.create_dir_all(folder)?;
        let file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
        let mut out =
            BufWriter::with_capacity(256 << 10, SyncingFile { file: &file, unsynced_bytes: 0 });
        write(&mut out)?;
        out.flush()?;
        file.sync_all()?;
        anyhow::Ok(FsDisk.sync_dir(folder)?)
    };
    create().with_context(|| format!("cannot write {}", path.display()))
}

struct SyncingFile<'a> {
    file: &'a File,
    unsynced_bytes: usize,
}

impl Write for SyncingFile<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced_bytes >= SYNC_BYTES {
            self.file.sync_data()?;
            self.unsynced_bytes = 0;
        }
        self.file.write(bytes).inspect(|written| self.unsynced_bytes += written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
