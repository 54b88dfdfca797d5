//! `cargo xtask optimize`: the binary that is packaged, statically linked and built with profile-guided
//! optimisation.

use crate::arch::Arch;
use crate::dependencies::toolchain::{Toolchain, rust_version};
use crate::process::Step;
use crate::{files, prerequisites, rocksdb, tools, up};
use anyhow::Context as _;
use std::path::{Path, PathBuf};

/// The instrumented binary need not be fast, and these do not change what it counts. They are flags,
/// because another profile of cargo would change the names of the functions.
const QUICKER: [&str; 4] =
    ["-Cdebuginfo=0", "-Clto=off", "-Clinker-plugin-lto=no", "-Cllvm-args=-inline-threshold=5"];

/// Keeps the code that a member runs apart from the code that it does not, so that fewer of the binary's pages
/// are resident. GNU ld always does that, and ignores the option.
const GROUP_HOT_CODE: &str = "-Clink-arg=-Wl,-z,keep-text-section-prefix";

/// Builds an instrumented binary, runs the training load on it, and builds again with its profile.
/// The result takes the place of the release build, until cargo is asked for that again.
pub(crate) fn build(root: &Path) -> anyhow::Result<PathBuf> {
    let arch = Arch::host()?;
    prerequisites::build(root)?;
    let merger = profdata(root)?;
    let release = up::binary(root, "release");
    let target = release.ancestors().nth(2).context("the binary is in target/release")?;
    let profiles = target.join("profiles");
    // Counts of other code would be merged in.
    files::empty_folder(&profiles)?;

    let generate = format!("-Cprofile-generate={}", profiles.join("raw").display());
    let instrumented = compile(root, arch, &[&[generate.as_str()], &QUICKER[..]].concat())?;
    let trainer = up::build_test_program(root, "drystone-compare")?;
    Step::new(root, &trainer.to_string_lossy()).args("--train --bin").path(&instrumented).run()?;
    let merged = profiles.join("drystone.profdata");
    let merge = Step::new(root, &merger.to_string_lossy()).args("merge --output");
    merge.path(&merged).path(&profiles.join("raw")).run()?;

    let profile = format!("-Cprofile-use={}", merged.display());
    let optimised = compile(root, arch, &[&profile, GROUP_HOT_CODE])?;
    files::copy(&optimised, &release)?;
    eprintln!("the optimised binary is {}", release.display());
    Ok(release)
}

/// Builds a statically linked binary with these further flags of rustc, and returns its path.
pub(crate) fn compile(root: &Path, arch: Arch, flags: &[&str]) -> anyhow::Result<PathBuf> {
    let own = std::env::var("RUSTFLAGS").unwrap_or_default();
    let mut flags = Vec::from_iter(own.split_whitespace().chain(flags.iter().copied()));
    flags.push("-Ctarget-feature=+crt-static");
    // The crate getrandom looks for the system call with dlsym, which finds nothing in a static binary.
    // It would then need /dev/random.
    flags.push(r#"--cfg=getrandom_backend="linux_getrandom""#);
    let linker = format!("-Clinker={}", arch.tool("gcc"));
    let mut sysroot = None;
    if !arch.is_host() {
        prerequisites::build(root)?;
        sysroot = standard_library(root, arch)?.map(|path| format!("--sysroot={}", path.display()));
    }
    flags.push(&linker);
    flags.extend(sysroot.as_deref());

    // `--target` also keeps the flags away from build scripts and macros.
    let mut build = Step::cargo(root)
        .env("CARGO_ENCODED_RUSTFLAGS", &flags.join("\x1f"))
        .env(rocksdb::LIB_DIR, &rocksdb::for_static_binary(root, arch)?.to_string_lossy())
        .args("rustc --locked --release --package drystone --bin drystone --target")
        .arg(arch.target());
    match Toolchain::installed(root, arch) {
        Ok(mut toolchain) => {
            build = build.arg("--");
            if !arch.is_host() {
                let glibc = toolchain.replace_cross_glibc(root, arch)?;
                // Unlike -L, this also applies to the startup files, such as crt1.o.
                build = build.arg(format!("-Clink-arg=-B{}", glibc.display()));
            }
            let note = format!("-Clink-arg={}", toolchain.linker_option());
            build.arg("-Clink-arg=-Xlinker").arg(note).run()?;
        }
        Err(error) => {
            eprintln!("this binary cannot be packaged, because its glibc is unknown: {error:#}");
            build.run()?;
        }
    }
    Ok(built(root, arch))
}

/// Installs Rust's standard library for another architecture. Returns its sysroot if that is not the compiler's.
fn standard_library(root: &Path, arch: Arch) -> anyhow::Result<Option<PathBuf>> {
    let target = arch.target();
    let libraries = Step::new(root, "rustc").args("--print target-libdir --target").arg(&target);
    if Path::new(libraries.output()?.trim()).is_dir() {
        return Ok(None);
    }

    let version = rust_version(root)?;
    let folder = rocksdb::cache()?.join(format!("tools/rust-std-{target}-{version}"));
    let package = format!("rust-std-{target}={version}");
    if folder.join("lib/rustlib").is_dir() || tools::from_conda(root, &package, &folder).is_ok() {
        return Ok(Some(folder));
    }
    Step::new(root, "rustup").args("target add").arg(target).run()?;
    Ok(None)
}

/// Where cargo puts the binary of [`compile`].
pub(crate) fn built(root: &Path, arch: Arch) -> PathBuf {
    up::binary(root, &format!("{}/release", arch.target()))
}

/// The `llvm-profdata` of the compiler's LLVM. It is installed if it is missing.
fn profdata(root: &Path) -> anyhow::Result<PathBuf> {
    let rustc = |args| Step::new(root, "rustc").args(args).output();
    let version = rustc("--version --verbose")?;
    let llvm = llvm_version(&version).with_context(|| format!("no LLVM in: {version}"))?;
    let libraries = PathBuf::from(rustc("--print target-libdir")?.trim());
    let of_rustup = libraries.with_file_name("bin").join("llvm-profdata");
    let folder = rocksdb::cache()?.join("tools").join(format!("llvm-tools-{llvm}"));
    let of_conda = folder.join("bin/llvm-profdata");
    if !of_rustup.exists() && !of_conda.exists() {
        tools::from_conda(root, &format!("llvm-tools={llvm}"), &folder)
            .or_else(|_| Step::new(root, "rustup").args("component add llvm-tools").run())
            .with_context(|| format!("install llvm-profdata {llvm}"))?;
    }
    Ok(if of_rustup.exists() { of_rustup } else { of_conda })
}

/// Such as `22.1`. The format of profiles changes with it.
fn llvm_version(rustc: &str) -> Option<&str> {
    let version = rustc.lines().find_map(|line| line.strip_prefix("LLVM version: "))?;
    Some(version.rsplit_once('.')?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tools_are_those_of_the_compilers_minor_version() {
        let text = "rustc 1.95.0\nhost: aarch64-unknown-linux-gnu\nLLVM version: 22.1.2\n";
        assert_eq!(llvm_version(text), Some("22.1"));
    }
}
