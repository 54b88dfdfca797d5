//! Kubernetes' protobuf.

use crate::support::{STORED, field, hidden, object, pair, path, stored};
use drystone_values::{Secrets, decode};
use drystone_yaml::Node;
use proptest::prelude::*;

#[test]
fn stored_objects_read_as_expected() {
    for name in STORED {
        let text = hidden(stored(name)).text;
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(path(name, "yaml"), &text).unwrap();
        }
        assert_eq!(text, std::fs::read_to_string(path(name, "yaml")).unwrap());
    }
    assert_eq!(hidden(stored("deployment")).label, "Kubernetes apps/v1 Deployment");
}

#[test]
fn unknown_kinds_and_fields_are_shown_by_number() {
    let metadata = [field(1, "a"), field(99, "new")].concat();
    let expected = r##"apiVersion: v1
kind: Future
metadata:
  name: a
  "#99": new
"#2":
  "#1": b
  "#2": /w==
"##;
    assert_eq!(hidden(object("Future", pair(metadata, pair("b", b"\xff")))).text, expected);
}

#[test]
fn strings_that_look_like_other_types_are_quoted() {
    let text = |value| hidden(object("ConfigMap", field(2, pair("a", value)))).text;
    for value in ["", "No", "~", "1", "-.5e3", "0x1F", "1_000", "12:30", "2026-01-02", "-"] {
        assert!(text(value).contains(&format!("a: \"{value}\"\n")), "{value}");
    }
    for value in ["100m", "10.0.0.1", "--flag", "nginx:1.2", "25%"] {
        assert!(text(value).contains(&format!("a: {value}\n")), "{value}");
    }
}

fn scalars(node: &Node) -> Vec<&str> {
    let below = node.entries().iter().flat_map(|(key, value)| [key, value]).flat_map(scalars);
    node.text().into_iter().chain(below).collect()
}

proptest! {
    #[test]
    fn a_yaml_parser_reads_the_same_strings(
        key in "[ -~\n]{0,4}|k{1100}",
        value in "[ -~]{0,4}|[-a:# \t\n]{0,8}|[a\n\r\u{85}\u{2028}]{0,4}|.*",
    ) {
        let stored = object("ConfigMap", field(2, pair(&key, &value)));
        let text = decode(b"", &stored, Secrets::Shown).text;
        let root = drystone_yaml::documents(&text).next().unwrap().unwrap();
        prop_assert_eq!(scalars(&root), ["apiVersion", "v1", "data", &key, &value, "kind", "ConfigMap"]);
    }
}
