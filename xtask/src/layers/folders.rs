//! The folders of `crates/`. The binary and the libraries are at its top, and each internal crate is in a folder.

use super::{Crate, LIBRARIES, find};
use crate::modules::{Graph, cycles};

/// The name and the purpose of each folder, from the lowest to the highest.
pub(super) const FOLDERS: [(&str, &str); 5] = [
    ("platform", "The network, TLS, metrics, encodings and Go's conventions."),
    ("replication", "A member without threads or clocks, its state machine, and its peers."),
    ("serving", "What surrounds a request: settings, access, limits and logs."),
    ("operations", "Data directories, backups, etcd's files and the logic of operator tasks."),
    ("tools", "The commands of the binary, other than the server."),
];

/// Crates in the wrong place, and cycles between the folders and the libraries.
pub(super) fn violations(crates: &[Crate]) -> Vec<String> {
    let mut errors = Vec::new();
    let mut graph = Graph::new();
    for from in crates.iter().filter(|it| it.is_product()) {
        let name = from.name.as_str();
        let is_for_users = name == "drystone" || LIBRARIES.contains(&name);
        match from.folder() {
            Some(_) if is_for_users => errors.push(format!("{name} belongs directly in crates/")),
            Some(folder) if FOLDERS.iter().any(|(known, _)| *known == folder) => {}
            None if is_for_users => {}
            _ => errors.push(format!("{name} belongs in a folder of xtask/src/layers/folders.rs")),
        }

        let used = from.dependencies.iter().filter_map(|(to, _)| find(crates, to));
        let others = used.filter(|to| to.is_product() && group(to) != group(from));
        graph.entry(group(from)).or_default().extend(others.map(group));
    }

    errors.extend(cycles(&graph).iter().map(|cycle| format!("a cycle between folders: {cycle}")));
    errors
}

fn group(of: &Crate) -> String {
    of.folder().map_or_else(|| of.name.clone(), |folder| format!("{folder}/"))
}

#[cfg(test)]
mod tests {
    use super::super::Need;
    use super::*;

    fn package(dir: &str, uses: &[&str]) -> Crate {
        Crate {
            name: dir.rsplit('/').next().unwrap().to_owned(),
            description: String::new(),
            dir: format!("crates/{dir}"),
            dependencies: uses.iter().map(|to| ((*to).to_owned(), Need::Always)).collect(),
        }
    }

    #[test]
    fn folders_and_libraries_form_no_cycle() {
        let mut crates = vec![
            package("platform/drystone-net", &[]),
            package("drystone-client", &["drystone-net"]),
            package("platform/drystone-go", &["drystone-net"]),
        ];
        assert_eq!(violations(&crates), [""; 0]);

        crates[2] = package("platform/drystone-go", &["drystone-client"]);
        assert_eq!(
            violations(&crates),
            ["a cycle between folders: drystone-client -> platform/ -> drystone-client"]
        );
    }

    #[test]
    fn only_the_crates_for_users_are_at_the_top() {
        for dir in ["drystone-net", "other/drystone-net", "platform/drystone-client"] {
            assert_eq!(violations(&[package(dir, &[])]).len(), 1, "{dir}");
        }
    }
}
