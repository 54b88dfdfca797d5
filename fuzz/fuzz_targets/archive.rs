//! Batches of a continuous backup. The checksum is corrected, so that the reader gets past it.

#![no_main]

use drystone_archive::{Batch, LoggedEntry, encode};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    let Some((head, rest)) = data.split_at_checked(44) else { return };
    let sum = crc32c::crc32c_append(crc32c::crc32c(&head[..40]), rest);
    let bytes = [&head[..40], &sum.to_le_bytes(), rest].concat();
    let Ok(batch) = Batch::decode(&bytes.into()) else { return };
    let Ok(entries) = batch.entries().collect::<Result<Vec<LoggedEntry>, _>>() else { return };
    assert_eq!(entries.len() as u64, batch.count());
    let again = encode(batch.settings, &entries).expect("entries that were read");
    let again = Batch::decode(&again.into()).expect("a batch that was written");
    assert_eq!(again.entries().collect::<Result<Vec<_>, _>>(), Ok(entries));
});
