//! The library crates as other projects get them.

use crate::prerequisites;
use crate::process::Step;
use anyhow::{Context as _, ensure};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

/// An example is shorter than this.
const EXAMPLE_LINES: usize = 60;
/// Other crates that examples use: how a source names them, and the arguments of `cargo add`.
const EXTERNAL: &[(&str, &str)] =
    &[("tokio::", "tokio --features macros,rt-multi-thread"), ("http::", "http")];

pub(crate) fn package(root: &Path) -> anyhow::Result<()> {
    prerequisites::build(root)?;
    let metadata = cargo_metadata::MetadataCommand::new().current_dir(root).no_deps().exec()?;
    let published = metadata.packages.iter().filter(|package| package.publish.is_none());
    for package in published.clone() {
        let license = package.manifest_path.with_file_name("LICENSE");
        ensure!(license.exists(), "{license} is missing: link it to the repository's LICENSE");
    }
    // `target/package` itself has the Debian package.
    let step = Step::cargo(root).args("package --allow-dirty --target-dir target/crates");
    published.fold(step, |step, package| step.arg("--package").arg(&*package.name)).run()
}

pub(crate) fn outside(root: &Path) -> anyhow::Result<()> {
    prerequisites::build(root)?;
    let folder = tempfile::tempdir()?;
    let outside = Outside { root, url: format!("file://{}", root.display()) };
    // A new target directory: in a used one, cargo installs what it built from an earlier commit.
    Step::cargo(folder.path())
        .env("CARGO_PROFILE_DEV_OPT_LEVEL", "0")
        .args("install --locked --debug --target-dir target --root . drystone --git")
        .arg(&outside.url)
        .run()?;
    let endpoint = format!("unix://{}/socket", folder.path().display());
    let mut server = Command::new(folder.path().join("bin/drystone"))
        .args(["--listen-client-urls", &endpoint, "--advertise-client-urls", &endpoint])
        .args(["--listen-peer-urls=http://127.0.0.1:0", "--log-level=error"])
        .current_dir(&folder)
        .stdin(Stdio::null())
        .spawn()
        .context("cannot start the installed server")?;
    let result = examples(include_str!("../../docs/use/embedding.md"))
        .try_for_each(|(name, example)| outside.run_example(name, example, &endpoint));
    server.kill()?;
    server.wait()?;
    result
}

/// Each crate in the table of a page, and its example.
fn examples(page: &str) -> impl Iterator<Item = (&str, &str)> {
    let links =
        page.lines().filter_map(|row| row.strip_suffix(") |")?.rsplit_once("(../../crates/"));
    links.filter_map(|(_, path)| path.split_once('/'))
}

struct Outside<'a> {
    root: &'a Path,
    url: String,
}

impl Outside<'_> {
    fn cargo(&self, dir: &Path) -> Step {
        Step::cargo(dir)
            .env("CARGO_TARGET_DIR", &self.root.join("target/outside").to_string_lossy())
    }

    /// Does what docs/use/embedding.md tells a user to do.
    fn run_example(&self, name: &str, example: &str, endpoint: &str) -> anyhow::Result<()> {
        let source = fs::read_to_string(self.root.join("crates").join(name).join(example))?;
        ensure!(source.lines().count() < EXAMPLE_LINES, "{name}: {example} is too long");
        let project = tempfile::tempdir()?;
        let cargo = |args: &str| self.cargo(project.path()).arg("--quiet").args(args);
        cargo("init --vcs none --name").arg(format!("try-{name}")).run()?;
        fs::write(project.path().join("src/main.rs"), &source)?;
        for (used, items) in
            source.lines().filter_map(|line| line.strip_prefix("use drystone_")?.split_once("::"))
        {
            let features = if items.starts_with("testing") { "--features testing" } else { "" };
            cargo(&format!("add drystone-{used} {features} --git")).arg(&self.url).run()?;
        }
        for (_, args) in EXTERNAL.iter().filter(|(path, _)| source.contains(path)) {
            cargo("add").args(args).run()?;
        }
        let run = cargo("run");
        if name == "drystone-client" { run.arg(endpoint) } else { run }.run()?;
        let lock = fs::read_to_string(project.path().join("Cargo.lock"))?;
        ensure!(!lock.contains("rocksdb"), "{name} depends on RocksDB");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guide_links_an_example_for_each_crate() {
        let page = include_str!("../../docs/use/embedding.md");
        let crates = crate::repository_root().join("crates");
        let found =
            examples(page).filter(|(name, example)| crates.join(name).join(example).exists());
        assert_eq!(found.count(), page.matches("\n| [drystone-").count());
    }
}
