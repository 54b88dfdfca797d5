//! `cargo xtask release`: all files of a release, in `target/dist`.

mod archive;
pub(crate) mod images;
mod notes;
mod source;

use crate::arch::Arch;
use crate::dependencies::Dependencies;
use crate::dependencies::toolchain::Toolchain;
use crate::process::Step;
use crate::{docs, files, optimize, package, prerequisites, tools};
use anyhow::{Context as _, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Arguments of `cargo xtask release`.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The architectures to build.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "amd64,arm64")]
    arch: Vec<Arch>,
    /// Use this binary from `cargo xtask optimize` for its architecture. Otherwise a foreign architecture is
    /// cross-compiled, without profile-guided optimization.
    #[arg(long, value_name = "PATH")]
    binary: Vec<PathBuf>,
    /// Allow uncommitted changes and binaries of another commit, to try a change of the packaging.
    #[arg(long)]
    allow_dirty: bool,
    /// Also test the archives in an empty root, the images' files, the source archive, and the package in a bare Debian. Needs root.
    #[arg(long)]
    check: bool,
}

/// Runs the command.
pub(crate) fn run(args: &Args, root: &Path) -> anyhow::Result<()> {
    let git = |args| Step::new(root, "git").args(args).output();
    ensure!(
        args.allow_dirty || git("status --porcelain")?.is_empty(),
        "the work tree has uncommitted changes; commit them, or pass --allow-dirty"
    );
    let commit = git("rev-parse HEAD")?;
    let committed = git("log -1 --format=%cI")?;
    let notes = notes::markdown()?;
    prerequisites::release(root, &args.arch)?;
    if args.check {
        prerequisites::check_release(root)?;
    }
    let mut given = Vec::new();
    for binary in &args.binary {
        given.push((Arch::of(binary)?, binary.canonicalize()?));
    }
    let given = |arch| given.iter().find(|(of, _)| *of == arch).map(|(_, binary)| binary);
    for &arch in &args.arch {
        check_glibc(root, arch, given(arch))?;
    }
    let helm = tools::ensure_helm(root)?;
    let registry = registry(root)?;
    let work = root.join("target/release-work");
    let dist = work.join("dist");
    files::empty_folder(&work)?;
    files::empty_folder(&dist)?;

    let mut sources = BTreeSet::new();
    for &arch in &args.arch {
        let binary = match given(arch) {
            Some(binary) => binary.clone(),
            None if arch.is_host() => optimize::build(root)?,
            None => optimize::compile(root, arch, &[])?,
        };
        check_binary(root, &binary, if args.allow_dirty { "" } else { &commit })?;
        package::pack(root, &binary, &dist)?;
        let unpacked = archive::binary(root, &binary, &work, &dist)?;
        let etcd_version = archive::etcd_version(root, &binary)?;
        archive::etcd_layout(&unpacked, &etcd_version, arch, &work, &dist)?;
        let packages = images::write(root, &unpacked, &registry, &work, &dist)?;
        let toolchain = Toolchain::of(root, &binary)?;
        // Debian may have published an update during the build.
        toolchain.check_glibc_against(&packages.glibc, &binary.to_string_lossy())?;
        sources.extend(packages.sources.into_iter().chain(toolchain.source_packages()));
        let packages = packages.list;

        let dependencies = Dependencies::of(root, &binary)?;
        let digest = Step::new(&unpacked, "sha256sum").arg("drystone").output()?;
        fs::write(
            dist.join(format!("drystone-{VERSION}-dependencies-{}.txt", arch.name())),
            format!("{}\nDebian packages in the images:\n{packages}", dependencies.list()),
        )?;
        fs::write(
            dist.join(format!("drystone-{VERSION}-sbom-{}.cdx.json", arch.name())),
            format!("{:#}\n", dependencies.sbom(arch, &digest, committed.trim(), &packages)),
        )?;
    }
    source::write(root, &sources, &work, &dist)?;
    chart(root, &helm, &registry, &work, &dist)?;
    docs::run(root)?;
    let manual = format!("drystone-{VERSION}-manual");
    Step::new(&work, "cp").arg("-r").path(&root.join("target/docs/book")).arg(&manual).run()?;
    archive::folder(&work, &manual, &dist)?;
    fs::write(dist.join(format!("drystone-{VERSION}-notes.md")), notes)?;
    let sums = Step::new(&dist, "sh").arg("-c").arg("sha256sum -- *").output()?;
    fs::write(dist.join("SHA256SUMS"), sums)?;

    if args.check {
        check(root, &args.arch, &work, &dist)?;
    }
    // Last, so that this folder never has a release that is incomplete or has failed its check.
    let finished = root.join("target/dist");
    files::empty_folder(&finished)?;
    fs::rename(&dist, &finished)?;
    eprintln!("release: the files of {VERSION} are in {}", finished.display());
    Ok(())
}

fn registry(root: &Path) -> anyhow::Result<String> {
    let metadata = cargo_metadata::MetadataCommand::new().current_dir(root).no_deps().exec()?;
    let registry = metadata.workspace_metadata["images"]["registry"].as_str();
    Ok(registry.context("Cargo.toml has no workspace.metadata.images.registry")?.to_owned())
}

/// Refuses an outdated glibc before anything is built.
fn check_glibc(root: &Path, arch: Arch, given: Option<&PathBuf>) -> anyhow::Result<()> {
    if let Some(binary) = given {
        return Toolchain::of(root, binary)?.check_glibc(root, &binary.to_string_lossy());
    }
    prerequisites::compilers(root)?;
    let mut toolchain = Toolchain::installed(root, arch)?;
    if !arch.is_host() {
        toolchain.replace_cross_glibc(root, arch)?;
    }
    toolchain.check_glibc(root, "this machine")
}

/// Refuses a binary that needs shared libraries, or is of another version or commit.
fn check_binary(root: &Path, binary: &Path, commit: &str) -> anyhow::Result<()> {
    let name = binary.display();
    let sections = Step::new(root, "readelf").arg("--dynamic").path(binary).output()?;
    ensure!(
        !sections.contains("(NEEDED)"),
        "{name} needs shared libraries; build it with `cargo xtask optimize`"
    );
    let runner = Step::new(root, &Arch::of(binary)?.runner());
    let version = runner.path(binary).arg("--version").output()?;
    let expected = format!("drystone-{VERSION}+{commit:.8}");
    ensure!(version.contains(&expected), "{name} is not {expected}, but:\n{version}");
    Ok(())
}

/// Packages the chart, with this release's image as its default.
fn chart(root: &Path, helm: &str, registry: &str, work: &Path, dist: &Path) -> anyhow::Result<()> {
    const UNSET: &str = "  repository: \"\"\n";
    let chart = work.join("drystone");
    Step::new(root, "cp").args("-r --dereference deploy/helm/drystone").path(&chart).run()?;
    let values = fs::read_to_string(chart.join("values.yaml"))?;
    ensure!(values.matches(UNSET).count() == 1, "values.yaml must have one line {UNSET:?}");
    let values = values.replace(UNSET, &format!("  repository: \"{registry}/drystone\"\n"));
    fs::write(chart.join("values.yaml"), values)?;
    Step::new(dist, helm).args("lint --strict").path(&chart).run()?;
    let versions = format!("--version {VERSION} --app-version v{VERSION}");
    Step::new(dist, helm).arg("package").path(&chart).args(&versions).run()
}

fn check(root: &Path, arches: &[Arch], work: &Path, dist: &Path) -> anyhow::Result<()> {
    let folder = work.join("check");
    files::empty_folder(&folder)?;
    // Its servers, ports and mounts end with these namespaces.
    let script = Step::new(&folder, "unshare")
        .args("--net --pid --fork --kill-child --mount-proc bash")
        .path(&root.join("xtask/src/release/check.sh"))
        .path(dist);
    arches.iter().fold(script, |script, arch| script.arg(arch.name()).arg(arch.runner())).run()?;
    if let Some(&host) = arches.iter().find(|arch| arch.is_host()) {
        package::boot::run(&dist.join(package::file_name(host)), &folder)?;
    }
    Ok(())
}
