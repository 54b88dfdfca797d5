//! Checks that the libraries in `crates/` keep their public items.
//!
//! [`LIST`] has each item's path, and below it what a program may rely on, one fact a line. A change
//! may add items and lines. A line that goes is a break.

mod rustdoc;

use anyhow::{Context as _, ensure};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

const LIST: &str = "tests/drystone-compat/public-items.txt";
const HEADER: &str = "# Written by `cargo xtask fix`; see xtask/src/public_items.rs.\n";
/// Begins the only fact of a re-export from another crate.
const USE: &str = "use ";
/// Begins a fact about a trait. In the file, all such facts of an item share one line.
const IMPLEMENTS: &str = "implements ";

/// Facts by the path of their item.
type Items = BTreeMap<String, BTreeSet<String>>;

/// Fails on rustdoc's warnings, on a break, and on new items that are not in the list.
pub(crate) fn check(root: &Path) -> anyhow::Result<()> {
    let (listed, current) = compare(root)?;
    let new = current.iter().filter(|(path, facts)| listed.get(*path) != Some(facts));
    let new = Vec::from_iter(new.map(|(path, _)| path.as_str())).join(", ");
    ensure!(
        new.is_empty(),
        "new public items in {new}: keep them private, or add them to {LIST} with `cargo xtask fix`"
    );
    Ok(())
}

/// Fails if the list has lost a line since a release.
pub(crate) fn check_release(root: &Path, release: &str) -> anyhow::Result<()> {
    let args = ["show", "--end-of-options", &format!("{release}:{LIST}")];
    let shown = Command::new("git").current_dir(root).args(args).output()?;
    ensure!(
        shown.status.success(),
        "{release} has no {LIST}; without --against, all earlier releases are checked"
    );
    ensure_kept(&parse(&String::from_utf8(shown.stdout)?), &listed(root)?)
}

/// Adds new items to the list. Fails on a break.
pub(crate) fn write(root: &Path) -> anyhow::Result<()> {
    Ok(fs::write(root.join(LIST), format(&compare(root)?.1))?)
}

/// The listed and the current items, unless there is a break.
fn compare(root: &Path) -> anyhow::Result<(Items, Items)> {
    let (listed, current) = (listed(root)?, rustdoc::of_workspace(root)?);
    ensure_kept(&listed, &current)?;
    Ok((listed, current))
}

fn listed(root: &Path) -> anyhow::Result<Items> {
    Ok(parse(&fs::read_to_string(root.join(LIST)).context(LIST)?))
}

fn ensure_kept(listed: &Items, current: &Items) -> anyhow::Result<()> {
    let breaks = breaks(listed, current).join("\n");
    ensure!(
        breaks.is_empty(),
        "these lines of {LIST} no longer hold:\n{breaks}\nRestore them; an item that moves needs a \
         re-export. Delete a line only if no program written against a release can notice."
    );
    Ok(())
}

fn breaks(listed: &Items, current: &Items) -> Vec<String> {
    let mut breaks = Vec::new();
    for path in listed.keys() {
        let now = resolve(current, path);
        let facts = resolve(listed, path).into_iter().flatten();
        let holds = |fact: &str| now.is_some_and(|now| now.contains(fact));
        let lost = facts.filter(|fact| !holds(fact) && !holds(&format!("const {fact}")));
        breaks.extend(lost.map(|fact| format!("{path}: {fact}")));
    }
    breaks
}

/// The facts of an item, also if it or one of its modules is a re-export.
fn resolve<'a>(items: &'a Items, path: &str) -> Option<&'a BTreeSet<String>> {
    let mut ends = path.match_indices("::").map(|(end, _)| end).chain([path.len()]);
    let moved = ends.find_map(|end| {
        let source = items.get(&path[..end])?.first()?.strip_prefix(USE)?;
        resolve(items, &format!("{source}{}", &path[end..]))
    });
    moved.or_else(|| items.get(path))
}

fn format(items: &Items) -> String {
    let mut text = HEADER.to_owned();
    for (path, facts) in items {
        text += &format!("{path}\n");
        for fact in facts.iter().filter(|fact| !fact.starts_with(IMPLEMENTS)) {
            text += &format!("  {fact}\n");
        }
        let traits = Vec::from_iter(facts.iter().filter_map(|fact| fact.strip_prefix(IMPLEMENTS)));
        if !traits.is_empty() {
            text += &format!("  {IMPLEMENTS}{}\n", traits.join(" | "));
        }
    }
    text
}

fn parse(text: &str) -> Items {
    let (mut items, mut path) = (Items::new(), "");
    for line in text.lines().filter(|line| !line.starts_with('#') && !line.trim().is_empty()) {
        let Some(fact) = line.strip_prefix("  ") else {
            path = line;
            continue;
        };
        let facts = items.entry(path.to_owned()).or_default();
        match fact.strip_prefix(IMPLEMENTS) {
            Some(traits) => facts.extend(traits.split(" | ").map(|it| format!("{IMPLEMENTS}{it}"))),
            None => facts.extend([fact.to_owned()]),
        }
    }
    items
}

#[cfg(test)]
mod tests;
