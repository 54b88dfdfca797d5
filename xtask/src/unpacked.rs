//! Debian packages whose installation would start a service. They are only unpacked, into the cache.

use crate::process::Step;
use crate::rocksdb;
use anyhow::Context as _;
use std::path::PathBuf;
use std::process::Command;

/// Their services would run at every boot, and etcd's takes port 2379.
pub(crate) const PACKAGES: [&str; 5] =
    ["etcd-server", "haproxy", "logrotate", "prometheus", "rsyslog"];

fn folder() -> anyhow::Result<PathBuf> {
    Ok(rocksdb::cache()?.join("debian"))
}

/// `PATH`, and after it the unpacked programs.
pub(crate) fn path() -> String {
    let path = std::env::var("PATH").unwrap_or_default();
    match folder() {
        Ok(folder) => format!("{path}:{0}/usr/bin:{0}/usr/sbin", folder.display()),
        Err(_) => path,
    }
}

/// Downloads and unpacks one of [`PACKAGES`]. That needs no root.
pub(crate) fn unpack(package: &str) -> anyhow::Result<()> {
    let folder = folder()?;
    std::fs::create_dir_all(&folder)
        .with_context(|| format!("cannot create {}", folder.display()))?;
    eprintln!("unpacking {package} into {}; no service is installed", folder.display());
    let download = |package| Step::new(&folder, "apt-get").args("download -qq").arg(package).run();
    download(package)?;
    // Newer releases of Debian have promtool in a package of its own.
    if package == "prometheus" && exists("promtool") {
        download("promtool")?;
    }
    for entry in std::fs::read_dir(&folder)? {
        let file = entry?.path();
        if file.extension().is_some_and(|extension| extension == "deb") {
            Step::new(&folder, "dpkg-deb")
                .arg("--extract")
                .arg(file.to_string_lossy())
                .arg(".")
                .run()?;
            std::fs::remove_file(file)?;
        }
    }
    Ok(())
}

fn exists(package: &str) -> bool {
    let shown = Command::new("apt-cache").args(["show", package]).output();
    shown.is_ok_and(|shown| !shown.stdout.is_empty())
}
