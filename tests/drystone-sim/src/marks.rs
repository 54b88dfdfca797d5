//! The marks on rare branches: those that a good run of many seeds passes.
//!
//! A mark that stays at zero is a blind spot of the plans, and a fault behind it would not be found.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Marks that no plan reaches as runs are built now, each with the reason. They are blind spots
/// that are known; all others are to be passed.
pub const OUT_OF_REACH: &[(&str, &str)] = &[(
    "watch.history_was_old",
    "the hub takes a view after it received the events that the view contains",
)];

/// The name and the directory of each crate in `crates/` and `tests/` of the repository at `root`.
///
/// # Errors
/// If a directory cannot be read.
pub fn crates(root: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    let mut crates = Vec::new();
    let mut folders = vec![root.join("crates"), root.join("tests")];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            if entry.path().join("Cargo.toml").exists() {
                crates.push((entry.file_name().to_string_lossy().into_owned(), entry.path()));
            } else if entry.file_type()?.is_dir() {
                folders.push(entry.path());
            }
        }
    }
    Ok(crates)
}

/// The names that the sources of the repository at `root` give to the macro `mark` or `mutant`. Each name comes with
/// the crate of each use.
///
/// # Errors
/// If the sources cannot be read, or a use has no literal name.
pub fn in_sources(root: &Path, macro_name: &str) -> io::Result<BTreeMap<String, Vec<String>>> {
    let sources = crates(root)?.into_iter().map(|(name, dir)| (name, dir.join("src")));
    let mut pending = Vec::from_iter(sources);
    // Its documentation shows what the macros do.
    pending.retain(|(of_crate, _)| of_crate != "drystone-probe");

    let mut names: BTreeMap<String, Vec<String>> = BTreeMap::new();
    while let Some((of_crate, path)) = pending.pop() {
        if path.is_dir() {
            for entry in fs::read_dir(path)? {
                pending.push((of_crate.clone(), entry?.path()));
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            for rest in fs::read_to_string(&path)?.split(&format!("{macro_name}!(")).skip(1) {
                let name = rest.trim_start().strip_prefix('"').and_then(|it| it.split('"').next());
                let unnamed = || {
                    io::Error::other(format!("a {macro_name} in {} has no name", path.display()))
                };
                names
                    .entry(name.ok_or_else(unnamed)?.to_owned())
                    .or_default()
                    .push(of_crate.clone());
            }
        }
    }
    Ok(names)
}
