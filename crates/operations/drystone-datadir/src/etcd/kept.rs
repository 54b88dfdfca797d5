//! Deletes etcd's files that an in-place conversion has kept, because they hold values that were compacted since.
//!
//! Why this is safe: the member never reads them, and a rollback exports its current data instead. They only insure
//! against a bad conversion. So they stay until the cluster has left mixed mode, and while the member's own data is
//! in doubt. The conversion also moved any files of the operator, so only names that etcd creates are deleted.

use super::in_place::kept_folders;
use crate::layout::Layout;
use anyhow::Context as _;
use drystone_machine::Membership;
use drystone_wal::{Disk as _, FsDisk};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

/// Deletes etcd's files, if there are any. Returns a warning if they must stay. `membership` must be that of a
/// store that is on disk.
///
/// # Errors
/// Those of the disk.
pub fn remove_kept_files(
    layout: &Layout,
    membership: &Membership,
) -> anyhow::Result<Option<String>> {
    let [log, database] = kept_folders(layout);
    // Without the database, nothing shows that a folder of this name in a separate --wal-dir is from a conversion.
    let is_own = is_folder(&database) || (is_folder(&log) && log.starts_with(layout.member()));
    if !is_own {
        return Ok(None);
    }

    let warning =
        |advice| format!("etcd's original files still contain compacted values. {advice}");
    if membership.is_open_to_etcd() {
        return Ok(Some(warning("Defragment again after `drystone ctl migrate finish`")));
    }
    if layout.refuse_quarantined("deleting etcd's files").is_err() {
        return Ok(Some(warning("Defragment again after the member has been repaired")));
    }

    layout.refuse_moved()?;
    for folder in [log, database].iter().filter(|folder| is_folder(folder)) {
        remove(folder).context("cannot delete etcd's original files")?;
    }
    Ok(None)
}

fn is_folder(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|found| found.is_dir())
}

fn remove(folder: &Path) -> io::Result<()> {
    for name in FsDisk.list(folder)?.iter().filter(|name| is_of_etcd(name)) {
        // Another defragmentation may be doing the same.
        ignoring(&[ErrorKind::NotFound], fs::remove_file(folder.join(name)))?;
    }
    ignoring(&[ErrorKind::NotFound], FsDisk.sync_dir(folder))?;
    ignoring(&[ErrorKind::NotFound, ErrorKind::DirectoryNotEmpty], fs::remove_dir(folder))
}

fn ignoring(kinds: &[ErrorKind], result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if kinds.contains(&error.kind()) { Ok(()) } else { Err(error) })
}

/// The database, WAL segments and snapshots, and what etcd leaves behind when it writes or repairs them.
fn is_of_etcd(name: &str) -> bool {
    let is_number = |text: &str| {
        !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
    };
    let is_numbered = name.split_once('.').is_some_and(|(number, kind)| {
        let kind = kind.trim_end_matches(".broken");
        is_number(number) && ["wal", "snap", "snap.db", "tmp"].contains(&kind)
    });
    let is_temporary =
        ["db.tmp.", "tmp"].iter().any(|it| name.strip_prefix(it).is_some_and(is_number));
    name == "db" || is_numbered || is_temporary
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_backend::MemBackend;

    fn write(path: &Path) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "secret").unwrap();
    }

    #[test]
    fn only_the_files_of_a_conversion_are_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::new(&folder.path().join("data"), Some(&folder.path().join("log")));
        let membership = Membership::load(&MemBackend::new()).unwrap();
        let [log, database] = kept_folders(&layout);

        let segment = log.join("0000000000000000-0000000000000000.wal");
        write(&segment);
        assert_eq!(remove_kept_files(&layout, &membership).unwrap(), None);
        assert!(segment.exists());

        write(&log.join("0.tmp"));
        for name in ["db", "db.tmp.12", "tmp34", "02-0a.snap", "02-0b.snap.broken", "0a.snap.db"] {
            write(&database.join(name));
        }
        write(&database.join("db.backup"));
        assert_eq!(remove_kept_files(&layout, &membership).unwrap(), None);
        assert!(!log.exists());
        assert_eq!(FsDisk.list(&database).unwrap(), ["db.backup"]);
    }
}
