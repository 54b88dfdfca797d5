//! The memory of a real member.

mod cgroup;
mod crowds;
mod flood;
mod lasting;
mod ordinary;
mod overload;
mod proxy;
mod receivers;
mod requests;
mod responses;
mod sockets;

use drystone_cluster::{Cluster, Launch};
use std::time::Duration;

/// Without the mapped binary, which the kernel may drop at any time.
fn anonymous_mib(pid: i32) -> u64 {
    drystone_cluster::process::anonymous_bytes(pid).unwrap() >> 20
}

#[tokio::test]
async fn an_idle_member_returns_its_caches_to_the_system() {
    let cluster = Cluster::start(&crate::program(), &Launch::of(1)).await.unwrap();
    let (kv, value) = (cluster.client().kv(), vec![7_u8; 64 << 10]);
    for key in 0..2_000 {
        kv.put(key.to_string(), value.clone()).await.unwrap();
        // A large value that is never read would soon leave the cache.
        kv.get(key.to_string()).await.unwrap();
    }
    let pid = cluster.members()[0].pid().unwrap();
    let (full, mut tries) = (anonymous_mib(pid), 0..800);
    // The 125 MiB of values leave the cache after two to four minutes.
    while anonymous_mib(pid) + 100 > full {
        assert!(tries.next().is_some(), "holds {} of {full} MiB", anonymous_mib(pid));
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(kv.get("0").await.unwrap().unwrap().value, value);
}
