//! Tells an archive from the bare mount point of its share.
//!
//! Mistaking the two would let members without data bootstrap an empty cluster, and would put new backups where the
//! mount later hides them.

use rustix::fs::{Access, Mode, OFlags, access, open};
use std::cell::LazyCell;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Who has opened an archive.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::store::open) enum Opener {
    /// It never uses what is below a bare mount point, because that may be stale.
    Member,
    /// During an outage, an operator may copy a backup into the mount point. A command must be able to read it.
    Command,
}

/// Fails if there is a sign that the share of `root` is not mounted. Blocks.
pub(super) fn check(root: &Path, opener: Opener) -> io::Result<()> {
    check_with_settings(root, opener, Path::new("/etc"))
}

fn check_with_settings(root: &Path, opener: Opener, etc: &Path) -> io::Result<()> {
    let has_folders = entries(root).any(|it| it.is_dir());
    if has_folders && opener == Opener::Command {
        return Ok(());
    }

    let declared = in_fstab(etc).into_iter().chain(in_systemd_units(etc));
    let place = LazyCell::new(|| Place::of(root));
    for mount in declared {
        if place.as_ref().is_some_and(|it| it.is_below_bare(root, &mount.point))
            && !mount.shows_own_directory()
        {
            return Err(io::Error::other(format!(
                "{} is not mounted, although {} lists it. Mount it, or remove that entry",
                mount.point.display(),
                mount.file.display()
            )));
        }
    }

    // A share that is mounted by hand leaves no entry. But its bare mount point usually belongs to root.
    // The listing itself reports a directory that is missing or cannot be read.
    if !has_folders && fs::read_dir(root).is_ok() {
        access(root, Access::WRITE_OK).map_err(|error| {
            io::Error::other(format!(
                "the directory has no backups, and is not writable: {error}. If it is a mount \
                 point, mount the share"
            ))
        })?;
    }
    Ok(())
}

/// `path` without symbolic links. Its end need not exist: systemd creates a mount point only when it mounts.
fn resolve(path: &Path) -> PathBuf {
    let resolved =
        |base: &Path| Some(base.canonicalize().ok()?.join(path.strip_prefix(base).ok()?));
    path.ancestors().find_map(resolved).unwrap_or_default()
}

/// Where a directory is stored, whatever mounts and symbolic links lead to it.
///
/// That a mount point is in use proves nothing: systemd's `ReadWritePaths=` binds a bare directory to itself.
#[derive(Debug)]
struct Place {
    file_system: String,
    /// Within the file system.
    path: PathBuf,
    /// Tells Btrfs subvolumes apart, which may be mounted on their own place.
    device: u64,
}

impl Place {
    /// `None` if the system does not say.
    fn of(path: &Path) -> Option<Self> {
        let path = resolve(path);
        let existing = path
            .ancestors()
            .find_map(|it| open(it, OFlags::PATH | OFlags::CLOEXEC, Mode::empty()).ok())?;
        let info = read(Path::new(&format!("/proc/self/fdinfo/{}", existing.as_raw_fd())));
        let mount_id = info.lines().find_map(|line| line.strip_prefix("mnt_id:"))?.trim();

        let mounts = read(Path::new("/proc/self/mountinfo"));
        let mut lines = mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>());
        let fields = lines.find(|fields| fields.first() == Some(&mount_id))?;
        let [_, _, file_system, root, point, ..] = fields[..] else { return None };
        Some(Self {
            file_system: file_system.to_owned(),
            path: unescape(root).join(path.strip_prefix(unescape(point)).ok()?),
            device: fs::File::from(existing).metadata().ok()?.dev(),
        })
    }

    /// Whether this place of `root` is in the directory that a mount on `point` would cover.
    fn is_below_bare(&self, root: &Path, point: &Path) -> bool {
        // Another share may hang, so only the mount points that are named on the way here are accessed.
        let is_named = |name| root.iter().chain(&self.path).any(|it| it == name);
        if !point.file_name().is_some_and(is_named) {
            return false;
        }

        let point = resolve(point);
        let Some((parent, name)) = point.parent().and_then(Self::of).zip(point.file_name()) else {
            return false;
        };
        (&self.file_system, self.device) == (&parent.file_system, parent.device)
            && self.path.starts_with(parent.path.join(name))
    }
}

fn unescape(field: &str) -> PathBuf {
    field.replace(r"\040", " ").into()
}

/// A file system that this machine is set up to mount.
struct DeclaredMount {
    source: PathBuf,
    point: PathBuf,
    /// The file that says so.
    file: PathBuf,
}

impl DeclaredMount {
    /// Whether the mount point shows the source, although that is the mount point itself or a folder in it. The archive
    /// is then stored below the bare mount point on purpose.
    fn shows_own_directory(&self) -> bool {
        let shows_source = || {
            let point = resolve(&self.point);
            let parent = point.parent()?;
            let source = self.source.is_absolute().then(|| resolve(&self.source))?;
            let stored = Place::of(parent)?.path.join(source.strip_prefix(parent).ok()?);
            Some(source.starts_with(&point) && Place::of(&point)?.path == stored)
        };
        shows_source() == Some(true)
    }
}

fn in_fstab(etc: &Path) -> Vec<DeclaredMount> {
    let file = etc.join("fstab");
    let declared = |line: &str| {
        let mut fields = line.split_whitespace();
        let source = fields.next().filter(|source| !source.starts_with('#'))?;
        Some(DeclaredMount {
            source: unescape(source),
            point: unescape(fields.next()?),
            file: file.clone(),
        })
    };
    read(&file).lines().filter_map(declared).collect()
}

fn in_systemd_units(etc: &Path) -> Vec<DeclaredMount> {
    let declared = |file: PathBuf| {
        let unit = read(&file);
        let setting = |name: &str| {
            let mut settings = unit.lines().filter_map(|line| line.split_once('='));
            settings.rfind(|(key, _)| key.trim() == name).map(|(_, value)| Path::new(value.trim()))
        };
        Some(DeclaredMount {
            source: setting("What")?.into(),
            point: setting("Where")?.into(),
            file,
        })
    };
    let units = entries(&etc.join("systemd/system"));
    units.filter(|it| it.extension().is_some_and(|it| it == "mount")).filter_map(declared).collect()
}

/// A container often has none of these files, so one that cannot be read declares nothing.
fn read(file: &Path) -> String {
    String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned()
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A directory that serves as `/etc`, and has the empty folder `my share`.
    fn machine(file: &str, text: &str) -> (tempfile::TempDir, PathBuf) {
        let etc = tempfile::tempdir().unwrap();
        let share = etc.path().join("my share");
        fs::create_dir_all(etc.path().join("systemd/system")).unwrap();
        fs::create_dir(&share).unwrap();
        fs::write(etc.path().join(file), text.replace("ETC", etc.path().to_str().unwrap()))
            .unwrap();
        (etc, share)
    }

    #[test]
    fn a_declared_share_that_is_not_mounted_is_no_empty_archive() {
        for (file, text) in [
            ("fstab", "/dev/a / ext4 defaults 0 1\n\nnas:/b\tETC/my\\040share/ nfs nofail 0 0\n"),
            ("fstab", "ETC/systemd ETC/my\\040share none bind 0 0\n"),
            // A source that is spelled like a folder in the mount point.
            ("fstab", "/ETC/my\\040share/b ETC/my\\040share cifs nofail 0 0\n"),
            ("systemd/system/share.mount", "[Mount]\nWhat=nas:/b\nWhere = ETC/my share\n"),
        ] {
            let (etc, share) = machine(file, text);
            let link = etc.path().join("link");
            std::os::unix::fs::symlink(&share, &link).unwrap();
            fs::write(share.join("NOT-MOUNTED"), "").unwrap();

            for root in [share.clone(), share.join("missing/too"), link.join("missing")] {
                let error = check_with_settings(&root, Opener::Command, etc.path())
                    .unwrap_err()
                    .to_string();
                assert!(error.contains("is not mounted") && error.contains(file), "{error}");
            }

            check_with_settings(&etc.path().join("my share 2"), Opener::Member, etc.path())
                .unwrap();
            fs::create_dir(share.join("000000000000000c")).unwrap();
            check_with_settings(&share, Opener::Command, etc.path()).unwrap();
            check_with_settings(&share, Opener::Member, etc.path()).unwrap_err();

            fs::remove_dir_all(&share).unwrap();
            check_with_settings(&share, Opener::Member, etc.path()).unwrap_err();
        }
    }

    #[test]
    fn other_entries_block_nothing() {
        for text in [
            "/dev/a / ext4 defaults 0 1\n/dev/b none swap sw 0 0\nincomplete\n",
            "  #nas:/b ETC/my\\040share nfs defaults 0 0\n",
            "ETC/my\\040share ETC/my\\040share none bind,noexec 0 0\n",
        ] {
            let (etc, share) = machine("fstab", text);
            check_with_settings(&share, Opener::Member, etc.path()).unwrap();
        }
    }

    #[test]
    fn a_mount_point_may_be_a_symbolic_link() {
        let (etc, share) = machine("fstab", "nas:/b ETC/link nfs defaults 0 0\n");
        let link = etc.path().join("link");
        std::os::unix::fs::symlink(share, &link).unwrap();

        check_with_settings(&link.join("b"), Opener::Member, etc.path()).unwrap_err();
    }

    #[test]
    fn a_mounted_file_system_is_recognized() {
        let root = Path::new("/dev/backups");
        assert!(!Place::of(root).unwrap().is_below_bare(root, Path::new("/dev")));
    }
}
