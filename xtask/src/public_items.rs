//! Checks that the libraries in `crates/` keep their public items.
//!
//! [`LIST`] has each item's path, and below it what a program may rely on, one fact a line. A change
//! may add items and lines. A line that goes is a break.
//!
//! Only the crates that the manual offers to users add lines. The others keep what is listed, and
//! hide their new items.

mod rustdoc;

use crate::layers::LIBRARIES;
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

/// The public items of the code.
#[derive(Default)]
struct Current {
    all: Items,
    /// Without those that are `#[doc(hidden)]`.
    shown: Items,
}

/// Fails on rustdoc's warnings, on a break, and on new items that are neither listed nor hidden.
pub(crate) fn check(root: &Path) -> anyhow::Result<()> {
    let new = new_promises(root)?;
    let new = Vec::from_iter(new.into_keys()).join(", ");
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

/// Adds the new items of the libraries for users to the list. Fails on a break.
pub(crate) fn write(root: &Path) -> anyhow::Result<()> {
    let mut items = listed(root)?;
    for (path, facts) in new_promises(root)? {
        items.entry(path).or_default().extend(facts);
    }
    Ok(fs::write(root.join(LIST), format(&items))?)
}

/// What the list lacks of the libraries for users. Fails on a break, and if another crate shows a new item.
fn new_promises(root: &Path) -> anyhow::Result<Items> {
    let listed = listed(root)?;
    let current = rustdoc::of_workspace(root)?;
    ensure_kept(&listed, &current.all)?;
    let (promises, internal): (Items, Items) =
        additions(&listed, &current).into_iter().partition(|(path, _)| is_offered(path));
    let unhidden = to_hide(&internal).join("\n");
    ensure!(
        unhidden.is_empty(),
        "mark these new items of internal crates #[doc(hidden)]:\n{unhidden}"
    );
    Ok(promises)
}

/// The facts that the documentation shows and the list lacks.
fn additions(listed: &Items, current: &Current) -> Items {
    let mut new = Items::new();
    for (path, facts) in &current.shown {
        let source = facts.first().and_then(|fact| fact.strip_prefix(USE));
        let facts = match (source, listed.get(path)) {
            // Facts about a re-export are listed once: at its source, or here if it has moved.
            (Some(_), Some(_)) => continue,
            (Some(source), None) if !listed.contains_key(source) => {
                resolve(&current.all, path).unwrap_or(facts).clone()
            }
            (_, None) => facts.clone(),
            (None, Some(known)) => facts - known,
        };
        if !facts.is_empty() {
            new.insert(path.clone(), facts);
        }
    }
    new
}

/// Whether users get the item from a library of theirs. Items of `tests/` come here only as its re-exports.
fn is_offered(path: &str) -> bool {
    let name = path.split("::").next().unwrap_or(path).replace('_', "-");
    LIBRARIES.contains(&name.as_str()) || crate::repository_root().join("tests").join(name).exists()
}

/// An implementation of a trait cannot be hidden if it is derived, and is not promised.
fn to_hide(items: &Items) -> Vec<String> {
    let mut lines = Vec::new();
    for (path, facts) in items {
        let facts = facts.iter().filter(|fact| !fact.starts_with(IMPLEMENTS));
        lines.extend(facts.map(|fact| format!("{path}: {fact}")));
    }
    lines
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
    let mut items = Items::new();
    let mut path = "";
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
