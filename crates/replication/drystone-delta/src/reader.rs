//! Turns the stored form back into what was written.

use crate::bounded::BoundedMap;
use crate::deleted::Deleted;
use crate::format::{
    Kind, LEVEL_KEY, PRIVATE_PREFIX, REAL_LEVEL_KEY, Record, base_key, is_encoded, parse_key,
};
use bytes::Bytes;
use drystone_backend::{BackendError, Damage, KeyBounds, Read, Table, Visit};
use drystone_probe::mark;
use drystone_types::Revision;
use parking_lot::Mutex;
use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// What a store shares with its views.
pub(crate) struct Shared {
    /// Set before the first encoded record is written, so readers check it after they have read.
    is_enabled: AtomicBool,
    /// A view may add a base that the store has deleted, so an entry does not prove that a base is stored.
    pub(crate) cache: Mutex<BoundedMap<Revision, Bytes>>,
    pub(crate) damage: Damage,
}

impl Shared {
    pub(crate) fn load(engine: &dyn Read, cache_bytes: usize) -> Result<Arc<Self>, BackendError> {
        Ok(Arc::new(Self {
            is_enabled: engine.get(Table::Meta, REAL_LEVEL_KEY)?.is_some().into(),
            cache: Mutex::new(BoundedMap::new(cache_bytes)),
            damage: Damage::default(),
        }))
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Acquire)
    }

    pub(crate) fn enable(&self) {
        self.is_enabled.store(true, Ordering::Release);
    }

    pub(crate) fn base(
        &self,
        engine: &dyn Read,
        id: Revision,
    ) -> Result<Option<Bytes>, BackendError> {
        if let Some(base) = self.cache.lock().get(&id) {
            return Ok(Some(base.clone()));
        }

        mark!("delta.base_not_cached");
        let base = engine.get(Table::Key, &base_key(id))?;
        Ok(base.inspect(|base| self.cache.lock().insert(id, base.clone(), base.len())))
    }

    pub(crate) fn parse<'a>(
        &self,
        key: &[u8],
        stored: &'a [u8],
    ) -> Result<Record<'a>, BackendError> {
        Record::parse(stored)
            .map_or_else(|| self.corrupt(key, "the record's header is malformed"), Ok)
    }

    fn corrupt<T>(&self, key: &[u8], reason: impl fmt::Display) -> Result<T, BackendError> {
        let (revision, _) = Revision::from_key(key).unwrap_or_default();
        self.damage.note(Err(BackendError::corrupt(format_args!("revision {revision}"), reason)))
    }
}

/// Does not print the bases, which are clients' values.
impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("is_enabled", &self.is_enabled).finish_non_exhaustive()
    }
}

/// One read of an engine, which may be changing.
pub(crate) struct Reader<'a> {
    pub(crate) engine: &'a dyn Read,
    pub(crate) shared: &'a Shared,
    /// Taken before the engine is read. A bit is cleared only after the engine has lost its record.
    pub(crate) deleted: Deleted,
}

impl Reader<'_> {
    pub(crate) fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        self.value(table, key, self.engine.get(table, key)?)
    }

    pub(crate) fn get_many(
        &self,
        table: Table,
        keys: &[Bytes],
    ) -> Result<Vec<Option<Bytes>>, BackendError> {
        let stored = self.engine.get_many(table, keys)?;
        stored.into_iter().zip(keys).map(|(stored, key)| self.value(table, key, stored)).collect()
    }

    pub(crate) fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        let mut outcome = Ok(());
        let mut value = Vec::new();
        self.engine.scan(table, bounds, &mut |key, stored| {
            if self.is_hidden(table, key) {
                return ControlFlow::Continue(());
            }
            if !self.needs_decoding(table, key, stored) {
                return visit(key, stored);
            }

            match self.decode(table, key, stored, &mut value) {
                Ok(true) => visit(key, &value),
                Ok(false) => ControlFlow::Continue(()),
                Err(error) => {
                    outcome = Err(error);
                    ControlFlow::Break(())
                }
            }
        })?;
        outcome
    }

    pub(crate) fn scan_summaries(
        &self,
        from: &[u8],
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        self.engine.scan_summaries(from, visit)
    }

    fn value(
        &self,
        table: Table,
        key: &[u8],
        stored: Option<Bytes>,
    ) -> Result<Option<Bytes>, BackendError> {
        match stored {
            Some(_) if self.is_hidden(table, key) => Ok(None),
            Some(stored) if self.needs_decoding(table, key, &stored) => {
                let mut value = Vec::new();
                Ok(self.decode(table, key, &stored, &mut value)?.then(|| value.into()))
            }
            stored => Ok(stored),
        }
    }

    fn is_hidden(&self, table: Table, key: &[u8]) -> bool {
        self.shared.is_enabled()
            && match table {
                Table::Key => {
                    matches!(parse_key(key), Some((_, Kind::Base))) || self.deleted.contains(key)
                }
                Table::Meta => key.starts_with(PRIVATE_PREFIX),
                _ => false,
            }
    }

    fn needs_decoding(&self, table: Table, key: &[u8], stored: &[u8]) -> bool {
        (table == Table::Key && is_encoded(stored) || table == Table::Meta && key == LEVEL_KEY)
            && self.shared.is_enabled()
    }

    /// Replaces the contents of `out` with the value. Returns false if the record is deleted.
    fn decode(
        &self,
        table: Table,
        key: &[u8],
        stored: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<bool, BackendError> {
        if table == Table::Meta {
            self.engine.get(table, REAL_LEVEL_KEY)?.as_deref().unwrap_or(stored).clone_into(out);
            return Ok(!out.is_empty());
        }

        let delta = match self.shared.parse(key, stored)? {
            Record::Delta(delta) => delta,
            Record::Plain(value) => {
                value.clone_into(out);
                return Ok(true);
            }
        };
        match self.shared.base(self.engine, delta.base)? {
            Some(base) if delta.decode(&base, out) => Ok(true),
            Some(_) => self.shared.corrupt(
                key,
                format_args!(
                    "checksum mismatch in the record's delta or in its base (revision {})",
                    delta.base
                ),
            ),
            None => self.decode_without_base(key, stored, delta.base, out),
        }
    }

    /// Outside a view, the record may have been deleted or re-encoded since it was read, and its base collected.
    #[cold]
    fn decode_without_base(
        &self,
        key: &[u8],
        stored: &[u8],
        base: Revision,
        out: &mut Vec<u8>,
    ) -> Result<bool, BackendError> {
        mark!("delta.base_collected_during_a_read");
        if Deleted::load_page_of(self.engine, key)?.contains(key) {
            return Ok(false);
        }

        match self.engine.get(Table::Key, key)? {
            None => Ok(false),
            Some(current) if current != stored => self.decode(Table::Key, key, &current, out),
            Some(_) => self
                .shared
                .corrupt(key, format_args!("the record's base (revision {base}) is missing")),
        }
    }
}

/// A state of an engine that does not change.
#[derive(Debug)]
pub struct DeltaView {
    pub(crate) engine: Arc<dyn Read>,
    pub(crate) shared: Arc<Shared>,
    pub(crate) deleted: Deleted,
}

impl DeltaView {
    /// # Errors
    /// When the engine cannot be read, or a record of this layer is corrupted.
    pub fn open(engine: Arc<dyn Read>, cache_bytes: usize) -> Result<Self, BackendError> {
        Ok(Self {
            shared: Shared::load(&*engine, cache_bytes)?,
            deleted: Deleted::load(&*engine)?,
            engine,
        })
    }

    fn reader(&self) -> Reader<'_> {
        Reader { engine: &*self.engine, shared: &self.shared, deleted: self.deleted.clone() }
    }
}

impl Read for DeltaView {
    drystone_backend::forward_reads!(|this| this.reader());
}
