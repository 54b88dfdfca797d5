//! The tar archives of a release.

use crate::arch::Arch;
use crate::process::Step;
use crate::{files, package};
use std::path::{Path, PathBuf};

/// The files of the repository that lie beside the binary, and their paths there.
const FILES: [(&str, &str); 6] = [
    ("LICENSE", "LICENSE"),
    ("packaging/systemd/drystone.default", "systemd/drystone.default"),
    ("packaging/systemd/drystone.service", "systemd/drystone.service"),
    ("packaging/systemd/drystone.sysusers", "systemd/drystone.sysusers"),
    ("deploy/monitoring/alerts.yaml", "monitoring/alerts.yaml"),
    ("deploy/monitoring/dashboard.json", "monitoring/dashboard.json"),
];

/// Options of tar that leave out the user and the umask of the machine that builds.
pub(super) const CREATE: &str =
    "--create --sort=name --owner=0 --group=0 --numeric-owner --mode=u+w,go-w,a+rX";

/// Writes the archive of a binary, and returns the folder that it has.
pub(super) fn binary(
    root: &Path,
    binary: &Path,
    work: &Path,
    dist: &Path,
) -> anyhow::Result<PathBuf> {
    let arch = Arch::of(binary)?;
    let name = format!("drystone-{}-linux-{}", env!("CARGO_PKG_VERSION"), arch.name());
    let unpacked = work.join(&name);
    for (from, to) in FILES {
        files::copy(&root.join(from), &unpacked.join(to))?;
    }
    package::describe(root, binary, &unpacked)?;
    // The names of functions stay, for backtraces and profiles.
    Step::new(&unpacked, &arch.tool("strip"))
        .args("--strip-debug -o drystone")
        .path(binary)
        .run()?;
    folder(work, &name, dist)?;
    Ok(unpacked)
}

/// Packs the folder `name` of `work` as `NAME.tar.gz`.
pub(super) fn folder(work: &Path, name: &str, dist: &Path) -> anyhow::Result<()> {
    let file = dist.join(format!("{name}.tar.gz"));
    Step::new(work, "tar").args(CREATE).args("--gzip --file").path(&file).arg(name).run()
}
