//! `cargo xtask docs`: builds the manual as a site, and checks its links.
//!
//! The pages link to each other, and to files beside the code, by their paths in the repository, so that they can be
//! read there too. mdBook takes only one folder. So it gets a copy of all these files, with the same layout.

use crate::files::empty_folder;
use crate::process::Step;
use crate::tools;
use anyhow::{Context as _, ensure};
use std::fs;
use std::path::Path;

const SUMMARY: &str = "docs/SUMMARY.md";
/// The files of the site, as patterns for git.
const FILES: [&str; 8] = [
    "*.md",
    "docs",
    "deploy",
    "packaging",
    "LICENSE",
    "crates/*/examples/*.rs",
    ".github/workflows",
    ":!.github/*.md",
];

/// Writes `target/docs/book`.
pub(crate) fn run(root: &Path) -> anyhow::Result<()> {
    let book = root.join("target/docs");
    empty_folder(&book)?;
    let files = files(root)?;
    for file in &files {
        copy(root, file, &book.join("src")).with_context(|| format!("cannot copy {file}"))?;
    }
    let summary = summary(&fs::read_to_string(root.join(SUMMARY))?, &files)?;
    fs::write(book.join("src/SUMMARY.md"), summary.replace("README.md", "index.md"))?;
    fs::copy(root.join("docs/book.toml"), book.join("book.toml"))?;

    Step::new(&book, &tools::ensure(root, tools::MDBOOK)?).arg("build").run()?;
    let links = Step::new(&book, &tools::ensure(root, tools::LYCHEE)?);
    let links = links.args("--offline --include-fragments --index-files index.html --no-progress");
    // The page for unknown addresses links to the root of a server.
    links.args("--exclude-path 404.html book/**/*.html").run()?;
    eprintln!("docs: open {}", book.join("book/index.html").display());
    Ok(())
}

fn files(root: &Path) -> anyhow::Result<Vec<String>> {
    let list = Step::new(root, "git").args("ls-files --cached --others --exclude-standard --");
    let listed = FILES.iter().fold(list, Step::arg).output()?;
    Ok(listed.lines().filter(|file| root.join(file).exists()).map(str::to_owned).collect())
}

/// A link to a folder leads to its README in the repository, and to its index on a site.
fn copy(root: &Path, file: &str, to: &Path) -> anyhow::Result<()> {
    let target = to.join(file.replace("README.md", "index.md"));
    fs::create_dir_all(target.parent().context("a file is in a folder")?)?;
    if !file.ends_with(".md") {
        fs::copy(root.join(file), target)?;
        return Ok(());
    }
    let page = fs::read_to_string(root.join(file))?;
    let page = page.replace("README.md)", "index.md)").replace("README.md#", "index.md#");
    // The site has its own table of contents.
    Ok(fs::write(target, page.replace("(docs/SUMMARY.md)", "(toc.html)"))?)
}

/// The table of contents with paths from the root, and with the READMEs of the crates below its last entry.
fn summary(contents: &str, files: &[String]) -> anyhow::Result<String> {
    let mut summary = contents.replace("](", "](docs/").replace("](docs/../", "](");
    for page in files.iter().filter(|file| file.ends_with(".md") && *file != SUMMARY) {
        if summary.contains(&format!("]({page})")) {
            continue;
        }
        ensure!(!page.starts_with("docs/"), "{page} is missing in {SUMMARY}");
        let folder = page.strip_suffix("/README.md").unwrap_or(page);
        summary += &format!("  - [{}]({page})\n", folder.trim_start_matches("crates/"));
    }
    Ok(summary)
}

#[cfg(test)]
mod tests {
    use super::summary;

    #[test]
    fn every_page_is_in_the_table_of_contents() {
        let contents = "- [A](a.md)\n- [Crates](../crates/README.md)\n";
        let files = ["docs/a.md", "crates/README.md", "crates/x/README.md"].map(str::to_owned);
        let expected =
            "- [A](docs/a.md)\n- [Crates](crates/README.md)\n  - [x](crates/x/README.md)\n";
        assert_eq!(summary(contents, &files).unwrap(), expected);
        assert!(summary(contents, &["docs/b.md".to_owned()]).is_err());
    }
}
