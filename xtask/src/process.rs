//! Running other programs, each announced before it starts.

use crate::{rocksdb, unpacked};
use anyhow::{Context, bail, ensure};
use std::io::{Read as _, Seek as _};
use std::path::Path;
use std::process::Command;

/// A command that is printed before it runs.
pub(crate) struct Step {
    command: Command,
    args: Vec<String>,
}

impl Step {
    /// A step that runs `program` in the repository's root.
    pub(crate) fn new(root: &Path, program: &str) -> Self {
        let mut command = Command::new(program);
        command.current_dir(root).env("PATH", unpacked::path());
        // `cargo run` has set these for xtask itself. The build script of ring watches them, so it and
        // all that needs it would be compiled again after each plain call of cargo.
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
                command.env_remove(&name);
            }
        }
        Self { command, args: vec![program.to_owned()] }
    }

    /// A step of cargo.
    pub(crate) fn cargo(root: &Path) -> Self {
        // The cargo that runs this task, to keep the selected toolchain.
        let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
        Self { args: vec!["cargo".to_owned()], ..Self::like_cargo(root, &cargo) }
    }

    /// A step of a program that may call cargo.
    pub(crate) fn like_cargo(root: &Path, program: &str) -> Self {
        let mut step = Self::new(root, program);
        if let Some(folder) = rocksdb::folder() {
            step.command.env(rocksdb::LIB_DIR, folder);
        }
        step
    }

    /// Runs it in the working directory of the caller of `cargo xtask`, instead of in the root.
    pub(crate) fn in_callers_folder(mut self) -> Self {
        self.command.current_dir(".");
        self
    }

    /// Adds arguments, split at white space.
    pub(crate) fn args(mut self, args: &str) -> Self {
        for arg in args.split_whitespace() {
            self = self.arg(arg);
        }
        self
    }

    /// Adds one argument as it is.
    pub(crate) fn arg(mut self, arg: impl AsRef<str>) -> Self {
        self.command.arg(arg.as_ref());
        self.args.push(arg.as_ref().to_owned());
        self
    }

    /// Adds a path as one argument.
    pub(crate) fn path(self, path: &Path) -> Self {
        self.arg(path.to_string_lossy())
    }

    /// Sets an environment variable for this step.
    pub(crate) fn env(mut self, name: &str, value: &str) -> Self {
        self.command.env(name, value);
        self.args.insert(0, format!("{name}={value}"));
        self
    }

    /// Prints the step and runs it; an error names what failed.
    pub(crate) fn run(mut self) -> anyhow::Result<()> {
        let line = self.args.join(" ");
        eprintln!("+ {line}");
        let status = self.command.status().with_context(|| format!("cannot start: {line}"))?;
        if !status.success() {
            bail!("{line}: {status}");
        }
        Ok(())
    }

    /// As [`Step::run`], but returns what it would print.
    pub(crate) fn run_buffered(mut self) -> (String, anyhow::Result<()>) {
        let line = self.args.join(" ");
        let mut printed = format!("+ {line}\n").into_bytes();
        let mut run = || {
            let mut file = tempfile::tempfile()?;
            let command = self.command.stdout(file.try_clone()?).stderr(file.try_clone()?);
            let status = command.status().with_context(|| format!("cannot start: {line}"))?;
            file.rewind()?;
            file.read_to_end(&mut printed)?;
            ensure!(status.success(), "{line}: {status}");
            Ok(())
        };
        let outcome = run();
        (String::from_utf8_lossy(&printed).into_owned(), outcome)
    }

    /// Runs the step without announcing it, and returns its standard output.
    pub(crate) fn output(mut self) -> anyhow::Result<String> {
        let line = self.args.join(" ");
        let output = self.command.output().with_context(|| format!("cannot start: {line}"))?;
        if !output.status.success() {
            bail!("{line}: {}\n{}", output.status, String::from_utf8_lossy(&output.stderr));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// True when `program` can be started and answers `--version`.
pub(crate) fn is_there(program: &str) -> bool {
    Command::new(program)
        .env("PATH", unpacked::path())
        .arg("--version")
        .stdout(std::process::Stdio::null())
        .stderr(std::process::Stdio::null())
        .status()
        .is_ok()
}

/// Whether this runs in CI, where nothing may be skipped.
pub(crate) fn is_ci() -> bool {
    std::env::var_os("CI").is_some_and(|value| !value.is_empty())
}

/// Reports why a check does not run. In CI that is an error.
pub(crate) fn skip(reason: &str) -> anyhow::Result<()> {
    if is_ci() {
        bail!("{reason}; nothing may be skipped in CI");
    }
    eprintln!("skipped: {reason}");
    Ok(())
}
