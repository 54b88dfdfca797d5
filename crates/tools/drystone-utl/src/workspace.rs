//! A temporary folder that is gone when the command has ended.

use crate::cancel::remove_if_cancelled;
use crate::space::check_space;
use anyhow::Context;
use drystone_inspect::PrivateDir;
use std::path::{Path, PathBuf};

/// The folder. Dropping it removes it.
pub(crate) struct Workspace(PrivateDir);

impl Workspace {
    /// Creates a folder in `parent` that only this user can read.
    pub(crate) fn create(parent: &Path) -> anyhow::Result<Self> {
        let dir = PrivateDir::create(parent).with_context(|| {
            format!("cannot create a temporary directory in {}", parent.display())
        })?;
        remove_if_cancelled(dir.path().to_owned())?;
        Ok(Self(dir))
    }

    /// [`Workspace::create`], if `bytes` are free there.
    pub(crate) fn with_room(parent: &Path, bytes: u64) -> anyhow::Result<Self> {
        // First, because it frees the space of abandoned ones.
        let workspace = Self::create(parent)?;
        check_space(parent, bytes)?;
        Ok(workspace)
    }

    pub(crate) fn dir(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir().join(name)
    }
}
