//! `cargo xtask optimize`: the binary that is packaged, built with profile-guided optimisation.

use crate::process::{Step, is_there};
use crate::{prerequisites, rocksdb, up};
use anyhow::{Context as _, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The instrumented binary need not be fast, and these do not change what it counts. They are flags,
/// because another profile of cargo would change the names of the functions.
const QUICKER: [&str; 4] =
    ["-Cdebuginfo=0", "-Clto=off", "-Clinker-plugin-lto=no", "-Cllvm-args=-inline-threshold=5"];

/// Builds an instrumented binary, runs the training load on it, and builds again with its profile.
/// The result takes the place of the release build, until cargo is asked for that again.
pub(crate) fn build(root: &Path) -> anyhow::Result<PathBuf> {
    prerequisites::build(root)?;
    let compiler = Compiler::find()?;
    let merger = compiler.profdata(root)?;
    let release = up::binary(root, "release");
    let target = release.ancestors().nth(2).context("the binary is in target/release")?;
    let profiles = target.join("profiles");
    // Counts of other code would be merged in.
    if profiles.exists() {
        fs::remove_dir_all(&profiles).context("cannot remove the old profiles")?;
    }
    let built = target.join(&compiler.host).join("release/drystone");

    let generate = format!("-Cprofile-generate={}", profiles.join("raw").display());
    compiler.compile(root, &[&[generate.as_str()], &QUICKER[..]].concat())?;
    let train = Step::cargo(root).args("run --quiet --package drystone-compare -- --train --bin");
    train.arg(built.to_string_lossy()).run()?;
    let merged = profiles.join("drystone.profdata");
    let merge = Step::new(root, &merger.to_string_lossy()).args("merge --output");
    merge.arg(merged.to_string_lossy()).arg(profiles.join("raw").to_string_lossy()).run()?;

    compiler.compile(root, &[&format!("-Cprofile-use={}", merged.display())])?;
    // A rename, because cargo's own binary there is a hard link into its cache.
    let copy = profiles.join("drystone");
    fs::copy(&built, &copy).context("cannot copy the binary")?;
    fs::rename(&copy, &release).with_context(|| format!("cannot write {}", release.display()))?;
    eprintln!("the optimised binary is {}", release.display());
    Ok(release)
}

/// What `rustc --version --verbose` says.
struct Compiler {
    host: String,
    /// Such as `22.1`. The format of profiles changes with it.
    llvm: String,
}

impl Compiler {
    fn find() -> anyhow::Result<Self> {
        let text = rustc(&["--version", "--verbose"])?;
        Self::read(&text).with_context(|| format!("no host or version of LLVM in: {text}"))
    }

    fn read(text: &str) -> Option<Self> {
        let value = |name| text.lines().find_map(|line| line.strip_prefix(name));
        let (llvm, _patch) = value("LLVM version: ")?.rsplit_once('.')?;
        Some(Self { host: value("host: ")?.to_owned(), llvm: llvm.to_owned() })
    }

    /// `--target` keeps the flags away from build scripts and macros.
    fn compile(&self, root: &Path, flags: &[&str]) -> anyhow::Result<()> {
        let own = std::env::var("RUSTFLAGS").unwrap_or_default();
        let flags = Vec::from_iter(own.split_whitespace().chain(flags.iter().copied()));
        Step::cargo(root)
            .env("CARGO_ENCODED_RUSTFLAGS", &flags.join("\x1f"))
            .args("build --release --package drystone --target")
            .arg(&self.host)
            .run()
    }

    /// The `llvm-profdata` of this compiler's LLVM. It is installed if it is missing.
    fn profdata(&self, root: &Path) -> anyhow::Result<PathBuf> {
        let libraries = PathBuf::from(rustc(&["--print", "target-libdir"])?.trim());
        let of_rustup = libraries.with_file_name("bin").join("llvm-profdata");
        let folder = rocksdb::cache()?.join("tools").join(format!("llvm-tools-{}", self.llvm));
        let of_conda = folder.join("bin/llvm-profdata");
        if !of_rustup.exists() && !of_conda.exists() {
            let install = if is_there("micromamba") {
                let create = Step::new(root, "micromamba").args("create -qy -c conda-forge -p");
                create.arg(folder.to_string_lossy()).arg(format!("llvm-tools={}", self.llvm))
            } else {
                Step::new(root, "rustup").args("component add llvm-tools")
            };
            install.run().with_context(|| format!("install llvm-profdata {}", self.llvm))?;
        }
        Ok(if of_rustup.exists() { of_rustup } else { of_conda })
    }
}

fn rustc(args: &[&str]) -> anyhow::Result<String> {
    let output = Command::new("rustc").args(args).output().context("cannot start rustc")?;
    ensure!(output.status.success(), "rustc: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tools_are_those_of_the_compilers_minor_version() {
        let text = "rustc 1.95.0\nhost: aarch64-unknown-linux-gnu\nLLVM version: 22.1.2\n";
        let Compiler { host, llvm } = Compiler::read(text).unwrap();
        assert_eq!((host.as_str(), llvm.as_str()), ("aarch64-unknown-linux-gnu", "22.1"));
    }
}
