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
    let mounts = read(Path::new("/proc/self/mountinfo"));
    for mount in in_fstab(etc).into_iter().chain(in_systemd_units(etc)) {
        if is_below_bare(&mounts, &resolved, &mount.point) {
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

/// Whether `path` is below `point`, and is stored just where it would be without any mount there.
///
/// That `point` is listed in `mounts` proves nothing: systemd's `ReadWritePaths=` binds a bare directory to itself.
fn is_below_bare(mounts: &str, path: &Path, point: &Path) -> bool {
    let Some((parent, name)) = point.parent().zip(point.file_name()) else { return false };
    // Another share may hang, so only the entries that `path` names are accessed.
    if !path.iter().any(|it| it == name) {
        return false;
    }

    let parent = resolve(parent);
    let Ok(rest) = path.strip_prefix(parent.join(name)) else { return false };
    let Some((device, stored_parent)) = locate(mounts, &parent) else { return false };
    let is_unmoved = locate(mounts, path) == Some((device, stored_parent.join(name).join(rest)));

    // A Btrfs subvolume may be mounted on its own place. Only its device number differs then.
    let number = |path: &Path| path.ancestors().find_map(|it| Some(fs::metadata(it).ok()?.dev()));
    is_unmoved && number(path) == number(&parent)
}

/// The device that stores `path`, and the path within that device. `mounts` is the text of `/proc/self/mountinfo`.
fn locate<'a>(mounts: &'a str, path: &Path) -> Option<(&'a str, PathBuf)> {
    let candidates = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(2);
        let (device, root, point) = (fields.next()?, fields.next()?, fields.next()?);
        let rest = path.strip_prefix(unescape(point)).ok()?;
        Some((point.len(), device, unescape(root).join(rest)))
    });

    // The deepest mount, and of several on one mount point, the last.
    candidates.max_by_key(|(depth, ..)| *depth).map(|(_, device, stored)| (device, stored))
}

fn unescape(field: &str) -> PathBuf {
    field.replace(r"\040", " ").into()
}

/// A file system that this machine is set up to mount.
struct DeclaredMount {
    point: PathBuf,
    /// The file that says so.
    file: PathBuf,
}

impl DeclaredMount {
    /// `None` for a directory that is bound to itself, which only changes its mount options.
    fn new(source: &Path, point: PathBuf, file: PathBuf) -> Option<Self> {
        (source != point).then_some(Self { point, file })
    }
}

fn in_fstab(etc: &Path) -> Vec<DeclaredMount> {
    let file = etc.join("fstab");
    let declared = |line: &str| {
        let mut fields = line.split_whitespace();
        let source = fields.next().filter(|source| !source.starts_with('#'))?;
        DeclaredMount::new(&unescape(source), unescape(fields.next()?), file.clone())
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
        DeclaredMount::new(setting("What")?, setting("Where")?.into(), file)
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
            "ETC/my\\040share ETC/my\\040share none bind,noexec 0 0\n",
        ] {
            let (etc, share) = machine("fstab", text);
            check_with_settings(&share, Opener::Member, etc.path()).unwrap();
        }
    }

    #[test]
    fn only_a_mount_that_moves_the_directory_counts() {
        let disk = "1 0 8:1 /@ / rw - btrfs /dev/a rw";
        for (mount, is_bare) in [
            ("", true),
            ("2 1 0:50 / /no-such-dir/other rw", true),
            // What `ReadWritePaths=` makes of the bare mount point, and of the archive in it.
            ("2 1 8:1 /@/no-such-dir/my\\040share /no-such-dir/my\\040share rw", true),
            ("2 1 8:1 /@/no-such-dir/my\\040share/b /no-such-dir/my\\040share/b rw", true),
            // A share, a bind mount from the same disk, and a volume below an obsolete entry.
            ("2 1 0:50 / /no-such-dir/my\\040share rw", false),
            ("2 1 8:1 /@/home/b /no-such-dir/my\\040share rw", false),
            ("2 1 0:50 / /no-such-dir/my\\040share/b rw", false),
            // A share that was mounted after the service had started.
            (
                "2 1 8:1 /@/no-such-dir/my\\040share /no-such-dir/my\\040share rw\n3 2 0:50 / /no-such-dir/my\\040share rw",
                false,
            ),
        ] {
            let (path, point) =
                (Path::new("/no-such-dir/my share/b"), Path::new("/no-such-dir/my share"));
            assert_eq!(is_below_bare(&format!("{disk}\n{mount}"), path, point), is_bare, "{mount}");
        }
    }
}
