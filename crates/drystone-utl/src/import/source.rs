//! What an import copies: etcd's database with the right members.

use bytes::Bytes;
use drystone_backend::{BackendError, KeyBounds, MemBackend, Read, Table, Visit};
use drystone_snapshot::SnapshotFile;
use std::ops::ControlFlow;

/// Drystone's own records in `meta` begin with this. etcd keeps them when it restores a snapshot of
/// Drystone, but they are about the cluster that saved it.
const OWN_PREFIX: &[u8] = b"drystone";

#[derive(Debug)]
pub(super) struct Source<'a> {
    pub(super) database: &'a SnapshotFile,
    pub(super) members: MemBackend,
}

impl Source<'_> {
    fn of(&self, table: Table) -> &dyn Read {
        match table {
            Table::Members | Table::MembersRemoved => &self.members,
            _ => self.database,
        }
    }
}

fn is_left_out(table: Table, key: &[u8]) -> bool {
    table == Table::Meta && key.starts_with(OWN_PREFIX)
}

impl Read for Source<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        if is_left_out(table, key) { Ok(None) } else { self.of(table).get(table, key) }
    }

    fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        self.of(table).scan(table, bounds, &mut |key, value| {
            if is_left_out(table, key) { ControlFlow::Continue(()) } else { visit(key, value) }
        })
    }
}
