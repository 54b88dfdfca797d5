//! The tar archives of a release.

use crate::arch::Arch;
use crate::process::Step;
use crate::{dependencies, files, package};
use anyhow::Context as _;
use std::path::{Path, PathBuf};

/// The files of the repository that lie beside the binary, and their paths there.
const FILES: [(&str, &str); 7] = [
    ("LICENSE", "LICENSE"),
    ("packaging/systemd/drystone.default", "systemd/drystone.default"),
    ("packaging/systemd/drystone.preset", "systemd/drystone.preset"),
    ("packaging/systemd/drystone.service", "systemd/drystone.service"),
    ("packaging/systemd/drystone.sysusers", "systemd/drystone.sysusers"),
    ("deploy/monitoring/alerts.yaml", "monitoring/alerts.yaml"),
    ("deploy/monitoring/dashboard.json", "monitoring/dashboard.json"),
];

/// The names under which the binary behaves as one of etcd's programs.
pub(super) const ETCD_PROGRAMS: [&str; 3] = ["etcd", "etcdctl", "etcdutl"];
pub(super) const NOTICES: [&str; 2] = ["LICENSE", dependencies::LICENSES];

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

/// Writes an archive with the name and layout of etcd's, for installers that download etcd.
pub(super) fn etcd_layout(
    unpacked: &Path,
    etcd_version: &str,
    arch: Arch,
    work: &Path,
    dist: &Path,
) -> anyhow::Result<()> {
    let name = format!("etcd-v{etcd_version}-linux-{}", arch.name());
    // Copies, because installers often extract a single program, which fails for any kind of link.
    for program in ETCD_PROGRAMS {
        files::copy(&unpacked.join("drystone"), &work.join(&name).join(program))?;
    }
    for notice in NOTICES {
        files::copy(&unpacked.join(notice), &work.join(&name).join(notice))?;
    }
    folder(work, &name, dist)
}

/// The etcd version that a binary reports.
pub(super) fn etcd_version(root: &Path, binary: &Path) -> anyhow::Result<String> {
    let runner = Step::new(root, &Arch::of(binary)?.runner());
    let version = runner.path(binary).arg("--version").output()?;
    Ok(version.split_whitespace().nth(2).context("--version names no version of etcd")?.to_owned())
}

/// Packs the folder `name` of `work` as `NAME.tar.gz`.
pub(super) fn folder(work: &Path, name: &str, dist: &Path) -> anyhow::Result<()> {
    let file = dist.join(format!("{name}.tar.gz"));
    Step::new(work, "tar").args(CREATE).args("--gzip --file").path(&file).arg(name).run()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn an_installer_can_extract_each_program_alone_from_etcds_path() {
        let work = tempfile::tempdir().unwrap();
        let work = work.path();
        for name in NOTICES.into_iter().chain(["drystone"]) {
            fs::write(work.join(name), name).unwrap();
        }
        etcd_layout(work, "3.7.1", Arch::Arm64, work, work).unwrap();

        for program in ["etcd", "etcdctl", "etcdutl"] {
            let tar = Step::new(work, "tar").args("-xOzf etcd-v3.7.1-linux-arm64.tar.gz");
            let content = tar.arg(format!("etcd-v3.7.1-linux-arm64/{program}")).output();
            assert_eq!(content.unwrap(), "drystone");
        }
    }
}
