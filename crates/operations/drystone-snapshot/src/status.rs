//! What `etcdutl snapshot status` prints.

use crate::export::STORAGE_VERSION;
use crate::{Error, Export, SnapshotFile};
use bytes::Bytes;
use drystone_backend::{Read, Table};
use drystone_mvcc::KeyValue;
use drystone_types::Revision;
use std::collections::HashSet;

/// What a snapshot contains.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// CRC-32C over the names of all buckets, their keys and their values.
    pub hash: u32,
    /// The newest revision.
    pub revision: i64,
    /// Keys that exist at that revision.
    pub keys: u64,
    /// The size of the database without its SHA-256.
    pub bytes: u64,
    /// The version of the stored data; empty before etcd 3.6.
    pub version: String,
}

/// Reads a whole snapshot.
///
/// # Errors
/// When it is damaged.
pub fn status(file: &SnapshotFile) -> Result<Status, Error> {
    let database = file.database();
    let mut summary = Summary::default();
    for name in database.buckets() {
        let name = name?;
        summary.hash(&name);
        let Some(bucket) = database.bucket(&name)? else { continue };
        for entry in bucket.iter() {
            let (key, value) = entry?;
            summary.add(&name, &key, value)?;
        }
    }
    let version = file.get(Table::Meta, STORAGE_VERSION)?.unwrap_or_default();
    let bytes = database.pages() * u64::from(database.page_size());
    Ok(summary.finish(bytes, &String::from_utf8_lossy(&version)))
}

/// The status that the [`Export`] of a view has, without writing it.
///
/// # Errors
/// When the view cannot be read, or is damaged.
pub fn status_of_store(view: &dyn Read, storage_version: Option<&str>) -> Result<Status, Error> {
    let export = Export::plan(view, storage_version)?;
    let mut summary = Summary::default();
    for table in Table::ALL {
        let name = table.name().as_bytes();
        summary.hash(name);
        export
            .contents
            .for_each_record(view, table, |key, value| summary.add(name, key, value.to_vec()))?;
    }
    Ok(summary.finish(export.database_bytes(), storage_version.unwrap_or_default()))
}

/// What the records so far add up to.
#[derive(Default)]
struct Summary {
    hash: u32,
    revision: i64,
    live: HashSet<Bytes>,
}

impl Summary {
    fn hash(&mut self, bytes: &[u8]) {
        self.hash = crc32c::crc32c_append(self.hash, bytes);
    }

    fn add(&mut self, bucket: &[u8], key: &[u8], value: Vec<u8>) -> Result<(), Error> {
        self.hash(key);
        self.hash(&value);
        if bucket == Table::Key.name().as_bytes() {
            let (revision, is_tombstone, name) = record(key, value)?;
            self.revision = revision.main;
            if is_tombstone {
                self.live.remove(&name);
            } else {
                self.live.insert(name);
            }
        }
        Ok(())
    }

    fn finish(self, bytes: u64, version: &str) -> Status {
        let Self { hash, revision, live } = self;
        Status { hash, revision, keys: live.len() as u64, bytes, version: version.to_owned() }
    }
}

/// The revision of a record, whether it is a tombstone, and the key that it is about.
fn record(key: &[u8], value: Vec<u8>) -> Result<(Revision, bool, Bytes), Error> {
    let damaged =
        |reason| Error::Record { bucket: "key", key: key.escape_ascii().to_string(), reason };
    let (revision, is_tombstone) =
        Revision::from_key(key).ok_or_else(|| damaged("the key is not a valid revision"))?;
    let pair = KeyValue::decode(&Bytes::from(value));
    let pair = pair.map_err(|_| damaged("the value is not a valid key-value pair"))?;
    // A copy, so that the value is not kept with its key.
    Ok((revision, is_tombstone, Bytes::copy_from_slice(&pair.key)))
}
