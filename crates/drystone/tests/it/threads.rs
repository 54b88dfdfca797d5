//! Which of a member's threads do the expensive work.

use drystone_client::{Keys, TryStreamExt as _};
use drystone_cluster::{Cluster, Launch, Stop};
use std::fs;

/// The bytes that the threads which apply entries have read from files.
fn read_by_applying_threads(pid: i32) -> u64 {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).unwrap();
    let counts = tasks.filter_map(|task| {
        let task = task.ok()?.path();
        let name = fs::read_to_string(task.join("comm")).ok()?;
        let io = fs::read_to_string(task.join("io")).ok()?;
        let bytes = io.lines().next()?.strip_prefix("rchar: ")?.parse::<u64>().ok()?;
        ["apply", "log"].contains(&name.trim_end()).then_some(bytes)
    });

    let counts = Vec::from_iter(counts);
    assert_eq!(counts.len(), 2);
    counts.iter().sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn large_previous_values_are_not_read_by_the_threads_that_apply_entries() {
    let launch = Launch { flags: vec!["--value-cache-bytes=1".into()], ..Launch::of(1) };
    let mut cluster = Cluster::start(&crate::program(), &launch).await.unwrap();
    for n in 0..2 {
        // Neither compression nor a delta makes these much smaller.
        let value: String = (n * 30..(n + 1) * 30).map(crate::deltas::template).collect();
        cluster.client().kv().put(format!("large/{n}"), value).await.unwrap();
    }
    // Moves the values from memory to the store's files.
    cluster.member_mut(0).restart(Stop::Terminate).await.unwrap();

    let kv = cluster.client().kv();
    let mut changes = kv.watch(Keys::prefix("large/")).prev_kv().await.unwrap();
    let pid = cluster.members()[0].pid().unwrap();
    let before = read_by_applying_threads(pid);
    kv.delete("large/0").await.unwrap();
    changes.try_next().await.unwrap().unwrap();
    kv.put("large/1", "small").await.unwrap();
    changes.try_next().await.unwrap().unwrap();

    let read = read_by_applying_threads(pid) - before;
    assert!(read < 100_000, "{read} bytes");
}
