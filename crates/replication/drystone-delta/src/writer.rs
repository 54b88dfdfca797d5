//! Turns changes into their stored form. A base is written in the same batch as its first delta.

use crate::deleted::{Bit, Deleted, PageId};
use crate::encoder::{Encoder, Subject, VALUE_BYTES};
use crate::format::{
    ESCAPED_HEADER, FEATURE_LEVEL, Kind, LEVEL_KEY, REAL_LEVEL_KEY, base_key, is_encoded, parse_key,
};
use crate::reader::Shared;
use crate::schedule::Schedule;
use bytes::Bytes;
use drystone_backend::own::{OwnRecord, meta_records};
use drystone_backend::{BackendError, Batch, Change, Read, Table};
use drystone_probe::{mark, mutant};
use drystone_types::Revision;
use std::collections::BTreeSet;

const QUOTA_PREFIX: &[u8] = OwnRecord::Quota.key();

/// An online restore writes the keys of its tenants before their quotas take effect.
fn standby_quota(key: &[u8]) -> Option<&[u8]> {
    drystone_backend::own::standby_meta_key(key)?.strip_prefix(QUOTA_PREFIX)
}

/// The state of the one writer.
pub(crate) struct Writer {
    pub(crate) encoder: Encoder,
    pub(crate) deleted: Deleted,
    pages_max: usize,
    pub(crate) schedule: Schedule,
    /// While a collection runs: the bases that were used since it began.
    pub(crate) used: Option<BTreeSet<Revision>>,
    /// While a collection runs: the deleted records that it has not found in the engine.
    pub(crate) unseen: Deleted,
    /// The engine has parts of a batch, and would take any write as the rest.
    pub(crate) has_parts: bool,
}

impl Writer {
    pub(crate) fn load(
        engine: &dyn Read,
        hint_bytes: usize,
        pages_max: usize,
    ) -> Result<Self, BackendError> {
        let quotas = meta_records(engine, QUOTA_PREFIX)?.into_iter().map(|(prefix, _)| prefix);
        let standby =
            meta_records(engine, OwnRecord::Standby.key())?.into_iter().filter_map(|(rest, _)| {
                standby_quota(&[OwnRecord::Standby.key(), &rest].concat())
                    .map(Bytes::copy_from_slice)
            });
        Ok(Self {
            encoder: Encoder::new(hint_bytes, quotas.chain(standby).collect()),
            deleted: Deleted::load(engine)?,
            pages_max,
            schedule: Schedule::default(),
            used: None,
            unseen: Deleted::default(),
            has_parts: false,
        })
    }

    /// The size of a batch's records if they can all be stored as they are, which saves a copy of the batch.
    pub(crate) fn plain_bytes(&self, batch: &Batch) -> Option<usize> {
        batch.changes().iter().try_fold(0, |sum, change| {
            let Change::Put { table: Table::Key, key, value } = change else { return None };
            let is_plain = !VALUE_BYTES.contains(&value.len())
                && !is_encoded(value)
                && !self.deleted.contains(key);
            is_plain.then_some(sum + key.len() + value.len())
        })
    }
}

/// A batch for the engine while it is built.
pub(crate) struct Edit<'a> {
    pub(crate) writer: &'a mut Writer,
    engine: &'a dyn Read,
    shared: &'a Shared,
    out: Batch,
    /// The whole values that resemble the new bases.
    pub(crate) similar: Vec<Revision>,
    changed_pages: BTreeSet<PageId>,
}

impl<'a> Edit<'a> {
    pub(crate) fn new(writer: &'a mut Writer, engine: &'a dyn Read, shared: &'a Shared) -> Self {
        Self {
            writer,
            engine,
            shared,
            out: Batch::new(),
            similar: Vec::new(),
            changed_pages: BTreeSet::new(),
        }
    }

    pub(crate) fn add(&mut self, batch: &Batch) {
        for change in batch.changes() {
            match change {
                Change::Put { table, key, value } => self.set(*table, key, Some(value)),
                Change::Delete { table, key } => self.set(*table, key, None),
            }
        }

        for (key, value) in batch.summaries() {
            self.out.set_summary(key.clone(), value.clone());
        }
        if let Some(applied) = batch.applied() {
            self.out.set_applied(applied);
        }
    }

    /// The batch, and the deleted records afterwards if it changes them.
    pub(crate) fn finish(mut self) -> (Batch, Option<Deleted>) {
        if !mutant!("delta.delete_not_stored") {
            for page in &self.changed_pages {
                self.writer.deleted.store_page(*page, &mut self.out);
            }
        }
        (self.out, (!self.changed_pages.is_empty()).then(|| self.writer.deleted.clone()))
    }

    fn set(&mut self, table: Table, key: &Bytes, value: Option<&Bytes>) {
        let is_level = table == Table::Meta && key == LEVEL_KEY;
        if is_level
            && value.and_then(|it| str::from_utf8(it).ok()?.parse().ok()) >= Some(FEATURE_LEVEL)
        {
            self.shared.enable();
        }
        if let (Table::Meta, Some(prefix)) = (table, key.strip_prefix(QUOTA_PREFIX)) {
            self.writer.encoder.set_quota(prefix, value.is_some());
        }
        if let (Table::Meta, Some(prefix), Some(_)) = (table, standby_quota(key), value) {
            self.writer.encoder.set_quota(prefix, true);
        }

        match (self.shared.is_enabled(), table, value) {
            (true, Table::Key, Some(value)) => self.put_record(key, value),
            (true, Table::Key, None) => self.delete_record(key),
            (true, _, _) if is_level => {
                self.out.put(table, LEVEL_KEY, FEATURE_LEVEL.to_string());
                self.out.put(table, REAL_LEVEL_KEY, value.cloned().unwrap_or_default());
            }
            (_, _, Some(value)) => self.out.put(table, key.clone(), value.clone()),
            (_, _, None) => self.out.delete(table, key.clone()),
        }
    }

    fn put_record(&mut self, key: &Bytes, value: &Bytes) {
        if self.writer.deleted.contains(key)
            && let Some(bit) = Bit::of(key)
        {
            self.writer.deleted.remove(bit);
            self.writer.unseen.remove(bit);
            self.changed_pages.insert(bit.page);
        }

        let before = self.out.bytes();
        if !self.put_delta(key, value, false) {
            self.put_whole(key, value);
        }
        self.writer.schedule.written.add(key.len() + value.len(), self.out.bytes() - before);
    }

    pub(crate) fn put_whole(&mut self, key: &Bytes, value: &Bytes) {
        let stored = if is_encoded(value) {
            [&ESCAPED_HEADER, &value[..]].concat().into()
        } else {
            value.clone()
        };
        self.out.put(Table::Key, key.clone(), stored);
    }

    /// Returns false, and adds nothing, if the value is better stored whole. `has_similar` says that the store is
    /// known to have had a similar value.
    pub(crate) fn put_delta(&mut self, key: &Bytes, value: &Bytes, has_similar: bool) -> bool {
        let Some((revision, Kind::Put)) = parse_key(key) else { return false };
        let Some(subject) = Subject::new(revision, value) else { return false };

        // An unreadable base must not fail the write. The engine reports the corruption.
        let load = |id| self.shared.base(self.engine, id).ok().flatten();
        let base = if let Some((base, record)) = self.writer.encoder.encode(&subject, load) {
            self.out.put(Table::Key, key.clone(), record);
            base
        } else if (has_similar || self.has_seen_similar(&subject))
            && self.is_unused(&base_key(revision))
            && let Some(record) = self.writer.encoder.encode_as_base(&subject)
        {
            self.out.put(Table::Key, key.clone(), record);
            self.out.put(Table::Key, base_key(revision), value.clone());
            self.shared.cache.lock().insert(revision, value.clone(), value.len());
            revision
        } else {
            return false;
        };

        if let Some(used) = &mut self.writer.used
            && !mutant!("delta.collection_misses_new_deltas")
        {
            used.insert(base);
        }
        true
    }

    fn has_seen_similar(&mut self, subject: &Subject<'_>) -> bool {
        let similar = self.writer.encoder.find_similar(subject);
        self.similar.extend(similar);
        similar.is_some()
    }

    /// A base is never replaced, and the engine may be removing a deleted one.
    fn is_unused(&self, key: &[u8]) -> bool {
        !self.writer.deleted.contains(key) && matches!(self.engine.get(Table::Key, key), Ok(None))
    }

    pub(crate) fn delete_record(&mut self, key: &Bytes) {
        match Bit::of(key) {
            Some(bit) if self.writer.deleted.insert(bit, self.writer.pages_max) => {
                self.changed_pages.insert(bit.page);
            }
            _ => {
                mark!("delta.delete_not_deferred");
                self.out.delete(Table::Key, key.clone());
            }
        }
    }

    /// Clears the bits of [`Writer::unseen`], in at most so many pages.
    pub(crate) fn clear_unseen(&mut self, pages_max: usize) {
        let Writer { deleted, unseen, .. } = self.writer;
        self.changed_pages
            .extend(std::iter::from_fn(|| deleted.subtract_page(unseen)).take(pages_max));
    }
}
