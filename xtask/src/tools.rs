//! The programs in Rust that the checks need. They are installed into the cache, once a machine.

use crate::process::{Step, is_there};
use crate::rocksdb;
use std::path::Path;

/// A program and the version that is installed if it is missing.
pub(crate) type Tool = (&'static str, &'static str);

pub(crate) const NEXTEST: Tool = ("cargo-nextest", "0.9.132");
pub(crate) const DENY: Tool = ("cargo-deny", "0.19.0");
pub(crate) const FUZZ: Tool = ("cargo-fuzz", "0.13.2");
pub(crate) const MDBOOK: Tool = ("mdbook", "0.5.2");
pub(crate) const LYCHEE: Tool = ("lychee", "0.23.0");

/// The path or the name with which a tool starts.
pub(crate) fn ensure(root: &Path, (name, version): Tool) -> anyhow::Result<String> {
    if is_there(name) {
        return Ok(name.to_owned());
    }
    let folder = rocksdb::cache()?.join("tools").join(format!("{name}-{version}"));
    let program = folder.join("bin").join(name);
    if !program.exists() {
        eprintln!("installing {name} {version} into {}", folder.display());
        let folder = folder.to_string_lossy();
        // conda-forge has most of them compiled, which saves many minutes.
        let conda = Step::new(root, "micromamba").args("create -qy -c conda-forge -p").arg(&folder);
        if !is_there("micromamba") || conda.arg(format!("{name}={version}")).run().is_err() {
            let install = Step::cargo(root).args("install --locked --root").arg(&folder);
            install.arg(format!("{name}@{version}")).run()?;
        }
    }
    Ok(program.to_string_lossy().into_owned())
}
