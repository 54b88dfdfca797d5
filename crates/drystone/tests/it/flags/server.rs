//! A server that runs in a folder of its own, with its settings given in one way.

use super::{Way, command, row};
use crate::drystone;
use drystone_process::{Process, Signal};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

/// The log line after which clients are served.
const READY: &str = "ready to serve client requests";

/// A running server. Dropping it stops it.
pub(super) struct Running {
    process: Process,
    folder: tempfile::TempDir,
    /// Its client URL.
    pub(super) client: String,
    /// Its peer URL.
    pub(super) peer: String,
}

/// A URL of a free port.
pub(super) fn free(scheme: &str) -> String {
    format!("{scheme}://127.0.0.1:{}", crate::free_port())
}

impl Running {
    /// Starts a server with these flags and waits until it serves.
    pub(super) fn start(way: Way, flags: &[(&str, &str)]) -> Self {
        let running = Self::launch(way, flags);
        running.wait_for_log(READY)
    }

    /// Starts a server with these flags in addition to those of its data and its ports.
    pub(super) fn launch(way: Way, flags: &[(&str, &str)]) -> Self {
        Self::launch_in(tempfile::tempdir().unwrap(), way, flags)
    }

    pub(super) fn launch_in(folder: tempfile::TempDir, way: Way, flags: &[(&str, &str)]) -> Self {
        let given = |name: &str| flags.iter().find(|(flag, _)| *flag == name).map(|(_, url)| *url);
        let url = |name| given(name).map_or_else(|| free("http"), str::to_owned);
        let (client, peer) = (url("listen-client-urls"), url("listen-peer-urls"));
        let data = folder.path().join("data").display().to_string();
        let mut settings = vec![
            ("data-dir", data.as_str()),
            ("listen-client-urls", client.as_str()),
            ("advertise-client-urls", client.as_str()),
            ("listen-peer-urls", peer.as_str()),
            ("initial-advertise-peer-urls", peer.as_str()),
        ];
        settings.retain(|(name, _)| given(name).is_none());
        settings.extend(flags);
        let rows: Vec<_> = settings.iter().map(|(name, value)| (row(name), *value)).collect();
        let mut server = command(folder.path(), &[], way, &rows);
        let output = folder.path().join("out");
        let process = Process::start_with_output(&mut server, &output, &folder.path().join("err"));
        Self { process: process.unwrap(), folder, client, peer }
    }

    /// Waits until its log contains this text.
    pub(super) fn wait_for_log(mut self, text: &str) -> Self {
        self.process.wait_until(|| output(self.folder.path()).contains(text));
        self
    }

    /// Waits until it exits by itself.
    pub(super) fn ends(&mut self) -> ExitStatus {
        self.process.wait_for_end()
    }

    /// Sends a signal and returns the exit status.
    pub(super) fn end(&mut self, signal: Signal) -> ExitStatus {
        self.process.end(signal)
    }

    /// Stops it, and returns its folder for the next server.
    pub(super) fn into_folder(mut self) -> tempfile::TempDir {
        self.end(Signal::KILL);
        self.folder
    }

    /// Runs a command of `drystone ctl` against it: whether it succeeded, and its output.
    pub(super) fn ctl(&self, args: &[&str]) -> (bool, String) {
        let endpoints = format!("--endpoints={}", self.client);
        let output = drystone(&[&["ctl", endpoints.as_str()][..], args].concat());
        (output.status.success(), super::both(&output))
    }

    /// Both output streams and the log file, if there is one.
    pub(super) fn output(&self) -> String {
        output(self.folder.path())
    }

    /// The content of `out`, `err` or a file of its folder.
    pub(super) fn stream(&self, name: &str) -> String {
        text(&self.path(name))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The status of the process from `/proc`.
    pub(super) fn status(&self) -> String {
        std::fs::read_to_string(format!("/proc/{}/status", self.process.pid())).unwrap()
    }
}

fn output(folder: &Path) -> String {
    ["out", "err", "log"].map(|name| text(&folder.join(name))).concat()
}

fn text(path: &Path) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}
