//! `cargo xtask image`: whether the packages that `packaging/Dockerfile` installs bring every
//! shared library that the binary needs. `docker build` makes the image itself.
//!
//! That the server runs as a user of its own on a read-only root is checked by
//! `cargo xtask package --boot`.

use crate::process::Step;
use crate::{prerequisites, up};
use anyhow::Context as _;
use std::collections::BTreeSet;
use std::path::Path;

/// The image's recipe.
const DOCKERFILE: &str = "packaging/Dockerfile";
/// What every Debian image has, whatever is installed.
const ALWAYS_THERE: [&str; 1] = ["libc6"];

/// Runs the command.
pub(crate) fn run(root: &Path) -> anyhow::Result<()> {
    prerequisites::build(root)?;
    let binary = up::build(root, true)?;
    let mut installed = packages(&std::fs::read_to_string(root.join(DOCKERFILE))?);
    anyhow::ensure!(!installed.is_empty(), "{DOCKERFILE} installs no packages");
    installed.extend(ALWAYS_THERE.map(str::to_owned));
    for package in installed.clone() {
        installed.extend(dependencies(&package)?);
    }
    let libraries = libraries(&Step::new(root, "ldd").path(&binary).output()?)?;
    for library in &libraries {
        let owner = owner(library)?;
        anyhow::ensure!(
            installed.contains(&owner),
            "the binary needs {library} of {owner}, which {DOCKERFILE} does not install"
        );
    }
    eprintln!("image: its packages have all {} shared libraries of the binary", libraries.len());
    Ok(())
}

/// The packages that the stage `base` and the images made from it install.
fn packages(dockerfile: &str) -> BTreeSet<String> {
    let base = dockerfile.split(" AS base\n").nth(1).unwrap_or_default().replace("\\\n", " ");
    let commands = base.split("&&").filter_map(|command| command.split_once("apt-get install"));
    let args = commands.flat_map(|(_, args)| args.split_whitespace());
    args.filter(|arg| !arg.starts_with('-')).map(str::to_owned).collect()
}

/// What a package depends on, by the package database of this machine.
fn dependencies(package: &str) -> anyhow::Result<Vec<String>> {
    let format = "--showformat=${Depends}";
    let listed = dpkg_query(&["--show", format, package])?;
    let names = listed.split([',', '|']).filter_map(|name| name.split_whitespace().next());
    Ok(names.map(|name| name.split(':').next().unwrap_or(name).to_owned()).collect())
}

/// Paths of the shared libraries that `ldd` lists.
pub(crate) fn libraries(listed: &str) -> anyhow::Result<Vec<String>> {
    let mut libraries = Vec::new();
    for line in listed.lines() {
        anyhow::ensure!(!line.contains("not found"), "a library is missing here: {}", line.trim());
        // The kernel's own has no path; the dynamic linker has no arrow.
        libraries.extend(line.split_whitespace().find(|item| item.starts_with('/')));
    }
    Ok(libraries.into_iter().map(str::to_owned).collect())
}

/// The package that a library belongs to.
fn owner(library: &str) -> anyhow::Result<String> {
    // Debian's packages may name /lib where the file is found in /usr/lib, and the reverse.
    let other =
        library.strip_prefix("/usr").map_or_else(|| format!("/usr{library}"), str::to_owned);
    let found =
        [library, other.as_str()].iter().find_map(|path| dpkg_query(&["--search", path]).ok());
    let found = found.with_context(|| format!("no package of this machine has {library}"))?;
    Ok(found.split(':').next().unwrap_or_default().to_owned())
}

fn dpkg_query(args: &[&str]) -> anyhow::Result<String> {
    args.iter().fold(Step::new(Path::new("."), "dpkg-query"), Step::arg).output()
}

#[cfg(test)]
mod tests {
    use super::{libraries, packages};

    #[test]
    fn packages_of_the_base_stage_are_found() {
        let dockerfile = include_str!("../../packaging/Dockerfile");
        let found = packages(dockerfile);
        assert!(found.contains("ca-certificates") && found.contains("libstdc++6"), "{found:?}");
        assert!(found.iter().all(|name| !name.contains("clang")), "{found:?}");
    }

    #[test]
    fn libraries_have_paths() -> anyhow::Result<()> {
        let listed =
            "\tlinux-vdso.so.1 (0x1)\n\tlibm.so.6 => /lib/libm.so.6 (0x2)\n\t/lib64/ld.so (0x3)\n";
        assert_eq!(libraries(listed)?, ["/lib/libm.so.6", "/lib64/ld.so"]);
        assert!(libraries("\tlibx.so => not found\n").is_err());
        Ok(())
    }
}
