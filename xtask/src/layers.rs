//! The dependency layers: which crates of the workspace may depend on which.

use anyhow::{Context, bail};
use cargo_metadata::MetadataCommand;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Each crate of the workspace, and the crates of the workspace that it depends on. Dependencies go
/// from upper to lower layers only, never between crates of one layer. The same holds for
/// development dependencies.
const CRATES: &[(&str, &[&str])] = &[
    ("drystone-types", &[]),
    ("drystone-api", &[]),
    ("drystone-probe", &[]),
    ("drystone-metrics", &[]),
    ("drystone-go", &["drystone-types"]),
    ("drystone-backend", &["drystone-types", "drystone-probe"]),
    ("drystone-mvcc", &["drystone-types", "drystone-probe", "drystone-backend"]),
    ("drystone-lease", &["drystone-types", "drystone-probe", "drystone-backend"]),
    ("drystone-auth", &["drystone-types", "drystone-backend"]),
    ("drystone-watch", &["drystone-types", "drystone-probe"]),
    ("drystone-raft", &["drystone-types", "drystone-probe"]),
    ("drystone-wal", &["drystone-types", "drystone-probe"]),
    (
        "drystone-snapshot",
        &["drystone-types", "drystone-api", "drystone-backend", "drystone-bolt", "drystone-mvcc"],
    ),
    ("drystone-etcd", &["drystone-types", "drystone-api", "drystone-backend", "drystone-snapshot"]),
    ("drystone-rocks", &["drystone-types", "drystone-backend"]),
    ("drystone-bolt", &[]),
    (
        "drystone-machine",
        &[
            "drystone-types",
            "drystone-api",
            "drystone-probe",
            "drystone-backend",
            "drystone-mvcc",
            "drystone-lease",
            "drystone-auth",
        ],
    ),
    (
        "drystone-member",
        &[
            "drystone-types",
            "drystone-api",
            "drystone-probe",
            "drystone-backend",
            "drystone-machine",
            "drystone-mvcc",
            "drystone-raft",
            "drystone-wal",
            "drystone-watch",
        ],
    ),
    ("drystone-http2", &[]),
    ("drystone-tls", &["drystone-types"]),
    (
        "drystone-archive",
        &[
            "drystone-types",
            "drystone-api",
            "drystone-backend",
            "drystone-machine",
            "drystone-mvcc",
            "drystone-probe",
            "drystone-tls",
        ],
    ),
    ("drystone-peer", &["drystone-types", "drystone-api", "drystone-raft"]),
    ("drystone-gateway", &["drystone-api"]),
    ("drystone-config", &["drystone-types", "drystone-go", "drystone-tls"]),
    (
        "drystone-server",
        &[
            "drystone-types",
            "drystone-api",
            "drystone-archive",
            "drystone-auth",
            "drystone-backend",
            "drystone-config",
            "drystone-gateway",
            "drystone-go",
            "drystone-http2",
            "drystone-lease",
            "drystone-machine",
            "drystone-member",
            "drystone-metrics",
            "drystone-mvcc",
            "drystone-peer",
            "drystone-raft",
            "drystone-rocks",
            "drystone-snapshot",
            "drystone-tls",
            "drystone-wal",
            "drystone-watch",
            // For v3 discovery, which uses the keys of another cluster.
            "drystone-client",
            // In tests: free ports and history checkers.
            "drystone-cluster",
            "drystone-judge",
        ],
    ),
    ("drystone-client", &["drystone-types", "drystone-api", "drystone-tls"]),
    ("drystone-ctl", &["drystone-types", "drystone-api", "drystone-go", "drystone-client"]),
    (
        "drystone-utl",
        &[
            "drystone-api",
            "drystone-archive",
            "drystone-backend",
            "drystone-ctl",
            "drystone-etcd",
            "drystone-go",
            "drystone-machine",
            "drystone-mvcc",
            "drystone-rocks",
            "drystone-server",
            "drystone-snapshot",
            "drystone-types",
            "drystone-wal",
        ],
    ),
    (
        "drystone-proxy",
        &[
            "drystone-api",
            "drystone-client",
            "drystone-go",
            "drystone-tls",
            "drystone-types",
            // In tests: the servers behind the proxy.
            "drystone-cluster",
        ],
    ),
    (
        "drystone-bench",
        &[
            "drystone-api",
            "drystone-client",
            // In the example that compares servers.
            "drystone-cluster",
            "drystone-tls",
        ],
    ),
    (
        "drystone",
        &[
            "drystone-config",
            "drystone-server",
            "drystone-ctl",
            "drystone-utl",
            "drystone-proxy",
            "drystone-bench",
            // In tests: free ports, snapshots and certificates.
            "drystone-cluster",
            "drystone-backend",
            "drystone-snapshot",
            "drystone-tls",
        ],
    ),
    ("drystone-judge", &["drystone-types", "drystone-api"]),
    (
        "drystone-sim",
        &[
            "drystone-archive",
            "drystone-types",
            "drystone-api",
            "drystone-probe",
            "drystone-backend",
            "drystone-lease",
            "drystone-machine",
            "drystone-member",
            "drystone-mvcc",
            "drystone-raft",
            "drystone-snapshot",
            "drystone-wal",
            "drystone-watch",
            "drystone-judge",
        ],
    ),
    (
        "drystone-conformance",
        &[
            "drystone-api",
            "drystone-client",
            "drystone-cluster",
            "drystone-gateway",
            "drystone-types",
            "drystone-judge",
            "drystone-metrics",
            "drystone-tls",
        ],
    ),
    (
        "drystone-testing",
        &[
            "drystone-api",
            "drystone-backend",
            "drystone-client",
            "drystone-judge",
            "drystone-server",
            "drystone-sim",
            "drystone-wal",
        ],
    ),
    ("drystone-cluster", &["drystone-api", "drystone-client", "drystone-tls"]),
    (
        "drystone-stress",
        &[
            "drystone-api",
            "drystone-client",
            "drystone-cluster",
            "drystone-types",
            "drystone-judge",
            "drystone-tls",
            "drystone-wal",
            // In tests: the client's workload on a simulated cluster.
            "drystone-testing",
        ],
    ),
    (
        // In tests: all that programs may use.
        "drystone-compat",
        &[
            "drystone-api",
            "drystone-archive",
            "drystone-bench",
            "drystone-config",
            "drystone-ctl",
            "drystone-rocks",
            "drystone-snapshot",
            "drystone-testing",
            "drystone-auth",
            "drystone-backend",
            "drystone-bolt",
            "drystone-http2",
            "drystone-client",
            "drystone-gateway",
            "drystone-lease",
            "drystone-machine",
            "drystone-member",
            "drystone-mvcc",
            "drystone-peer",
            "drystone-raft",
            "drystone-server",
            "drystone-tls",
            "drystone-types",
            "drystone-wal",
            "drystone-watch",
        ],
    ),
    ("xtask", &[]),
];

/// External crates that only these crates may depend on, so that the core crates stay free of
/// runtimes, codecs and storage engines.
const EXTERNAL: &[(&str, &[&str])] = &[
    ("rocksdb", &["drystone-rocks"]),
    ("raft", &["drystone-raft"]),
    ("protobuf", &[]),
    ("rustls", &["drystone-tls"]),
    ("tokio-rustls", &["drystone-tls"]),
    ("rcgen", &["drystone-tls"]),
    ("hickory-resolver", &["drystone-client"]),
    (
        "tokio",
        &[
            "drystone-tls",
            "drystone-archive",
            "drystone-sim",
            "drystone-peer",
            "drystone-gateway",
            "drystone-server",
            "drystone-client",
            "drystone-ctl",
            "drystone-utl",
            "drystone-proxy",
            "drystone-bench",
            "drystone-compat",
            "drystone-conformance",
            "drystone-cluster",
            "drystone-stress",
            "drystone-testing",
        ],
    ),
    (
        "tonic",
        &[
            "drystone-api",
            "drystone-gateway",
            "drystone-server",
            "drystone-client",
            "drystone-proxy",
            "drystone-bench",
            "drystone-compat",
            "drystone-conformance",
            "drystone-stress",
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

/// A crate and one that its manifest names, for itself or for its tests.
type Edge<'a> = (&'a str, &'a str);

/// Fails if the manifests and the tables differ.
pub(crate) fn run(root: &Path) -> anyhow::Result<()> {
    crate::modules::run(root)?;
    let metadata = MetadataCommand::new()
        .manifest_path(root.join("Cargo.toml"))
        .no_deps()
        .exec()
        .context("cannot read the workspace")?;
    let crates: Vec<&str> = metadata.packages.iter().map(|package| package.name.as_str()).collect();
    let named = metadata.packages.iter().flat_map(|package| {
        let names = package.dependencies.iter().map(|dependency| dependency.name.as_str());
        names.map(move |name| (package.name.as_str(), name))
    });
    // A crate may name itself, to enable its own features in its tests.
    let edges: BTreeSet<Edge<'_>> = named.filter(|(from, to)| from != to).collect();
    let errors = differences(&crates, &edges);
    if !errors.is_empty() {
        bail!("dependencies differ from xtask/src/layers.rs:\n  {}", errors.join("\n  "));
    }
    check_lint_settings(root)?;
    eprintln!("layers: {} crates, no forbidden dependency", crates.len());
    Ok(())
}

/// Fails if the core crates have different settings for clippy, which cannot include a common file.
fn check_lint_settings(root: &Path) -> anyhow::Result<()> {
    let mut first: Option<(PathBuf, String)> = None;
    for name in LINTED {
        let path = root.join("crates").join(name).join("clippy.toml");
        let text =
            fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
        let (reference, expected) = first.get_or_insert_with(|| (path.clone(), text.clone()));
        if text != *expected {
            bail!("{} differs from {}: keep them equal", path.display(), reference.display());
        }
    }
    Ok(())
}

fn differences(crates: &[&str], edges: &BTreeSet<Edge<'_>>) -> Vec<String> {
    let own = CRATES.iter().flat_map(|(from, tos)| tos.iter().map(move |to| (*from, *to)));
    let external =
        EXTERNAL.iter().flat_map(|(to, froms)| froms.iter().map(move |from| (*from, *to)));
    let allowed: BTreeSet<Edge<'_>> = own.chain(external).collect();
    let restricted: BTreeSet<&str> = CRATES.iter().chain(EXTERNAL).map(|(name, _)| *name).collect();

    let unknown = crates.iter().filter(|name| !CRATES.iter().any(|(known, _)| known == *name));
    let unknown = unknown.map(|name| format!("{name} is not in the table"));
    let forbidden = edges.difference(&allowed).filter(|(_, to)| restricted.contains(to));
    let forbidden = forbidden.map(|(from, to)| format!("forbidden dependency: {from} -> {to}"));
    let unused = allowed.difference(edges);
    let unused =
        unused.map(|(from, to)| format!("allowed but not used, remove it: {from} -> {to}"));
    unknown.chain(forbidden).chain(unused).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forbidden_unused_and_unknown_are_reported() {
        let crates: Vec<&str> = CRATES.iter().map(|(name, _)| *name).collect();
        let own = CRATES.iter().flat_map(|(from, tos)| tos.iter().map(move |to| (*from, *to)));
        let external =
            EXTERNAL.iter().flat_map(|(to, froms)| froms.iter().map(move |from| (*from, *to)));
        let mut edges: BTreeSet<Edge<'_>> = own.chain(external).collect();
        edges.insert(("drystone-raft", "bytes"));
        assert_eq!(differences(&crates, &edges), Vec::<String>::new());

        edges.remove(&("drystone-raft", "raft"));
        edges.insert(("drystone-raft", "tokio"));
        edges.insert(("drystone-types", "drystone-api"));
        assert_eq!(
            differences(&["drystone-new"], &edges),
            [
                "drystone-new is not in the table",
                "forbidden dependency: drystone-raft -> tokio",
                "forbidden dependency: drystone-types -> drystone-api",
                "allowed but not used, remove it: drystone-raft -> raft",
            ]
        );
    }
}
