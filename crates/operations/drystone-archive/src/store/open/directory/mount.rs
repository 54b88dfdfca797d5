//! Tells an archive from the bare mount point of its share.
//!
//! Mistaking the two would let members without data bootstrap an empty cluster, and would put new backups where the
//! mount later hides them.

use rustix::fs::{Access, access};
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

    let resolved = resolve(root);
    for mount in in_fstab(etc).into_iter().chain(in_systemd_units(etc)) {
        if mount.is_missing_above(&resolved) {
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

/// A file system that this machine is set up to mount.
struct DeclaredMount {
    /// A directory for a bind mount, and otherwise a device or a share.
    source: PathBuf,
    point: PathBuf,
    /// The file that says so.
    file: PathBuf,
}

impl DeclaredMount {
    /// Compares devices, because systemd's `ReadWritePaths=` makes even a bare directory a mount point.
    fn is_missing_above(&self, path: &Path) -> bool {
        let Some((parent, name)) = self.point.parent().zip(self.point.file_name()) else {
            return false;
        };
        // Another share may hang, so only the entries that `path` names are accessed.
        if !path.iter().any(|it| it == name) {
            return false;
        }

        let parent = resolve(parent);
        let point = parent.join(name);
        let inode = |path: &Path| fs::metadata(path).ok().map(|it| (it.dev(), it.ino()));
        let device = |path: &Path| path.ancestors().find_map(inode).map(|(device, _)| device);
        // A bind mount may have the same device as its parent. A sandbox may hide its source, which proves nothing.
        let may_be_bound = || match fs::metadata(&self.source) {
            Ok(source) => Some((source.dev(), source.ino())) == inode(&point),
            Err(error) => error.kind() == io::ErrorKind::PermissionDenied,
        };

        path.starts_with(&point)
            && device(&point) == device(&parent)
            && device(path) == device(&parent)
            && !(self.source.is_absolute() && may_be_bound())
    }
}

fn in_fstab(etc: &Path) -> Vec<DeclaredMount> {
    let file = etc.join("fstab");
    let declared = |line: &str| {
        let mut paths = line.split_whitespace().map(|it| PathBuf::from(it.replace(r"\040", " ")));
        Some(DeclaredMount { source: paths.next()?, point: paths.next()?, file: file.clone() })
    };
    let is_entry = |line: &&str| !line.trim_start().starts_with('#');
    read(&file).lines().filter(is_entry).filter_map(declared).collect()
}

fn in_systemd_units(etc: &Path) -> Vec<DeclaredMount> {
    let declared = |file: PathBuf| {
        let unit = read(&file);
        let setting = |name: &str| {
            let mut settings = unit.lines().filter_map(|line| line.split_once('='));
            settings.rfind(|(key, _)| key.trim() == name).map(|(_, value)| value.trim().into())
        };
        Some(DeclaredMount { source: setting("What")?, point: setting("Where")?, file })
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
            // As after a bind mount, the source and the mount point are one directory.
            "ETC/my\\040share ETC/my\\040share none rw,bind 0 0\n",
        ] {
            let (etc, share) = machine("fstab", text);
            check_with_settings(&share, Opener::Member, etc.path()).unwrap();
        }
    }

    #[test]
    fn a_mounted_file_system_is_recognized() {
        let mount = DeclaredMount { source: "udev".into(), point: "/dev".into(), file: "".into() };
        assert!(!mount.is_missing_above(Path::new("/dev/backups")));
    }
}
