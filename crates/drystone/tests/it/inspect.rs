//! `ctl top`, `du`, `history`, `diff`, `revert` and the audit trail against real servers.

mod anonymous;
mod audit;
mod lock;
mod priorities;
mod revert;
mod secrets;
mod setups;
mod tenants;
mod top;

use crate::{free_port, path_with_drystone, program as drystone, stdout_of};
use drystone_client::{Keys, Kv};
use drystone_cluster::{Cluster, Launch, Program, Stop};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// One member, and a directory in which commands run.
struct Site {
    cluster: Cluster,
    kv: Kv,
    dir: TempDir,
}

/// Drystone, and each etcd that was built.
fn programs() -> Vec<Program> {
    let built = std::env::var_os("DRYSTONE_ETCD_BIN");
    let etcds =
        built.iter().flat_map(|dir| ["etcd", "etcd-3.5"].map(|name| Path::new(dir).join(name)));
    etcds.map(|path| Program::at("etcd", path).unwrap()).chain([drystone()]).collect()
}

impl Site {
    /// `$PWD` in a flag is the directory.
    async fn start(program: &Program, flags: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let flags =
            flags.iter().map(|flag| flag.replace("$PWD", dir.path().to_str().unwrap())).collect();
        let cluster = Cluster::start(program, &Launch { flags, ..Launch::of(1) }).await.unwrap();
        Self { kv: cluster.client().kv(), cluster, dir }
    }

    fn shell(&self, script: &str) -> Command {
        let mut shell = Command::new("bash");
        shell
            .args(["-ec", &format!("ctl() {{ drystone ctl \"$@\"; }}; {script}")])
            .current_dir(&self.dir);
        shell
            .env("PATH", path_with_drystone())
            .env("XDG_STATE_HOME", self.dir.path())
            .env("ETCDCTL_ENDPOINTS", &self.cluster.endpoints()[0])
            .env("ETCDCTL_COMMAND_TIMEOUT", "60s");
        shell
    }

    fn run(&self, script: &str) -> String {
        stdout_of(&mut self.shell(script))
    }

    fn fails(&self, script: &str, code: i32, text: &str) {
        let output = self.shell(script).output().unwrap();
        let has_text = String::from_utf8_lossy(&output.stderr).contains(text);
        assert!(output.status.code() == Some(code) && has_text, "{script}: {output:?}");
    }

    fn wait_for(&self, script: &str) {
        let succeeds = || self.shell(script).output().unwrap().status.success();
        drystone_process::awaited(|| succeeds().then_some(()).ok_or_else(|| script.to_owned()));
    }

    /// Some fields of the records of one type.
    fn records(&self, command: &str, kind: &str, fields: &[&str]) -> Value {
        let output = self.run(&format!("{command} -w json"));
        let records = output.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        records
            .filter(|it| it["type"] == kind)
            .map(|it| Value::from_iter(fields.iter().map(|name| it[name].clone())))
            .collect()
    }

    /// Writes 100 keys in each revision.
    async fn fill(&self, prefix: &str, revisions: usize) {
        for revision in 0..revisions {
            let puts = (0..100).map(|n| self.kv.put(format!("{prefix}{n:02}{revision:02}"), "v"));
            puts.fold(self.kv.txn(), |txn, put| txn.then(put)).await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn drystone_etcd_and_their_snapshots_show_the_same() {
    for program in programs() {
        let site = Site::start(&program, &[]).await;
        site.fill("/many/", 3).await;
        site.run(
            r#"ctl put /a/k 1; ctl put /a/k '{"a":1,"password":"x"}'; ctl put /many/0000 v; ctl compaction --physical 7
            ctl put /a/k '{"a":2,"password":"y"}'; ctl del /a/k; ctl put /a/k 3; ctl put $'/a/\xff\n' $'\e[2J'
            ctl del /many/5001; ctl put /many/7000 v; ctl put /many/9902 w; ctl snapshot save s.db"#,
        );
        for source in ["", "--snapshot s.db"] {
            let ctl = |command: &str| format!("ctl {command} {source}");
            let versions = site.records(&ctl("history /a/k"), "version", &["revision", "change"]);
            assert_eq!(
                versions,
                json!([[6, "changed"], [8, "changed"], [9, "deleted"], [10, "added"]])
            );
            assert_eq!(
                site.records(&ctl("history /a/k --limit 1 --to 9"), "version", &["revision"]),
                json!([[9]])
            );
            let changes = site.run(&ctl("diff --from 7 --keys-only"));
            assert_eq!(
                changes,
                "changed /a/k\nadded /a/\\xff\\x0a\ndeleted /many/5001\nchanged /many/9902\n"
            );
            assert_eq!(
                site.run(&ctl("diff --from now --to 7 --match '/m*02'")),
                "changed /many/9902 (text)\n  -w\n  +v\n"
            );
            let [hidden, shown] = ["", "--show-secrets"]
                .map(|it| site.run(&ctl(&format!("diff --from 7 --to 8 {it}"))));
            assert!(
                hidden.contains(r#"+  "a": 2"#)
                    && !hidden.contains(r#""y""#)
                    && shown.contains(r#""y""#),
                "{hidden}"
            );
            assert!(hidden.ends_with("# a hidden secret changed\n"), "{hidden}");
            assert!(!site.run(&ctl("diff --from 7")).contains('\x1b'));
            // A pair has 10 bytes besides its key and value here.
            let prefixes = site.records(
                &ctl("du /"),
                "prefix",
                &["prefix", "keys", "live_bytes", "history_bytes", "versions"],
            );
            assert_eq!(
                prefixes,
                json!([
                    ["/many/", 299, 299 * 21, 3 * 21 + 10, 303],
                    ["/a/", 2, 15 + 19, 2 * 36 + 4, 5]
                ])
            );
            site.fails(
                &ctl("diff --from 6"),
                1,
                "revision 6 is compacted: only revisions 7 to 14 are available",
            );
        }
        site.run("for w in simple table fields; do ctl du -w $w; ctl history /a/k -w $w; done");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn values_too_large_for_one_page_are_compared_and_reverted() {
    let site = Site::start(&drystone(), &[]).await;
    site.fill("/a/", 1).await;
    for n in 0..10 {
        site.kv.put(format!("/b/{n}"), vec![n; 1_400_000]).await.unwrap();
    }
    site.kv.delete(Keys::prefix("/")).await.unwrap();
    assert!(site.run("ctl revert / --to 12 --yes").contains("Reverted 110 of 110 keys."));
    assert_eq!(site.kv.get("/b/9").await.unwrap().unwrap().value, vec![9; 1_400_000]);
    assert_eq!(site.run("ctl diff --from 12"), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_names_its_revision_also_after_a_restart() {
    let mut site = Site::start(&drystone(), &[]).await;
    site.run("ctl put a 1; date +%s.%N > noted; sleep 0.01; ctl put a 2");
    site.cluster.member_mut(0).restart(Stop::Terminate).await.unwrap();
    assert_eq!(site.run("ctl diff --from @$(cat noted)"), "changed a (text)\n  -1\n  +2\n");
    let time = site.records("TZ=XYZ-5:30 ctl history a", "version", &["time"])[0][0].to_string();
    assert!(time.ends_with("+05:30\""), "{time}");
    assert_eq!(site.run(&format!("ctl diff --from {time} --to 2")), "");
    site.fails("ctl diff --from 1h", 1, "the members' records do not go back that far");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_sees_only_its_keys_and_no_load() {
    let site = Site::start(&drystone(), &["--bcrypt-cost=4"]).await;
    site.run(
        "ctl put /own/a 1; ctl put /own/a 2; ctl put /other/a 1; ctl user add root:r; ctl user add ann:a; ctl role add r
        ctl role grant-permission r read /own/ --prefix; ctl user grant-role ann r; ctl auth enable",
    );
    for command in ["du /own/", "diff /own/ --from 1"] {
        let [ann, root] =
            ["ann:a", "root:r"].map(|user| site.run(&format!("ctl {command} --user {user}")));
        assert!(ann == root && ann.contains("/own/a"), "{ann}");
    }
    site.fails("ctl top --once --user ann:a", 1, "root role");
    site.fails("ctl audit --user ann:a", 1, "root role");
    assert_eq!(site.run("ctl diff /own/ --from 1ms --user ann:a"), "");
    for command in [
        "du",
        "history /other/a",
        "diff / --from 1",
        "diff / --from backup:2 --backup file:///b",
        "revert /own/ --to 2 -y",
    ] {
        site.fails(&format!("ctl {command} --user ann:a"), 1, "permission denied");
    }
    let output = site.run("ctl revert /own/ --to 2 -y --user root:r 2>&1");
    assert!(output.contains("--user=root\n") && !output.contains("root:r"), "{output}");
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_is_named() {
    let site = Site::start(&drystone(), &[]).await;
    site.run("ctl snapshot save s.db; head -c -1 s.db > cut.db; gzip s.db; mkfifo pipe");
    for (command, code, text) in [
        ("revert --to 1", 128, "requires a prefix"),
        ("revert /", 128, "--to is required"),
        ("revert / --to 1 --match ''", 128, "--match is empty"),
        ("revert / --to 1 --unchanged-since ''", 128, "is not a revision"),
        ("diff --from 0", 128, "revisions start at 1"),
        ("diff --from 9", 128, "the newest is revision 1"),
        ("diff --from 2999-01-01", 128, "in the future"),
        ("diff --from missing.db", 128, "no file with that name exists"),
        ("diff --from backup:1", 128, "requires --backup"),
        ("diff --from cut.db", 1, "corrupted or truncated"),
        ("diff --from s.db.gz", 1, "Use an uncompressed file"),
        ("du --snapshot pipe", 1, "not a regular file"),
        ("du -w protobuf", 4, "not supported"),
    ] {
        site.fails(&format!("ctl {command}"), code, text);
    }
    // etcdctl's abbreviations keep their meaning.
    assert_eq!(site.run("ctl h t; ctl r list"), site.run("ctl help txn"));
    assert_eq!(site.run("ctl au status"), site.run("ctl auth status"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_leaves_no_watch_open() {
    for program in programs() {
        Site::start(&program, &[]).await.run(
            r#"ctl put a 1; ctl compaction 2; ctl put a 2; ctl put b 1
            drystone ui > out 2>&1 & trap "kill $!" EXIT
            soon() { timeout 60 bash -c "until $1; do sleep 0.1; done"; }
            soon 'grep http:// out'
            curl -sf "$(grep -o 'http://[^ ]*' out)tail?live=1&prefix=a&n=[1-3]" | grep 'revision 3'
            soon 'curl -s $ETCDCTL_ENDPOINTS/metrics | grep -x "etcd_debugging_mvcc_watch_stream_total 0"'"#,
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_hangs_is_avoided_and_a_proxy_is_not_compared_with_a_file() {
    let site = Site::start(&drystone(), &[]).await;
    site.run("for v in 1 2 3; do ctl put a $v; done; ctl snapshot save s.db");
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let both = format!("export ETCDCTL_ENDPOINTS+=,{}", silent.local_addr().unwrap());
    site.run(&format!("{both}; for n in 1 2 3 4; do ctl diff --from 2; done"));
    let proxy = format!("127.0.0.1:{}", free_port());
    let start = format!(
        "drystone grpc-proxy start --endpoints $ETCDCTL_ENDPOINTS --namespace /ns --listen-addr {proxy} \
         --advertise-client-url {proxy} > log 2>&1 & trap \"kill $!\" EXIT; ETCDCTL_ENDPOINTS={proxy}"
    );
    let migrate = "ctl migrate status 2>&1 | grep 'is a gRPC proxy'";
    let script = format!("{start}; ctl get a; {migrate}; ctl revert '' --to s.db --yes");
    site.fails(&script, 128, "may strip a namespace prefix");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_one_member_answers_with_a_warning() {
    let cluster = Cluster::start(&drystone(), &Launch::of(2)).await.unwrap();
    let mut site = Site { kv: cluster.client().kv(), cluster, dir: tempfile::tempdir().unwrap() };
    site.run("ctl put /a 1; ctl put /a 2");
    site.cluster.member_mut(1).stop(Stop::Kill).await.unwrap();
    for command in ["du", "history /a", "diff --from 2"] {
        let output = site.run(&format!("ETCDCTL_COMMAND_TIMEOUT=3s ctl {command} 2>&1"));
        assert!(output.contains("/a") || output.contains("+2"), "{output}");
        assert!(output.contains("No quorum confirmed"), "{output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_selection_without_keys_is_not_taken_for_no_difference() {
    let site = Site::start(&drystone(), &[]).await;
    site.run("ctl put /a/k 1; ctl put /a/k 2");
    for selection in ["'/a/*'", "/ --match a", "/ --match /a/k,/b", "--namespace a"] {
        site.fails(&format!("ctl diff {selection} --from 2"), 0, "No keys match");
    }
    assert_eq!(site.run("ctl diff --prefix /a/ --from 2 --keys-only"), "changed /a/k\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_benchmark_still_deletes_its_keys() {
    let site = Site::start(&drystone(), &[]).await;
    let left = site.run(
        "ctl put bench/foreign 1 > /dev/null
        drystone bench put --endpoints $ETCDCTL_ENDPOINTS --duration 5m --clients 4 --clean &
        until [ $(ctl get bench/ --prefix --keys-only | wc -l) -gt 20 ]; do sleep 0.1; done
        kill -TERM $!
        wait $! || echo $?
        ctl get '' --prefix",
    );
    assert_eq!(left, "143\nbench/foreign\n1\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_status_without_a_login_asks_for_one() {
    let site = Site::start(&drystone(), &[]).await;
    site.run("ctl user add root:pw; ctl user grant-role root root; ctl auth enable");
    let status = site.run("ctl cluster status || true");
    assert!(status.contains("--user or --cert") && !status.contains("quorum"), "{status}");
}
