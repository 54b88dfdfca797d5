//! Checks what users of single crates build. In the workspace, a feature that one crate forgets is
//! turned on by another.

use crate::layers::LIBRARIES;
use crate::prerequisites;
use crate::process::{Step, skip};
use anyhow::ensure;
use std::collections::BTreeSet;
use std::path::Path;

/// The crates that `etcd-client` needs without TLS.
const CLIENT_CRATES_MAX: usize = 93;
/// An embedded server takes the flags of backup, tracing and profiles without any feature.
const IN_EACH_SERVER: [&str; 3] = ["object_store", "opentelemetry", "pprof"];
const CLIENT_TARGETS: [&str; 2] = ["aarch64-apple-darwin", "x86_64-pc-windows-gnu"];

/// Each selection of crates gives their dependencies other features, so those are compiled again.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Scope {
    /// The libraries for users, without features.
    Libraries,
    /// Every crate without features and with all, and the client for other systems.
    Everything,
}

pub(crate) fn check(root: &Path, scope: Scope) -> anyhow::Result<()> {
    prerequisites::build(root)?;
    let client = dependencies(root, &["drystone-client", "--no-default-features"])?.len();
    ensure!(
        client <= CLIENT_CRATES_MAX,
        "drystone-client needs {client} crates without features; at most {CLIENT_CRATES_MAX} are allowed"
    );
    for package in [&["drystone-testing"][..], &["drystone-server", "--no-default-features"]] {
        let built = dependencies(root, package)?;
        let has = |name: &str| built.iter().any(|it| it.starts_with(name));
        ensure!(!has("rocksdb"), "{package:?} builds rocksdb; put that behind a feature");
        ensure!(IN_EACH_SERVER.into_iter().all(has), "{package:?} must build {IN_EACH_SERVER:?}");
    }

    let check = |name: &str, features| {
        Step::cargo(root).args("check --quiet --package").arg(name).arg(features)
    };
    if scope == Scope::Libraries {
        return LIBRARIES.iter().try_for_each(|name| check(name, "--no-default-features").run());
    }

    let metadata = cargo_metadata::MetadataCommand::new().current_dir(root).no_deps().exec()?;
    for package in
        metadata.packages.iter().filter(|it| it.manifest_path.starts_with(root.join("crates")))
    {
        check(&package.name, "--no-default-features").run()?;
        if !package.features.is_empty() {
            check(&package.name, "--all-features").run()?;
        }
    }

    for target in CLIENT_TARGETS {
        if Step::new(root, "rustup").args("target add").arg(target).run().is_err() {
            skip(&format!("the client for {target} needs a target that rustup cannot install"))?;
            continue;
        }
        // Nothing is linked, so ring's C needs no cross compiler.
        let step = check("drystone-client", "--all-features")
            .env("TARGET_CC", "true")
            .env("TARGET_AR", "true");
        step.arg("--target").arg(target).run()?;
    }
    Ok(())
}

/// A package and all that is built for it, with their versions.
fn dependencies(root: &Path, package: &[&str]) -> anyhow::Result<BTreeSet<String>> {
    let tree = "tree --edges normal,build --prefix none --color never --package";
    let tree = package.iter().fold(Step::cargo(root).args(tree), Step::arg).output()?;
    Ok(tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
}
