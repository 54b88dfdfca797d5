//! The checksum of what the hash of the keys does not cover.

use drystone_api::leasepb::Lease;
use drystone_backend::{BackendError, Read, Table};
use prost::Message as _;
use std::ops::{Bound, ControlFlow};

/// A checksum of everything but the keys, their history, the place in the log, and the remaining times
/// of leases, which snapshots do not have.
///
/// # Errors
/// When the store cannot be read.
pub fn checksum_of_tables(store: &dyn Read) -> Result<u32, BackendError> {
    let mut sum = 0;
    for table in Table::ALL.into_iter().filter(|table| !matches!(table, Table::Key | Table::Meta)) {
        store.scan(table, (Bound::Unbounded, Bound::Unbounded), &mut |key, value| {
            let lease = (table == Table::Lease).then(|| Lease::decode(value).ok()).flatten();
            let lease = lease.map(|lease| Lease { remaining_ttl: 0, ..lease }.encode_to_vec());
            let value = lease.as_deref().unwrap_or(value);
            for part in [&[u8::try_from(table.position()).unwrap_or(u8::MAX)], key, value] {
                sum = crc32c::crc32c_append(sum, &(part.len() as u64).to_le_bytes());
                sum = crc32c::crc32c_append(sum, part);
            }
            ControlFlow::Continue(())
        })?;
    }
    Ok(sum)
}
