//! `cargo xtask examples`: builds and runs the last release's examples against the working tree.
//!
//! The project is not a member of the workspace, but uses its target directory, lock file and profile. Crates from the
//! registry are therefore not compiled again. Drystone's crates are, because cargo identifies a path dependency by its
//! place in the workspace, so they are built without optimization.

use crate::process::Step;
use crate::{files, prerequisites, up};
use anyhow::Context as _;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const PROJECT: &str = "tests/drystone-compat/released";
/// How the project's manifest names the root of the repository.
const ROOT_IN_MANIFEST: &str = "../../..";

pub(crate) fn run(root: &Path) -> anyhow::Result<()> {
    prerequisites::build(root)?;
    let target = up::target(root);
    let project = target.join("released-examples");
    files::empty_folder(&project)?;
    Step::new(root, "cp").arg("-R").arg(format!("{PROJECT}/.")).path(&project).run()?;
    apply_patches(&project, &target)?;

    let examples = examples(&project)?;
    let mut manifest = fs::read_to_string(project.join("Cargo.toml"))?
        .replace(ROOT_IN_MANIFEST, &root.to_string_lossy());
    for (name, path) in &examples {
        manifest += &format!("\n[[bin]]\nname = {name:?}\npath = {path:?}\ntest = false\n");
    }
    manifest += "\n[dependencies.workspace-features]\npath = \"workspace-features\"\n";
    manifest += &profile(root)?;
    fs::write(project.join("Cargo.toml"), manifest)?;

    write_workspace_features(root, &project.join("workspace-features"))?;
    files::copy(&root.join("Cargo.lock"), &project.join("Cargo.lock"))?;

    let names = Vec::from_iter(examples.iter().map(|(name, _)| name.as_str()));
    Step::cargo(root)
        .env("CARGO_TARGET_DIR", &target.to_string_lossy())
        .env("EXAMPLES", &names.join(","))
        .args("test --test run --manifest-path")
        .path(&project.join("Cargo.toml"))
        .run()
}

fn apply_patches(project: &Path, parent: &Path) -> anyhow::Result<()> {
    let patches = project.join("patches");
    if !patches.exists() {
        return Ok(());
    }

    for patch in files::list(&patches)? {
        // Inside a repository, git would resolve the patch's paths from its root, and silently skip them.
        let git =
            Step::new(project, "git").env("GIT_CEILING_DIRECTORIES", &parent.to_string_lossy());
        git.arg("apply").path(&patch).run()?;
    }
    Ok(())
}

/// The name and the main file of each example.
fn examples(project: &Path) -> anyhow::Result<Vec<(String, PathBuf)>> {
    let mut examples = Vec::new();
    for library in files::list(&project.join("crates"))? {
        for path in files::list(&library.join("examples"))? {
            let name = path.file_stem().context("an example has a name")?;
            let name = name.to_string_lossy().into_owned();
            examples.push((name, if path.is_dir() { path.join("main.rs") } else { path }));
        }
    }
    Ok(examples)
}

/// The workspace's `dev` profile, without optimization for the crates that must be compiled again.
fn profile(root: &Path) -> anyhow::Result<String> {
    let manifest = fs::read_to_string(root.join("Cargo.toml"))?;
    let tables = manifest.split("\n[").filter(|table| table.starts_with("profile.dev"));
    let mut profile: String = tables.map(|table| format!("\n[{table}")).collect();

    // cargo warns about settings for a package that is not built.
    let libraries = crate::layers::LIBRARIES.iter().flat_map(|name| ["--package", *name]);
    let tree = Step::cargo(root).args("tree --edges normal --prefix none --color never");
    let tree = libraries.fold(tree, Step::arg).output()?;
    let names = tree.lines().filter_map(|line| line.split(' ').next());
    for name in BTreeSet::from_iter(names.filter(|name| name.starts_with("drystone-"))) {
        profile += &format!("\n[profile.dev.package.{name}]\nopt-level = 0\n");
    }
    Ok(profile)
}

/// Writes an empty crate that needs the workspace's dependencies, with the features that they have in the test build.
/// With other features, cargo would compile them again.
fn write_workspace_features(root: &Path, dir: &Path) -> anyhow::Result<()> {
    let tree = Step::cargo(root)
        .args("tree --workspace --depth 1 --edges normal,dev --prefix none --color never")
        .args("--no-dedupe --format {p}|{f}|")
        .output()?;
    let dependencies = BTreeSet::from_iter(tree.lines().filter_map(dependency));

    let mut manifest =
        "[package]\nname = \"workspace-features\"\nedition = \"2024\"\n\n[dependencies]\n"
            .to_owned();
    manifest.extend(dependencies);
    files::empty_folder(&dir.join("src"))?;
    fs::write(dir.join("Cargo.toml"), manifest)?;
    Ok(fs::write(dir.join("src/lib.rs"), "")?)
}

/// Converts `NAME vVERSION|FEATURES|` to a line of a manifest. A crate of the workspace has none.
fn dependency(line: &str) -> Option<String> {
    let mut fields = line.split('|');
    let package = fields.next()?.trim_end_matches(" (proc-macro)");
    let [name, version] = package.split(' ').collect::<Vec<_>>()[..] else { return None };

    let version = version.strip_prefix('v')?.split('+').next()?;
    let features = Vec::from_iter(fields.next()?.split_terminator(','));
    Some(format!(
        "{name} = {{ version = \"={version}\", default-features = false, features = {features:?} }}\n"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_crates_from_the_registry_become_dependencies() {
        assert_eq!(
            dependency("bytes v1.2.3+build|default,std|").unwrap(),
            "bytes = { version = \"=1.2.3\", default-features = false, features = [\"default\", \"std\"] }\n"
        );
        assert_eq!(dependency("drystone-api v0.5.0 (/src/crates/drystone-api)|grpc|"), None);
        assert_eq!(dependency(""), None);
    }

    #[test]
    fn each_page_with_rust_code_is_a_doc_test() {
        let root = crate::repository_root();
        let grep = |args: &[&str]| {
            let git = Step::new(&root, "git").arg("grep");
            args.iter().fold(git, Step::arg).output().unwrap()
        };

        let mut included = BTreeSet::new();
        for line in grep(&["-F", "[doc = include_str!(", "--", "*/src/lib.rs"]).lines() {
            let (source, attribute) = line.split_once(':').unwrap();
            let page = root.join(source).with_file_name(attribute.split('"').nth(1).unwrap());
            included.insert(page.canonicalize().unwrap());
        }

        for page in grep(&["-l", "^ *```rust", "--", "*.md"]).lines() {
            let is_included = included.contains(&root.join(page).canonicalize().unwrap());
            assert!(is_included, "no lib.rs includes {page}, so its Rust code is not compiled");
        }
    }
}
