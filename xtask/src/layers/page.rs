//! The page that lists the crates by subject.

use super::{Crate, LAYERS, LIBRARIES, find};

pub(super) const PATH: &str = "crates/README.md";

const HEAD: &str = "\
<!-- Written by `cargo xtask fix` from xtask/src/layers/page.rs and the manifests. -->

# Crates

[ARCHITECTURE.md](../ARCHITECTURE.md) introduces the eight most important crates. A crate may depend only on crates with a lower rank.

You can [use the crates that are marked as libraries](../docs/use/embedding.md) in your own programs. The others are internal.
";

/// Each heading, and its crates without their prefix.
const SUBJECTS: &[(&str, &str)] = &[
    ("Consensus and the log", "raft wal raft-wal peer"),
    ("Keys and storage", "mvcc backend rocks delta"),
    ("Watches, leases and users", "watch lease auth access"),
    ("The member", "machine member server datadir config discovery limits"),
    ("Backups, restores and moves", "archive snapshot admin transfer"),
    ("etcd's files and Go's conventions", "etcd bolt go"),
    ("Protocols and the network", "api http2 gateway tls net"),
    ("Metrics and logs", "metrics observability logging audit"),
    ("For applications", "client testing"),
    ("Commands", "drystone ctl utl init inspect values console proxy bench"),
    ("Shared by all crates", "types probe"),
    ("Tests and development", "sim judge stress conformance compat compare cluster process xtask"),
];

fn names(listed: &str) -> impl Iterator<Item = String> {
    listed.split(' ').map(|name| match name {
        "drystone" | "xtask" => name.to_owned(),
        _ => format!("drystone-{name}"),
    })
}

fn folder(of: &Crate) -> String {
    match of.name.as_str() {
        name if of.is_product => name.to_owned(),
        "xtask" => "../xtask".to_owned(),
        name => format!("../tests/{name}"),
    }
}

fn row(of: &Crate) -> Option<String> {
    let Crate { name, description, .. } = of;
    let (rank, ..) = LAYERS.iter().find(|(.., names)| names.contains(&name.as_str()))?;
    let library = if LIBRARIES.contains(&name.as_str()) { "yes" } else { "" };
    Some(format!("| [{name}]({}) | {description} | {library} | {rank} |\n", folder(of)))
}

pub(super) fn text(crates: &[Crate]) -> String {
    let mut page = HEAD.to_owned();
    for (heading, listed) in SUBJECTS {
        page +=
            &format!("\n## {heading}\n\n| crate | purpose | library | rank |\n|---|---|---|---|\n");
        page.extend(names(listed).filter_map(|name| row(find(crates, &name)?)));
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_crate_has_exactly_one_subject() {
        let mut listed = Vec::from_iter(SUBJECTS.iter().flat_map(|(_, listed)| names(listed)));
        let mut ranked =
            Vec::from_iter(LAYERS.iter().flat_map(|(.., names)| names.iter().copied()));
        listed.sort_unstable();
        ranked.sort_unstable();
        assert_eq!(listed, ranked);
    }
}
