//! The marks on rare branches: those that a good run of many seeds passes.
//!
//! A mark that stays at zero is a blind spot of the plans, and a fault behind it would not be found.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

/// Marks that no plan reaches as runs are built now, each with the reason. They are blind spots
/// that are known; all others are to be passed.
pub const OUT_OF_REACH: &[(&str, &str)] = &[(
    "watch.history_was_old",
    "the hub takes a view after it received the events that the view contains",
)];

/// The names that the sources of the repository at `root` give to the macro `mark` or `mutant`. Each name comes with
/// the crate of each use.
///
/// # Errors
/// If the sources cannot be read, or a use has no literal name.
pub fn in_sources(root: &Path, macro_name: &str) -> io::Result<BTreeMap<String, Vec<String>>> {
    let mut pending = Vec::new();
    for entry in fs::read_dir(root.join("crates"))?.chain(fs::read_dir(root.join("tests"))?) {
        let entry = entry?;
        pending.push((entry.file_name().to_string_lossy().into_owned(), entry.path().join("src")));
    }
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
