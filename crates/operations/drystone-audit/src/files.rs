//! The file that lines are appended to, and its rotated predecessors.
//!
//! Two things are removed here. One is the end of a line that a crash or a full disk has cut; it is written again. The
//! other is the oldest rotated file, after a rotation has succeeded, and only if its name is one of ours.

use crate::line::BEGINNING;
use drystone_go::rotation::{GROUP_BITS, backup_path, backups, folder_of, inherit_owner};
use rustix::fs::{XattrFlags, fgetxattr, fsetxattr, getxattr};
use std::fs::{self, DirBuilder, File, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::{
    DirBuilderExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

const BLOCK_BYTES: usize = 16 << 10;
/// A key of the largest request, with escapes for all its bytes, is shorter.
pub(crate) const LINE_BYTES_MAX: u64 = 64 << 20;

/// When files are rotated and removed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rotation {
    /// 0 for no rotation.
    pub file_bytes_max: u64,
    /// 0 to keep all rotated files.
    pub backups_max: u64,
}

/// The extended attributes in which Linux keeps access control lists.
const ACCESS_ACL: &str = "system.posix_acl_access";
const DEFAULT_ACL: &str = "system.posix_acl_default";

/// The current file of a trail. No other member can open it meanwhile.
#[derive(Debug)]
pub struct TrailFile {
    pub(crate) path: PathBuf,
    pub(crate) file: File,
    /// Why it is open only for reading.
    pub(crate) read_only_cause: Option<io::Error>,
}

impl TrailFile {
    /// Opens or creates the file, and its folder. An existing file on a disk that has failed is opened for reading,
    /// so that the member can start.
    ///
    /// # Errors
    /// Those of the file system; also if it is no regular file, or is in use.
    pub fn open(path: &Path) -> io::Result<Self> {
        match Self::open_for_writing(path, None) {
            Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem && path.is_file() => {
                let file = File::open(path)?;
                lock(&file)?;
                Ok(Self { path: path.to_owned(), file, read_only_cause: Some(error) })
            }
            opened => opened,
        }
    }

    /// A new file gets the access rights of `previous`, or else those of the last rotated file.
    fn open_for_writing(path: &Path, previous: Option<&File>) -> io::Result<Self> {
        // Opening a pipe would wait for ever.
        if path == Path::new("-") || path.metadata().is_ok_and(|found| !found.is_file()) {
            return Err(io::Error::other(
                "the audit log must be a regular file, because the member reads it back after a crash",
            ));
        }
        let folder = folder_of(path);
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;

        // The group bits limit an ACL, so without them the folder's default ACL would have no effect.
        let has_default_acl = getxattr(folder, DEFAULT_ACL, &mut [0_u8; 0][..]).is_ok();
        let mode = if has_default_acl { 0o640 } else { 0o600 };
        let is_new = !path.exists();
        let file = File::options().read(true).append(true).create(true).mode(mode).open(path)?;
        lock(&file)?;

        if is_new && let Err(error) = inherit(&file, path, previous) {
            tracing::warn!(%error, "cannot copy the previous audit log file's permissions to the new file");
        }
        sync_folder_of(path)?;
        Ok(Self { path: path.to_owned(), file, read_only_cause: None })
    }

    /// Opens the file that has this path now.
    pub(crate) fn reopen(&mut self) -> io::Result<()> {
        if self.read_only_cause.is_some() {
            // It is the same file.
            self.file.unlock()?;
        }
        let next = Self::open_for_writing(&self.path, Some(&self.file))?;
        next.repair_end()?;
        *self = next;
        Ok(())
    }

    pub(crate) fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    pub(crate) fn inode(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.ino())
    }

    /// Makes the file end with a whole line, and returns that.
    pub(crate) fn repair_end(&self) -> io::Result<Vec<u8>> {
        let length = self.len()?;
        let end = line_start(&self.file, length)?;
        if self.read_only_cause.is_some() {
            return line_before(&self.file, end);
        }

        if end < length {
            let rest = read(&self.file, end, length)?;
            // After a power loss, bytes that were not synced can read as zeros.
            let written = rest.split(|byte| *byte == 0).next().unwrap_or_default();
            if !written.iter().zip(BEGINNING.as_bytes()).all(|(found, ours)| found == ours) {
                // Another program wrote this, so keep it and start a new line.
                io::Write::write_all(&mut &self.file, b"\n")?;
                return Ok(Vec::new());
            }

            // A flush of the store waits until a line is synced. So the entry of an unfinished line is
            // applied again, or is reported as a gap.
            self.file.set_len(end)?;
        }

        // What the last process wrote may be only in the page cache.
        self.file.sync_data()?;
        line_before(&self.file, end)
    }

    /// Removes a line that this process could not finish.
    pub(crate) fn cut_to_whole_lines(&self) -> io::Result<()> {
        self.file.set_len(line_start(&self.file, self.len()?)?)
    }

    /// Whether another program, such as logrotate, has moved or removed the file.
    pub(crate) fn is_replaced(&self) -> io::Result<bool> {
        let open = self.file.metadata()?;
        match self.path.metadata() {
            Ok(named) => Ok((named.dev(), named.ino()) != (open.dev(), open.ino())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Renames the file, begins a new one, and removes the oldest backups.
    pub(crate) fn rotate(&mut self, backups_max: u64, now_ms: u64) -> io::Result<()> {
        // The new backup sorts after all others, even if the clock was set back. So the rename
        // replaces none of them.
        let earlier = backups(&self.path, "")?;
        let newest = earlier.last().map_or(UNIX_EPOCH, |(time, _)| *time);
        let now = UNIX_EPOCH + Duration::from_millis(now_ms);
        let backup = backup_path(&self.path, now.max(newest + Duration::from_millis(1)));
        fs::rename(&self.path, &backup)?;

        // This syncs the directory, so the rename is durable before anything is removed.
        self.reopen()?;

        if backups_max > 0 {
            // The new backup counts too, but is not in `earlier`.
            let kept = usize::try_from(backups_max - 1).unwrap_or(usize::MAX);
            for (_, path) in earlier.iter().rev().skip(kept) {
                assert_ne!(path.file_name(), self.path.file_name(), "the open file is no backup");
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

fn lock(file: &File) -> io::Result<()> {
    file.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => io::Error::other(
            "another member is already writing to this file. Give each member its own \
                 --audit-log-path",
        ),
        TryLockError::Error(error) => error,
    })
}

/// Copies the mode, owner, group and ACL of the file that `new` replaces. A step that fails does not stop the others.
fn inherit(new: &File, path: &Path, previous: Option<&File>) -> io::Result<()> {
    let old = match previous {
        Some(previous) => previous.try_clone()?,
        None => match backups(path, "")?.last() {
            Some((_, rotated)) => File::open(rotated)?,
            None => return Ok(()),
        },
    };

    let mut acl = [0_u8; 4096];
    let acl_bytes = fgetxattr(&old, ACCESS_ACL, &mut acl[..]).ok();
    let mut acl = acl_bytes.map(|length| &mut acl[..length]);
    let old = old.metadata()?;
    let mut mode = old.mode();

    if !inherit_owner(new, &old) {
        tracing::warn!(
            gid = old.gid(),
            "cannot give the new audit log file the previous file's group. \
             Add the member's user to that group, or grant access with an ACL"
        );
        // With an ACL, the group bits are its mask, which the other entries need.
        if let Some(permissions) = acl.as_deref_mut().and_then(owning_group) {
            *permissions = 0;
        } else {
            mode &= !GROUP_BITS;
        }
    }

    if let Some(acl) = acl
        && let Err(error) = fsetxattr(new, ACCESS_ACL, acl, XattrFlags::empty())
    {
        tracing::warn!(
            %error,
            "cannot copy the previous audit log file's ACL to the new file. \
             Set a default ACL on the directory instead"
        );
        let has_default_acl = fgetxattr(new, ACCESS_ACL, &mut [0_u8; 0][..]).is_ok();
        if !has_default_acl {
            mode = mode_without_acl(mode, acl);
        }
    }
    new.set_permissions(Permissions::from_mode(mode))
}

/// The permissions of the owning group in an ACL.
fn owning_group(acl: &mut [u8]) -> Option<&mut u8> {
    const OWNING_GROUP: [u8; 2] = [4, 0];

    // After a version of four bytes, each entry has a tag, permissions and an ID, in little-endian order.
    let mut entries = acl.get_mut(4..)?.as_chunks_mut::<8>().0.iter_mut();
    entries.find(|entry| entry[..2] == OWNING_GROUP).map(|entry| &mut entry[2])
}

/// With an ACL, the group bits of a mode are the ACL's mask. On a file without it, they would give the owning
/// group all that any entry had.
fn mode_without_acl(mode: u32, acl: &mut [u8]) -> u32 {
    let group = owning_group(acl).map_or(0, |permissions| *permissions & 0o7);
    mode & (!GROUP_BITS | u32::from(group) << 3)
}

fn read(file: &File, start: u64, end: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(end - start).map_err(io::Error::other)?];
    file.read_exact_at(&mut bytes, start)?;
    Ok(bytes)
}

/// The line that ends at `end`.
pub(crate) fn line_before(file: &File, end: u64) -> io::Result<Vec<u8>> {
    read(file, line_start(file, end.saturating_sub(1))?, end)
}

/// The offset after the last line feed before `end`; 0 without one.
pub(crate) fn line_start(file: &File, end: u64) -> io::Result<u64> {
    let mut block = [0; BLOCK_BYTES];
    let mut offset = end;
    while offset > 0 {
        if end - offset > LINE_BYTES_MAX {
            return Err(io::Error::other("the file exists but is not an audit log"));
        }
        let block =
            &mut block[..usize::try_from(offset).map_or(BLOCK_BYTES, |it| it.min(BLOCK_BYTES))];
        offset -= block.len() as u64;
        file.read_exact_at(block, offset)?;
        if let Some(at) = block.iter().rposition(|byte| *byte == b'\n') {
            let start = offset + at as u64 + 1;
            // Callers truncate the file here, which must never extend it.
            assert!(start <= end, "a line starts before its end");
            return Ok(start);
        }
    }
    Ok(0)
}

pub(crate) fn sync_folder_of(path: &Path) -> io::Result<()> {
    File::open(folder_of(path))?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::mode_without_acl;

    /// As Linux returns it after `setfacl -m u:1000:r`, with these permissions of the owning group.
    fn acl(group: u8) -> Vec<u8> {
        let entry = |tag, permissions| [tag, 0, permissions, 0, 255, 255, 255, 255];
        let user = [2, 0, 4, 0, 232, 3, 0, 0];
        let entries = [entry(1, 6), user, entry(4, group), entry(16, 4), entry(32, 0)];
        [&[2, 0, 0, 0], entries.as_flattened()].concat()
    }

    #[test]
    fn a_lost_acl_gives_the_owning_group_only_what_it_had() {
        assert_eq!(mode_without_acl(0o640, &mut acl(0)), 0o600);
        assert_eq!(mode_without_acl(0o640, &mut acl(4)), 0o640);
        assert_eq!(mode_without_acl(0o640, &mut acl(6)), 0o640);
        assert_eq!(mode_without_acl(0o640, &mut []), 0o600);
    }
}
