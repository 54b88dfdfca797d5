//! Keeps the files of a running member young.
//!
//! Most of them never change, so a cleanup job such as `find -mtime +10 -delete` would take them for garbage.

use super::sweep::{is_segment, list};
use super::{LOG_ID, Layout};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_NOW};
use std::time::Duration;

/// Cleanup jobs usually count in days.
const AGE_MAX: Duration = Duration::from_secs(12 * 3600);

impl Layout {
    /// Sets the times of the member's old files to the present. Failures are ignored.
    pub fn refresh_file_times(&self) {
        // The files may be another member's by now.
        if !self.accepts_new_files() {
            return;
        }

        // A log's directory may be shared with other programs.
        let is_of_log = |name: &str| is_segment(name) || [LOG_ID, "TERM"].contains(&name);
        let mut paths = list(&self.wal, is_of_log).unwrap_or_default();
        for dir in [self.member.clone(), self.stores()].into_iter().chain(self.current_store()) {
            paths.extend(list(&dir, |_| true).unwrap_or_default());
        }
        paths.push(self.etcd_database());

        let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
        let times = Timestamps { last_access: now, last_modification: now };
        for path in paths {
            let modified = path.symlink_metadata().and_then(|file| file.modified());
            if modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > AGE_MAX)) {
                // By its path, because closing a file would release the store's lock on it.
                let _ = rustix::fs::utimensat(CWD, &path, &times, AtFlags::SYMLINK_NOFOLLOW);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, File};
    use std::time::UNIX_EPOCH;

    #[test]
    fn old_files_of_the_member_are_refreshed_and_those_of_others_are_not() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path(), None);
        let paths = [
            "identity.json",
            "store/db-0000000000000000/000012.sst",
            "wal/0000000000000000-0000000000000001.wal",
            "wal/notes",
        ]
        .map(|name| layout.member().join(name));
        for path in &paths {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            File::create(path).unwrap().set_modified(UNIX_EPOCH).unwrap();
        }

        layout.refresh_file_times();
        let is_refreshed = paths.map(|it| it.metadata().unwrap().modified().unwrap() > UNIX_EPOCH);
        assert_eq!(is_refreshed, [true, true, true, false]);
    }
}
