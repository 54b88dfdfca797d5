//! Keeps a member or a tool in the directories that it opened, wherever they are moved.
//!
//! Restore procedures often swap `member` before the old process has exited. RocksDB only accepts
//! paths, so a pinned [`Layout`] addresses each directory as `/proc/self/fd/N`. Without `/proc` it
//! keeps the configured paths, and the member must exit when [`Layout::moved`] reports a move.
//!
//! Descriptor numbers are reused: keep a clone of the layout for as long as you use one of its paths.

use super::{CURRENT, LOG_ID, Layout};
use anyhow::{Context as _, anyhow, ensure};
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

const DESCRIPTORS: &str = "/proc/self/fd";

/// The files that an open RocksDB always has.
const STORE_FILES: [&str; 4] = ["CURRENT", "FLUSHED", "IDENTITY", "LOCK"];

/// All pinned directories of this process. RocksDB detects a second user in the same process by the
/// store's path, so a directory must have only one descriptor.
static OPEN_DIRS: Mutex<Vec<Weak<File>>> = Mutex::new(Vec::new());

/// An open directory.
#[derive(Clone, Debug)]
pub struct PinnedDir {
    dir: Arc<File>,
    /// Where it was when it was opened.
    configured: PathBuf,
    /// The path that follows it, or `configured` if the system has none.
    path: PathBuf,
    /// A new or received store has all [`STORE_FILES`] only once it has been opened.
    has_open_store: Arc<AtomicBool>,
}

impl PinnedDir {
    pub(crate) fn open(path: &Path) -> anyhow::Result<Self> {
        Self::open_through(path, path, Path::new(DESCRIPTORS))
            .with_context(|| format!("cannot open {}", path.display()))
    }

    fn open_through(path: &Path, configured: &Path, descriptors: &Path) -> io::Result<Self> {
        let dir = share(File::open(path)?)?;
        let link = descriptors.join(dir.as_raw_fd().to_string());
        let follows = leads_to(&link.join("."), &dir).unwrap_or(false);
        let path = if follows { link } else { configured.to_owned() };
        Ok(Self { dir, configured: configured.to_owned(), path, has_open_store: Arc::default() })
    }

    /// The path to use. It is valid while this value or a clone exists.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reports that the store in this directory is open. From now on, a missing file has been deleted.
    pub fn store_opened(&self) {
        self.has_open_store.store(true, Ordering::Release);
    }

    fn lacks_store_files(&self) -> bool {
        self.has_open_store.load(Ordering::Acquire) && !has_all(&self.path, &STORE_FILES)
    }

    /// Rewrites `error` to name the directory as the user did.
    #[must_use]
    pub fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        let text = format!("{error:#}");
        let [link, name] = [&self.path, &self.configured].map(|path| path.to_string_lossy());

        let mut parts = text.split(&*link);
        let mut named = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let is_other_descriptor = part.starts_with(|next: char| next.is_ascii_digit());
            named.push_str(if is_other_descriptor { &link } else { &name });
            named.push_str(part);
        }

        // An unchanged error keeps its type.
        if named == text { error } else { anyhow!(named) }
    }

    /// Fails if the directory is no longer where it was opened.
    pub fn refuse_moved(&self) -> anyhow::Result<()> {
        ensure!(
            !self.has_left(&self.configured),
            "{} was moved or deleted while it was in use. Run the command again",
            self.configured.display()
        );
        Ok(())
    }

    /// A transient error, such as a timeout of a network disk, is no evidence of a move.
    fn has_left(&self, path: &Path) -> bool {
        leads_to(path, &self.dir).is_ok_and(|is_there| !is_there)
    }
}

fn has_all(dir: &Path, names: &[&str]) -> bool {
    names.iter().all(|name| dir.join(name).exists())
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

/// Whether `holds` is true for a directory that this process has pinned.
pub(crate) fn any_pinned(holds: impl Fn(&Path) -> bool) -> bool {
    let open = OPEN_DIRS.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let mut dirs = open.iter().filter_map(Weak::upgrade);
    dirs.any(|dir| holds(&Path::new(DESCRIPTORS).join(dir.as_raw_fd().to_string())))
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

/// Which directories a layout pins.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    All,
    /// The others can then be renamed, which a pinned path does not allow.
    MemberAndLog,
}

impl Layout {
    /// This layout, bound to the directories that its paths name now. A missing directory is bound
    /// through its parent.
    pub fn pin(&self) -> anyhow::Result<Self> {
        self.pin_through(Path::new(DESCRIPTORS), Scope::All)
    }

    /// Runs `work`, which moves or deletes stores, with `member` and the log directory pinned.
    pub fn with_pinned<T>(
        &self,
        work: impl FnOnce(&Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let pinned = self.pin_through(Path::new(DESCRIPTORS), Scope::MemberAndLog)?;
        work(&pinned).map_err(|error| pinned.explain(error))
    }

    /// Rewrites `error` to name the directories as the user did.
    pub(crate) fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        self.pinned_store().iter().chain(&self.pins).fold(error, |error, pin| pin.explain(error))
    }

    fn pin_through(&self, descriptors: &Path, scope: Scope) -> anyhow::Result<Self> {
        assert!(!self.is_pinned(), "a layout is pinned once");
        // An embedding program finds its log and its stores by their paths.
        if self.storage.is_some() {
            return Ok(self.clone());
        }

        let mut pins = Vec::new();
        let mut pin = |path: PathBuf, configured: &Path| {
            let opened = match PinnedDir::open_through(&path, configured, descriptors) {
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(path),
                opened => {
                    opened.with_context(|| format!("cannot open {}", configured.display()))?
                }
            };
            pins.push(opened.clone());
            anyhow::Ok(opened.path)
        };

        // Each directory gets its own pin, because some procedures replace only the contents of `member`.
        let member = pin(self.member.clone(), &self.member)?;
        let wal = pin(self.wal_dir.clone().unwrap_or_else(|| member.join("wal")), &self.wal)?;
        let [mut stores, mut snapshots] = ["store", "snapshots"].map(|name| member.join(name));
        if scope == Scope::All {
            stores = pin(stores, &self.stores)?;
            snapshots = pin(snapshots, &self.snapshots)?;
        }
        Ok(Self { member, wal, stores, snapshots, pins, store: Arc::default(), ..self.clone() })
    }

    /// Pins the store in `dir`, and creates that directory if it is missing. From now on this store
    /// shows whether the other files in `member/store` are still this member's.
    pub fn pin_store(&self, dir: &Path) -> anyhow::Result<PinnedDir> {
        self.own_stores()?;
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;

        let pin = PinnedDir::open(dir)?;
        if !self.is_pinned() {
            return Ok(pin);
        }

        // An earlier pin of the same directory knows whether its store is open.
        let mut pinned = self.pinned_store();
        pinned.take_if(|earlier| !Arc::ptr_eq(&earlier.dir, &pin.dir));
        Ok(pinned.get_or_insert(pin).clone())
    }

    fn pinned_store(&self) -> MutexGuard<'_, Option<PinnedDir>> {
        self.store.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether this layout comes from [`Layout::pin`], and its member keeps its data in files.
    pub fn is_pinned(&self) -> bool {
        !self.pins.is_empty()
    }

    /// Whether the paths of this layout stay valid when its directories are moved.
    pub fn follows_moves(&self) -> bool {
        self.pins.iter().all(|pin| pin.path != pin.configured)
    }

    /// The configured path of a directory that was moved, deleted or replaced since it was pinned.
    pub fn moved(&self) -> Option<&Path> {
        self.pins.iter().find(|pin| pin.has_left(&pin.configured)).map(|pin| &*pin.configured)
    }

    /// Fails if a pinned directory is no longer in its place.
    pub fn refuse_moved(&self) -> anyhow::Result<()> {
        self.pins.iter().chain(self.pinned_store().iter()).try_for_each(PinnedDir::refuse_moved)
    }

    /// Whether optional files may be written. They would get in the way of a removal in progress,
    /// which can begin with any file. The log does not count: without it, a flush saves the only copy.
    pub fn accepts_new_files(&self) -> bool {
        if !self.is_pinned() {
            return true;
        }

        // The lock keeps a snapshot from replacing the store, and deleting its files, during the check.
        let lacks_store_files =
            self.pinned_store().as_ref().is_some_and(PinnedDir::lacks_store_files);
        self.identity_path().exists()
            && self.own_stores().is_ok_and(|stores| has_all(stores, &[CURRENT, LOG_ID]))
            && !lacks_store_files
            && (self.follows_moves() || self.moved().is_none())
    }

    /// The directory `member/store`, for a write. Fails if its contents were replaced.
    pub fn own_stores(&self) -> anyhow::Result<&Path> {
        let is_own = self.pinned_store().as_ref().is_none_or(|store| {
            let path = &store.configured;
            // A member that has lost only its store must still be able to quarantine itself.
            let is_lost = || {
                !path.exists()
                    && self.stores.join(CURRENT).exists()
                    && self.current_store().is_ok_and(|current| current == *path)
            };
            !store.has_left(path) || is_lost()
        });
        ensure!(
            is_own,
            "the contents of {} were moved or replaced while they were in use. Start the member again",
            self.stores.display()
        );
        Ok(&self.stores)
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
            fs::write(layout.stores.join(LOG_ID), "").unwrap();
        };
        populate();
        let pinned = layout.pin_through(&dir.path().join("no-proc"), Scope::All).unwrap();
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
    fn a_lost_store_can_be_quarantined_but_its_replacement_is_not_touched() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path(), None);
        layout.create().unwrap();
        let pinned = layout.pin().unwrap();
        let [first, next] = [0, 9].map(|index| pinned.store_at(LogIndex(index)));
        pinned.set_current_store(&first).unwrap();

        fs::remove_dir(&first).unwrap();
        pinned.set_quarantine(None).unwrap();

        fs::create_dir(&first).unwrap();
        pinned.set_quarantine(None).unwrap_err();
        pinned.set_current_store(&next).unwrap_err();
        pinned.sweep_stores(&next).unwrap_err();
        assert!(first.exists() && !next.exists());
    }

    /// Regression: a member that was installing a snapshot reported that its files had been deleted.
    #[test]
    fn a_store_needs_its_files_only_once_it_is_open() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path(), None);
        layout.create().unwrap();
        fs::write(layout.identity_path(), "").unwrap();
        fs::write(layout.stores.join(LOG_ID), "").unwrap();
        let pinned = layout.pin().unwrap();

        for index in [0, 9] {
            let store = pinned.store_at(LogIndex(index));
            pinned.set_current_store(&store).unwrap();
            assert!(pinned.accepts_new_files());

            let pin = pinned.pin_store(&store).unwrap();
            STORE_FILES.iter().for_each(|name| fs::write(store.join(name), "").unwrap());
            pin.store_opened();
            pinned.set_current_store(&store).unwrap();
            assert!(pinned.accepts_new_files());

            fs::remove_file(store.join("LOCK")).unwrap();
            assert!(!pinned.accepts_new_files());
        }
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
