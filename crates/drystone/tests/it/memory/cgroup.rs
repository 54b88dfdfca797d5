//! A member with a full store under a memory limit that the kernel enforces.

use crate::drystone;
use drystone_cluster::process::anonymous_bytes;
use drystone_process::{Process, Signal, Urls};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// A memory cgroup of version 1 or 2, which is removed on drop.
pub(super) struct Cgroup(PathBuf);

impl Cgroup {
    pub(super) fn create(limit_bytes: usize) -> Self {
        let own = fs::read_to_string("/proc/self/cgroup").unwrap();
        let path = |marker| own.lines().find_map(|line| Some(line.split_once(marker)?.1));
        let (parent, memory, swap) = if let Some(path) = path(":memory:/") {
            let parent = Path::new("/sys/fs/cgroup/memory").join(path);
            (parent, "memory.limit_in_bytes", ("memory.memsw.limit_in_bytes", limit_bytes))
        } else {
            // In version 2, a cgroup with processes cannot pass a controller to its children.
            let own = Path::new("/sys/fs/cgroup").join(path("0::/").unwrap());
            let parent = own.ancestors().find(|dir| {
                fs::read_to_string(dir.join("cgroup.subtree_control"))
                    .is_ok_and(|it| it.contains("memory"))
            });
            let parent = parent.expect("a cgroup delegates the memory controller");
            (parent.to_owned(), "memory.max", ("memory.swap.max", 0))
        };

        let cgroup = Self(parent.join(format!("drystone-test-{}", std::process::id())));
        fs::create_dir(&cgroup.0).expect("creating a cgroup needs root");
        fs::write(cgroup.0.join(memory), limit_bytes.to_string()).unwrap();
        if cgroup.0.join(swap.0).exists() {
            fs::write(cgroup.0.join(swap.0), swap.1.to_string()).unwrap();
        }
        cgroup
    }

    /// The binary, to be run in this cgroup.
    pub(super) fn drystone(&self) -> Command {
        let mut server = Command::new("/bin/sh");
        server.env_clear().args(["-c", r#"echo $$ >"$0" && exec "$@""#]);
        server.arg(self.0.join("cgroup.procs")).arg(env!("CARGO_BIN_EXE_drystone"));
        server
    }

    fn start_member(&self, dir: &Path, urls: &Urls) -> Process {
        let mut server = self.drystone();
        server.args(urls.flags()).arg(format!("--initial-cluster=default={}", urls.peer));
        server.arg("--data-dir").arg(dir.join("data"));

        let mut member = Process::start(&mut server, &dir.join("log")).unwrap();
        member.wait_until(|| {
            drystone(&["ctl", "get", "a", "--endpoints", &urls.client]).status.success()
        });
        member
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

/// Runs a command against the member, which must survive it. Returns the command's output.
fn survive(member: &mut Process, urls: &Urls, command: &str) -> String {
    let args = Vec::from_iter(command.split(' ').chain(["--endpoints", &urls.client]));
    let mut peak_mib = 0;
    let output = std::thread::scope(|scope| {
        let running = scope.spawn(|| drystone(&args));
        while !running.is_finished() {
            assert_eq!(member.ended(), None, "the member died during {command}");
            peak_mib = peak_mib.max(anonymous_bytes(member.pid()).unwrap_or(0) >> 20);
            std::thread::sleep(Duration::from_millis(50));
        }
        running.join().unwrap()
    });

    eprintln!("{peak_mib} MiB of anonymous memory at most: {command}");
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "needs root, 6 GB of disk space and several minutes"]
fn a_full_store_survives_load_a_hash_and_a_snapshot_in_128_mib() {
    let dir = tempfile::tempdir().unwrap();
    let urls = Urls::free();
    let cgroup = Cgroup::create(128 << 20);
    let mut member = cgroup.start_member(dir.path(), &urls);

    // Together with the bursts, this fills 99% of the default quota.
    let put = "bench put --val-size 8192 --keys 247000";
    survive(&mut member, &urls, &format!("{put} --sequential --total 247000"));
    let burst = format!("{put} --total 5000 --clients 500 --connections 50");
    let hash = "ctl endpoint hashkv --command-timeout 30m";
    survive(&mut member, &urls, &burst);
    let before = survive(&mut member, &urls, hash);
    let snapshot = dir.path().join("snapshot.db");
    survive(&mut member, &urls, &format!("ctl snapshot save {}", snapshot.display()));
    assert!(snapshot.metadata().unwrap().len() > 2_000_000_000);

    member.end(Signal::KILL);
    member = cgroup.start_member(dir.path(), &urls);
    assert_eq!(survive(&mut member, &urls, hash), before);
    survive(&mut member, &urls, &burst);
}
