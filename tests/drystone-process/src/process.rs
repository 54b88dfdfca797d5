//! One process and its log.

use crate::wait::awaited;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

/// A program that was started. Dropping it kills it.
#[derive(Debug)]
pub struct Process {
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts `command`, and appends both of its outputs to `log`.
    ///
    /// # Errors
    /// The log cannot be opened, or the program not be started.
    pub fn start(command: &mut Command, log: &Path) -> io::Result<Self> {
        Self::start_with_output(command, log, log)
    }

    /// [`Process::start`] with the standard output in a file of its own.
    ///
    /// # Errors
    /// As [`Process::start`].
    pub fn start_with_output(command: &mut Command, output: &Path, log: &Path) -> io::Result<Self> {
        let open = |path| File::options().create(true).append(true).open(path);
        let child =
            command.stdin(Stdio::null()).stdout(open(output)?).stderr(open(log)?).spawn()?;
        Ok(Self { child, log: log.to_owned() })
    }

    /// Its process id.
    #[must_use]
    pub fn pid(&self) -> i32 {
        Pid::from_child(&self.child).as_raw_pid()
    }

    /// Sends a signal.
    ///
    /// # Errors
    /// The process is gone.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    /// How it has ended; `None` while it runs.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("the process is a child of this one")
    }

    /// Waits until it has ended.
    ///
    /// # Panics
    /// With its log, if that takes too long.
    #[track_caller]
    pub fn wait_for_end(&mut self) -> ExitStatus {
        awaited(|| self.ended().ok_or_else(|| format!("the process still runs:\n{}", self.log())))
    }

    /// Sends a signal, and waits until the process has ended.
    ///
    /// # Panics
    /// If it was gone before, or does not end.
    #[track_caller]
    pub fn end(&mut self, signal: Signal) -> ExitStatus {
        self.signal(signal).expect("the process runs");
        self.wait_for_end()
    }

    /// Waits until `is_ready` holds.
    ///
    /// # Panics
    /// With its log, as soon as the process has ended, or if it takes too long.
    #[track_caller]
    pub fn wait_until(&mut self, mut is_ready: impl FnMut() -> bool) {
        awaited(|| {
            // Before the check, since a process may get ready and end at once.
            let ended = self.ended();
            if is_ready() {
                return Ok(());
            }
            assert!(ended.is_none(), "the process has ended by {ended:?}:\n{}", self.log());
            Err(format!("the process is not ready:\n{}", self.log()))
        });
    }

    /// What its log has so far.
    #[must_use]
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail only if the process is gone already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str, folder: &Path) -> Process {
        Process::start(Command::new("sh").args(["-c", script]), &folder.join("log")).unwrap()
    }

    #[test]
    fn a_process_ends_with_its_owner() {
        let folder = tempfile::tempdir().unwrap();
        let process = shell("exec sleep 100", folder.path());
        let entry = PathBuf::from(format!("/proc/{}", process.pid()));
        assert!(entry.exists());
        drop(process);
        assert!(!entry.exists());
    }

    #[test]
    #[should_panic(expected = "no such flag")]
    fn a_wait_for_a_process_that_has_ended_fails_with_its_log() {
        let folder = tempfile::tempdir().unwrap();
        shell("echo no such flag >&2; exit 2", folder.path()).wait_until(|| false);
    }
}
