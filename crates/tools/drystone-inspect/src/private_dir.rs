//! A temporary directory for unencrypted data, which does not outlive its process.
//!
//! Dropping it removes it. If the process is killed or aborts, a small shell that waits on a pipe removes it. If that
//! shell is gone too, as after a power loss or in an image that has none, the next command that creates such a
//! directory in the same place removes it.
//!
//! Why that is safe: the last step deletes only directories with this module's name and lock file, of the same user,
//! whose lock is free.

use std::fs::{self, DirBuilder, File};
use std::io::{self, PipeReader, PipeWriter, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// A member that starts also removes directories with this name from its data directory.
const PREFIX: &str = "drystone-utl-";
/// It is empty until its process has locked it.
const LOCK: &str = "in-use";
/// `read` returns when the last process that holds the pipe has exited.
const REMOVE_AT_EXIT: &str = r#"trap '' HUP INT QUIT TERM; read -r _; command -p rm -rf -- "$1""#;

/// A directory that only this user can read.
#[derive(Debug)]
pub struct PrivateDir {
    path: PathBuf,
    lock: Option<File>,
    pipe: PipeWriter,
    remover: Option<Child>,
}

impl PrivateDir {
    /// Creates one in `parent`.
    ///
    /// # Errors
    /// Those of the disk.
    pub fn create(parent: &Path) -> io::Result<Self> {
        // In a container each run has the same process ID.
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        let path = parent.join(format!("{PREFIX}{}-{now:x}", std::process::id()));
        let (exited, pipe) = io::pipe()?;

        fs::create_dir_all(parent)?;
        let mut remover = spawn_remover(&path, exited).ok();
        DirBuilder::new().mode(0o700).create(&path).inspect_err(|_| dismiss(&mut remover))?;
        let mut dir = Self { path, lock: None, pipe, remover };
        dir.lock = Some(lock(&dir.path)?);

        remove_abandoned(parent, dir.path.metadata()?.uid());
        Ok(dir)
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The standard input for a command that writes here. If this process is killed, the directory is removed after
    /// that command has exited, so that the command cannot create it again.
    pub(crate) fn share(&self) -> io::Result<Stdio> {
        Ok(self.pipe.try_clone()?.into())
    }
}

impl Drop for PrivateDir {
    fn drop(&mut self) {
        // NFS cannot delete a file that is open.
        drop(self.lock.take());

        // A killed command may still be writing here. The remover then tries again when that one has exited.
        if fs::remove_dir_all(&self.path).is_ok() {
            dismiss(&mut self.remover);
        }
    }
}

fn dismiss(remover: &mut Option<Child>) {
    if let Some(remover) = remover {
        let _ = remover.kill().and_then(|()| remover.wait());
    }
}

fn lock(dir: &Path) -> io::Result<File> {
    let mut file = File::create_new(dir.join(LOCK))?;
    // On a file system without locks, the directory never counts as abandoned.
    if file.lock().is_ok() {
        file.write_all(b"\n")?;
    }
    Ok(file)
}

fn spawn_remover(dir: &Path, exited: PipeReader) -> io::Result<Child> {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", REMOVE_AT_EXIT, "sh"]).arg(dir).env_clear();
    // A signal to this process's group must not reach it.
    shell.process_group(0).stdin(exited).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
}

fn remove_abandoned(parent: &Path, user: u32) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let lock = entry.path().join(LOCK);
        if entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes())
            && entry.metadata().is_ok_and(|it| it.is_dir() && it.uid() == user)
            && lock.metadata().is_ok_and(|it| it.len() > 0)
            && File::open(&lock).is_ok_and(|file| file.try_lock().is_ok())
        {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_directory_removes_only_the_abandoned_ones_beside_it() {
        let parent = tempfile::tempdir().unwrap();
        let in_use = PrivateDir::create(parent.path()).unwrap();
        let [abandoned, unlocked, foreign] =
            ["drystone-utl-1-a", "drystone-utl-1-b", "other"].map(|it| parent.path().join(it));
        for (dir, content) in [(&abandoned, "\n"), (&unlocked, ""), (&foreign, "\n")] {
            fs::create_dir(dir).unwrap();
            fs::write(dir.join(LOCK), content).unwrap();
        }

        let path = PrivateDir::create(parent.path()).unwrap().path().to_owned();
        assert!(!path.exists() && !abandoned.exists());
        assert!(in_use.path().exists() && unlocked.exists() && foreign.exists());
    }
}
