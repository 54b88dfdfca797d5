//! Keeps a running member in the directories that it opened, wherever they are moved.
//!
//! Restore procedures often swap `member` before the old process has exited. RocksDB only accepts
//! paths, so a pinned [`Layout`] addresses each directory as `/proc/self/fd/N`. Without `/proc` it
//! keeps the configured paths, and the member must exit when [`Layout::moved`] reports a move.
//!
//! Descriptor numbers are reused: keep a clone of the layout for as long as you use one of its paths.

use super::{CURRENT, Layout};
use anyhow::{Context as _, ensure};
use drystone_wal::Wal;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// All pinned directories of this process. RocksDB detects a second user in the same process by the
/// store's path, so a directory must have only one descriptor.
static OPEN_DIRS: Mutex<Vec<Weak<File>>> = Mutex::new(Vec::new());

/// An open directory.
#[derive(Clone, Debug)]
pub(super) struct Pin {
    dir: Arc<File>,
    /// Where it was when it was opened.
    configured: PathBuf,
    /// The path that follows it, or `configured` if the system has none.
    path: PathBuf,
}

impl Pin {
    fn open(path: &Path, configured: &Path, descriptors: &Path) -> io::Result<Self> {
        let dir = share(File::open(path)?)?;
        let link = descriptors.join(dir.as_raw_fd().to_string());
        let follows = leads_to(&link.join("."), &dir).unwrap_or(false);
        let path = if follows { link } else { configured.to_owned() };
        Ok(Self { dir, configured: configured.to_owned(), path })
    }

    /// A transient error, such as a timeout of a network disk, is no evidence of a move.
    fn has_left(&self, path: &Path) -> bool {
        leads_to(path, &self.dir).is_ok_and(|is_there| !is_there)
    }
}

fn share(dir: File) -> io::Result<Arc<File>> {
    let id = file_id(&dir.metadata()?);
    let mut open = OPEN_DIRS.lock().unwrap_or_else(PoisonError::into_inner);
    open.retain(|dir| dir.strong_count() > 0);

    let is_same = |other: &Arc<File>| other.metadata().is_ok_and(|other| file_id(&other) == id);
    if let Some(shared) = open.iter().filter_map(Weak::upgrade).find(is_same) {
        return Ok(shared);
    }

    let dir = Arc::new(dir);
    open.push(Arc::downgrade(&dir));
    Ok(dir)
}

fn file_id(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}

/// Whether `path` names the open `file`.
pub(crate) fn leads_to(path: &Path, file: &File) -> io::Result<bool> {
    match fs::metadata(path) {
        Ok(found) => Ok(file_id(&found) == file_id(&file.metadata()?)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Identifies the data in a directory that is not pinned yet. See [`Layout::refuse_replaced`].
#[doc(hidden)]
#[derive(Debug, PartialEq, Eq)]
pub struct Fingerprint {
    identity: Option<(u64, u64)>,
    log_id: Option<Vec<u8>>,
    has_log: bool,
}

impl Layout {
    /// This layout, bound to the directories that its paths name now. A missing directory is bound
    /// through its parent.
    #[doc(hidden)]
    pub fn pin(&self) -> anyhow::Result<Self> {
        self.pin_through(Path::new("/proc/self/fd"))
    }

    fn pin_through(&self, descriptors: &Path) -> anyhow::Result<Self> {
        assert!(!self.is_pinned(), "a layout is pinned once");
        // An embedding program finds its log and its stores by their paths.
        if self.storage.is_some() {
            return Ok(self.clone());
        }

        let mut pins = Vec::new();
        let mut pin =
            |path: PathBuf, configured: &Path| match Pin::open(&path, configured, descriptors) {
                Ok(pin) => {
                    pins.push(pin.clone());
                    Ok(pin.path)
                }
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(path),
                Err(error) => {
                    Err(error).with_context(|| format!("cannot open {}", configured.display()))
                }
            };

        // Each directory gets its own pin, because some procedures replace only the contents of `member`.
        let member = pin(self.member.clone(), &self.member)?;
        let wal = pin(self.wal_dir.clone().unwrap_or_else(|| member.join("wal")), &self.wal)?;
        let stores = pin(member.join("store"), &self.stores)?;
        let snapshots = pin(member.join("snapshots"), &self.snapshots)?;
        Ok(Self { member, wal, stores, snapshots, pins, ..self.clone() })
    }

    /// Whether this layout comes from [`Layout::pin`], and its member keeps its data in files.
    #[doc(hidden)]
    pub fn is_pinned(&self) -> bool {
        !self.pins.is_empty()
    }

    /// Whether the paths of this layout stay valid when its directories are moved.
    #[doc(hidden)]
    pub fn follows_moves(&self) -> bool {
        self.pins.iter().all(|pin| pin.path != pin.configured)
    }

    /// The configured path of a directory that was moved, deleted or replaced since it was pinned.
    #[doc(hidden)]
    pub fn moved(&self) -> Option<&Path> {
        self.pins.iter().find(|pin| pin.has_left(&pin.configured)).map(|pin| &*pin.configured)
    }

    /// Whether optional files may be written. They would get in the way of a removal in progress.
    #[doc(hidden)]
    pub fn accepts_new_files(&self) -> bool {
        let is_whole = || self.identity_path().exists() && self.stores.join(CURRENT).exists();
        !self.is_pinned() || (is_whole() && (self.follows_moves() || self.moved().is_none()))
    }

    /// The directory `member`, for a write. Fails if it now contains another store.
    pub(super) fn own_member(&self) -> anyhow::Result<&Path> {
        let stores = self.pins.iter().find(|pin| pin.path == self.stores);
        ensure!(
            !stores.is_some_and(|pin| pin.has_left(&self.member.join("store"))),
            "{} no longer contains this member's store",
            self.member.display()
        );
        Ok(&self.member)
    }

    /// Take it before you read the directory.
    #[doc(hidden)]
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint {
            identity: fs::metadata(self.identity_path()).ok().map(|file| file_id(&file)),
            log_id: fs::read(self.wal.join(super::LOG_ID)).ok(),
            has_log: Wal::exists(&*self.log_disk(), &self.wal).unwrap_or(false),
        }
    }

    /// Fails if other data has arrived since `before`. A start can wait for its peers for a long time,
    /// and its decision to discard data applies only to the data that it has read.
    #[doc(hidden)]
    pub fn refuse_replaced(&self, before: &Fingerprint) -> anyhow::Result<()> {
        ensure!(
            self.fingerprint() == *before,
            "the data in {} was replaced while the member was starting. Start the member again",
            self.data_dir().display()
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_types::LogIndex;

    #[test]
    fn without_proc_a_move_is_detected_and_writes_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path(), None);
        let populate = || {
            layout.create().unwrap();
            layout.set_current_store(&layout.store_at(LogIndex(0))).unwrap();
            fs::write(layout.identity_path(), "").unwrap();
        };
        populate();
        let pinned = layout.pin_through(&dir.path().join("no-proc")).unwrap();
        assert!(!pinned.follows_moves() && pinned.accepts_new_files());
        assert_eq!(pinned.moved(), None);
        let before = layout.fingerprint();
        layout.refuse_replaced(&before).unwrap();

        fs::rename(layout.member(), dir.path().join("aside")).unwrap();
        populate();

        assert_eq!(pinned.moved(), Some(layout.member()));
        assert!(!pinned.accepts_new_files());
        pinned.set_peer_urls(&[]).unwrap_err();
        layout.refuse_replaced(&before).unwrap_err();
    }

    #[test]
    fn a_directory_that_is_pinned_twice_has_one_path() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path(), None);
        layout.create().unwrap();
        let [first, second] = [(); 2].map(|()| layout.pin().unwrap());
        assert_eq!(first.stores(), second.stores());
    }
}
