//! `cargo xtask kubelet`: the images, the chart and the migration guides under real kubelets.
//!
//! This builds the images. The scenarios are in `go/kubelet` of `tests/drystone-cluster`, and the
//! scripts that create nodes are in its `node` directory.

use crate::arch::Arch;
use crate::process::Step;
use crate::release::images;
use crate::{etcd, files, image, prerequisites, up};
use anyhow::{Context as _, ensure};
use std::path::{Path, PathBuf};

/// Arguments of `cargo xtask kubelet`.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The scenarios, or prefixes of their names such as `chart`. Default: all.
    scenarios: Vec<String>,
    /// Print the scenarios instead of running them.
    #[arg(long)]
    list: bool,
    /// Test this binary instead of building one.
    #[arg(long, value_name = "PATH")]
    bin: Option<PathBuf>,
    /// Test the images and the binary of this release directory, such as target/dist.
    #[arg(long, value_name = "DIR", conflicts_with = "bin")]
    release: Option<PathBuf>,
    /// Use this existing, disposable cluster. Without it, nodes are created, which needs root and cgroup v1.
    #[arg(long, value_name = "PATH", requires = "load")]
    kubeconfig: Option<PathBuf>,
    /// The command that imports an image file into that cluster, such as 'kind load image-archive'.
    #[arg(long, value_name = "COMMAND", requires = "kubeconfig")]
    load: Option<String>,
    /// The number of rolling restarts.
    #[arg(long, default_value_t = 10)]
    restarts: u32,
    /// How far back `restore-kubeadm` restores. The scenario waits for that long.
    #[arg(long, value_name = "DURATION", default_value = "10m")]
    restore_age: String,
    /// How many scenarios may share a cluster at the same time.
    #[arg(long, default_value_t = 2)]
    parallel: u32,
    /// The directory for images, nodes and logs. Default: target/kubelet.
    #[arg(long, value_name = "PATH")]
    work: Option<PathBuf>,
}

/// Runs the command.
pub(crate) fn run(args: &Args, root: &Path) -> anyhow::Result<()> {
    let work = args.work.clone().unwrap_or_else(|| root.join("target/kubelet"));
    let work = std::path::absolute(work)?;
    Step::new(&root.join("tests/drystone-cluster/go"), "go")
        .env("CGO_ENABLED", "0")
        .args("build -trimpath -buildvcs=false -ldflags=-s -o")
        .path(&work.join("bin/"))
        .args("./kubelet/...")
        .run()?;

    let program = work.join("bin/kubelet");
    let run_scenarios = |step: Step| {
        let step = step
            .arg(format!("-existing={}", args.kubeconfig.is_some()))
            .arg(format!("-restore-age={}", args.restore_age))
            .args(&format!("-restarts={} -parallel={}", args.restarts, args.parallel));
        args.scenarios.iter().fold(step, Step::arg).run()
    };
    // This rejects unknown names before the slow steps.
    run_scenarios(step(root, &work, &program).arg("-list"))?;
    if args.list {
        return Ok(());
    }

    prerequisites::kubelet(root)?;
    if let (Some(kubeconfig), Some(load)) = (&args.kubeconfig, &args.load) {
        ensure!(kubeconfig.is_file(), "--kubeconfig: {} is not a file", kubeconfig.display());
        write_images(args, root, &work)?;
        for image in files::list(&work.join("images"))? {
            let shell = Step::new(root, "sh").in_callers_folder().arg("-c");
            shell.arg(format!("{load} \"$0\"")).path(&image).run()?;
        }
        let kubeconfig = kubeconfig.canonicalize()?;
        let step = step(root, &work, &program).env("KUBECONFIG", &kubeconfig.to_string_lossy());
        return run_scenarios(step);
    }

    prerequisites::nodes(root)?;
    // An interrupted run leaves its nodes behind.
    script(root, &work, "node.sh").arg("down").run()?;
    write_images(args, root, &work)?;
    script(root, &work, "prepare.sh").arg("kubernetes").run()?;
    let outcome = run_scenarios(script(root, &work, "node.sh").arg("client").path(&program));
    outcome.and(script(root, &work, "node.sh").arg("down").run())
}

fn write_images(args: &Args, root: &Path, work: &Path) -> anyhow::Result<()> {
    // These directories are in the nodes' PATH and LD_LIBRARY_PATH.
    let programs = work.join("share/bin");
    files::empty_folder(&programs)?;
    files::empty_folder(&work.join("share/lib"))?;
    files::empty_folder(&work.join("images"))?;
    match &args.release {
        Some(release) => copy_release(&std::path::absolute(release)?, &programs, work)?,
        None => build_images(args, root, &programs, work)?,
    }

    let etcd = std::env::var_os("DRYSTONE_ETCD_BIN")
        .map(PathBuf::from)
        .or_else(|| etcd::folder(root).map(Path::to_path_buf))
        .context("the migration scenarios need etcd, which could not be built")?;
    let prepare = || script(root, work, "prepare.sh");
    prepare().args("image etcd:3.6.0-test").path(&etcd.join("etcd-3.6")).run()?;
    prepare().args("image workload:test").path(&work.join("bin/workload")).run()?;
    prepare().arg("crds").run()
}

fn build_images(args: &Args, root: &Path, programs: &Path, work: &Path) -> anyhow::Result<()> {
    let binary = if let Some(binary) = &args.bin {
        binary.canonicalize().with_context(|| format!("cannot find {}", binary.display()))?
    } else {
        prerequisites::build(root)?;
        up::build(root, false)?
    };
    Step::new(programs, "strip").args("-o drystone").path(&binary).run()?;

    // ldd fails for a static binary.
    let listed = Step::new(root, "ldd").path(&binary).output().unwrap_or_default();
    let libraries = image::libraries(&listed)?;

    // The binary also runs on the nodes, which need the libraries of the compiler that built it.
    for name in ["libstdc++.so.6", "libgcc_s.so.1"] {
        if let Some(library) = libraries.iter().find(|library| library.ends_with(name)) {
            files::copy(Path::new(library), &work.join("share/lib").join(name))?;
        }
    }

    let stripped = programs.join("drystone");
    images::write_for_tests(root, &stripped, &libraries, work, &work.join("images"))
}

fn copy_release(release: &Path, programs: &Path, work: &Path) -> anyhow::Result<()> {
    let arch = Arch::host()?;
    for name in ["drystone", "etcd"] {
        let file = images::file_name(name, arch);
        files::copy(&release.join(&file), &work.join("images").join(&file))?;
    }

    let archive = format!("drystone-{}-linux-{}", env!("CARGO_PKG_VERSION"), arch.name());
    Step::new(programs, "tar")
        .args("--extract --strip-components=1 --file")
        .path(&release.join(format!("{archive}.tar.gz")))
        .arg(format!("{archive}/drystone"))
        .run()
}

fn script(root: &Path, work: &Path, name: &str) -> Step {
    step(root, work, &root.join("tests/drystone-cluster/node").join(name))
}

fn step(root: &Path, work: &Path, program: &Path) -> Step {
    Step::new(root, &program.to_string_lossy()).env("WORK", &work.to_string_lossy())
}
