//! Clusters of etcd and Drystone. The cases are in `tests/drystone-cluster/go/mixed`.

use std::process::Command;

const CASES: &str = "-test.skip=TestStream|TestNextRelease";
const STREAM: &str = "-test.run=TestStream";

fn run(etcd: &str, selection: &str) {
    let Some(folder) = drystone_cluster::built() else {
        return drystone_process::skip("Go");
    };
    let mut command = Command::new(folder.join("mixed"));
    command.args([selection, "-drystone", env!("CARGO_BIN_EXE_drystone")]);
    assert!(command.arg("-etcd").arg(folder.join(etcd)).status().unwrap().success());
}

#[test]
fn drystone_joins_and_leaves_etcd_3_5() {
    run("etcd-3.5", CASES);
}

#[test]
fn drystone_joins_and_leaves_etcd_3_6() {
    run("etcd-3.6", CASES);
}

#[test]
fn drystone_joins_and_leaves_etcd_3_7() {
    run("etcd", CASES);
}

#[test]
fn drystone_replaces_etcd_3_8_after_its_downgrade() {
    run("etcd-3.8", "-test.run=TestNextRelease");
}

#[test]
fn a_random_stream_leaves_the_same_buckets_as_in_etcd_3_5() {
    run("etcd-3.5", STREAM);
}

#[test]
fn a_random_stream_leaves_the_same_buckets_as_in_etcd_3_6() {
    run("etcd-3.6", STREAM);
}

#[test]
fn a_random_stream_leaves_the_same_buckets_as_in_etcd_3_7() {
    run("etcd", STREAM);
}
