//! The audit trail of real members, and the authors that the tools show.

mod shipping;

use super::{Site, drystone};
use crate::conversion::Disk;
use drystone_client::etcdserverpb::WatchCreateRequest;
use drystone_client::{Client, Config, Credentials, Keys, WatchOptions};
use drystone_cluster::{Cluster, Launch, Stop};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

const FLAGS: [&str; 4] = [
    "--audit-log-path=$PWD/audit.log",
    "--bcrypt-cost=4",
    "--backup-url=file://$PWD/b",
    "--backup-interval=100ms",
];

fn parse(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// The lines of a trail, once it has this revision.
fn trail_up_to(path: &Path, revision: i64) -> Vec<Value> {
    drystone_process::awaited(|| {
        let text = std::fs::read_to_string(path).unwrap();
        let is_there = text.contains(&format!("\"revision\":{revision},")) && text.ends_with('\n');
        if is_there { Ok(parse(&text)) } else { Err(text) }
    })
}

async fn start_with_backup(flags: &[&str]) -> Site {
    let site = Site::start(&drystone(), flags).await;
    site.wait_for("drystone utl backup list file://$PWD/b -w json | grep '\"images\":1'");
    site
}

pub(super) async fn client_of(cluster: &Cluster, user: &str) -> Client {
    let credentials = Credentials::Password { user: user.into(), password: "p".into() };
    Client::connect(Config { credentials, ..Config::parse(cluster.endpoints()).unwrap() })
        .await
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn after_kills_each_trail_has_exactly_the_changes_that_a_watcher_saw_with_their_users() {
    let launch = Launch { flags: vec!["--bcrypt-cost=4".into()], ..Launch::of(3) };
    let cluster = Cluster::start(&drystone(), &launch).await.unwrap();
    let mut site = Site { kv: cluster.client().kv(), cluster, dir: tempfile::tempdir().unwrap() };
    let paths = [0, 1, 2].map(|m| site.dir.path().join(format!("audit{m}.log")));
    for (m, path) in paths.iter().enumerate() {
        let member = site.cluster.member_mut(m);
        member.set_flags(&["--bcrypt-cost=4", &format!("--audit-log-path={}", path.display())]);
        member.restart(Stop::Terminate).await.unwrap();
    }
    site.run("for u in root ann bob; do ctl user add $u:p; ctl user grant-role $u root; done; ctl auth enable");
    let root = client_of(&site.cluster, "root").await;
    let all = WatchCreateRequest {
        key: "/".into(),
        range_end: "0".into(),
        start_revision: 1,
        ..Default::default()
    };
    let mut watch = root.watch(all, WatchOptions::default());
    let watcher = tokio::spawn(async move {
        let mut seen = BTreeSet::new();
        loop {
            for pair in
                watch.next().await.unwrap().unwrap().events.into_iter().filter_map(|event| event.kv)
            {
                let key = String::from_utf8(pair.key.to_vec()).unwrap();
                let (user, is_last) =
                    (key.split('/').nth(1).unwrap().to_owned(), key == "/root/end");
                seen.insert((
                    pair.mod_revision,
                    key,
                    if pair.version == 0 { "deleted" } else { "put" },
                    user,
                ));
                if is_last {
                    return seen;
                }
            }
        }
    });
    let mut writers = JoinSet::new();
    for user in ["ann", "bob"] {
        let kv = client_of(&site.cluster, user).await.kv();
        writers.spawn(async move {
            for n in 0..u32::MAX {
                let key = |n: u32| format!("/{user}/{}/{}", n % 3, n % 11);
                // A call that fails may have been applied all the same.
                match n % 7 {
                    0 => drop(kv.delete(Keys::prefix(format!("/{user}/{}/", n % 3))).await),
                    1 | 2 => {
                        drop(kv.txn().then(kv.put(key(n), "v")).then(kv.delete(key(n + 1))).await)
                    }
                    _ => drop(kv.put(key(n), "v").await),
                }
                sleep(Duration::from_millis(10)).await;
            }
        });
    }
    for round in 0..6 {
        sleep(Duration::from_millis(400 + 300 * round as u64)).await;
        site.cluster.member_mut(round % 3).restart(Stop::Kill).await.unwrap();
    }
    writers.shutdown().await;
    site.wait_for("ctl put /root/end v --user root:p");
    let seen = Vec::from_iter(watcher.await.unwrap());
    assert!(seen.len() > 50, "{seen:?}");
    let last = seen.last().unwrap().0;
    for path in &paths {
        let mut changes = Vec::new();
        for line in trail_up_to(path, last) {
            assert_ne!(line["operation"], "gap");
            let Some(revision) = line["revision"].as_i64().filter(|it| *it <= last) else {
                continue;
            };
            for kind in ["put", "deleted"] {
                let keys = line[kind].as_array().into_iter().flatten();
                changes.extend(keys.map(|key| {
                    (
                        revision,
                        key.as_str().unwrap().to_owned(),
                        kind,
                        line["user"].as_str().unwrap().to_owned(),
                    )
                }));
            }
        }
        changes.sort();
        assert_eq!(changes, seen);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_of_change_says_what_it_changed_and_the_backup_has_the_same_lines() {
    let site = start_with_backup(&FLAGS).await;
    site.run(
        r#"ctl user add root:hunter2; ctl user grant-role root root; ctl role add r; ctl role grant-permission r read /a --prefix
        ctl auth enable; ! ctl get a --user root:hunter3 || exit; ctl auth disable --user root:hunter2
        id=$(ctl member add x --learner --peer-urls http://127.0.0.1:1 | awk '/^Member/ { print $2 }'); ctl member remove $id
        ctl put /a hunter4; ctl del /nothing; ctl get /a; ctl compaction 2
        ctl put /leased v --lease $(ctl lease grant 5 | cut -d' ' -f2)"#,
    );
    let lines = trail_up_to(&site.dir.path().join("audit.log"), 4);
    let lines = &lines[lines.iter().position(|line| line["operation"] == "user_add").unwrap()..];
    let is_own = |line: &&Value| {
        line["operation"] == "member_publish" || line["operation"] == "cluster_version"
    };
    let shown = [
        "operation",
        "user",
        "target_user",
        "role",
        "permission",
        "key",
        "learner",
        "automatic",
        "put",
        "deleted",
    ];
    let summary = |line: &Value| {
        Value::from_iter(shown.iter().map(|name| line[name].clone()).filter(|it| !it.is_null()))
    };
    assert_eq!(
        Value::from_iter(lines.iter().filter(|line| !is_own(line)).map(summary)),
        json!([
            ["user_add", "root"],
            ["user_grant_role", "root", "root"],
            ["role_add", "r"],
            ["role_grant_permission", "r", "read", "/a"],
            ["auth_enable"],
            ["login_failed", "root"],
            ["login", "root"],
            ["auth_disable", "root"],
            ["member_add", true],
            ["member_remove"],
            ["put", ["/a"]],
            ["compact"],
            ["lease_grant"],
            ["put", ["/leased"]],
            ["lease_expire", true, ["/leased"]],
        ])
    );
    assert!(lines.iter().all(|line| line["automatic"] == true
        || line["address"].as_str().unwrap().starts_with("127.0.0.1:")));
    assert!(!site.run("cat audit.log").contains("hunter"));

    site.wait_for("drystone utl backup log file://$PWD/b | grep lease_expire");
    let without_trail = |line: &Value| {
        Value::from_iter(
            line.as_object().unwrap().clone().into_iter().filter(|(name, _)| name != "trail"),
        )
    };
    let logged = Vec::from_iter(
        parse(&site.run("drystone utl backup log file://$PWD/b")).iter().map(without_trail),
    );
    assert!(logged.ends_with(&Vec::from_iter(lines.iter().map(without_trail))), "{logged:?}");
    site.fails(
        "drystone utl backup log file://$(ls -d $PWD/b/*/ | head -1)",
        1,
        "a directory inside the archive",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn history_and_diff_name_the_authors_from_the_trail_or_after_a_compaction_from_the_backup() {
    for (flags, source) in [(&FLAGS[..], ""), (&FLAGS[1..], "--backup file://$PWD/b")] {
        let site = start_with_backup(flags).await;
        site.run(
            "for u in root ann bob; do ctl user add $u:p; ctl user grant-role $u root; done; ctl auth enable
            ctl put /a 1 --user ann:p; ctl put /b 1 --user ann:p; ctl del /a --user bob:p; ctl put /c 1 --user root:p",
        );
        site.wait_for("drystone utl backup log file://$PWD/b | grep '\"revision\":5'");
        if source.is_empty() {
            trail_up_to(&site.dir.path().join("audit.log"), 5);
        } else {
            site.run("ctl compaction --physical 5 --user root:p");
        }
        let records = |command: &str, kind, fields| {
            site.records(&format!("ctl {command} {source} --user root:p"), kind, fields)
        };
        assert_eq!(
            records("history /a", "version", &["revision", "change", "user"]),
            json!([[2, "added", "ann"], [4, "deleted", "bob"]])
        );
        assert!(records("history /a", "version", &["time"])[1][0].is_string());
        assert_eq!(
            records("diff --from 2", "change", &["key", "user"]),
            json!([["/a", "bob"], ["/b", "ann"], ["/c", "root"]])
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_while_the_trail_was_off_are_a_gap_that_a_metric_reports() {
    let mut site = Site::start(&drystone(), &FLAGS[..1]).await;
    let path = site.dir.path().join("audit.log");
    let flag = format!("--audit-log-path={}", path.display());
    for (flags, script) in [
        (&[&*flag][..], "ctl put a 1"),
        (&[], "ctl put a 2; ctl put a 3"),
        (&[&*flag], "ctl put a 4"),
    ] {
        site.cluster.member_mut(0).set_flags(flags);
        site.cluster.member_mut(0).restart(Stop::Terminate).await.unwrap();
        site.run(script);
    }
    let lines = trail_up_to(&path, 5);
    let lines =
        lines.iter().filter(|line| line["operation"] == "gap" || line["operation"] == "put");
    let revisions =
        lines.map(|line| json!([line["revision"], line["first_revision"], line["after_revision"]]));
    assert_eq!(
        Value::from_iter(revisions),
        json!([[2, null, null], [null, 3, 4], [5, null, null]])
    );
    for _ in 0..2 {
        site.run("curl -s $ETCDCTL_ENDPOINTS/metrics | grep '^drystone_audit_gap_seconds [1-9]'");
        site.cluster.member_mut(0).restart(Stop::Terminate).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_says_what_a_user_did() {
    let site = Site::start(&drystone(), &FLAGS[..2]).await;
    site.run(
        r"for u in root bob; do ctl user add $u:p; ctl user grant-role $u root; done; ctl auth enable
        export ETCDCTL_USER=bob:p; ctl put /a/1 v; ctl put $'/a/\e[2J' v; ctl put /b v; ctl del --prefix /
        ETCDCTL_USER=root:p ctl role add r",
    );
    let audit = |flags: &str| {
        site.run(&format!("ctl audit --user root:p {flags} | cut -d' ' -f2- | sed 's/@[^ ]*//'"))
    };
    assert_eq!(
        audit("/a/ --by bob --from 1h"),
        "bob put /a/1\nbob put /a/\\x1b[2J\nbob delete /a/\\x1b[2J\nbob delete /a/1\n"
    );
    assert_eq!(audit("--operation role_add,auth_enable --limit 1"), "root role_add role=r\n");
    assert_eq!(audit("--by bob --to 1h"), "");
    site.run("ctl audit --user root:p -w json > found; cmp -n $(wc -c < found) found audit.log; grep role_add found");

    for (flags, text) in [
        ("--by ''", "--by is empty"),
        ("--from 1m --to 1h", "--from is later than --to"),
        ("--member m9", "member \"m9\" not found"),
        ("--operation deleet", "deleet"),
    ] {
        site.fails(&format!("ctl audit --user root:p {flags}"), 128, text);
    }
    Site::start(&drystone(), &[]).await.fails(
        "ctl audit",
        1,
        "is running without --audit-log-path",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_starts_on_a_read_only_disk_and_reports_its_gap_without_another_write() {
    let mut site = Site::start(&drystone(), &[]).await;
    let Some(disk) = Disk::mount(site.dir.path().join("disk")) else {
        return drystone_process::skip("root, to mount a file system");
    };
    let path = site.dir.path().join("disk/audit.log");
    let member = site.cluster.member_mut(0);
    // The request timeout follows the election timeout, and deleting 30 MB of keys is slow on a busy machine.
    member.set_flags(&[
        &format!("--audit-log-path={}", path.display()),
        "--heartbeat-interval=1000",
        "--election-timeout=20000",
    ]);
    member.restart(Stop::Terminate).await.unwrap();
    member.stop(Stop::Terminate).await.unwrap();
    disk.remount("ro");
    member.spawn().unwrap();
    member.ready().await.unwrap();

    // These overflow the queue.
    for n in 0..30 {
        site.kv.put(format!("{n:02}{}", "k".repeat(1_000_000)), "v").await.unwrap();
    }
    // The writer empties the queue once, at an unknown time, so the last puts may fit. The lines of this never do.
    site.kv.delete(Keys::prefix("")).await.unwrap();
    let metrics = "curl -s $ETCDCTL_ENDPOINTS/metrics";
    site.wait_for(&format!("{metrics} | grep -x 'drystone_audit_failing 1'"));
    site.fails("ctl audit --limit 1", 1, "the newest changes are missing");
    disk.remount("rw");
    site.wait_for(
        r#"grep '"gap".*"after_revision":32\|"after_revision":32.*"gap"' disk/audit.log"#,
    );
    site.wait_for(&format!("{metrics} | grep -x 'drystone_audit_failing 0'"));
    site.run(&format!("{metrics} | grep '^drystone_audit_gap_seconds [1-9]'"));

    // Each revision is either a put or part of one gap.
    let lines = parse(&std::fs::read_to_string(path).unwrap());
    let mut revisions = Vec::new();
    for line in &lines {
        let number = |name: &str| line[name].as_i64().unwrap();
        match line["operation"].as_str().unwrap() {
            "put" => revisions.push(number("revision")),
            "gap" => revisions.extend(number("first_revision")..=number("after_revision")),
            _ => {}
        }
    }
    assert_eq!(revisions, Vec::from_iter(2..=32));
    assert_eq!(lines.last().unwrap()["operation"], "gap");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_fails_if_it_needs_a_file_that_it_cannot_read() {
    let site = Site::start(&drystone(), &FLAGS[..1]).await;
    site.run("ctl put /a 1; ctl put /b 2");
    trail_up_to(&site.dir.path().join("audit.log"), 3);
    site.fails("ctl audit --from 1d", 0, "only goes back to");

    for file in ["audit.log.1.zst", "audit.log.1.gz"] {
        site.run(&format!(r"printf '\x1f\x8b\x08' > {file}; touch -d '3 days ago' {file}"));
        for flags in ["/none", "--limit 100", "--limit 0"] {
            site.fails(&format!("ctl audit {flags} > found"), 1, file);
        }
        site.run("grep -q 'put /b' found");

        // These searches end before that file.
        site.run("ctl audit --limit 1; ctl audit --from 1d");
        site.run(&format!("rm {file}"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_of_a_backup_fails_if_the_requested_range_has_a_gap() {
    let mut site = start_with_backup(&FLAGS[1..]).await;
    let log = "drystone utl backup log file://$PWD/b";
    site.run("ctl put /a 1");
    site.wait_for(&format!("{log} | grep /a"));
    site.run("ctl put /lost 1");
    site.wait_for(&format!("{log} | grep /lost"));

    // The name of a batch ends with its revision and term. A member that misses one starts a new timeline.
    site.run("ctl put /b 1");
    site.wait_for(&format!("{log} | grep /b"));
    site.cluster.member_mut(0).stop(Stop::Terminate).await.unwrap();
    site.run("rm b/*/*/log/*-*-*-0000000000000003-*");
    site.cluster.member_mut(0).spawn().unwrap();
    site.wait_for("test $(ls b/*/*/base/* | wc -l) = 2");
    site.run("ctl put /c 1");
    site.wait_for(&format!("{log} | grep /c"));

    site.fails(&format!("{log} > found"), 1, "are missing from the archive");
    site.run("grep -q /a found; grep -q /c found");
    site.run(&format!("{log} --to-revision 2; {log} --from-revision 5"));
}
