//! Detects that data was replaced between reading it and acting on it.

use super::sweep::{is_segment, list};
use super::{CURRENT, LOG_ID, Layout};
use anyhow::ensure;
use drystone_wal::Wal;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::SystemTime;

/// A file's length and modification time. Inode numbers are reused, and on overlayfs they can change
/// when a file is opened for writing.
type Stamp = (u64, SystemTime);

/// Identifies the data of a member that is not running. See [`Layout::refuse_replaced`].
#[derive(Debug, PartialEq, Eq)]
pub struct Fingerprint {
    identity_inode: Option<u64>,
    log_id: Option<Vec<u8>>,
    has_log: bool,
    files: Vec<Option<Stamp>>,
    stores: Vec<Stamp>,
}

impl Layout {
    /// Take it before you read the directory.
    pub fn fingerprint(&self) -> Fingerprint {
        let mut files = list(&self.wal, is_segment).unwrap_or_default();
        files.extend([self.identity_path(), self.etcd_database()]);
        let stores = self.all_stores().unwrap_or_default();

        Fingerprint {
            identity_inode: fs::metadata(self.identity_path()).ok().map(|file| file.ino()),
            log_id: fs::read(self.wal.join(LOG_ID)).ok(),
            has_log: Wal::exists(&*self.log_disk(), &self.wal).unwrap_or(false),
            files: files.iter().map(|file| stamp(file)).collect(),
            stores: stores.iter().filter_map(|store| stamp(&store.join(CURRENT))).collect(),
        }
    }

    /// Whether the directories were moved, or other data has arrived since `before`.
    pub(crate) fn is_replaced(&self, before: &Fingerprint) -> bool {
        let now = self.fingerprint();
        // A store may be gone, because `--auto-join` sets it aside.
        now.stores.iter().any(|store| !before.stores.contains(store))
            || Fingerprint { stores: before.stores.clone(), ..now } != *before
            || self.moved().is_some()
    }

    /// Fails if other data has arrived since `before`. A start can wait for its peers for a long time,
    /// and its decision to discard data applies only to the data that it has read.
    pub fn refuse_replaced(&self, before: &Fingerprint) -> anyhow::Result<()> {
        ensure!(
            !self.is_replaced(before),
            "the data in {} was replaced while the member was starting. Start the member again",
            self.data_dir().display()
        );
        Ok(())
    }
}

fn stamp(path: &Path) -> Option<Stamp> {
    let file = fs::metadata(path).ok()?;
    Some((file.len(), file.modified().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_that_arrives_or_changes_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path(), None);
        let segment = "wal/0000000000000000-0000000000000000.wal";
        for name in ["identity.json", "snap/db", segment, "store/db-0000000000000000/CURRENT"] {
            let path = layout.member().join(name);
            for content in ["new", "changed"] {
                let before = layout.fingerprint();
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                assert!(!layout.is_replaced(&before), "{name}");

                fs::write(&path, content).unwrap();
                assert!(layout.is_replaced(&before), "{name}");
            }
        }
    }
}
