//! What is linked into the binary, and under which licences.

use crate::arch::Arch;
use crate::files;
use crate::process::Step;
use anyhow::Context as _;
use cargo_metadata::{MetadataCommand, Package};
use std::collections::BTreeMap;
use std::path::Path;

/// The name of the file with [`licences`] in archives, packages and images.
pub(crate) const LICENCES: &str = "THIRD-PARTY-LICENSES";

const STATIC_LIBRARIES: &str = "\
The binary is statically linked with Rust's standard library (MIT OR Apache-2.0), glibc
(LGPL-2.1-or-later), and libstdc++ and libgcc (GPL-3.0-or-later WITH GCC-exception-3.1).
To link it with another glibc, build Drystone from its source.
";
/// The folders of a crate that may have licences. Some crates bundle a library in C or C++.
const FOLDERS: [&str; 4] = [".", "rocksdb", "liblz4/lib", "mimalloc"];
const LGPL: &str = "/usr/share/common-licenses/LGPL-2.1";

/// One line for each crate: name, version and licence.
pub(crate) fn list(root: &Path, arch: Arch) -> anyhow::Result<String> {
    let mut text = format!("{STATIC_LIBRARIES}\nCrates:\n");
    for Package { name, version, license, .. } in crates(root, arch)? {
        text += &format!("{name}\t{version}\t{}\n", license.as_deref().unwrap_or(LICENCES));
    }
    Ok(text)
}

/// The [`list`], and each text of a licence once, below the crates that have it.
pub(crate) fn licences(root: &Path, arch: Arch) -> anyhow::Result<String> {
    let mut users: BTreeMap<Vec<u8>, Vec<String>> = BTreeMap::new();
    let lgpl = std::fs::read(LGPL).with_context(|| format!("cannot read {LGPL}; use Debian"))?;
    users.insert(lgpl, vec!["glibc".to_owned()]);
    for package in crates(root, arch)? {
        let folders = FOLDERS.map(|folder| package.manifest_path.with_file_name(folder));
        for folder in folders.iter().filter(|folder| folder.is_dir()) {
            for file in files::list(folder.as_ref())?.iter().filter(|file| is_licence(file)) {
                users.entry(std::fs::read(file)?).or_default().push(package.name.to_string());
            }
        }
    }
    let mut text = list(root, arch)?;
    for (licence, names) in users {
        text += &format!("\n===== {}\n\n{}", names.join(", "), String::from_utf8_lossy(&licence));
    }
    Ok(text)
}

fn is_licence(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
    file.is_file() && ["LICEN", "NOTICE", "COPYRIGHT"].iter().any(|start| name.starts_with(start))
}

fn crates(root: &Path, arch: Arch) -> anyhow::Result<Vec<Package>> {
    // The metadata alone has the features of the whole workspace, and with them too many crates.
    let tree = Step::cargo(root)
        .args("tree --package drystone --edges normal,no-proc-macro --prefix none --target")
        .arg(arch.target())
        .output()?;
    let mut packages = MetadataCommand::new().current_dir(root).exec()?.packages;
    packages.retain(|package| {
        let line = format!("{} v{}", package.name, package.version);
        package.source.is_some() && tree.lines().any(|listed| listed == line)
    });
    Ok(packages)
}
