//! A sorted table of any size. A small one is in memory, and a large one in a temporary file without a
//! name, so nothing is left behind.

mod storage;

use crate::error::{Error, Result};
use prost::Message;
use redb::{
    Database, Durability, Key, ReadOnlyTable, ReadableDatabase as _, ReadableTable as _,
    TableDefinition, Value, WriteTransaction,
};
use std::fmt;

const CACHE_BYTES: usize = 8 << 20;

/// A table while it is filled.
pub(crate) struct TableWriter<K: Key + 'static, V: Value + 'static> {
    transaction: WriteTransaction,
    database: Database,
    table: TableDefinition<'static, K, V>,
}

impl<K: Key, V: Value> TableWriter<K, V> {
    pub(crate) fn new() -> Result<Self> {
        attempt(|| {
            let database = Database::builder()
                .set_cache_size(CACHE_BYTES)
                .create_with_backend(storage::Storage::default())?;
            let mut transaction = database.begin_write()?;
            let table = TableDefinition::new("rows");
            transaction.set_durability(Durability::None)?;
            transaction.open_table(table)?;
            Ok(Self { transaction, database, table })
        })
    }

    pub(crate) fn insert<'a>(
        &self,
        rows: impl IntoIterator<Item = (K::SelfType<'a>, V::SelfType<'a>)>,
    ) -> Result<()> {
        attempt(|| {
            let mut table = self.transaction.open_table(self.table)?;
            Ok(rows.into_iter().try_for_each(|(key, value)| table.insert(key, value).map(drop))?)
        })
    }

    pub(crate) fn finish(self) -> Result<TempTable<K, V>> {
        attempt(|| {
            self.transaction.commit()?;
            let rows = self.database.begin_read()?.open_table(self.table)?;
            Ok(TempTable { rows, _database: self.database })
        })
    }
}

pub(crate) struct TempTable<K: Key + 'static, V: Value + 'static> {
    pub(crate) rows: ReadOnlyTable<K, V>,
    _database: Database,
}

/// Encoded messages by their keys.
pub(crate) type Messages = TempTable<&'static [u8], &'static [u8]>;

impl Messages {
    pub(crate) fn get<M: Message + Default>(&self, key: &[u8]) -> Result<Option<M>> {
        let found = self.rows.get(key).map_err(Error::temporary)?;
        found.map(|row| M::decode(row.value()).map_err(Error::temporary)).transpose()
    }

    /// In the order of their keys.
    pub(crate) fn all<M: Message + Default>(
        &self,
    ) -> Result<impl Iterator<Item = Result<M>> + Send> {
        let rows = self.rows.iter().map_err(Error::temporary)?;
        Ok(rows.map(|row| {
            M::decode(row.map_err(Error::temporary)?.1.value()).map_err(Error::temporary)
        }))
    }
}

impl<K: Key, V: Value> fmt::Debug for TempTable<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TempTable")
    }
}

fn attempt<T>(work: impl FnOnce() -> std::result::Result<T, redb::Error>) -> Result<T> {
    work().map_err(Error::temporary)
}

/// Runs work on files without holding up the runtime.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(|error| Error::Unreadable(error.to_string()))?
}
