//! The page that lists the crates by folder.

use super::folders::FOLDERS;
use super::{Crate, rank};
use std::cmp::Reverse;

pub(super) const PATH: &str = "crates/README.md";

const HEAD: &str = "\
<!-- Written by `cargo xtask fix` from xtask/src/layers/page.rs and the manifests. -->

# Crates

The binary and the [libraries for your own programs](../docs/use/embedding.md) are directly in `crates/`. The crates in the five
folders are internal. [ARCHITECTURE.md](../ARCHITECTURE.md#the-crates) has a picture of how they build on each other.
A crate may depend only on crates with a lower rank.
";

fn section<'a>(heading: &str, text: &str, crates: impl Iterator<Item = &'a Crate>) -> String {
    let mut crates = Vec::from_iter(crates);
    crates.sort_by_key(|it| (Reverse(rank(&it.name)), &it.name));

    let mut page =
        format!("\n## {heading}\n\n{text}\n\n| crate | purpose | rank |\n|---|---|---|\n");
    for Crate { name, description, dir, .. } in crates {
        let link = dir.strip_prefix("crates/").map_or_else(|| format!("../{dir}"), str::to_owned);
        page += &format!("| [{name}]({link}) | {description} | {} |\n", rank(name).unwrap_or(0));
    }
    page
}

pub(super) fn text(crates: &[Crate]) -> String {
    let within = |folder| crates.iter().filter(move |it| it.is_product() && it.folder() == folder);
    let mut page = HEAD.to_owned();
    page += &section("The binary and the libraries", "Their paths do not change.", within(None));
    for (folder, purpose) in FOLDERS.into_iter().rev() {
        page += &section(&format!("`{folder}/`"), purpose, within(Some(folder)));
    }

    let others = crates.iter().filter(|it| !it.is_product());
    page + &section("Tests and development", "These are outside `crates/`.", others)
}
