//! A temporary folder that is removed in any case, also by Ctrl-C.

use crate::cancel::{remove, remove_if_cancelled};
use crate::space::check_space;
use anyhow::Context;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

/// The folder. Dropping it removes it.
pub(crate) struct Workspace {
    dir: PathBuf,
}

impl Workspace {
    /// Creates a folder in `parent` that only this user can read.
    pub(crate) fn create(parent: &Path) -> anyhow::Result<Self> {
        // In a container each run has the same process id, and a killed one leaves its folder.
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        let dir = parent.join(format!("drystone-utl-{}-{now:x}", std::process::id()));
        fs::create_dir_all(parent)
            .and_then(|()| DirBuilder::new().mode(0o700).create(&dir))
            .with_context(|| format!("cannot create {}", dir.display()))?;
        let workspace = Self { dir };
        remove_if_cancelled(workspace.dir.clone())?;
        Ok(workspace)
    }

    /// [`Workspace::create`], if `bytes` are free there.
    pub(crate) fn with_room(parent: &Path, bytes: u64) -> anyhow::Result<Self> {
        check_space(parent, bytes)?;
        Self::create(parent)
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        remove(&self.dir);
    }
}
