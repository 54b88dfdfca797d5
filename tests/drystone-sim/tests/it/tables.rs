//! The tables of marks and mutants match the sources.

use drystone_sim::faults::MUTANTS;
use drystone_sim::marks::{OUT_OF_REACH, in_sources};
use std::collections::BTreeMap;
use std::path::Path;

/// Each name must begin with that of its crate.
fn names(macro_name: &str) -> BTreeMap<String, Vec<String>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let names = in_sources(&root, macro_name).unwrap();
    for (name, crates) in &names {
        let (of_crate, what) = name.split_once('.').unwrap();
        assert!(
            what.bytes().all(|it| it.is_ascii_lowercase() || it == b'_'),
            "{name} is not a name"
        );
        assert!(
            crates.iter().all(|it| *it == format!("drystone-{of_crate}")),
            "{name}: {crates:?}"
        );
    }
    names
}

#[test]
fn every_mutant_of_the_sources_is_in_the_table_and_is_described() {
    let table = Vec::from_iter(MUTANTS.iter().map(|mutant| mutant.name));
    assert_eq!(table, Vec::from_iter(names("mutant").into_keys()));
    for mutant in MUTANTS {
        assert!(mutant.what.ends_with('.'), "{}", mutant.name);
    }
}

#[test]
fn a_mark_out_of_reach_is_a_mark_and_has_a_reason() {
    let marks = names("mark");
    for (name, reason) in OUT_OF_REACH {
        assert!(marks.contains_key(*name) && !reason.is_empty(), "{name}");
    }
}

#[test]
fn a_mark_counts_one_branch() {
    for (name, crates) in names("mark") {
        assert_eq!(crates.len(), 1, "{name} counts {} branches as one", crates.len());
    }
}
