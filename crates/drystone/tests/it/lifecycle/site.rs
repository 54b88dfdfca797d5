//! Members as processes, by number, each with its ports and directories in one folder.

use crate::flags::wire;
use crate::{drystone, run, stdout_of};
use drystone_process::{Process, Signal, Urls, awaited};
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

const MEMBERS: usize = 4;

pub(super) struct Site {
    running: [Option<Process>; MEMBERS],
    urls: [Urls; MEMBERS],
    /// Last, so that it is removed after the processes have ended.
    folder: tempfile::TempDir,
}

/// One of etcd's programs. Without Go, the test is reported as skipped.
pub(super) fn etcd_program(name: &str) -> Option<PathBuf> {
    let program = drystone_cluster::built().map(|folder| folder.join(name));
    if program.is_none() {
        drystone_process::skip("etcd's programs, which are built with Go");
    }
    program
}

impl Site {
    pub(super) fn new() -> Self {
        let urls = std::array::from_fn(|_| Urls::free());
        Self { folder: tempfile::tempdir().unwrap(), urls, running: Default::default() }
    }

    /// A site whose `members` have been started as a new cluster.
    pub(super) fn started(members: &[usize], flags: &[&str]) -> Self {
        let mut site = Self::new();
        members.iter().for_each(|n| site.start(*n, members, flags));
        site
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn text(&self, name: &str) -> String {
        self.path(name).display().to_string()
    }

    pub(super) fn remove(&self, name: &str) {
        fs::remove_dir_all(self.path(name)).unwrap();
    }

    pub(super) fn copy(&self, from: &str, to: &str) {
        stdout_of(Command::new("cp").args(["-aT", &self.text(from), &self.text(to)]));
    }

    pub(super) fn peer(&self, n: usize) -> String {
        self.urls[n].peer.clone()
    }

    /// The flags that the server and the restores share. The data directory is `m<n>`.
    pub(super) fn member_flags(&self, n: usize, cluster: &[usize]) -> Vec<String> {
        let cluster: Vec<String> =
            cluster.iter().map(|n| format!("m{n}={}", self.peer(*n))).collect();
        vec![
            format!("--name=m{n}"),
            format!("--data-dir={}", self.text(&format!("m{n}"))),
            format!("--initial-advertise-peer-urls={}", self.peer(n)),
            format!("--initial-cluster={}", cluster.join(",")),
        ]
    }

    pub(super) fn start(&mut self, n: usize, cluster: &[usize], flags: &[&str]) {
        self.start_program(Path::new(env!("CARGO_BIN_EXE_drystone")), n, cluster, flags);
    }

    pub(super) fn start_program(
        &mut self,
        program: &Path,
        n: usize,
        cluster: &[usize],
        flags: &[&str],
    ) {
        self.start_command(Command::new(program), n, cluster, flags);
    }

    pub(super) fn start_command(
        &mut self,
        mut server: Command,
        n: usize,
        cluster: &[usize],
        flags: &[&str],
    ) {
        assert!(self.running[n].is_none());
        let log = self.path(&format!("log{n}"));
        File::create(&log).unwrap();
        server.env_clear().args(self.member_flags(n, cluster)).args(self.urls[n].flags());
        server.arg("--strict-reconfig-check=false").args(flags);
        self.running[n] = Some(Process::start(&mut server, &log).unwrap());
    }

    pub(super) fn kill(&mut self, n: usize) {
        self.running[n] = None;
    }

    pub(super) fn terminate(&mut self, n: usize) {
        self.terminate_all(&[n]);
    }

    /// Sends SIGTERM to these members at once.
    pub(super) fn terminate_all(&mut self, members: &[usize]) {
        self.signal(Signal::TERM, members);
        for n in members {
            self.running[*n].take().unwrap().wait_for_end();
        }
    }

    pub(super) fn signal(&self, signal: Signal, members: &[usize]) {
        for n in members {
            self.running[*n].as_ref().unwrap().signal(signal).unwrap();
        }
    }

    /// The log of a member's last start.
    pub(super) fn log(&self, n: usize) -> String {
        fs::read_to_string(self.path(&format!("log{n}"))).unwrap_or_default()
    }

    /// Waits until a member exits with an error, and returns its log.
    pub(super) fn refusal(&mut self, n: usize) -> String {
        assert_eq!(self.running[n].take().unwrap().wait_for_end().code(), Some(1));
        self.log(n)
    }

    /// Repeats `look` until it succeeds.
    pub(super) fn awaited<T>(&self, mut look: impl FnMut() -> Result<T, String>) -> T {
        let logs = || (0..MEMBERS).map(|n| self.log(n)).collect::<String>();
        awaited(|| look().map_err(|last| format!("{last}\n{}", logs())))
    }

    /// Repeats `look` until its text contains `part`.
    pub(super) fn wait_for(&self, part: &str, look: impl Fn() -> Result<String, String>) {
        self.awaited(|| {
            let text = look()?;
            if text.contains(part) { Ok(()) } else { Err(format!("no {part:?} in {text}")) }
        });
    }

    /// Waits until a member has stored what its repair needs.
    pub(super) fn wait_for_history_id(&self, n: usize) {
        let path = self.path(&format!("m{n}/member/history.json"));
        self.awaited(|| fs::read(&path).map_err(|error| error.to_string()));
    }

    /// Overwrites a part of the header of each segment.
    pub(super) fn damage_log(&self, n: usize) {
        for entry in fs::read_dir(self.path(&format!("m{n}/member/wal"))).unwrap() {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|it| it == "wal") {
                File::options().write(true).open(path).unwrap().write_all_at(b"XXXX", 20).unwrap();
            }
        }
    }

    pub(super) fn ctl(&self, n: usize, words: &str) -> Result<String, String> {
        let args = ["ctl", "--endpoints", &self.urls[n].client].into_iter().chain(words.split(' '));
        run(&args.collect::<Vec<_>>())
    }

    /// The response to `GET /readyz`, with its head.
    pub(super) fn readyz(&self, n: usize) -> String {
        wire::get(&self.urls[n].client, "/readyz")
    }

    /// The same for the versions that a member reports to its peers.
    pub(super) fn peer_version(&self, n: usize) -> String {
        wire::get(&self.urls[n].peer, "/version")
    }

    pub(super) fn endpoints(&self, members: &[usize]) -> String {
        Vec::from_iter(members.iter().map(|n| self.urls[*n].client.as_str())).join(",")
    }

    /// What `endpoint health` writes to stderr once it succeeds.
    pub(super) fn health_warnings(&self, members: &[usize]) -> String {
        self.awaited(|| {
            let output =
                drystone(&["ctl", "--endpoints", &self.endpoints(members), "endpoint", "health"]);
            let text = String::from_utf8(output.stderr).unwrap();
            if output.status.success() { Ok(text) } else { Err(text) }
        })
    }

    /// Repeats a command until it succeeds.
    pub(super) fn ask(&self, n: usize, words: &str) -> String {
        self.awaited(|| self.ctl(n, words))
    }

    /// The id of member `n` and whether it is a learner, as `asked` lists it.
    pub(super) fn entry(&self, asked: usize, n: usize) -> Option<(String, bool)> {
        let list = self.ask(asked, "member list");
        let line = list.lines().find(|line| line.contains(&format!("{},", self.peer(n))))?;
        Some((line.split(',').next()?.to_owned(), line.ends_with("true")))
    }

    /// Repeats a change of membership, which may time out, until the entry of member `n` shows it.
    fn change(&self, n: usize, words: &str, is_done: impl Fn(Option<bool>) -> bool) {
        self.awaited(|| {
            let answer = self.ctl(0, words);
            let is_learner = self.entry(0, n).map(|(_, is_learner)| is_learner);
            is_done(is_learner).then_some(()).ok_or(format!("{words}: {answer:?}"))
        });
    }

    pub(super) fn add_learner(&self, n: usize) {
        let words = format!("member add m{n} --learner --peer-urls={}", self.peer(n));
        self.change(n, &words, |role| role == Some(true));
    }

    pub(super) fn promote(&self, n: usize) {
        let (id, _) = self.entry(0, n).unwrap();
        self.change(n, &format!("member promote {id}"), |role| role == Some(false));
    }

    pub(super) fn remove_member(&self, n: usize) {
        let (id, _) = self.entry(0, n).unwrap();
        self.change(n, &format!("member remove {id}"), |role| role.is_none());
    }
}
