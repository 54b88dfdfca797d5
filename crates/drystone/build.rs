//! Gives the binary its version with the commit, as in `0.2.0+1a2b3c4d`.

use std::path::Path;
use std::process::Command;

/// Names the commit in a build without git, such as that of the Dockerfile.
const COMMIT: &str = "DRYSTONE_COMMIT";

fn main() {
    println!("cargo::rerun-if-env-changed={COMMIT}");
    let named = std::env::var(COMMIT).ok().filter(|commit| !commit.is_empty());
    let commit = named.or_else(head).unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=DRYSTONE_VERSION={}+{commit:.8}", env!("CARGO_PKG_VERSION"));
}

fn head() -> Option<String> {
    // Sources that were unpacked inside another repository must not get its commit.
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    // A commit changes only the log of HEAD. A path that does not exist would rerun this in each build.
    for name in ["HEAD", "logs/HEAD"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
