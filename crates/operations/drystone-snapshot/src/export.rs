//! Writes the tables of a store as etcd's database.
//!
//! A snapshot leaves out the history from which etcd would derive wrong create revisions or versions, and counts as
//! compacted after it. See [`drystone_mvcc::breaks`].

use crate::Error;
use bytes::Bytes;
use drystone_api::leasepb::Lease;
use drystone_backend::own::{OwnRecord, meta_records};
use drystone_backend::{Read, Table, try_for_each_record};
use drystone_bolt::trailer::Sealed;
use drystone_bolt::{Layout, WriteError, Writer};
use drystone_mvcc::SCHEDULED_COMPACT;
use drystone_mvcc::breaks::{Breaks, Search};
use drystone_mvcc::scope::Scoped;
use drystone_types::Revision;
use prost::Message as _;
use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};

/// The size of a page on most machines. etcd reads the size from the file.
const PAGE_BYTES: u32 = 4096;
const BUFFER_BYTES: usize = 256 << 10;
/// The key under which etcd keeps the version of the stored data, since 3.6.
pub(crate) const STORAGE_VERSION: &[u8] = b"storageVersion";

/// A snapshot that is ready to be written.
///
/// The first page of the database has the number of all pages, so a view is read twice: by
/// [`Export::plan`] and by [`Export::write`].
#[derive(Clone, Debug)]
pub struct Export {
    layout: Layout,
    pub(crate) contents: Contents,
}

/// How a snapshot differs from the live state of its view.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contents {
    storage_version: Option<String>,
    has_standby: bool,
    breaks: Breaks,
}

impl Export {
    /// Reads a view and computes the size of its snapshot. `storage_version`, such as `3.7.0`, is
    /// what etcd's tools show; stores do not contain it.
    ///
    /// # Errors
    /// Those of the view, and for keys that no bbolt database can have.
    pub fn plan(view: &dyn Read, storage_version: Option<&str>) -> Result<Self, Error> {
        let storage_version = storage_version.map(str::to_owned);
        let mut contents = Contents { storage_version, ..Contents::default() };

        let live = &Scoped::live(view)?;
        let mut search = Search::begin(live)?;
        let mut layout = contents.write(view, io::sink(), |key, value| search.add(key, value))?;

        contents.breaks = search.finish(live)?;
        if contents.breaks.newest().is_some() {
            layout = contents.write(view, io::sink(), |_, _| {})?;
        }
        Ok(Self { layout, contents })
    }

    /// [`Export::plan`] for the base image of a backup. It has all history and the standby states, because later log
    /// entries may need them.
    pub fn plan_image(view: &dyn Read, storage_version: Option<&str>) -> Result<Self, Error> {
        let contents = Contents {
            storage_version: storage_version.map(str::to_owned),
            has_standby: crate::standby::exists(view)?,
            breaks: Breaks::default(),
        };
        Ok(Self { layout: contents.write(view, io::sink(), |_, _| {})?, contents })
    }

    /// The length of the database. A snapshot also has 32 bytes of SHA-256.
    #[must_use]
    pub fn database_bytes(&self) -> u64 {
        self.layout.file_bytes()
    }

    /// Writes the snapshot. The view must be that of [`Export::plan`]. The output is flushed, not
    /// synced.
    ///
    /// # Errors
    /// Those of the view and of the output.
    pub fn write(&self, view: &dyn Read, out: impl Write) -> Result<(), Error> {
        let mut out = Sealed::new(BufWriter::with_capacity(BUFFER_BYTES, out));
        self.write_database(view, &mut out)?;
        let mut out = out.finish().map_err(WriteError::Io)?;
        Ok(out.flush().map_err(WriteError::Io)?)
    }

    /// Writes the database in small pieces, without the SHA-256 that makes it a snapshot.
    ///
    /// # Errors
    /// As [`Export::write`].
    pub fn write_database(&self, view: &dyn Read, mut out: impl Write) -> Result<(), Error> {
        out.write_all(&self.layout.head()).map_err(WriteError::Io)?;
        let written = self.contents.write(view, out, |_, _| {})?;
        if written == self.layout { Ok(()) } else { Err(Error::Changed) }
    }
}

impl Contents {
    /// `on_pair` also gets each record of [`Table::Key`].
    fn write(
        &self,
        view: &dyn Read,
        out: impl Write,
        mut on_pair: impl FnMut(&[u8], &[u8]),
    ) -> Result<Layout, Error> {
        let mut writer = Writer::new(PAGE_BYTES, out);
        for table in Table::ALL {
            writer.bucket(table.name().as_bytes())?;
            self.for_each_record(view, table, |key, value| {
                if table == Table::Key {
                    on_pair(key, value);
                }
                Ok(writer.put(key, value)?)
            })?;
        }
        if self.has_standby {
            crate::standby::write(view, &mut writer)?;
        }
        Ok(writer.finish()?.0)
    }

    /// Visits what the bucket for `table` has in the snapshot of a view.
    pub(crate) fn for_each_record(
        &self,
        view: &dyn Read,
        table: Table,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let view = &Scoped::live(view)?;
        if table == Table::Meta {
            return self.meta(view)?.iter().try_for_each(|(key, value)| visit(key, value));
        }
        try_for_each_record(view, table, |key, value| {
            if table == Table::Key && self.breaks.hides(key, value) {
                return Ok(());
            }
            let changed = (table == Table::Lease).then(|| without_checkpoint(value)).flatten();
            visit(key, changed.as_deref().unwrap_or(value))
        })
    }

    /// The few entries of the table `meta`, with the storage version among them.
    fn meta(&self, view: &dyn Read) -> Result<BTreeMap<Bytes, Bytes>, Error> {
        let mut entries = BTreeMap::from_iter(meta_records(view, b"")?);
        if let Some(version) = &self.storage_version {
            entries.insert(Bytes::from_static(STORAGE_VERSION), Bytes::from(version.clone()));
        }

        if let Some(revision) = self.breaks.newest() {
            // These would tell Drystone that some keys still have their earlier history.
            entries.retain(|key, _| !key.starts_with(OwnRecord::PrefixCompaction.key()));

            // Marks sort like their revisions.
            let needed = Bytes::from(Revision::first(revision).to_key(false));
            let mark = entries.entry(SCHEDULED_COMPACT.into()).or_default();
            *mark = needed.max(mark.clone());
        }
        Ok(entries)
    }
}

/// The record of a lease without its remaining time, if it has one. By default etcd reads that time
/// but never clears it, so that each renewal would last only as long.
pub(crate) fn without_checkpoint(record: &[u8]) -> Option<Vec<u8>> {
    let lease = Lease::decode(record).ok().filter(|lease| lease.remaining_ttl != 0)?;
    Some(Lease { remaining_ttl: 0, ..lease }.encode_to_vec())
}
