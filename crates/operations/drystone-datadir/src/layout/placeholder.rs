//! The file at `member/snap/db`. Deployment tools treat a member without that file as one without data.

use super::{Layout, replace};
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// Identifies the file, so it must never change.
const HEADING: &str = "This file is a placeholder, not an etcd database.\n";
const EXPLANATION: &str = "
Drystone keeps its data in member/store and in the log. A copy of this file is
not a backup. To save a snapshot, run one of these commands:

    drystone ctl snapshot save FILE            (running member)
    drystone utl export --data-dir DIR FILE    (stopped member)
";

/// Whether `path` is the placeholder, or a copy of it.
#[must_use]
pub fn is_placeholder(path: &Path) -> bool {
    let mut head = [0; HEADING.len()];
    path.is_file()
        && File::open(path).and_then(|mut file| file.read_exact(&mut head)).is_ok()
        && head == HEADING.as_bytes()
}

impl Layout {
    /// Whether `member/snap/db` exists and is not Drystone's placeholder.
    pub fn has_etcd_database(&self) -> bool {
        let path = self.etcd_database();
        path.exists() && !is_placeholder(&path)
    }

    /// Whether `member/snap/db` is too large to be the placeholder, even a corrupted one.
    pub fn has_more_than_placeholder(&self) -> bool {
        let placeholder_bytes = (HEADING.len() + EXPLANATION.len()) as u64;
        self.has_etcd_database()
            && self.etcd_database().metadata().is_ok_and(|file| file.len() > placeholder_bytes)
    }

    /// Creates the placeholder, unless a file is in its place. The member can run without it.
    pub fn write_placeholder(&self) {
        if !self.etcd_database().exists()
            && let Err(error) =
                replace(&self.member.join("snap"), "db", &[HEADING, EXPLANATION].concat())
        {
            tracing::warn!(error = format!("{error:#}"), "cannot create member/snap/db");
        }
    }

    pub(super) fn remove_placeholder(&self) -> anyhow::Result<()> {
        if is_placeholder(&self.etcd_database()) {
            super::records::remove(&self.member.join("snap"), "db")?;
        }
        Ok(())
    }
}
