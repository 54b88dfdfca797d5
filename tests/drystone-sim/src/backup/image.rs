//! Base images as lists of records. The real format needs files.

use drystone_api::adminpb::{Chunk, Record};
use drystone_backend::own::records;
use drystone_backend::{Backend as _, BackendError, Batch, MemBackend, Read, Table};
use drystone_types::Applied;
use prost::Message as _;

pub(super) fn encode(store: &dyn Read) -> Result<Vec<u8>, BackendError> {
    let mut image = Chunk::default();
    for table in Table::ALL {
        let record = |(key, value)| Record { table: table.name().to_owned(), key, value };
        image.records.extend(records(store, table, b"")?.into_iter().map(record));
    }
    Ok(image.encode_to_vec())
}

pub(super) fn decode(image: &[u8], applied: Applied) -> Option<MemBackend> {
    let mut batch = Batch::new();
    for Record { table, key, value } in Chunk::decode(image).ok()?.records {
        batch.put(Table::from_name(&table)?, key, value);
    }
    batch.set_applied(applied);

    let store = MemBackend::new();
    store.write(&batch).ok().map(|()| store)
}
