//! The random ID that ties a store to its log.
//!
//! A restore repeats the cluster and member IDs, so those cannot tell the restored log from the old
//! one. The ID is in separate files, which earlier releases ignore.

use super::records::{RecordError, hex, read, write};
use super::{LOG_ID, Layout};
use anyhow::bail;
use drystone_member::start::Origin;
use drystone_types::LogIndex;
use drystone_wal::{FsDisk, Recovered, Wal};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// What a directory says about the log's ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Label {
    Missing,
    Corrupted,
    Id(u64),
}

impl Label {
    fn read(dir: &Path) -> Result<Self, RecordError> {
        match read(&dir.join(LOG_ID), |json| hex(json, "id").filter(|id| *json == record(*id))) {
            Ok(id) => Ok(id.map_or(Self::Missing, Self::Id)),
            Err(RecordError::Damaged { .. }) => Ok(Self::Corrupted),
            Err(error) => Err(error),
        }
    }
}

fn record(id: u64) -> Value {
    json!({"id": format!("{id:016x}"), "checksum": crc32c::crc32c(&id.to_le_bytes())})
}

/// Whether a store and a log belong together; `None` if their labels do not tell.
fn is_pair(store: Label, log: Label) -> Option<bool> {
    match (store, log) {
        (Label::Id(store), Label::Id(log)) => Some(store == log),
        // A log is labeled before its store.
        (Label::Id(_), Label::Missing) => Some(false),
        _ => None,
    }
}

impl Layout {
    /// Records durably that the log and the store belong together.
    #[doc(hidden)]
    pub fn pair_log_and_store(&self) -> anyhow::Result<()> {
        if self.storage.is_some() {
            return Ok(());
        }

        let labels = [Label::read(&self.wal)?, Label::read(&self.stores)?];
        let id = match labels {
            [Label::Id(id), _] | [_, Label::Id(id)] => id,
            _ => rand::random(),
        };

        for (dir, label) in [&self.wal, &self.stores].into_iter().zip(labels) {
            if label != Label::Id(id) {
                write(dir, LOG_ID, &record(id))?;
            }
        }
        Ok(())
    }

    /// Fails if `log` is not the log of the store, which has applied the entries up to `applied`.
    #[doc(hidden)]
    pub fn refuse_unrelated_log(&self, log: &Recovered, applied: LogIndex) -> anyhow::Result<()> {
        if self.storage.is_some() {
            return Ok(());
        }

        let store = Label::read(&self.stores)?;
        let previous = self.previous_log()?;
        let belongs = match (is_pair(store, Label::read(&self.wal)?), &previous) {
            (Some(belongs), _) => belongs,
            (None, Some(previous)) if applied.0 == 0 => !self.was_restored_with(previous, log)?,
            (None, _) => true,
        };
        if belongs {
            return Ok(());
        }

        let wal = self.wal.display();
        let is_own =
            |dir: &PathBuf| Label::read(dir).is_ok_and(|log| is_pair(store, log) != Some(false));
        let advice = match previous.filter(is_own) {
            Some(own) => format!(
                "The store's own log is in {0}. Move the files in {wal} elsewhere and replace them with \
                 the files in {0}, or use --wal-dir={0}",
                own.display()
            ),
            None => format!(
                "Put the store's own log into {wal}, including its {LOG_ID}, or repeat the restore with \
                 empty directories. If the cluster is still running, replace this member instead, with \
                 `etcdctl member remove` and `etcdctl member add`"
            ),
        };
        bail!(
            "the log in {wal} and the store in {} do not match: the log was written for another store, \
             such as the one before a restore. {advice}",
            self.stores.display()
        )
    }

    /// The log directory of the last start or of the restore, if it is another one and still has a log.
    fn previous_log(&self) -> anyhow::Result<Option<PathBuf>> {
        let moved = self.identity()?.map(|it| it.wal_dir).filter(|dir| *dir != self.separate_wal());
        let dir = moved.map(|dir| dir.unwrap_or_else(|| self.member.join("wal")));
        Ok(dir.filter(|dir| Wal::exists(&FsDisk, dir).unwrap_or(false)))
    }

    /// Whether an earlier release restored the store with the log in `dir`, and `given` is no copy of it.
    fn was_restored_with(&self, dir: &Path, given: &Recovered) -> anyhow::Result<bool> {
        let Some(identity) = self.identity()?.filter(|it| it.origin == Origin::Unknown) else {
            return Ok(false);
        };
        let own = Wal::inspect(&FsDisk, dir, identity.owner, LogIndex(u64::MAX));
        Ok(own.is_ok_and(|own| own.last != given.last))
    }
}
