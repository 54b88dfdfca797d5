//! The extra bucket in which a backup's base image has the standby states of online restores. etcd ignores it.

use crate::{BATCH_BYTES, Error, SnapshotFile};
use drystone_backend::own::OwnRecord;
use drystone_backend::{Backend, Batch, Read, Table, try_for_each_record};
use drystone_bolt::Writer;
use drystone_mvcc::scope::{Revisions, Scoped, is_about_standby};
use std::io::Write;

const BUCKET: &[u8] = b"standby";

/// Each key begins with the position of its table here. The record that hides the standby revisions comes before them.
const TABLES: [Table; 2] = [Table::Meta, Table::Key];

pub(crate) fn exists(view: &dyn Read) -> Result<bool, Error> {
    let has = |record: OwnRecord| view.get(Table::Meta, record.key()).map(|it| it.is_some());
    Ok(has(OwnRecord::LiveRevisions)? || has(OwnRecord::Restores)?)
}

pub(crate) fn write(view: &dyn Read, writer: &mut Writer<impl Write>) -> Result<(), Error> {
    let keys = Scoped::standby(view, Revisions::live_in(view)?.complement());
    writer.bucket(BUCKET)?;

    for (tag, (table, source)) in (0..).zip(TABLES.into_iter().zip([view, &keys])) {
        try_for_each_record(source, table, |key, value| {
            if table == Table::Key || is_about_standby(key) {
                writer.put(&[&[tag], key].concat(), value)?;
            }
            Ok::<_, Error>(())
        })?;
    }
    Ok(())
}

impl SnapshotFile {
    /// Durably adds the standby states of a base image to the result of [`copy`](crate::copy). It can be repeated.
    pub fn copy_standby(&self, store: &dyn Backend) -> Result<(), Error> {
        let Some(bucket) = self.database().bucket(BUCKET)? else { return Ok(()) };

        let mut batch = Batch::new();
        for entry in bucket.iter() {
            let (key, value) = entry?;
            let Some(table) = key.first().and_then(|tag| TABLES.get(usize::from(*tag))) else {
                let key = key.escape_ascii().to_string();
                return Err(Error::Record {
                    bucket: "standby",
                    key,
                    reason: "the record belongs to an unknown table",
                });
            };
            batch.put(*table, key[1..].to_vec(), value);
            if batch.bytes() >= BATCH_BYTES {
                store.write(&std::mem::take(&mut batch))?;
            }
        }

        store.write(&batch)?;
        Ok(store.flush().map(drop)?)
    }
}
