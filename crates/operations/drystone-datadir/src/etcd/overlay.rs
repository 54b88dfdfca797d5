//! A store with other records in its small tables.

use bytes::Bytes;
use drystone_backend::own::OWN_PREFIX;
use drystone_backend::{
    Backend as _, BackendError, Batch, KeyBounds, MemBackend, Read, Table, Visit,
};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

/// The tables in which the records of etcd and Drystone can differ.
const REPLACED: [Table; 4] = [Table::Cluster, Table::Members, Table::MembersRemoved, Table::Meta];
/// Raft's configuration in `meta`, which only etcd keeps up to date.
pub(super) const CONF_STATE: &[u8] = b"confState";

#[derive(Debug)]
pub(super) struct Overlay {
    base: Arc<dyn Read>,
    small: MemBackend,
}

impl Overlay {
    /// `base` without the tables `left_out` and without the records that only one program has. The
    /// records of `small` replace those of `base`.
    pub(super) fn new(
        base: Arc<dyn Read>,
        left_out: &[Table],
        small: MemBackend,
    ) -> Result<Self, BackendError> {
        let mut batch = Batch::new();
        for table in REPLACED.into_iter().filter(|table| !left_out.contains(table)) {
            base.scan(table, (Bound::Unbounded, Bound::Unbounded), &mut |key, value| {
                let is_own =
                    table == Table::Meta && (key.starts_with(OWN_PREFIX) || key == CONF_STATE);
                if !is_own && matches!(small.get(table, key), Ok(None)) {
                    batch.put(table, key.to_vec(), value.to_vec());
                }
                ControlFlow::Continue(())
            })?;
        }
        small.write(&batch)?;
        Ok(Self { base, small })
    }

    fn of(&self, table: Table) -> &dyn Read {
        if REPLACED.contains(&table) { &self.small } else { &*self.base }
    }
}

impl Read for Overlay {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        self.of(table).get(table, key)
    }

    fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        self.of(table).scan(table, bounds, visit)
    }
}
