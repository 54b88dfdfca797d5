//! The random ID that ties a store to its log.
//!
//! A restore repeats the cluster and member IDs, so those cannot tell the restored log from the old
//! one. The ID is in separate files, which directories of 0.2 and earlier lack.

use super::records::{RecordError, hex, read, remove, write};
use super::{LOG_ID, Layout};
use anyhow::bail;
use drystone_member::start::Origin;
use drystone_types::LogIndex;
use drystone_wal::{FsDisk, ReadOnlyDisk, Recovered, Wal};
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
        (Label::Id(_) | Label::Corrupted, Label::Missing) => Some(false),
        _ => None,
    }
}

/// Whether the log may be applied to the store. `has_other_log` is whether the store is an unused
/// restore whose own log is elsewhere, which is the only evidence without labels.
fn accepts(store: Label, log: Label, has_other_log: bool) -> bool {
    is_pair(store, log).unwrap_or(!has_other_log)
}

/// The indexes in `[log, store]` of the labels to write, in order, and their ID.
fn relabel(labels: [Label; 2], unused_id: u64) -> impl Iterator<Item = (usize, u64)> {
    let id = match labels {
        [Label::Id(id), _] | [_, Label::Id(id)] => id,
        _ => unused_id,
    };
    (0..labels.len()).filter(move |at| labels[*at] != Label::Id(id)).map(move |at| (at, id))
}

impl Layout {
    /// Records durably that the log and the store belong together.
    pub fn pair_log_and_store(&self) -> anyhow::Result<()> {
        if self.storage.is_some() {
            return Ok(());
        }

        let dirs = [self.wal(), self.own_stores()?];
        let labels = [Label::read(dirs[0])?, Label::read(dirs[1])?];
        relabel(labels, rand::random())
            .try_for_each(|(at, id)| write(dirs[at], LOG_ID, &record(id)))
    }

    /// Makes the next [`Layout::pair_log_and_store`] choose a new ID. A log that has moved may have left a copy behind,
    /// which will lack all later writes.
    pub fn unpair_log_and_store(&self) -> anyhow::Result<()> {
        if self.storage.is_some() {
            return Ok(());
        }

        // In this order, a crash leaves a pair that is accepted.
        [self.own_stores()?, self.wal()].into_iter().try_for_each(|dir| remove(dir, LOG_ID))
    }

    /// Fails if `log` is not the log of the store, which has applied the entries up to `applied`.
    pub fn refuse_unrelated_log(&self, log: &Recovered, applied: LogIndex) -> anyhow::Result<()> {
        if self.storage.is_some() {
            return Ok(());
        }

        let has_other_log = applied.0 == 0 && self.was_restored_with_other_log(log)?;
        if accepts(Label::read(&self.stores)?, Label::read(&self.wal)?, has_other_log)
            && !self.has_newer_log_inside(log)?
        {
            return Ok(());
        }

        let wal = self.wal.display();
        let advice = match self.own_log_elsewhere()? {
            Some(own) => self.advise_own_log(&own, "--wal-dir"),
            None => format!(
                "Put the WAL that belongs to this store into {wal}, including its {LOG_ID} \
                 file, or repeat the restore with empty directories. If the cluster is \
                 still running, replace this member instead, using `drystone ctl member \
                 replace`, or `etcdctl member remove` followed by `etcdctl member add`"
            ),
        };
        bail!(
            "the WAL in {wal} and the store in {} do not match: the WAL was written for a \
             different store, such as the one from before a restore, or it is an outdated copy. \
             {advice}",
            self.stores.display()
        )
    }

    /// Tells the operator how to use the log in `own` instead of the one that `flag` names.
    pub(crate) fn advise_own_log(&self, own: &Path, flag: &str) -> String {
        let (own, wal) = (own.display(), self.wal.display());
        let step = if Wal::exists(&FsDisk, &self.wal).unwrap_or(true) {
            format!("Move the files in {wal} elsewhere and replace them")
        } else {
            format!("Fill {wal}")
        };
        format!("The matching WAL is in {own}. {step} with the files in {own}, or use {flag}={own}")
    }

    /// [`Layout::previous_log`], unless it is labeled for another store.
    pub(super) fn own_log_elsewhere(&self) -> anyhow::Result<Option<PathBuf>> {
        let store = Label::read(&self.stores)?;
        let is_own = |dir: &PathBuf| Label::read(dir).is_ok_and(|log| accepts(store, log, false));
        Ok(self.previous_log()?.filter(is_own))
    }

    /// The log directory of the last start or of the restore, if it is another one and still has a log.
    fn previous_log(&self) -> anyhow::Result<Option<PathBuf>> {
        let moved = self.identity()?.map(|it| it.wal_dir).filter(|dir| *dir != self.separate_wal());
        let dir = moved.map(|dir| dir.unwrap_or_else(|| self.member.join("wal")));
        Ok(dir.filter(|dir| Wal::exists(&FsDisk, dir).unwrap_or(false)))
    }

    /// Whether the member kept running on `member/wal` after `given` was copied from there. A newer log outside the
    /// data directory proves nothing, because this whole directory may be a copy.
    fn has_newer_log_inside(&self, given: &Recovered) -> anyhow::Result<bool> {
        let identity = self.identity()?.filter(|it| it.wal_dir.is_none());
        let Some((identity, dir)) = identity.zip(self.own_log_elsewhere()?) else {
            return Ok(false);
        };

        let end = |log: &Recovered| (log.last.term, log.last.index);
        let own = Wal::inspect(&ReadOnlyDisk, &dir, identity.owner, LogIndex(u64::MAX));
        Ok(own.is_ok_and(|own| end(&own) > end(given)))
    }

    /// Whether the store was restored with a log elsewhere, and `given` is not known to be a copy of it.
    fn was_restored_with_other_log(&self, given: &Recovered) -> anyhow::Result<bool> {
        let identity = self.identity()?.filter(|it| it.origin == Origin::Unknown);
        let Some((identity, dir)) = identity.zip(self.previous_log()?) else { return Ok(false) };

        let own = Wal::inspect(&ReadOnlyDisk, &dir, identity.owner, LogIndex(u64::MAX));
        Ok(!own.is_ok_and(|own| own.last == given.last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LABELS: [Label; 4] = [Label::Missing, Label::Corrupted, Label::Id(1), Label::Id(2)];

    #[test]
    fn every_combination_of_labels_is_decided() {
        const ALWAYS: [bool; 2] = [true, true];
        const NEVER: [bool; 2] = [false, false];
        const IF_ONLY_LOG: [bool; 2] = [true, false];

        // One row per store, and one column per log.
        let expected = [
            [IF_ONLY_LOG, IF_ONLY_LOG, IF_ONLY_LOG, IF_ONLY_LOG],
            [NEVER, IF_ONLY_LOG, IF_ONLY_LOG, IF_ONLY_LOG],
            [NEVER, IF_ONLY_LOG, ALWAYS, NEVER],
            [NEVER, IF_ONLY_LOG, NEVER, ALWAYS],
        ];
        let row = |store| LABELS.map(|log| [false, true].map(|other| accepts(store, log, other)));
        assert_eq!(LABELS.map(row), expected);
    }

    #[test]
    fn a_crash_after_any_label_write_leaves_an_accepted_pair() {
        let all = LABELS.into_iter().flat_map(|log| LABELS.map(|store| [log, store]));
        for before in all.filter(|[log, store]| accepts(*store, *log, false)) {
            let mut labels = before;
            for (at, id) in relabel(before, 3) {
                assert!(!matches!(labels[at], Label::Id(_)), "{before:?}: an ID never changes");
                labels[at] = Label::Id(id);
                assert!(accepts(labels[1], labels[0], false), "{before:?}");
            }
            assert_eq!(is_pair(labels[1], labels[0]), Some(true), "{before:?}");
        }
    }
}
