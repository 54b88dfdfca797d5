//! regressions.md, destructive-steps.md and advisories.md list the tests that guard against each bug. These tests
//! and mutants must exist.

use drystone_sim::faults::MUTANTS;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// What a row has instead of a test.
const WITHOUT: &str = "no such code here";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Names of tests, each with its crate.
fn tests() -> BTreeSet<(String, String)> {
    let mut tests = BTreeSet::new();
    for (name, path) in drystone_sim::marks::crates(&root()).unwrap() {
        let mut open = vec![path.join("src"), path.join("tests")];
        while let Some(path) = open.pop() {
            if path.is_dir() {
                open.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(path).unwrap();
                tests.extend(tests_in(&text).map(|test| (name.clone(), test.to_owned())));
            }
        }
    }
    let mut open = vec![root().join("tests/drystone-cluster/go")];
    while let Some(path) = open.pop() {
        if path.is_dir() {
            open.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "go") {
            let text = fs::read_to_string(path).unwrap();
            tests.extend(go_functions_in(&text).map(|name| ("go".to_owned(), name.to_owned())));
        }
    }
    tests
}

/// Functions and methods.
fn go_functions_in(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter_map(|line| {
        let rest = line.strip_prefix("func ")?;
        let rest = if rest.starts_with('(') { rest.split_once(") ")?.1 } else { rest };
        rest.split('(').next()
    })
}

/// Functions whose attributes, which stand right above them, make them tests.
fn tests_in(text: &str) -> impl Iterator<Item = &str> {
    let mut is_test = false;
    text.lines().filter_map(move |line| {
        let line = line.trim_start();
        if line.starts_with("#[") {
            is_test |= line.starts_with("#[test]") || line.starts_with("#[tokio::test");
            return None;
        }
        let function = line.trim_start_matches("async ").strip_prefix("fn ")?;
        let found = is_test.then(|| function.split(['(', '<']).next().unwrap());
        is_test = false;
        found
    })
}

/// Cells of the tables' rows: the last one of each, with the first.
fn rows(page: &str) -> Vec<(&str, &str)> {
    let lines = page.lines().filter(|line| line.starts_with("| ") && !line.starts_with("|--"));
    let cut = |line| {
        let row = str::trim_matches(line, ['|', ' ']);
        row.split_once(" | ").map(|(first, rest)| (first, rest.rsplit(" | ").next().unwrap()))
    };
    lines.filter_map(cut).collect()
}

/// What stands in backticks.
fn spans(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

/// Fails when a span names a test or a mutant that does not exist. Returns whether it names one.
fn check(tests: &BTreeSet<(String, String)>, span: &str) -> bool {
    let is_name =
        |text: &str| text.bytes().all(|b| b.is_ascii_lowercase() || b"_0123456789".contains(&b));
    if let Some((of_crate, name)) = span.split_once(": ")
        && (of_crate == "go" || of_crate == "drystone" || of_crate.starts_with("drystone-"))
    {
        let name = name.rsplit("::").next().unwrap();
        let there = tests.contains(&(of_crate.to_owned(), name.to_owned()));
        assert!(there, "`{span}` is no test; name the one that took its place");
        return true;
    }
    if let Some((of_crate, what)) = span.split_once('.')
        && is_name(of_crate)
        && what.contains('_')
        && is_name(what)
    {
        assert!(MUTANTS.iter().any(|mutant| mutant.name == span), "`{span}` is no mutant");
        return true;
    }
    // Without its crate a test is known by its sentence.
    if is_name(span) && span.matches('_').count() >= 3 {
        assert!(tests.iter().any(|(_, name)| name == span), "`{span}` is no test");
        return true;
    }
    false
}

#[test]
fn every_known_bug_names_tests_that_are_there_or_has_a_reason_for_none() {
    let tests = tests();
    let pages = ["tests/regressions.md", "docs/internals/destructive-steps.md"];
    let page = pages.map(|page| fs::read_to_string(root().join(page)).unwrap()).concat();
    let (mut rows_read, mut names_read) = (0, 0);
    for (bug, cell) in rows(&page) {
        if cell == "tests" {
            continue;
        }
        let named = spans(cell).filter(|span| check(&tests, span)).count();
        assert!(named > 0 || cell == WITHOUT, "{bug}: {cell:?} names no test and gives no reason");
        rows_read += 1;
        names_read += named;
    }
    assert!(rows_read > 110 && names_read > 160, "only {rows_read} rows, {names_read} names");
}

#[test]
fn a_name_that_is_gone_is_noticed() {
    let tests = BTreeSet::from([("drystone-a".to_owned(), "it_is_as_it_was".to_owned())]);
    let fails = |span: &'static str| {
        let tests = tests.clone();
        std::panic::catch_unwind(move || check(&tests, span)).is_err()
    };
    for span in
        ["drystone-a: it_is_as_it_was", "drystone-a: it::it_is_as_it_was", "it_is_as_it_was"]
    {
        assert!(check(&tests, span), "{span}");
    }
    for span in ["drystone-b: it_is_as_it_was", "it_is_not_so_anymore", "mvcc.no_such_fault"] {
        assert!(fails(span), "{span}");
    }
    for span in ["Machine", "MaintenanceService::alarm", "etcdserver: key not found"] {
        assert!(!check(&tests, span), "{span}");
    }
    assert_eq!(tests_in("#[test]\n#[ignore]\nfn a() {\nfn b() {}\n}").collect::<Vec<_>>(), ["a"]);
}
