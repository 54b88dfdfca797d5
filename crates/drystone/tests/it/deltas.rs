//! A member that stores deltas gives etcd's responses and hashes.

use crate::repair::{files, has_metric, start, until};
use drystone_api::etcdserverpb::{
    CompactionRequest, DefragmentRequest, DeleteRangeRequest, HashKvRequest, PutRequest,
    RangeRequest,
};
use drystone_api::mvccpb::KeyValue;
use drystone_cluster::{Cluster, Launch, Member, Place, Program, Stop};
use drystone_process::Signal;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::path::Path;
use std::process::Command;

fn random(seed: impl std::hash::Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(seed)
}

/// 16 KB that all pods of a workload share.
pub(crate) fn template(workload: u64) -> String {
    (0..1_000).map(|word| format!("{:016x}", random((workload, word)))).collect()
}

/// Takes one random step, and returns the pairs in its response.
async fn change(cluster: &Cluster, step: u64) -> Vec<KeyValue> {
    let client = cluster.client();
    let workload = random((step, 0)) % 3;
    let key = format!("{workload}/{}", random((step, 1)) % 8).into();
    if random((step, 2)).is_multiple_of(10) {
        let request =
            DeleteRangeRequest { key, range_end: format!("{workload}0").into(), prev_kv: true };
        return client.delete_range(request).await.unwrap().prev_kvs;
    }

    // The templates change over time, so bases fall out of use.
    let mut value = template(workload + step / 120 * 3);
    value.insert_str(usize::try_from(random(step) % 16_000).unwrap(), &step.to_string());
    let request = PutRequest { key, value: value.into(), prev_kv: true, ..PutRequest::default() };
    Vec::from_iter(client.put(request).await.unwrap().prev_kv)
}

/// Compacts all but the last revisions. Returns the oldest state that is left, and the hash.
async fn compact(cluster: &Cluster) -> (Vec<KeyValue>, u32) {
    let client = cluster.client();
    let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() };
    let revision = client.range(all.clone()).await.unwrap().header.unwrap().revision - 20;
    client.compact(CompactionRequest { revision, physical: true }).await.unwrap();

    let oldest = client.range(RangeRequest { revision, ..all }).await.unwrap().kvs;
    (oldest, client.hash_kv(HashKvRequest::default()).await.unwrap().hash)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_random_history_with_kills_and_collections_matches_etcd() {
    let Some(tools) = std::env::var_os("DRYSTONE_ETCD_BIN") else {
        return drystone_process::skip("etcd");
    };
    let tools = Path::new(&tools);
    let etcd = Cluster::start(&Program::at("etcd", tools.join("etcd")).unwrap(), &Launch::of(1))
        .await
        .unwrap();
    let flags = ["--value-cache-bytes=1", "--block-cache-bytes=80000", "--snapshot-count=30"];
    let launch = Launch { flags: flags.map(String::from).into(), ..Launch::of(1) };
    let mut drystone = Cluster::start(&crate::program(), &launch).await.unwrap();
    until("the feature level", || has_metric(&drystone.members()[0], "drystone_feature_level 11"));

    let dir = tempfile::tempdir().unwrap();
    for round in 0..8 {
        for step in round * 60..(round + 1) * 60 {
            assert!(change(&drystone, step).await == change(&etcd, step).await, "step {step}");
        }
        let expected = compact(&etcd).await;
        assert!(compact(&drystone).await == expected, "round {round}");

        if round % 3 == 1 {
            drystone.client().defragment(DefragmentRequest {}).await.unwrap();
        }
        if round % 2 == 1 {
            drystone.member_mut(0).restart(Stop::Kill).await.unwrap();
        }

        // A member computes its hash from summaries, but etcdutl reads every value.
        let file = format!("{}/{round}.db", dir.path().display());
        crate::run(&["ctl", "--endpoints", &drystone.endpoints()[0], "snapshot", "save", &file])
            .unwrap();
        let hashed = crate::stdout_of(Command::new(tools.join("etcdutl")).args(["hashkv", &file]));
        assert!(hashed.starts_with(&format!("{},", expected.1)), "round {round}: {hashed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lagging_member_erases_what_the_others_have_compacted() {
    const SECRET: &str = "ZQXJKVWYHGFMPBTNRLSD";
    let mut cluster = start(3).await;
    let at =
        cluster.members().iter().position(|it| has_metric(it, "etcd_server_is_leader 0")).unwrap();
    let lagging = &cluster.members()[at];
    let client = cluster.members()[(at + 1) % 3].client();
    let has_secret = || {
        let mut contents =
            files(&lagging.data_dir().join("member/store")).into_iter().flat_map(std::fs::read);
        contents.any(|bytes| String::from_utf8_lossy(&bytes).contains(SECRET))
    };
    client.kv().put("key", SECRET).await.unwrap();
    lagging.client().defragment(DefragmentRequest {}).await.unwrap();
    assert!(has_secret());

    lagging.signal(Signal::STOP).unwrap();
    let request =
        PutRequest { key: "key".into(), value: vec![1; 1 << 20].into(), ..PutRequest::default() };
    let mut revision = 0;
    for _ in 0..8 {
        revision = client.put(request.clone()).await.unwrap().header.unwrap().revision;
    }
    client.compact(CompactionRequest { revision, physical: false }).await.unwrap();
    lagging.signal(Signal::CONT).unwrap();
    lagging.client().defragment(DefragmentRequest {}).await.unwrap();
    assert!(!has_secret());

    // As in etcd, a defragmentation needs no quorum.
    for other in [at + 1, at + 2] {
        cluster.member_mut(other % 3).stop(Stop::Kill).await.unwrap();
    }
    cluster.members()[at].client().defragment(DefragmentRequest {}).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn etcd_joins_an_idle_cluster_with_deltas_and_a_long_history() {
    let Some(tools) = std::env::var_os("DRYSTONE_ETCD_BIN") else {
        return drystone_process::skip("etcd");
    };
    let cluster = Cluster::start(&crate::program(), &Launch::of(1)).await.unwrap();
    let run = |args: &str| {
        let args = format!("{args} --endpoints {}", cluster.endpoints()[0]);
        crate::run(&Vec::from_iter(args.split(' '))).unwrap()
    };
    // etcd refuses proposals when it seems to be 5,000 entries behind.
    run("bench put --keys 1 --total 5100");
    for step in 0..60 {
        change(&cluster, step).await;
    }
    let (_, hash) = compact(&cluster).await;
    run("ctl migrate reopen --to 3.7");

    let dir = tempfile::tempdir().unwrap();
    let program = Program::at("etcd", Path::new(&tools).join("etcd")).unwrap();
    let mut etcd = Member::new(&program, 1, Place::local(dir.path()).unwrap(), &Launch::of(2));
    run(&format!("ctl member add {} --learner --peer-urls {}", etcd.name(), etcd.peer_url()));
    etcd.expect_cluster(&format!("{},{}", cluster.members()[0].entry(), etcd.entry()));
    etcd.set_flags(&["--initial-cluster-state=existing"]);
    etcd.spawn().unwrap();
    until("etcd publishes its name", || !run("ctl member list").contains("unstarted"));

    let members = run("ctl member list");
    let learner = members.lines().find(|line| line.ends_with("true")).unwrap();
    let id = learner.split(',').next().unwrap();
    until("the learner is in sync", || {
        crate::run(&["ctl", "--endpoints", &cluster.endpoints()[0], "member", "promote", id])
            .is_ok()
    });
    etcd.ready().await.unwrap();
    assert_eq!(etcd.client().hash_kv(HashKvRequest::default()).await.unwrap().hash, hash);
}
