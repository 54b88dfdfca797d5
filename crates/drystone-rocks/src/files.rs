//! Checks and reads a store's directory without changing it.
//!
//! When RocksDB opens a directory for writing, it deletes every data file that its manifest does not
//! name, and without `CURRENT` it begins an empty manifest. That is safe only for a store that is whole,
//! so this is checked first, read-only:
//!
//! * Without `CURRENT`, the directory has nothing but what RocksDB writes before that file. Then no
//!   store was ever opened in it.
//! * The manifest has all tables, or there is no data file. Tables are created before the first write.
//! * Each data file of the manifest exists with its size.
//! * The manifest reaches the last flush that was reported ([`flushed`]). Files that it does not name
//!   are then from a flush or a compaction that a crash has interrupted, or were replaced.

use crate::error::{from_engine, from_file, from_opening};
use crate::parts::Unfinished;
use crate::{flushed, read};
use bytes::Bytes;
use drystone_backend::{BackendError, KeyBounds, Read, Table, Visit, applied_of};
use drystone_types::Applied;
use rocksdb::{DB, LogLevel, Options, ReadOptions};
use std::collections::BTreeSet;
use std::path::Path;
use std::{fmt, fs, io};

const OPEN_FILES_MAX: i32 = 32;
/// How often a directory is checked if each check finds other damage.
const CHECKS_MAX: usize = 4;

/// The records in a store's files, without decoding.
pub(crate) struct StoreFiles {
    db: DB,
    applied: Applied,
    unfinished: Unfinished,
}

impl StoreFiles {
    /// See [`crate::ReadOnlyStore::open`].
    pub(crate) fn open(dir: &Path) -> Result<Option<Self>, BackendError> {
        // A store that is in use may replace a file during a check. Real damage is found again.
        let mut reported = None;
        for _ in 1..CHECKS_MAX {
            match Self::open_once(dir) {
                Err(BackendError::Corrupt { place, .. }) if reported.as_ref() != Some(&place) => {
                    reported = Some(place);
                }
                outcome => return outcome,
            }
        }
        Self::open_once(dir)
    }

    fn open_once(dir: &Path) -> Result<Option<Self>, BackendError> {
        let names = file_names(dir).map_err(|error| from_file(dir, &error))?;
        if !names.iter().any(|name| name == "CURRENT") {
            let Some(other) = names.iter().find(|name| !precedes_current(name)) else {
                return Ok(None);
            };
            let reason = format!(
                "the file is missing, but the directory is not empty (it contains {other})"
            );
            return Err(BackendError::corrupt(dir.join("CURRENT").display(), reason));
        }
        // Before the manifest, which a running store writes first.
        let flushed = flushed::read(dir)?;
        let mut options = Options::default();
        options.set_log_level(LogLevel::Error);
        options.set_max_open_files(OPEN_FILES_MAX);
        options.set_max_file_opening_threads(1);
        options.set_skip_stats_update_on_db_open(true);
        let families = Table::ALL.iter().map(|table| table.name()).chain([read::SUMMARIES]);
        let db = match DB::open_cf_for_read_only(&options, dir, families, false) {
            Ok(db) => db,
            Err(error) if error.as_ref().contains("Column family not found") => {
                if flushed.is_none() && !names.iter().any(|name| name.ends_with(".sst")) {
                    return Ok(None);
                }
                let reason = format!("the manifest is incomplete: {error}");
                return Err(BackendError::corrupt(dir.display(), reason));
            }
            Err(error) => return Err(from_opening(dir, &error)),
        };
        let mut store = Self { db, applied: Applied::default(), unfinished: Unfinished::default() };
        store.check_data_files()?;
        store.unfinished = Unfinished::read(&store.db, &ReadOptions::default())?;
        store.applied = applied_of(&store)?;
        if let Some(flushed) = flushed.filter(|flushed| *flushed > store.applied.index) {
            let reason = format!(
                "the manifest is incomplete: it ends at entry {}, but entry {flushed} was flushed \
                 to disk. To continue from the older state, remove {}; the newer data files will \
                 then be deleted",
                store.applied.index,
                dir.join(flushed::NAME).display()
            );
            return Err(BackendError::corrupt(dir.display(), reason));
        }
        Ok(Some(store))
    }

    /// RocksDB itself opens only the first few.
    fn check_data_files(&self) -> Result<(), BackendError> {
        let dir = self.db.path();
        for file in self.db.live_files().map_err(|error| from_opening(dir, &error))? {
            let path = dir.join(file.name.trim_start_matches('/'));
            let reason = match fs::metadata(&path) {
                Ok(found) if found.len() == file.size as u64 => continue,
                Ok(found) => format!("the file has {} bytes instead of {}", found.len(), file.size),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    "the file is missing".into()
                }
                Err(error) => return Err(from_file(&path, &error)),
            };
            return Err(BackendError::corrupt(path.display(), reason));
        }
        Ok(())
    }

    /// Deletes the data files that the manifest does not name. Only for a copy that no store has open.
    pub(crate) fn remove_unnamed(&self) -> io::Result<()> {
        let dir = self.db.path();
        let live = self.db.live_files().map_err(io::Error::other)?;
        let named = BTreeSet::from_iter(live.iter().map(|it| it.name.trim_start_matches('/')));
        let names = file_names(dir)?;
        let mut unnamed = names.iter().filter(|it| it.ends_with(".sst") && !named.contains(&***it));
        unnamed.try_for_each(|name| fs::remove_file(dir.join(name)))
    }

    /// The newest entry whose effects are in the files.
    #[must_use]
    pub(crate) fn applied(&self) -> Applied {
        self.applied
    }

    /// Whether the files have parts of a batch without the rest. Reads ignore them.
    pub(crate) fn has_unfinished_batch(&self) -> bool {
        self.unfinished.exists()
    }

    /// Reads the first record of each file, which takes its footer, its index and its dictionary.
    pub(crate) fn read_each_file(&self) -> Result<(), BackendError> {
        let failed = |error| from_engine("check its files", self.db.path(), &error);
        for file in self.db.live_files().map_err(failed)? {
            let Some(first) = file.start_key else { continue };
            let mut options = ReadOptions::default();
            options.fill_cache(false);
            options.set_iterate_upper_bound(read::after(&first));
            let family = read::named(&self.db, &file.column_family_name);
            let mut records = self.db.raw_iterator_cf_opt(family, options);
            records.seek(&first);
            records.status().map_err(failed)?;
        }
        Ok(())
    }

    /// Reads every record, and so checks all checksums.
    pub(crate) fn read_all(&self) -> Result<(), BackendError> {
        for family in read::column_families(&self.db) {
            let mut uncached = ReadOptions::default();
            uncached.fill_cache(false);
            let mut records = self.db.raw_iterator_cf_opt(family, uncached);
            records.seek_to_first();
            while records.valid() {
                records.next();
            }
            records.status().map_err(|error| from_engine("scan", self.db.path(), &error))?;
        }
        Ok(())
    }
}

pub(crate) fn file_names(dir: &Path) -> io::Result<Vec<String>> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

/// Whether a file is written before `CURRENT` when a store is created (`DBImpl::NewDB`), or belongs to
/// the file system.
fn precedes_current(name: &str) -> bool {
    ["base-options", "LOCK", "LOG", "IDENTITY", "MANIFEST-000001", "lost+found"].contains(&name)
        || name.starts_with("LOG.old.")
        || name.ends_with(".dbtmp")
}

impl Read for StoreFiles {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Bytes>, BackendError> {
        if self.unfinished.hides(Some(table), key) {
            return Ok(None);
        }
        read::get(&self.db, &ReadOptions::default(), table, key)
    }

    fn scan(
        &self,
        table: Table,
        bounds: KeyBounds<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), BackendError> {
        let visit = &mut self.unfinished.skipping(Some(table), visit);
        read::scan(&self.db, ReadOptions::default(), table, bounds, visit)
    }

    fn scan_summaries(&self, from: &[u8], visit: &mut Visit<'_>) -> Result<(), BackendError> {
        let visit = &mut self.unfinished.skipping(None, visit);
        read::scan_summaries(&self.db, ReadOptions::default(), from, visit)
    }
}

impl fmt::Debug for StoreFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreFiles").field("dir", &self.db.path()).finish_non_exhaustive()
    }
}
