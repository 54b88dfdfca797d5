//! etcd's data as that of a member whose cluster is open to etcd.
//!
//! etcd's files are only read. The new member keeps etcd's id, so it must keep etcd's promises too: the log
//! gets every entry after the database's, also those that are not committed, and then the term and the vote.

use super::ENTRY_OVERHEAD_BYTES;
use super::members::Members;
use super::overlay::Overlay;
use crate::layout::Layout;
use crate::log::SEGMENT_BYTES;
use crate::new_data_dir::NewDataDir;
use crate::space::check_room;
use drystone_backend::{Backend, Batch, Read, Table};
use drystone_etcd::{DataDir, SnapshotMembers};
use drystone_machine::{Membership, Migration};
use drystone_snapshot::SnapshotFile;
use drystone_types::Entry;
use drystone_wal::{Identity, SnapshotMark, Wal};

/// Bytes of entries that are written to the log at once.
const BATCH_BYTES: usize = 8 << 20;

/// The records for the store of a member that got `database` and `members` as a snapshot.
///
/// # Errors
/// When one of them is damaged.
pub fn of_snapshot(
    database: &SnapshotFile,
    members: &SnapshotMembers,
) -> anyhow::Result<impl Read> {
    records(database, &Members::sent(members, Membership::load(database)?)?)
}

fn records(database: &SnapshotFile, members: &Members) -> anyhow::Result<Overlay> {
    let small = members.tables()?;
    let mut batch = Batch::new();
    Migration::begin(&mut batch);
    small.write(&batch)?;
    Ok(Overlay::new(database.view()?, &[Table::Members, Table::MembersRemoved], small)?)
}

/// The import of the directory of a stopped etcd.
#[derive(Debug)]
pub struct Import<'a> {
    found: &'a DataDir,
    members: Members,
    records: Overlay,
}

impl<'a> Import<'a> {
    /// Finds the members.
    ///
    /// # Errors
    /// When the files do not show them.
    pub fn new(found: &'a DataDir) -> anyhow::Result<Self> {
        let members = Members::find(found)?;
        Ok(Self { records: records(found.database(), &members)?, found, members })
    }

    /// The records of the new store.
    #[must_use]
    pub fn records(&self) -> &dyn Read {
        &self.records
    }

    /// Checks that the store and the log can be written to the new directories of `layout`.
    ///
    /// # Errors
    /// Those of [`check_room`], and when etcd's log cannot be read.
    pub fn check_room(&self, layout: &Layout) -> anyhow::Result<()> {
        let mut entry_bytes = 0;
        self.found.log().entries(self.found.start().index, |entry| {
            entry_bytes += entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES;
            anyhow::Ok(())
        })?;
        // A segment has its whole size from the start, and one batch fills at least half of it.
        let log_bytes = u64::from(SEGMENT_BYTES) + 2 * entry_bytes;
        check_room(layout, self.found.database().size().allocated_bytes, log_bytes)
    }

    /// A line for each member, and for each one that only etcd's database has.
    #[must_use]
    pub fn describe_members(&self) -> Vec<String> {
        self.members.describe()
    }

    /// Finishes `dir`. `fill_store` copies [`Import::records`]; `on_entry` is called for each entry of
    /// the log.
    ///
    /// # Errors
    /// Those of `fill_store` and of the disks.
    pub fn write(
        &self,
        dir: NewDataDir,
        fill_store: impl FnOnce(&dyn Backend) -> anyhow::Result<()>,
        on_entry: impl Fn(),
    ) -> anyhow::Result<()> {
        let identity = Identity { cluster: self.found.cluster(), member: self.found.member() };
        dir.import(identity, fill_store, |wal| self.write_log(wal, on_entry))
    }

    /// Writes the entries, then term and vote. Entries keep their bytes: etcd may be sent them.
    fn write_log(&self, wal: &mut Wal, on_entry: impl Fn()) -> anyhow::Result<()> {
        let start = self.found.start();
        if start.index.0 > 0 {
            wal.mark_snapshot(&SnapshotMark { at: start, ..SnapshotMark::default() })?;
        }

        let mut batch: Vec<Entry> = Vec::new();
        let mut batch_bytes = 0;
        self.found.log().entries(start.index, |entry| {
            batch_bytes += entry.data.len();
            batch.push(entry);
            on_entry();
            if batch_bytes >= BATCH_BYTES {
                wal.append_and_sync(&batch, None)?;
                batch.clear();
                batch_bytes = 0;
            }
            anyhow::Ok(())
        })?;

        // The hard state comes last, because its commit index refers to the entries.
        let hard_state = self.found.hard_state();
        let durable = wal.append_and_sync(&batch, Some(hard_state))?;
        assert_eq!(durable.hard_state, hard_state, "the member keeps etcd's term and vote");
        Ok(())
    }
}
