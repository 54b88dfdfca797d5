//! A member with a full store under a memory limit that the kernel enforces.

use crate::{DRYSTONE, drystone};
use drystone_cluster::process::anonymous_bytes;
use drystone_process::{Cgroup, Process, Signal, Urls};
use std::path::Path;
use std::time::Duration;

fn start_member(cgroup: &Cgroup, dir: &Path, urls: &Urls) -> Process {
    let mut server = cgroup.command(DRYSTONE);
    server.args(urls.flags()).arg(format!("--initial-cluster=default={}", urls.peer));
    server.arg("--data-dir").arg(dir.join("data"));

    let mut member = Process::start(&mut server, &dir.join("log")).unwrap();
    member.wait_until(|| {
        drystone(&["ctl", "get", "a", "--endpoints", &urls.client]).status.success()
    });
    member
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
    let mut member = start_member(&cgroup, dir.path(), &urls);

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
    member = start_member(&cgroup, dir.path(), &urls);
    assert_eq!(survive(&mut member, &urls, hash), before);
    survive(&mut member, &urls, &burst);
}
