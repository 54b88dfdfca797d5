//! The memory of a real member.

use drystone_cluster::{Cluster, Launch, Program, process};
use std::time::Duration;

#[tokio::test]
async fn an_idle_member_returns_its_caches_to_the_system() {
    let program = Program::at("drystone", env!("CARGO_BIN_EXE_drystone")).unwrap();
    let cluster = Cluster::start(&program, &Launch::of(1)).await.unwrap();
    let (kv, value) = (cluster.client().kv(), vec![7_u8; 64 << 10]);
    let resident = || process::memory(cluster.members()[0].pid().unwrap()).now;
    kv.put("first", "").await.unwrap();
    let empty = resident();
    for key in 0..2_000 {
        kv.put(key.to_string(), value.clone()).await.unwrap();
    }
    let grown = resident() - empty;
    assert!(grown > 100 << 20, "{grown}");
    // Values leave the cache after two to four minutes.
    let mut tries = 0..600;
    while resident() > empty + grown / 3 {
        assert!(tries.next().is_some(), "holds {} of {grown} bytes", resident() - empty);
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(kv.get("0").await.unwrap().unwrap().value, value);
}
