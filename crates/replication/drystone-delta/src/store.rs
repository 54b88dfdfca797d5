//! The backend that wraps an engine.

use crate::deleted::Deleted;
use crate::reader::{DeltaView, Reader, Shared};
use crate::writer::{Edit, Writer};
use drystone_backend::{Backend, BackendError, Batch, Garbage, Read};
use drystone_types::Applied;
use parking_lot::{Mutex, RwLock};
use std::fmt;
use std::path::Path;
use std::sync::Arc;

/// The memory limits of a [`DeltaStore`].
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// For cached bases.
    pub cache_bytes: usize,
    /// For the maps that find a base for a new value.
    pub hint_bytes: usize,
    /// The most bitmaps of deleted records, each of which takes about 200 bytes. Further deletes go to the engine.
    pub deleted_pages_max: usize,
}

impl Config {
    /// Divides so much memory. The limits that affect the size on disk have minimums.
    pub fn within(bytes: usize) -> Self {
        Self {
            cache_bytes: bytes / 3 * 2,
            hint_bytes: (bytes / 6).max(2 << 20),
            deleted_pages_max: (bytes / 6 / 200).max(4_096),
        }
    }
}

/// See the crate's documentation. Deleted records take space until a [`Collection`](crate::Collection) has run.
///
/// A scan outside a view may skip a record that is deleted while the scan runs.
pub struct DeltaStore<E> {
    pub(crate) engine: E,
    pub(crate) shared: Arc<Shared>,
    pub(crate) writer: Mutex<Writer>,
    pub(crate) published: Arc<RwLock<Published>>,
}

/// The deleted records, for readers. They must not wait for a write.
pub(crate) struct Published {
    pub(crate) deleted: Deleted,
    /// Odd while a batch that changes them is written.
    version: u64,
}

impl<E: Backend> DeltaStore<E> {
    /// Only the result may write to `engine` from now on.
    ///
    /// # Errors
    /// When the engine cannot be read, or a record of this layer is corrupted.
    pub fn open(engine: E, config: Config) -> Result<Self, BackendError> {
        let writer = Writer::load(&engine, config.hint_bytes, config.deleted_pages_max)?;
        Ok(Self {
            shared: Shared::load(&engine, config.cache_bytes)?,
            published: Arc::new(RwLock::new(Published {
                deleted: writer.deleted.clone(),
                version: 0,
            })),
            writer: Mutex::new(writer),
            engine,
        })
    }

    /// The engine underneath, which has the records as they are stored.
    pub fn engine(&self) -> &E {
        &self.engine
    }

    /// Whether the store has ever reached [`FEATURE_LEVEL`](crate::FEATURE_LEVEL).
    pub fn is_enabled(&self) -> bool {
        self.shared.is_enabled()
    }

    /// The memory of cached bases.
    pub fn cache_bytes(&self) -> usize {
        self.shared.cache.lock().bytes()
    }

    /// Whether enough was deleted since the last collection. `live_bytes` is the size of the table `key` for readers.
    pub fn is_collection_due(&self, live_bytes: u64) -> bool {
        self.writer.lock().schedule.is_due(live_bytes)
    }

    pub(crate) fn edit<'a>(&'a self, writer: &'a mut Writer) -> Edit<'a> {
        Edit::new(writer, &self.engine, &self.shared)
    }

    /// After an error, the writer's state is ahead of the engine. But the engine then takes no more writes.
    pub(crate) fn commit(&self, edit: Edit<'_>) -> Result<(), BackendError> {
        let (batch, deleted) = edit.finish();
        let Some(deleted) = deleted else { return self.engine.write(&batch) };

        self.published.write().version |= 1;
        self.engine.write(&batch)?;
        let mut published = self.published.write();
        *published = Published { deleted, version: published.version + 1 };
        Ok(())
    }

    fn reader(&self) -> Reader<'_> {
        let deleted = self.published.read().deleted.clone();
        Reader { engine: &self.engine, shared: &self.shared, deleted }
    }
}

impl<E: Backend> Read for DeltaStore<E> {
    drystone_backend::forward_reads!(|this| this.reader());
}

impl<E: Backend> Backend for DeltaStore<E> {
    drystone_backend::forward_status!(engine);

    fn view(&self) -> Result<Arc<dyn Read>, BackendError> {
        let version = self.published.read().version;
        let engine = self.engine.view()?;

        let published = self.published.read();
        let is_stable = published.version == version && version.is_multiple_of(2);
        let deleted = published.deleted.clone();
        drop(published);

        let deleted = if is_stable { deleted } else { Deleted::load(&*engine)? };
        Ok(Arc::new(DeltaView { engine, shared: self.shared.clone(), deleted }))
    }

    fn write(&self, batch: &Batch) -> Result<(), BackendError> {
        let mut writer = self.writer.lock();
        if batch.applied().is_some_and(|applied| applied < self.engine.applied()) {
            // The engine refuses this batch and stays usable, so the writer's state must not change.
            return self.engine.write(batch);
        }

        writer.has_parts = false;
        if let Some(bytes) = writer.plain_bytes(batch) {
            writer.schedule.written.add(bytes, bytes);
            return self.engine.write(batch);
        }

        let mut edit = self.edit(&mut writer);
        edit.add(batch);
        self.commit(edit)
    }

    /// A restore or a recovery may copy the whole store in parts. A new base sorts right after its first delta, so it
    /// is discarded with the parts after a crash.
    fn write_part(&self, part: &Batch) -> bool {
        let mut writer = self.writer.lock();
        writer.has_parts = true;

        let mut edit = self.edit(&mut writer);
        edit.add(part);
        let (encoded, deleted) = edit.finish();
        assert!(deleted.is_none(), "parts only add new records");

        let is_taken = self.engine.write_part(&encoded);
        if !is_taken {
            // The records come again with their batch, and must not refer to bases that were never stored.
            writer.encoder.forget_bases(|_| true);
        }
        is_taken
    }

    /// With deferred deletes, only collections remove records from the engine.
    fn purge(&self, garbage: Garbage) -> Result<(), BackendError> {
        if self.is_enabled() { Ok(()) } else { self.engine.purge(garbage) }
    }

    fn damage(&self) -> Option<BackendError> {
        self.engine.damage().or_else(|| self.shared.damage.get())
    }

    fn check_files(&self) -> Result<(), BackendError> {
        // A cached base would hide the corruption of its stored copy from the next scan.
        self.shared.cache.lock().retain(|_, _| false);
        self.engine.check_files()
    }

    fn flush(&self) -> Result<Applied, BackendError> {
        self.engine.flush()
    }

    fn checkpoint(&self, dir: &Path) -> Result<Applied, BackendError> {
        self.engine.checkpoint(dir)
    }
}

impl<E: fmt::Debug> fmt::Debug for DeltaStore<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DeltaStore").field("engine", &self.engine).finish_non_exhaustive()
    }
}
