//! Real members lose their leader, and repair damaged files.

use drystone_cluster::{Cluster, Launch, Member, Stop};
use std::fs;
use std::io::Read as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    drystone_process::awaited(|| is_so().then_some(()).ok_or_else(|| what.to_owned()));
}

fn metrics_at(address: &str) -> String {
    let url = format!("http://{address}/metrics");
    let page = Command::new("curl").args(["-sm5", &url]).output().unwrap().stdout;
    String::from_utf8_lossy(&page).into_owned()
}

pub(crate) fn has_metric(member: &Member, start: &str) -> bool {
    metrics_at(member.client_address()).lines().any(|line| line.starts_with(start))
}

fn logged(member: &Member, text: &str) -> usize {
    fs::read_to_string(member.log_path()).unwrap().matches(text).count()
}

pub(crate) async fn start(members: usize) -> Cluster {
    let launch =
        Launch { flags: vec!["--damage-scan-interval=300ms".into()], ..Launch::of(members) };
    let cluster = Cluster::start(&crate::program(), &launch).await.unwrap();
    until("the feature level", || {
        cluster.members().iter().all(|it| has_metric(it, "drystone_feature_level 11"))
    });
    cluster.client().kv().put("key", "value").await.unwrap();
    let has_id = |member: &Member| member.data_dir().join("member/history.json").exists();
    until("the history id", || cluster.members().iter().all(has_id));
    cluster
}

pub(crate) fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let in_use = paths.filter(|path| !path.ends_with("damaged"));
    in_use.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Flips a bit in each file that has this text in its path.
fn damage(member: &Member, kind: &str) {
    let mut paths = files(member.data_dir());
    paths.retain(|path| path.to_str().unwrap().contains(kind));
    assert!(!paths.is_empty(), "{kind}");
    for path in paths {
        let (file, mut byte) =
            (fs::File::options().read(true).write(true).open(path).unwrap(), [0]);
        let at = if kind == ".wal" { 20 } else { 2 };
        file.read_exact_at(&mut byte, at).unwrap();
        file.write_all_at(&[byte[0] ^ 4], at).unwrap();
    }
}

async fn check_repaired(member: &mut Member) {
    until("a repair", || has_metric(member, "drystone_repair_seconds 1"));
    member.ready().await.unwrap();
    assert_eq!(member.client().kv().get("key").await.unwrap().unwrap().value, "value");
}

fn check_exits(member: &mut Member, text: &str) {
    member.spawn().unwrap();
    until(text, || member.reap().is_some());
    assert!(logged(member, text) > 0, "{}", member.log_tail());
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_in_each_kind_of_file_is_repaired_at_the_start() {
    let mut cluster = start(3).await;
    let member = cluster.member_mut(0);
    for kind in [".wal", ".sst", "MANIFEST", "0/CURRENT", "store/CURRENT", "identity.json"] {
        member.stop(Stop::Terminate).await.unwrap();
        damage(member, kind);
        member.spawn().unwrap();
        check_repaired(member).await;
        fs::remove_file(member.data_dir().join("member/repairs.json")).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_member_waits_with_its_repair_for_a_majority_and_repeats_it_only_twice() {
    let mut cluster = start(3).await;
    cluster.member_mut(1).stop(Stop::Terminate).await.unwrap();
    damage(&cluster.members()[0], ".wal");
    until("a refusal", || logged(&cluster.members()[0], "cannot repair itself now") > 0);
    assert!(has_metric(&cluster.members()[0], "drystone_log_damaged 1"));
    let errors = cluster.members()[0].client().status(Default::default()).await.unwrap().errors;
    assert!(errors.iter().any(|error| error.starts_with("degraded")), "{errors:?}");
    cluster.member_mut(1).spawn().unwrap();
    let member = cluster.member_mut(0);
    for repairs in 1..=3 {
        until("a repair", || logged(member, "repairing this member") == repairs);
        check_repaired(member).await;
        damage(member, ".wal");
    }
    until("an exit", || member.reap().is_some());
    check_exits(member, "repaired 3 times within a day");
}

#[tokio::test(flavor = "multi_thread")]
async fn members_whose_logs_are_damaged_together_go_on_serving() {
    let mut cluster = start(3).await;
    // This one does not find its damage by itself.
    cluster.member_mut(1).set_flags(&["--damage-scan-interval=0"]);
    cluster.member_mut(1).restart(Stop::Terminate).await.unwrap();
    for n in [1, 0] {
        damage(&cluster.members()[n], ".wal");
    }
    let members = &cluster.members()[..2];
    let is_degraded = |member| has_metric(member, "drystone_health{state=\"degraded\"} 1");
    until("both know of their damage", || members.iter().all(is_degraded));
    until("a refusal", || members.iter().all(|it| logged(it, "cannot repair itself now") > 0));
    for member in members {
        assert_eq!(logged(member, "restarting to repair"), 0);
        assert_eq!(member.client().kv().get("key").await.unwrap().unwrap().value, "value");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn data_that_cannot_be_compared_shows_as_unconfirmed() {
    let mut cluster = start(3).await;
    for n in [1, 2] {
        cluster.member_mut(n).stop(Stop::Kill).await.unwrap();
    }
    // It forgets what it has compared. Without a quorum only this listener answers.
    let address = format!("127.0.0.1:{}", drystone_cluster::free_ports(1).unwrap()[0]);
    let member = cluster.member_mut(0);
    member.stop(Stop::Kill).await.unwrap();
    member.set_flags(&[&format!("--listen-metrics-urls=http://{address}")]);
    member.spawn().unwrap();
    let seconds = || {
        let page = metrics_at(&address);
        let value =
            page.lines().find_map(|it| it.strip_prefix("drystone_digest_unconfirmed_seconds "));
        value.map(|value| value.parse::<f64>().unwrap())
    };
    until("unconfirmed", || seconds().is_some_and(|seconds| seconds > 0.0));
    cluster.member_mut(1).spawn().unwrap();
    until("confirmed", || seconds() == Some(0.0));
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_that_the_hash_of_a_start_finds_is_repaired() {
    let mut cluster = start(3).await;
    // It does not compress, so the middle of the largest file is in it.
    let mut large = vec![0; 500_000];
    fs::File::open("/dev/urandom").unwrap().read_exact(&mut large).unwrap();
    let member = cluster.member_mut(0);
    member.client().kv().put("large", large).await.unwrap();
    member.stop(Stop::Terminate).await.unwrap();
    let tables = files(&member.data_dir().join("member/store")).into_iter();
    let tables = tables.filter(|path| path.extension().is_some_and(|it| it == "sst"));
    let largest = tables.max_by_key(|path| path.metadata().unwrap().len()).unwrap();
    fs::File::options().write(true).open(largest).unwrap().write_all_at(b"XXXX", 250_000).unwrap();
    member.set_flags(&["--corrupt-check-time=1h", "--damage-scan-interval=0"]);
    member.spawn().unwrap();
    check_repaired(member).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_keeps_its_files_if_it_is_alone_or_told_to() {
    for (members, flags) in [(1, &[][..]), (3, &["--auto-repair=false"])] {
        let mut cluster = start(members).await;
        let member = cluster.member_mut(0);
        member.stop(Stop::Terminate).await.unwrap();
        damage(member, ".wal");
        member.set_flags(flags);
        check_exits(member, "backup");
        assert!(!member.data_dir().join("member/damaged").exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_that_are_lost_with_the_leader_are_applied_once() {
    let mut cluster = start(3).await;
    let leader =
        cluster.members().iter().position(|it| has_metric(it, "etcd_server_is_leader 1")).unwrap();
    let kv = cluster.members()[(leader + 1) % 3].client().kv();
    let mut writers = tokio::task::JoinSet::new();
    for kv in vec![kv.clone(); 16] {
        writers.spawn(async move {
            for _ in 0..50 {
                kv.put("key", "value").await.unwrap();
            }
        });
    }
    while kv.get("key").await.unwrap().unwrap().version < 100 {}
    cluster.member_mut(leader).stop(Stop::Kill).await.unwrap();
    writers.join_all().await;
    assert_eq!(kv.get("key").await.unwrap().unwrap().version, 801);
}

#[tokio::test]
async fn a_start_does_not_wait_for_the_hash_of_a_silent_member() {
    let mut cluster = start(3).await;
    cluster.settle().await.unwrap();
    // This flushes its store, without which it has nothing to compare.
    cluster.member_mut(1).stop(Stop::Terminate).await.unwrap();
    cluster.members()[0].signal(rustix::process::Signal::STOP).unwrap();
    let count = |member: &Member| {
        ["checking passed", "cannot compare data with"].map(|it| logged(member, it))
    };
    let [passed, timeouts] = count(&cluster.members()[1]);
    cluster.member_mut(1).restart(Stop::Kill).await.unwrap();

    // The log has its own thread, so a member can serve clients before the line is written.
    until("the check's log line", || count(&cluster.members()[1])[0] > passed);
    assert_eq!(count(&cluster.members()[1]), [passed + 1, timeouts]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrupted_base_is_found_while_it_is_cached_and_is_repaired() {
    const MARKER: &str = "ZQXJKVWYHGFMPBTNRLSD";
    let mut cluster = start(3).await;
    let member = cluster.member_mut(0);
    // The second value becomes the base, and then only that has the marker.
    let pod = crate::deltas::template(0) + MARKER;
    for (key, value) in [("a", &pod[..16_000]), ("b", &pod), ("c", &pod)] {
        member.client().kv().put(key, value).await.unwrap();
    }
    member.restart(Stop::Terminate).await.unwrap();
    assert!(member.client().kv().get("c").await.unwrap().unwrap().value == pod);

    let mut copies = 0;
    for path in files(&member.data_dir().join("member/store")) {
        let bytes = fs::read(&path).unwrap_or_default();
        for (at, _) in
            (0..).zip(bytes.windows(MARKER.len())).filter(|(_, it)| *it == MARKER.as_bytes())
        {
            fs::File::options().write(true).open(&path).unwrap().write_all_at(b"X", at).unwrap();
            copies += 1;
        }
    }
    assert_eq!(copies, 1);

    until("a repair", || logged(member, "repairing this member") == 1);
    check_repaired(member).await;
    assert!(member.client().kv().get("c").await.unwrap().unwrap().value == pod);
}
