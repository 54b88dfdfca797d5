//! The example `replicated_store` under `kill -9`.

#[expect(dead_code, reason = "its `main`")]
#[path = "../../examples/replicated_store.rs"]
mod example;
#[path = "../../../drystone-raft-wal/tests/it/group.rs"]
mod group;

use drystone_process::{Cgroup, awaited};
use group::{Group, Member, ask};
use std::ops::Range;
use std::{env, fs};

const VALUE_BYTES: usize = 100_000;

/// Letters that compress little.
fn value(key: usize) -> String {
    let mut state = key as u64;
    String::from_iter((0..VALUE_BYTES).map(|_| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        char::from(b'0' + (state >> 58) as u8)
    }))
}

fn put(address: &str, keys: Range<usize>) {
    std::thread::scope(|scope| {
        for writer in 0..4 {
            let own = keys.clone().skip(writer).step_by(4);
            scope.spawn(|| {
                own.for_each(|key| _ = ask(address, &format!("put {key} {}", value(key))))
            });
        }
    });
}

fn check(address: &str, keys: impl Iterator<Item = usize>) {
    for key in keys {
        let found = ask(address, &format!("get {key}"));
        assert!(found.starts_with(&value(key)), "key {key} at {address}: {found:.20}");
    }
}

/// A figure from `/proc/PID/`.
fn figure(member: &Member, file: &str, name: &str) -> usize {
    let text = fs::read_to_string(format!("/proc/{}/{file}", member.0.id())).unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    line.split_whitespace().next().unwrap().parse().unwrap()
}

/// Returns the most bytes that a member read to restart.
fn fill_wipe_and_kill(test: &'static str, keys: usize, limit_bytes: Option<usize>) -> usize {
    let group = Group::new(test, example::run);
    let at = &group.at;
    let cgroups = limit_bytes.map(|bytes| [bytes; 3].map(Cgroup::create));
    let start = |n: usize| match &cgroups {
        Some(all) => Some(group.start_with(n, all[n % 3].command(env::current_exe().unwrap()))),
        None => Some(group.start(n)),
    };

    let mut members = [0, 1, 2].map(start);
    put(&at[0], 0..keys / 2);
    let leader = ask(&at[0], "leader").parse::<usize>().unwrap() - 1;
    members[leader] = None;
    members[leader] = start(leader);
    put(&at[0], keys / 2..keys);

    // Member 3 loses its directory, and returns as member 6. It is killed during its first import.
    members[2] = None;
    fs::remove_dir_all(group.dir.path().join("2")).unwrap();
    assert_eq!([ask(&at[0], "remove 3"), ask(&at[0], "add 6")], ["ok"; 2]);
    members[2] = start(5);
    awaited(|| fs::metadata(group.dir.path().join("5/stores/b")).map_err(|it| it.to_string()));
    members[2] = None;
    members[2] = start(5);
    put(&at[1], keys..keys + 50);
    check(&at[2], (0..keys + 50).rev().step_by(1 + keys / 2_000));
    assert!(group.dir.path().join("5/stores/current").exists());
    for member in members.iter().flatten() {
        eprintln!("{} MiB resident at most", figure(member, "status", "VmHWM:") >> 10);
    }

    drop(members);
    let members = [0, 1, 5].map(start);
    at.iter().for_each(|address| check(address, [0, keys + 49].into_iter()));
    let read = members.iter().flatten().map(|member| figure(member, "io", "rchar:")).max();
    at.iter().for_each(|address| check(address, (0..keys).step_by(keys / 100)));
    read.unwrap()
}

#[test]
fn the_store_on_disk_survives_kills_and_fills_a_wiped_member() {
    fill_wipe_and_kill("the_store_on_disk_survives", 600, None);
}

#[test]
#[ignore = "needs root, 10 GB of disk space and several minutes"]
fn the_store_holds_two_gigabytes_in_512_mib_and_restarts_without_reading_them() {
    let read = fill_wipe_and_kill("the_store_holds_two", 20_000, Some(512 << 20));
    eprintln!("a restart read {} MB at most", read / 1_000_000);
    assert!(read < 20_000 * VALUE_BYTES / 10);
}
