//! The audit log through real rsyslog and logrotate, with the configuration from the manual.

use crate::inspect::{Site, drystone};
use drystone_client::etcdserverpb::WatchCreateRequest;
use drystone_client::{Client, Keys, WatchOptions};
use drystone_cluster::{Cluster, Launch, Stop};
use drystone_process::{Process, awaited, skip};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::task::JoinHandle;

const MANUAL: &str = include_str!("../../../../../../docs/operate/audit.md");
/// The first two members' files are rotated by logrotate, and the third member rotates its own.
const LOGROTATE: [&str; 2] = ["create\ncompress\ndelaycompress", "copytruncate"];
/// Nine by `copytruncate`, and nine by members that remove an unfinished line after a kill.
const TRUNCATIONS_MAX: usize = 18;

/// A revision, a key, and whether it was put or deleted.
type Change = (i64, String, &'static str);

/// Collects changes from `start_revision` until the key `/end` is put.
fn watch(client: &Client, start_revision: i64) -> JoinHandle<Vec<Change>> {
    let all = WatchCreateRequest {
        key: "/".into(),
        range_end: "0".into(),
        start_revision,
        ..Default::default()
    };
    let mut watch = client.watch(all, WatchOptions::default());
    tokio::spawn(async move {
        let mut seen: Vec<Change> = Vec::new();
        while seen.last().is_none_or(|(_, key, _)| key != "/end") {
            let pairs =
                watch.next().await.unwrap().unwrap().events.into_iter().filter_map(|it| it.kv);
            seen.extend(pairs.map(|pair| {
                let key = String::from_utf8(pair.key.to_vec()).unwrap();
                (pair.mod_revision, key, if pair.version == 0 { "deleted" } else { "put" })
            }));
        }
        seen
    })
}

/// Rotates as if a day had passed. `--force` would also override the manual's `minsize`, without which rsyslog can
/// skip the beginning of a later file.
fn rotate(site: &Site) {
    assert!(MANUAL.contains("minsize 1k"));
    site.wait_for("test $(wc -c < m0/audit.log) -gt 1024");
    site.run("logrotate --force --state state logrotate.conf");
}

/// Mass deletions and kills, beside a writer that is busy during each rotation. Returns what a watcher saw.
async fn work(site: &mut Site, name: &str) -> Vec<Change> {
    let status = site.run("ctl get / -w json");
    let revision =
        serde_json::from_str::<Value>(&status).unwrap()["header"]["revision"].as_i64().unwrap();
    let watcher = watch(&site.cluster.client(), revision + 1);
    let kv = site.kv.clone();
    let writer = tokio::spawn(async move {
        for n in 0..u32::MAX {
            drop(kv.put(format!("/busy/{}", n % 7), "v").await);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    });

    for round in 0..3 {
        let prefix = format!("/{name}/{round}/{}/", "pod".repeat(60));
        site.fill(&prefix, 8).await;
        site.kv.delete(Keys::prefix(prefix)).await.unwrap();
        rotate(site);
        site.cluster.member_mut(round).restart(Stop::Kill).await.unwrap();
        site.cluster.settle().await.unwrap();
    }

    writer.abort();
    // A put that was in flight must not come after the last one.
    drop(writer.await);
    site.cluster.settle().await.unwrap();
    site.kv.put("/end", "v").await.unwrap();
    let seen = watcher.await.unwrap();
    site.cluster.settle().await.unwrap();
    seen
}

/// rsyslog reads in blocks. If a file is truncated while rsyslog has read only part of a line, it joins that part
/// to the first line of the file. Such a line is unusable, and its changes must arrive in other lines.
fn without_joined_lines(text: &str) -> String {
    let is_joined = |line: &&str| {
        let second = line.rfind(r#"{"time":"#).filter(|at| *at > 0);
        second.is_some_and(|at| serde_json::from_str::<Value>(&line[at..]).is_ok())
    };
    let (joined, whole): (Vec<_>, Vec<_>) = text.split_inclusive('\n').partition(is_joined);
    assert!(joined.len() <= TRUNCATIONS_MAX, "{joined:?}");
    whole.concat()
}

/// The changes in these audit lines, without duplicates.
fn delivered(text: &str) -> Vec<Change> {
    let mut known = BTreeSet::new();
    let mut changes = Vec::new();
    for line in text.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
        let line: Value = serde_json::from_str(line).unwrap_or_else(|_| panic!("cut: {line}"));
        let id = ["cluster", "history", "index", "part", "time"].map(|name| line[name].to_string());
        if line["operation"] == "gap" || line["operation"] == "start" || !known.insert(id) {
            continue;
        }

        for kind in ["put", "deleted"] {
            let keys = line[kind].as_array().into_iter().flatten();
            changes.extend(keys.filter(|key| *key != "saved").map(|key| {
                (line["revision"].as_i64().unwrap(), key.as_str().unwrap().to_owned(), kind)
            }));
        }
    }
    changes.sort();
    changes
}

fn start_rsyslog(site: &Site) -> Process {
    let dir = site.dir.path().to_str().unwrap();
    let example = MANUAL.split("```text rsyslog\n").nth(1).unwrap().split("```").next().unwrap();
    let (module, input) = example.split_once('\n').unwrap();
    let mut config = format!("global(workDirectory=\"{dir}\")\n{module}\n");
    for member in 0..3 {
        config += &input.replace("/var/log/drystone", &format!("{dir}/m{member}"));
    }
    config += &format!(
        "template(name=\"line\" type=\"string\" string=\"%msg%\\n\")\nif $inputname == \"imfile\" then action(type=\"omfile\" file=\"{dir}/delivered\" template=\"line\")\n"
    );
    std::fs::write(site.dir.path().join("rsyslog.conf"), config).unwrap();

    // The package may be unpacked anywhere. The test runs a copy of the program, because Ubuntu's AppArmor profile
    // confines /usr/sbin/rsyslogd to the system's own configuration and logs.
    let script = r#"modules=$(echo "$(dirname "$(command -v rsyslogd)")"/../lib/*-linux-gnu/rsyslog)
        cp "$(command -v rsyslogd)" rsyslogd
        exec ./rsyslogd -n -f "$PWD/rsyslog.conf" -i "$PWD/rsyslog.pid" -M "$modules""#;
    Process::start(&mut site.shell(script), &site.dir.path().join("rsyslog.log")).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn rsyslog_delivers_what_a_watcher_saw_through_rotations_kills_and_restores() {
    let cluster = Cluster::start(&drystone(), &Launch::of(3)).await.unwrap();
    let mut site = Site { kv: cluster.client().kv(), cluster, dir: tempfile::tempdir().unwrap() };
    if !site.shell("command -v rsyslogd && command -v logrotate").output().unwrap().status.success()
    {
        return skip("rsyslogd and logrotate");
    }

    let dir = site.dir.path().to_str().unwrap().to_owned();
    for member in 0..3 {
        let size = format!("--audit-log-maxsize={}", u8::from(member == 2));
        let flags = [&*format!("--audit-log-path={dir}/m{member}/audit.log"), &size];
        site.cluster.member_mut(member).set_flags(&flags);
        site.cluster.member_mut(member).restart(Stop::Terminate).await.unwrap();
    }
    site.cluster.settle().await.unwrap();
    let rules = LOGROTATE
        .iter()
        .enumerate()
        .map(|(m, rule)| format!("{dir}/m{m}/audit.log {{\nrotate 20\n{rule}\n}}\n"));
    std::fs::write(site.dir.path().join("logrotate.conf"), String::from_iter(rules)).unwrap();
    let _rsyslog = start_rsyslog(&site);

    site.run("ctl put saved v; ctl snapshot save s.db");
    let mut seen = work(&mut site, "first").await;
    site.run("ctl cluster restore s.db --yes");
    site.cluster.settle().await.unwrap();
    seen.extend(work(&mut site, "second").await);

    // After an offline restore, indexes and revisions repeat under the same cluster ID.
    let initial = Vec::from_iter(site.cluster.members().iter().map(|it| it.entry())).join(",");
    for member in 0..3 {
        site.cluster.member_mut(member).stop(Stop::Terminate).await.unwrap();
    }
    for at in 0..3 {
        let member = &site.cluster.members()[at];
        let (data, name, url) = (member.data_dir().display(), member.name(), member.peer_url());
        site.run(&format!(
            "rm -r {data}; drystone utl snapshot restore s.db --data-dir {data} --name {name} \
             --initial-cluster {initial} --initial-advertise-peer-urls {url}"
        ));
        site.cluster.member_mut(at).spawn().unwrap();
    }
    site.cluster.ready().await.unwrap();
    seen.extend(work(&mut site, "third").await);

    seen.sort();
    assert!(seen.len() > 9 * 1_600);
    awaited(|| {
        let text = std::fs::read_to_string(site.dir.path().join("delivered")).unwrap();
        let changes = delivered(&without_joined_lines(&text));
        let difference = changes.iter().zip(&seen).find(|(found, expected)| found != expected);
        (changes == seen)
            .then_some(())
            .ok_or_else(|| format!("{} of {}: {difference:?}", changes.len(), seen.len()))
    });

    // Each member's own files are complete too.
    site.run("ls m0/audit.log.9.gz m1/audit.log.9 m2/audit-*.log");
    for member in site.cluster.members() {
        let found = delivered(&site.run(&format!("ctl audit -w json --member {}", member.name())));
        assert!(found == seen, "{}: {} of {}", member.name(), found.len(), seen.len());
    }
}
