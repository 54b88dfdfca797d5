//! Deletes what a member no longer needs. Files with names that Drystone does not create are left alone.

use super::records::{QUARANTINE, TERMS, remove};
use super::{
    CURRENT, LOG_ID, Layout, RECENT_LOAD, REVISION_TIMES, STORE_PREFIX, TIMERS, make_room,
};
use anyhow::Context as _;
use drystone_wal::Wal;
use std::cmp::Ordering;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The files beside the stores.
const STORE_RECORDS: [&str; 7] =
    [CURRENT, LOG_ID, QUARANTINE, TERMS, REVISION_TIMES, RECENT_LOAD, TIMERS];

/// The directories in `member/snapshots`, in the notation of [`has_form`].
const TEMPORARY_DIRS: [&str; 11] = [
    "to-#-#",
    "to-#.#-#",
    "download-#",
    "#-#-#.partial",
    "#-#-#.snapshot",
    "etcd-#.partial",
    "converted-#.partial",
    "converted-#.snapshot",
    "first",
    "first-copy",
    "drystone-utl-#-#",
];

/// What a cleanup does with a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cleanup {
    Keep,
    SetAside,
    Delete,
}

/// When a cleanup runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Startup,
    Running,
}

impl Cleanup {
    /// `order` compares the store's index with that of the store in use. `was_opened` is `None` if
    /// the disk does not tell.
    fn decide(phase: Phase, order: Ordering, was_opened: Option<bool>) -> Self {
        match (order, phase, was_opened) {
            // A snapshot that was received but never opened is only a copy of the leader's data.
            (Ordering::Less, ..) | (Ordering::Greater, Phase::Startup, Some(false)) => Self::Delete,
            (Ordering::Greater, Phase::Startup, _) => Self::SetAside,
            (Ordering::Equal, ..) | (Ordering::Greater, Phase::Running, _) => Self::Keep,
        }
    }
}

impl Layout {
    /// Removes the stores that `keep` has replaced, and the remains of snapshot transfers. Only at
    /// startup, when no snapshot is being transferred.
    pub fn sweep(&self, keep: &Path) -> anyhow::Result<()> {
        self.clean_stores(keep, Phase::Startup)?;

        // RocksDB builds a checkpoint under the suffix `.tmp`.
        let is_temporary = |name: &str| {
            TEMPORARY_DIRS.iter().any(|form| has_form(name.trim_end_matches(".tmp"), form))
        };
        let found = list(&self.snapshots, is_temporary)?;
        for dir in found.iter().filter(|path| path.is_dir()) {
            // A tool that was killed while it ran as root must not keep the member from starting.
            let is_of_tool = dir
                .file_name()
                .is_some_and(|it| it.as_encoded_bytes().starts_with(b"drystone-utl-"));
            match remove_dir(dir) {
                Err(error) if is_of_tool => tracing::warn!(
                    error = format!("{error:#}"),
                    "cannot remove the temporary files of an interrupted `drystone utl` command; delete them as root"
                ),
                removed => removed?,
            }
        }
        Ok(())
    }

    /// Removes all stores older than `keep`, by the index in their names. A newer one may be a
    /// snapshot that is being received.
    pub fn sweep_stores(&self, keep: &Path) -> anyhow::Result<()> {
        self.clean_stores(keep, Phase::Running)
    }

    fn clean_stores(&self, keep: &Path, phase: Phase) -> anyhow::Result<()> {
        for store in self.all_stores()? {
            // Check before each store: the directory may be replaced while a large one is deleted.
            self.own_stores()?;

            // The names have a fixed width, so they sort like their indexes.
            let order = store.file_name().cmp(&keep.file_name());
            let cleanup = Cleanup::decide(phase, order, was_opened(&store));
            assert!(store != keep || cleanup == Cleanup::Keep, "the store in use is kept");
            match cleanup {
                Cleanup::Keep => {}
                Cleanup::SetAside => set_aside(&store)?,
                Cleanup::Delete => remove_dir(&store)?,
            }
        }
        Ok(())
    }

    /// Removes what is left of a member that starts again without its data. The log goes last: its
    /// files name their owner, so that the next start can finish an interrupted removal.
    pub fn discard_data(&self) -> anyhow::Result<()> {
        let before = self.fingerprint();
        for store in self.all_stores()? {
            remove_dir(&store)?;
            // Deleting a large store takes a while.
            self.refuse_replaced(&before)?;
        }

        STORE_RECORDS.iter().try_for_each(|name| remove(&self.stores, name))?;
        self.remove_placeholder()?;
        self.clear_identity()?;

        remove(&self.wal, LOG_ID)?;
        let disk = self.log_disk();
        if Wal::exists(&*disk, &self.wal)? {
            // The directory stays: it may be a mount point, or hold other files.
            let remove = || {
                let names = disk.list(&self.wal)?;
                let mut segments = names.iter().filter(|name| is_segment(name));
                segments.try_for_each(|name| disk.remove(&self.wal.join(name)))
            };
            remove().with_context(|| format!("cannot remove the WAL in {}", self.wal.display()))?;
        }

        self.create()
    }

    /// The directories of all stores, oldest first.
    pub(super) fn all_stores(&self) -> anyhow::Result<Vec<PathBuf>> {
        let mut stores = list(&self.stores, is_store)?;
        stores.retain(|path| path.is_dir());
        Ok(stores)
    }

    /// Moves back the operator's files that went to `moved` with the stores, where the next repair
    /// would delete them.
    pub(super) fn return_unknown_files(&self, moved: &Path) -> anyhow::Result<()> {
        for path in list(moved, |name| !is_store(name) && !STORE_RECORDS.contains(&name))? {
            let to = self.stores.join(path.file_name().unwrap_or_default());
            fs::rename(&path, to).with_context(|| format!("cannot move {}", path.display()))?;
        }
        Ok(())
    }
}

fn was_opened(store: &Path) -> Option<bool> {
    let has = |name| store.join(name).try_exists().ok();
    Some(has("LOCK")? || has("FLUSHED")?)
}

/// Renames a store that may have the only copy of some writes.
fn set_aside(store: &Path) -> anyhow::Result<()> {
    let kept = store.with_extension(format!("kept-{:08x}", rand::random::<u32>()));
    fs::rename(store, &kept).with_context(|| format!("cannot rename {}", store.display()))?;
    tracing::warn!(
        kept = %kept.display(),
        "set aside a store that is newer than the one in use; delete the set-aside store after \
         confirming that the cluster has all your data"
    );
    Ok(())
}

fn is_store(name: &str) -> bool {
    name.strip_prefix(STORE_PREFIX).is_some_and(|index| index.len() == 16 && has_form(index, "#"))
}

pub(super) fn is_segment(name: &str) -> bool {
    name.find('-') == Some(16) && has_form(name, "#-#.wal")
}

/// Whether `name` equals `form`, in which each `#` stands for a hexadecimal number.
fn has_form(name: &str, form: &str) -> bool {
    let Some((prefix, form)) = form.split_once('#') else { return name == form };
    let Some(number) = name.strip_prefix(prefix) else { return false };
    let rest = number.trim_start_matches(|digit: char| digit.is_ascii_hexdigit());
    rest.len() < number.len() && has_form(rest, form)
}

/// The sorted entries of `dir` whose names match. A missing directory is empty.
pub(crate) fn list(dir: &Path, matches: impl Fn(&str) -> bool) -> anyhow::Result<Vec<PathBuf>> {
    let cannot_list = || format!("cannot list {}", dir.display());
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.with_context(cannot_list)?,
    };

    let mut paths = Vec::new();
    for entry in entries {
        let entry = entry.with_context(cannot_list)?;
        if matches(&entry.file_name().to_string_lossy()) {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}

/// Removes a directory with its contents, if it exists.
pub(crate) fn remove_dir(dir: &Path) -> anyhow::Result<()> {
    make_room(dir).with_context(|| format!("cannot remove {}", dir.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_types::{ClusterId, HardState, LogIndex, MemberId};

    fn touch(layout: &Layout, name: &str) -> PathBuf {
        let path = layout.member().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, "").unwrap();
        path
    }

    #[test]
    fn a_store_is_deleted_only_if_it_is_superseded_or_known_to_be_unused() {
        use Cleanup::{Delete, Keep, SetAside};
        for (phase, order, expected) in [
            (Phase::Startup, Ordering::Less, [Delete; 3]),
            (Phase::Startup, Ordering::Equal, [Keep; 3]),
            (Phase::Startup, Ordering::Greater, [Delete, SetAside, SetAside]),
            (Phase::Running, Ordering::Less, [Delete; 3]),
            (Phase::Running, Ordering::Equal, [Keep; 3]),
            (Phase::Running, Ordering::Greater, [Keep; 3]),
        ] {
            let found = [Some(false), Some(true), None].map(|it| Cleanup::decide(phase, order, it));
            assert_eq!(found, expected, "{phase:?} {order:?}");
        }
    }

    #[test]
    fn no_cleanup_deletes_the_files_of_an_operator() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path(), None);
        let unknown = [
            "snapshots/backup.db",
            "snapshots/download-1",
            "snapshots/to-keep/db",
            "store/db-0000000000000000.bak/CURRENT",
            "store/db-20260101/CURRENT",
            "store/notes",
            "wal/notes",
        ]
        .map(|name| touch(&layout, name));
        let own = [
            "snapshots/download-2.tmp/CURRENT",
            "snapshots/to-a1.3-0000000000000000/CURRENT",
            "snapshots/0000000000000002-000000000000001f-0.snapshot/CURRENT",
            "store/db-0000000000000000/FLUSHED",
            "store/db-0000000000000009/CURRENT",
        ]
        .map(|name| touch(&layout, name));

        layout.sweep(&layout.store_at(LogIndex(5))).unwrap();
        assert_eq!(own.iter().find(|path| path.exists()), None);

        layout.discard_data().unwrap();
        let owner = drystone_wal::Identity { cluster: ClusterId(1), member: MemberId(2) };
        for seed in 0..2 {
            layout.begin_repair(&[]).unwrap();
            layout.finish_repair(owner, HardState::default(), crate::wal_config(seed)).unwrap();
        }
        assert_eq!(unknown.iter().find(|path| !path.exists()), None);
    }

    #[test]
    fn a_newer_store_that_was_in_use_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path(), None);
        touch(&layout, "store/db-0000000000000009/FLUSHED");
        assert_eq!(
            layout.current_store_index().unwrap(),
            LogIndex(9),
            "it is found without CURRENT"
        );

        for index in [0, 20] {
            layout.sweep(&layout.store_at(LogIndex(index))).unwrap();
        }

        let kept = list(&layout.stores(), |name| name.contains(".kept-")).unwrap();
        assert!(kept[0].join("FLUSHED").exists());
    }
}
