//! Client libraries of other languages.

use drystone_cluster::{Cluster, Launch, Program};
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::{NamedTempFile, TempPath};

/// Set to 1, this variable makes the tests run that need Python and the network.
const SWITCH: &str = "DRYSTONE_PYTHON_TESTS";

/// Runs a program to its end; its output, or a message with everything it printed.
fn run(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        return Ok(text);
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    Err(format!("{command:?}: {}\n{text}\n{errors}", output.status))
}

/// A client library of Python's: its module, and what pip is to fetch.
struct Library {
    module: &'static str,
    wanted: &'static [&'static str],
    script: &'static str,
}

/// etcd3's generated code is of a time before protobuf 4.
const ETCD3: Library = Library {
    module: "etcd3",
    wanted: &["etcd3==0.12.0", "protobuf==3.20.*"],
    script: "python/etcd3_client.py",
};
/// It uses the JSON gateway.
const ETCD3GW: Library =
    Library { module: "etcd3gw", wanted: &["etcd3gw==2.8.0"], script: "python/etcd3gw_client.py" };

/// A Python with the library in it, under the target directory, made when it is not there.
fn python(library: &Library) -> Result<PathBuf, String> {
    let module = library.module;
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{module}-venv"));
    let python = dir.join("bin/python");
    let import = format!("import {module}");
    let works = |python: &Path| run(Command::new(python).args(["-c", &import])).is_ok();
    if works(&python) {
        return Ok(python);
    }
    run(Command::new("python3").args(["-m", "venv", "--clear"]).arg(&dir))?;
    let pip = ["-m", "pip", "install", "--quiet"];
    run(Command::new(&python).args(pip).args(library.wanted))?;
    if works(&python) { Ok(python) } else { Err(format!("{module} does not import")) }
}

/// Builds a package or file with etcd's Go client; `None` without Go.
pub(crate) async fn go_program(source: &Path) -> Option<TempPath> {
    if drystone_cluster::built().is_none() {
        drystone_process::skip("Go");
        return None;
    }
    let program = NamedTempFile::new().unwrap().into_temp_path();
    let mut go = Command::new("go");
    go.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../drystone-cluster/go"));
    // The settings of `go/build`, which has compiled the client already.
    go.env("CGO_ENABLED", "0")
        .args(["build", "-trimpath", "-buildvcs=false", "-o"])
        .arg(&program)
        .arg(source);
    tokio::task::spawn_blocking(move || run(&mut go)).await.unwrap().unwrap();
    Some(program)
}

/// The first program of docs/use/clients.md that has `text` in it, for the address of `cluster`.
fn snippet(text: &str, cluster: &Cluster) -> String {
    let mut blocks =
        include_str!("../../../../docs/use/clients.md").split("```").skip(1).step_by(2);
    let (_language, code) =
        blocks.find(|block| block.contains(text)).unwrap().split_once('\n').unwrap();
    code.replace("2379", cluster.endpoints()[0].rsplit(':').next().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_go_program_of_the_documentation() {
    let cluster = Cluster::start(&Program::drystone().unwrap(), &Launch::of(1)).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let source = folder.path().join("main.go");
    std::fs::write(&source, snippet("package main", &cluster)).unwrap();
    let Some(program) = go_program(&source).await else { return };
    assert_eq!(run(&mut Command::new(&program)).unwrap(), "hello\n");
}

async fn passes(library: &Library) {
    if std::env::var_os(SWITCH).is_none_or(|value| value != "1") {
        drystone_process::skip(&format!("{SWITCH}=1, python3 with venv, and the network for pip"));
        return;
    }
    let python = python(library).unwrap_or_else(|error| panic!("{error}"));
    let drystone = Program::drystone().unwrap_or_else(|error| panic!("{error}"));
    let cluster = Cluster::start(&drystone, &Launch::of(1)).await.unwrap();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join(library.script);
    let mut command = Command::new(&python);
    command.arg(script).args(cluster.endpoints());
    let printed = tokio::task::spawn_blocking(move || run(&mut command)).await.unwrap();
    let printed = printed.unwrap_or_else(|error| panic!("{error}\n{}", cluster.logs()));
    assert!(printed.trim_end().ends_with("all passed"), "{printed}");
    let documented = snippet(&format!("import {}\n", library.module), &cluster);
    assert_eq!(run(Command::new(python).args(["-c", &documented])).unwrap(), "hello\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn python_etcd3() {
    passes(&ETCD3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn python_etcd3gw() {
    passes(&ETCD3GW).await;
}
