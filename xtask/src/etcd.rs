//! etcd's own programs, which tests compare Drystone with, built with Go once a machine.

use crate::process::Step;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

/// The script that builds them, or reports why it cannot.
const BUILD: &str = "tests/drystone-cluster/go/build";

/// The folder that holds etcd, etcdctl, etcdutl and a load; `None` where Go cannot build them.
pub(crate) fn folder(root: &Path) -> Option<&'static Path> {
    static FOLDER: OnceLock<Option<PathBuf>> = OnceLock::new();
    let build = || {
        eprintln!("+ {BUILD}");
        let output = Command::new(root.join(BUILD)).stderr(Stdio::inherit()).output().ok()?;
        let folder = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        output.status.success().then(|| PathBuf::from(folder))
    };
    FOLDER.get_or_init(build).as_deref()
}

/// A step whose programs meet this etcd before any other.
pub(crate) fn first(step: Step, root: &Path) -> Step {
    let Some(folder) = folder(root) else { return step };
    let path = crate::unpacked::path();
    let folder = folder.to_string_lossy();
    step.env("PATH", &format!("{folder}:{path}")).env("DRYSTONE_ETCD_BIN", &folder)
}
