//! What the snapshot of a single tenant contains besides its keys.

use drystone_api::leasepb::Lease;
use drystone_backend::{Batch, Table};
use drystone_types::Revision;
use prost::Message as _;
use std::collections::BTreeMap;

/// etcd 3.5 ignores the storage version, and later releases upgrade from this one.
pub const STORAGE_VERSION: &str = "3.6.0";

/// The leases, from their TTLs by ID, and the compaction marks. The snapshot has no history, so it is
/// compacted at its own `revision`.
#[must_use]
pub fn small_tables(ttls: &BTreeMap<i64, i64>, revision: i64) -> Batch {
    let mut batch = Batch::new();
    for (&id, &ttl) in ttls {
        let lease = Lease { id, ttl, remaining_ttl: 0 };
        batch.put(Table::Lease, id.to_be_bytes().to_vec(), lease.encode_to_vec());
    }
    for mark in [drystone_mvcc::SCHEDULED_COMPACT, drystone_mvcc::FINISHED_COMPACT] {
        batch.put(Table::Meta, mark, Revision::first(revision).to_key(false));
    }
    batch
}
