//! Copies a snapshot into a new store.

use crate::export::{STORAGE_VERSION, without_checkpoint};
use crate::{BATCH_BYTES, Error};
use bytes::Bytes;
use drystone_backend::own::{OWN_PREFIX, OnRestore, OwnRecord, TENANCY_PREFIX, meta_records};
use drystone_backend::{
    APPLIED_INDEX_KEY, APPLIED_TERM_KEY, Backend, Batch, Read, Table, try_for_each_record,
};
use drystone_mvcc::scope::Scoped;
use drystone_types::{Applied, Revision};
use std::collections::BTreeMap;

/// The mark of the last requested compaction.
const SCHEDULED_COMPACT: &[u8] = b"scheduledCompactRev";
/// The mark of the last completed compaction.
const FINISHED_COMPACT: &[u8] = b"finishedCompactRev";

/// The tables that a restored store takes over. The members are those of the new cluster.
const TABLES: [Table; 8] = [
    Table::Alarm,
    Table::Auth,
    Table::AuthRoles,
    Table::AuthUsers,
    Table::Cluster,
    Table::Key,
    Table::Lease,
    Table::Meta,
];

/// How a snapshot is restored.
#[derive(Clone, Copy, Debug, Default)]
pub struct RestoreOptions {
    /// How much to add to the newest revision. Everything before the new revision then counts as
    /// compacted, so that clients that saw a later revision than the snapshot's read and watch from
    /// the start (`--bump-revision` with `--mark-compacted` of etcdutl).
    pub bump_revision: u64,
}

/// How far a restore is, in bytes of keys and values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Bytes that were written.
    pub written_bytes: u64,
    /// Bytes that were read again and compared.
    pub compared_bytes: u64,
}

/// Copies everything but the members into `store`, which is new, makes it durable, and compares
/// both. Users, roles, leases, alarms and the cluster's version are kept, as etcdutl does it, and so are quotas and tenants. Each
/// lease begins again with its whole TTL: its holder could not renew it while the cluster was down.
///
/// `store` may also be that of an interrupted call with the same arguments. What it has is not written
/// again.
///
/// # Errors
/// When the snapshot is damaged or the store fails. The store is then of no use.
pub fn restore(
    snapshot: &dyn Read,
    store: &dyn Backend,
    options: &RestoreOptions,
    mut progress: impl FnMut(Progress),
) -> Result<(), Error> {
    let mut done = Progress::default();
    let mut target = Target { store, batch: Batch::new(), sum: 0, restarts_leases: true };
    let mut last = Revision::default();
    let mut bumped = None;
    for table in TABLES.into_iter().filter(|table| *table != Table::Meta) {
        target.copy(snapshot, table, |key, value| {
            if table == Table::Key {
                last = Revision::from_key(key).map_or(last, |(revision, _)| revision);
            }
            done.written_bytes += (key.len() + value.len()) as u64;
            progress(done);
            true
        })?;
        if table == Table::Key && options.bump_revision > 0 {
            // An empty record moves the current revision, as etcdutl does it.
            let revision = bump(last.main, options.bump_revision)?;
            target.put(table, &revision.to_key(false), &[])?;
            bumped = Some(revision);
        }
    }

    let marks = marks(snapshot, bumped)?;
    for (key, value) in &marks {
        target.put(Table::Meta, key, value)?;
    }
    target.write()?;
    store.flush()?;

    // A store has marks of its own.
    let is_restored = |table, key: &[u8]| {
        table != Table::Meta
            || marks.contains_key(key)
            || [FINISHED_COMPACT, SCHEDULED_COMPACT].contains(&key)
            || key.starts_with(TENANCY_PREFIX)
    };
    target.compare(&TABLES, is_restored, |bytes| {
        done.compared_bytes += bytes;
        progress(done);
    })
}

/// Copies everything into `store`, which is new, also the members, so that a member can go on after
/// the entry `applied`, the last one that the source contains. Makes it durable, and compares both.
/// It continues an interrupted call as [`restore()`] does.
///
/// # Errors
/// When the source cannot be read or the store fails. The store is then of no use.
pub fn copy(
    source: &dyn Read,
    applied: Applied,
    store: &dyn Backend,
    mut progress: impl FnMut(Progress),
) -> Result<(), Error> {
    // The store writes the place in the log itself, and has no version.
    let is_copied = |table, key: &[u8]| {
        table != Table::Meta
            || ![APPLIED_INDEX_KEY, APPLIED_TERM_KEY, STORAGE_VERSION].contains(&key)
    };
    let mut done = Progress::default();
    let mut target = Target { store, batch: Batch::new(), sum: 0, restarts_leases: false };
    for table in Table::ALL {
        target.copy(source, table, |key, value| {
            done.written_bytes += (key.len() + value.len()) as u64;
            progress(done);
            is_copied(table, key)
        })?;
    }
    target.batch.set_applied(applied);
    target.write()?;
    store.flush()?;
    target.compare(&Table::ALL, is_copied, |bytes| {
        done.compared_bytes += bytes;
        progress(done);
    })
}

fn bump(revision: i64, by: u64) -> Result<Revision, Error> {
    let main = i64::try_from(by).ok().and_then(|by| revision.checked_add(by));
    // The largest revision is none that a store accepts.
    let main = main.filter(|main| *main < i64::MAX).ok_or(Error::Bump { revision, bump: by })?;
    Ok(Revision { main, sub: 0 })
}

/// The marks of compactions, quotas and tenants. The other entries of `meta` are about the old cluster's log.
fn marks(snapshot: &dyn Read, bumped: Option<Revision>) -> Result<BTreeMap<Bytes, Bytes>, Error> {
    let mut marks = BTreeMap::new();
    for (name, value) in meta_records(snapshot, OWN_PREFIX)? {
        let key = Bytes::from([OWN_PREFIX, &name].concat());
        let is_kept = match OwnRecord::of(&key).map(|(kind, id)| (kind.on_restore(), id)) {
            Some((OnRestore::Keep, _)) => true,
            Some((OnRestore::KeepIfLeaseExists, id)) => snapshot.get(Table::Lease, id)?.is_some(),
            // The caller knows the new members, and adds their records.
            Some((OnRestore::KeepIfMemberStays | OnRestore::Drop, _)) => false,
            // A newer release wrote it. Tenancy records belong to the data, and the others to the old cluster.
            None => key.starts_with(TENANCY_PREFIX),
        };
        if is_kept {
            marks.insert(key, value);
        }
    }

    for key in [FINISHED_COMPACT, SCHEDULED_COMPACT] {
        if let Some(value) = snapshot.get(Table::Meta, key)? {
            marks.insert(Bytes::from_static(key), value);
        }
    }
    if let Some(revision) = bumped {
        let mark = Bytes::from(revision.to_key(false));
        marks.insert(Bytes::from_static(SCHEDULED_COMPACT), mark);
    }
    Ok(marks)
}

/// The new store, and the checksum of what it is to contain.
struct Target<'a> {
    store: &'a dyn Backend,
    batch: Batch,
    sum: u32,
    /// Whether leases lose their remaining times.
    restarts_leases: bool,
}

impl Target<'_> {
    /// Copies the records of a table for which `is_copied` returns true.
    fn copy(
        &mut self,
        source: &dyn Read,
        table: Table,
        mut is_copied: impl FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Error> {
        try_for_each_record(&Scoped::live(source)?, table, |key, value| {
            if !is_copied(key, value) {
                return Ok(());
            }
            let restarts = self.restarts_leases && table == Table::Lease;
            let changed = if restarts { without_checkpoint(value) } else { None };
            self.put(table, key, changed.as_deref().unwrap_or(value))
        })
    }

    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.sum = add(self.sum, table, key, value);
        self.batch.put(table, Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        if self.batch.bytes() < BATCH_BYTES {
            return Ok(());
        }
        // A store loses only its newest batches. So if an interrupted attempt got as far as this
        // record, the store has the whole batch. The comparison at the end checks that.
        if self.store.get(table, key)?.is_some() {
            self.batch.clear();
            return Ok(());
        }
        self.write()
    }

    fn write(&mut self) -> Result<(), Error> {
        self.store.write(&self.batch)?;
        self.batch.clear();
        Ok(())
    }

    /// Compares what was put with what the store contains.
    fn compare(
        &self,
        tables: &[Table],
        is_compared: impl Fn(Table, &[u8]) -> bool,
        mut progress: impl FnMut(u64),
    ) -> Result<(), Error> {
        let mut restored = 0;
        for &table in tables {
            try_for_each_record(&Scoped::live(self.store)?, table, |key, value| {
                if is_compared(table, key) {
                    restored = add(restored, table, key, value);
                }
                progress((key.len() + value.len()) as u64);
                Ok::<_, Error>(())
            })?;
        }
        if restored == self.sum {
            return Ok(());
        }
        Err(Error::Different { snapshot: self.sum, restored })
    }
}

/// Adds an entry with the lengths of its parts, so that no two contents have one text.
fn add(sum: u32, table: Table, key: &[u8], value: &[u8]) -> u32 {
    let lengths = [table.position() as u64, key.len() as u64, value.len() as u64];
    let sum = lengths.iter().fold(sum, |sum, n| crc32c::crc32c_append(sum, &n.to_le_bytes()));
    crc32c::crc32c_append(crc32c::crc32c_append(sum, key), value)
}
