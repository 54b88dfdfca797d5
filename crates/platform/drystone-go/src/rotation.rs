//! Names of rotated files, as etcd's rotation library writes them: `name-2026-01-02T03-04-05.000.ext`.

use chrono::{DateTime, NaiveDateTime};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

const STAMP: &str = "%Y-%m-%dT%H-%M-%S.%3f";
/// The group's permissions in a file mode.
pub const GROUP_BITS: u32 = 0o070;

/// The directory that contains a file, also if its path is only a name.
#[must_use]
pub fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// The path that a file gets when it is rotated at `time`.
#[must_use]
pub fn backup_path(path: &Path, time: SystemTime) -> PathBuf {
    let (before, after) = name_parts(path);
    // `time` can come from a file's name, and `DateTime::from` panics if it is out of range.
    let millis = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_millis();
    let time = i64::try_from(millis).ok().and_then(DateTime::from_timestamp_millis);
    path.with_file_name(format!("{before}{}{after}", time.unwrap_or_default().format(STAMP)))
}

/// The time in `name`, if that is a backup of `path`. It may end with `suffix`, such as `.gz`.
#[must_use]
pub fn backup_time(path: &Path, name: &str, suffix: &str) -> Option<SystemTime> {
    let (before, after) = name_parts(path);
    let name = name.strip_suffix(suffix).unwrap_or(name);
    let stamp = name.strip_prefix(&before)?.strip_suffix(&after)?;
    Some(NaiveDateTime::parse_from_str(stamp, STAMP).ok()?.and_utc().into())
}

/// The backups of `path` with their times, oldest first. `suffix` is as for [`backup_time`].
///
/// # Errors
/// If the directory cannot be read.
pub fn backups(path: &Path, suffix: &str) -> io::Result<Vec<(SystemTime, PathBuf)>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder_of(path))? {
        let entry = entry?;
        let time = backup_time(path, &entry.file_name().to_string_lossy(), suffix);
        files.extend(time.map(|time| (time, entry.path())));
    }
    files.sort();
    Ok(files)
}

/// Gives a new file the mode of the one that it replaces, and its owner and group as far as that is allowed. A log
/// shipper then keeps its access.
///
/// # Errors
/// If the mode cannot be set.
#[cfg(unix)]
pub fn inherit_access(new: &std::fs::File, old: &std::fs::Metadata) -> io::Result<()> {
    use std::os::unix::fs::PermissionsExt as _;

    let mut mode = old.permissions().mode();
    if !inherit_owner(new, old) {
        mode &= !GROUP_BITS;
    }
    new.set_permissions(std::fs::Permissions::from_mode(mode))
}

/// Gives a new file the owner and group of the one that it replaces, as far as that is allowed. Returns whether it has
/// that group. If not, the old group's permissions must not be copied, because they would go to a different group.
#[cfg(unix)]
#[must_use]
pub fn inherit_owner(new: &std::fs::File, old: &std::fs::Metadata) -> bool {
    use std::os::unix::fs::{MetadataExt as _, fchown};

    let _ = fchown(new, Some(old.uid()), Some(old.gid()))
        .or_else(|_| fchown(new, None, Some(old.gid())));
    new.metadata().is_ok_and(|new| new.gid() == old.gid())
}

/// The text before and after the time in a backup's name.
fn name_parts(path: &Path) -> (String, String) {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let extension = path.extension().map(|it| format!(".{}", it.to_string_lossy()));
    (format!("{stem}-"), extension.unwrap_or_default())
}
