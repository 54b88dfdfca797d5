//! Metrics and HTTP routes, which dashboards, alerts and probes name.

use crate::server::{Server, get};
use std::collections::{BTreeMap, BTreeSet};

/// `NAME TYPE LABEL,LABEL` for each family of a scrape; labels as far as there are samples.
fn families(scrape: &str) -> BTreeMap<String, (String, BTreeSet<String>)> {
    let mut families = BTreeMap::new();
    let mut current = None;
    for line in scrape.lines() {
        if let Some(family) = line.strip_prefix("# TYPE ") {
            let (name, kind) = family.split_once(' ').unwrap();
            current = Some(name.to_owned());
            families.insert(name.to_owned(), (kind.to_owned(), BTreeSet::new()));
        } else if let Some((labels, _)) =
            line.split_once('{').and_then(|(_, it)| it.split_once('}'))
        {
            let labels = labels.split("\",").filter_map(|label| label.split_once("=\""));
            let names = labels.map(|(name, _)| name.trim().to_owned());
            let family = current.as_ref().and_then(|name| families.get_mut(name));
            family.unwrap().1.extend(names);
        }
    }
    families
}

#[test]
fn metrics_keep_their_names_types_and_labels() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path(), &["--metrics=extensive"]);
    server.ask(&["put", "key", "value"]);
    server.ask(&["get", "key"]);
    let (_, scrape) = get(server.urls.client_address(), "/metrics").unwrap();
    let found = families(&scrape);
    for line in include_str!("../data/metrics.txt").lines() {
        let mut words = line.split(' ');
        let name = words.next().unwrap();
        let (kind, labels) = found.get(name).unwrap_or_else(|| panic!("{name} is missing"));
        assert_eq!(Some(kind.as_str()), words.next(), "type of {name}");
        let released: BTreeSet<String> = words.map(str::to_owned).collect();
        assert!(labels.is_superset(&released), "{name} has {labels:?}, had {released:?}");
    }
}

/// Paths are asked with `GET`, which has no effect anywhere: a path that is for `POST` refuses it
/// with another status than an unknown path.
#[test]
fn http_routes_keep_answering() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(folder.path(), &["--enable-pprof"]);
    let mut changed = Vec::new();
    for line in include_str!("../data/routes.txt").lines() {
        let [port, path, status] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line:?} is not a port, a path and a status")
        };
        let address = match port {
            "client" => server.urls.client_address(),
            _ => server.urls.peer.trim_start_matches("http://"),
        };
        let (found, _) = get(address, path).unwrap();
        if found.to_string() != status {
            changed.push(format!("{line}, now {found}"));
        }
    }
    assert!(changed.is_empty(), "{changed:#?}");
}
