//! The layers of the workspace: which crate may depend on which, and who uses it.

mod folders;
mod network;
mod page;

use anyhow::{Context, bail};
use cargo_metadata::{DependencyKind, MetadataCommand, Package};
use std::fs;
use std::path::{Path, PathBuf};

/// Rank, name and crates of each layer. A crate may depend only on crates of lower ranks, also in
/// its tests. Layers that must not know each other share a rank.
const LAYERS: &[(u8, &str, &[&str])] = &[
    (11, "binary", &["drystone"]),
    (10, "embedding", &["drystone-testing"]),
    (9, "server", &["drystone-server"]),
    (8, "access control", &["drystone-access"]),
    (8, "offline tools", &["drystone-utl"]),
    (7, "data directory", &["drystone-datadir"]),
    (7, "observability", &["drystone-observability"]),
    (7, "command line", &["drystone-ctl"]),
    (6, "console", &["drystone-console"]),
    (6, "parts of the server", &["drystone-discovery", "drystone-limits"]),
    (5, "client programs", &["drystone-inspect", "drystone-proxy", "drystone-bench"]),
    (5, "operator tasks", &["drystone-admin", "drystone-init"]),
    (5, "member", &["drystone-member"]),
    (5, "audit trail", &["drystone-audit"]),
    (5, "backup and import", &["drystone-archive", "drystone-etcd"]),
    (5, "storage engine", &["drystone-rocks"]),
    (4, "logging", &["drystone-logging"]),
    (4, "replicated state", &["drystone-machine"]),
    (4, "replication for other programs", &["drystone-raft-wal"]),
    (4, "transfer", &["drystone-peer", "drystone-snapshot", "drystone-transfer"]),
    (
        3,
        "state machines",
        &["drystone-raft", "drystone-mvcc", "drystone-lease", "drystone-auth", "drystone-watch"],
    ),
    (3, "durable storage", &["drystone-wal", "drystone-delta"]),
    (3, "client and settings", &["drystone-client", "drystone-config"]),
    (2, "storage contract", &["drystone-backend"]),
    (
        2,
        "protocols and formats",
        &[
            "drystone-http2",
            "drystone-gateway",
            "drystone-tls",
            "drystone-bolt",
            "drystone-go",
            "drystone-values",
        ],
    ),
    (1, "shared code", &["drystone-common"]),
    (0, "common types", &["drystone-types", "drystone-api", "drystone-metrics", "drystone-probe"]),
    (0, "network", &["drystone-net"]),
    (0, "YAML", &["drystone-yaml"]),
    // Outside `crates/`.
    (
        11,
        "test programs",
        &["drystone-conformance", "drystone-stress", "drystone-compare", "drystone-compat"],
    ),
    (11, "development", &["xtask"]),
    (6, "simulator", &["drystone-sim"]),
    (4, "test harness", &["drystone-cluster"]),
    (2, "checkers", &["drystone-judge"]),
    (0, "test harness", &["drystone-process"]),
];

/// The crates that `docs/use/embedding.md` offers to users.
pub(crate) const LIBRARIES: &[&str] = &[
    "drystone-api",
    "drystone-auth",
    "drystone-backend",
    "drystone-bolt",
    "drystone-client",
    "drystone-http2",
    "drystone-lease",
    "drystone-mvcc",
    "drystone-raft",
    "drystone-raft-wal",
    "drystone-rocks",
    "drystone-server",
    "drystone-testing",
    "drystone-types",
    "drystone-wal",
    "drystone-watch",
];

/// The only dependencies of the product on `tests/` other than dev-dependencies. They must be
/// optional: users ask for the simulated cluster with a feature.
const SIMULATION: &[(&str, &str)] =
    &[("drystone-testing", "drystone-sim"), ("drystone-testing", "drystone-judge")];

/// External crates, and the only crates of the product that depend on them, so that the core crates
/// stay free of runtimes, codecs and storage engines.
const EXTERNAL: &[(&str, &[&str])] = &[
    ("rocksdb", &["drystone-rocks"]),
    ("librocksdb-sys", &["drystone-rocks"]),
    ("raft", &["drystone-raft"]),
    ("protobuf", &[]),
    ("libyaml-rs", &["drystone-yaml"]),
    ("rustls", &["drystone-tls"]),
    ("tokio-rustls", &["drystone-tls"]),
    ("rcgen", &["drystone-init", "drystone-tls"]),
    ("hickory-proto", &["drystone-client", "drystone-net"]),
    ("hickory-resolver", &["drystone-net"]),
    (
        "tokio",
        &[
            "drystone",
            "drystone-access",
            "drystone-admin",
            "drystone-go",
            "drystone-net",
            "drystone-tls",
            "drystone-archive",
            "drystone-discovery",
            "drystone-peer",
            "drystone-gateway",
            "drystone-limits",
            "drystone-observability",
            "drystone-server",
            "drystone-client",
            "drystone-inspect",
            "drystone-console",
            "drystone-ctl",
            "drystone-utl",
            "drystone-proxy",
            "drystone-bench",
            "drystone-testing",
        ],
    ),
    (
        "tonic",
        &[
            "drystone-access",
            "drystone-api",
            "drystone-gateway",
            "drystone-limits",
            "drystone-observability",
            "drystone-server",
            "drystone-client",
            "drystone-inspect",
            "drystone-proxy",
            "drystone-bench",
            "drystone-testing",
        ],
    ),
];

/// The crates that must be deterministic, which clippy checks.
const LINTED: [&str; 9] = [
    "drystone-auth",
    "drystone-http2",
    "drystone-lease",
    "drystone-machine",
    "drystone-member",
    "drystone-mvcc",
    "drystone-raft",
    "drystone-wal",
    "drystone-watch",
];

/// What a manifest says.
struct Crate {
    name: String,
    description: String,
    /// Its directory, from the root of the repository.
    dir: String,
    dependencies: Vec<(String, Need)>,
}

impl Crate {
    fn is_product(&self) -> bool {
        self.dir.starts_with("crates/")
    }

    /// The folder of `crates/` that an internal crate is in.
    fn folder(&self) -> Option<&str> {
        Some(self.dir.strip_prefix("crates/")?.split_once('/')?.0)
    }
}

/// When a dependency is compiled.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Always,
    Optional,
    InTests,
}

/// Fails on a forbidden dependency, an import cycle, a bypassed network layer, or an outdated page of crates.
pub(crate) fn run(root: &Path) -> anyhow::Result<()> {
    let crates = crates(root)?;
    let mut errors: Vec<_> = crates.iter().flat_map(|it| violations(it, &crates)).collect();
    errors.extend(unused_rows(&crates));
    errors.extend(folders::violations(&crates));
    if !errors.is_empty() {
        bail!("dependencies differ from xtask/src/layers.rs:\n  {}", errors.join("\n  "));
    }
    if fs::read_to_string(root.join(page::PATH)).ok() != Some(page::text(&crates)) {
        bail!("{} is outdated: run `cargo xtask fix`", page::PATH);
    }

    let product = crates.iter().filter(|it| it.is_product());
    let dirs = Vec::from_iter(product.map(|it| root.join(&it.dir)));
    check_lint_settings(&dirs)?;
    network::check(&dirs)?;
    eprintln!("layers: {} crates, no forbidden dependency", crates.len());
    crate::modules::run(&dirs)
}

/// Writes the page of crates.
pub(crate) fn write(root: &Path) -> anyhow::Result<()> {
    let text = page::text(&crates(root)?);
    fs::write(root.join(page::PATH), text).with_context(|| format!("cannot write {}", page::PATH))
}

fn crates(root: &Path) -> anyhow::Result<Vec<Crate>> {
    let metadata = MetadataCommand::new()
        .manifest_path(root.join("Cargo.toml"))
        .no_deps()
        .exec()
        .context("cannot read the workspace")?;
    let dir = |package: &Package| {
        let manifest = package.manifest_path.strip_prefix(&metadata.workspace_root).ok()?;
        Some(manifest.parent()?.to_string())
    };
    let dependency = |it: cargo_metadata::Dependency| match it.kind {
        DependencyKind::Development => (it.name, Need::InTests),
        _ if it.optional => (it.name, Need::Optional),
        _ => (it.name, Need::Always),
    };
    let crates = metadata.packages.into_iter().map(|package| Crate {
        name: package.name.to_string(),
        dir: dir(&package).unwrap_or_default(),
        description: package.description.unwrap_or_default(),
        dependencies: package.dependencies.into_iter().map(dependency).collect(),
    });
    Ok(crates.collect())
}

fn rank(name: &str) -> Option<u8> {
    LAYERS.iter().find(|(_, _, names)| names.contains(&name)).map(|(rank, ..)| *rank)
}

fn find<'a>(crates: &'a [Crate], name: &str) -> Option<&'a Crate> {
    crates.iter().find(|it| it.name == name)
}

/// The rules that the dependencies of `from` break.
fn violations(from: &Crate, crates: &[Crate]) -> Vec<String> {
    let name = from.name.as_str();
    let Some(own) = rank(name) else { return vec![format!("{name} is in no layer")] };
    let mut errors = Vec::new();
    // A crate may name itself, to enable its own features in its tests.
    for (to, need) in from.dependencies.iter().filter(|(to, _)| to != name) {
        if let Some(other) = rank(to).filter(|other| *other >= own) {
            errors.push(format!("{name} (rank {own}) must not depend on {to} (rank {other})"));
        }
        if !from.is_product() {
            continue;
        }
        let may_use_tests = *need == Need::InTests
            || *need == Need::Optional && SIMULATION.contains(&(name, to.as_str()));
        if !may_use_tests && find(crates, to).is_some_and(|to| !to.is_product()) {
            errors.push(format!("{name} may have {to} only as a dev-dependency"));
        }
        if EXTERNAL.iter().any(|(external, users)| external == to && !users.contains(&name)) {
            errors.push(format!("{name} must not depend on {to}"));
        }
    }
    errors
}

/// Entries of the tables above that no manifest needs.
fn unused_rows(crates: &[Crate]) -> Vec<String> {
    let names = LAYERS.iter().flat_map(|(_, _, names)| *names).chain(LIBRARIES);
    let missing = names.filter(|name| find(crates, name).is_none());
    let mut errors: Vec<_> = missing.map(|name| format!("no such crate: {name}")).collect();
    for (to, users) in EXTERNAL {
        let uses = |user: &Crate| user.dependencies.iter().any(|(name, _)| name == to);
        let unused = users.iter().filter(|user| !find(crates, user).is_some_and(uses));
        errors
            .extend(unused.map(|user| format!("allowed but not used, remove it: {user} -> {to}")));
    }
    errors
}

/// Fails if the core crates have different settings for clippy, which cannot include a common file.
fn check_lint_settings(dirs: &[PathBuf]) -> anyhow::Result<()> {
    let mut first: Option<(PathBuf, String)> = None;
    for name in LINTED {
        let dir = dirs.iter().find(|dir| dir.ends_with(name));
        let path = dir.with_context(|| format!("no such crate: {name}"))?.join("clippy.toml");
        let text =
            fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
        let (reference, expected) = first.get_or_insert_with(|| (path.clone(), text.clone()));
        if text != *expected {
            bail!("{} differs from {}: keep them equal", path.display(), reference.display());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn package(name: &str, is_product: bool, dependencies: &[(&str, Need)]) -> Crate {
        let dependencies =
            dependencies.iter().map(|(to, need)| ((*to).to_owned(), *need)).collect();
        let dir = format!("{}/{name}", if is_product { "crates" } else { "tests" });
        Crate { name: name.to_owned(), description: "Text".to_owned(), dir, dependencies }
    }

    fn errors(from: &str, to: &str, need: Need) -> Vec<String> {
        let tests = [package("drystone-judge", false, &[])];
        violations(&package(from, true, &[(to, need)]), &tests)
    }

    #[test]
    fn dependencies_point_to_lower_ranks_also_in_tests() {
        assert!(errors("drystone-mvcc", "drystone-types", Need::Always).is_empty());
        assert!(errors("drystone-mvcc", "drystone-mvcc", Need::InTests).is_empty());
        assert_eq!(
            errors("drystone-types", "drystone-api", Need::InTests),
            ["drystone-types (rank 0) must not depend on drystone-api (rank 0)"]
        );
        assert_eq!(errors("drystone-mvcc", "drystone-server", Need::Always).len(), 1);
        assert_eq!(errors("drystone-new", "bytes", Need::Always), ["drystone-new is in no layer"]);
    }

    #[test]
    fn the_product_needs_no_crate_of_tests() {
        assert!(errors("drystone-server", "drystone-judge", Need::InTests).is_empty());
        assert!(errors("drystone-testing", "drystone-judge", Need::Optional).is_empty());
        assert_eq!(errors("drystone-testing", "drystone-judge", Need::Always).len(), 1);
        assert_eq!(
            errors("drystone-server", "drystone-judge", Need::Optional),
            ["drystone-server may have drystone-judge only as a dev-dependency"]
        );
    }

    #[test]
    fn external_crates_have_exactly_the_listed_users() {
        assert!(errors("drystone-raft", "raft", Need::Always).is_empty());
        assert_eq!(
            errors("drystone-raft", "tokio", Need::InTests),
            ["drystone-raft must not depend on tokio"]
        );
        let unused = unused_rows(&[package("drystone-raft", true, &[])]);
        assert!(unused.contains(&"allowed but not used, remove it: drystone-raft -> raft".into()));
        assert!(unused.contains(&"no such crate: drystone-wal".into()));
    }

    #[test]
    fn the_libraries_are_those_that_the_manual_offers() {
        let manual = include_str!("../../docs/use/embedding.md");
        let links = manual.split("../../crates/").skip(1);
        let offered = BTreeSet::from_iter(links.filter_map(|link| link.split('/').next()));
        assert_eq!(offered, LIBRARIES.iter().copied().collect());
    }
}
