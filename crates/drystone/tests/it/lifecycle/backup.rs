//! The continuous backup of real processes, used more than once and with things going wrong.

use super::site::Site;
use super::{ALL, run};
use crate::{DRYSTONE, drystone};
use drystone_process::{Process, Signal};
use serde_json::Value;
use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::UNIX_EPOCH;

const OFTEN: &str = "--backup-interval=100ms";

impl Site {
    fn url(&self) -> String {
        format!("file://{}", self.text("archive"))
    }

    fn start_archiving(&mut self, n: usize, cluster: &[usize], flags: &[&str]) {
        let url = format!("--backup-url={}", self.url());
        self.start(n, cluster, &[&[url.as_str(), OFTEN], flags].concat());
    }

    /// Runs a command of `utl backup` on the archive; what it prints.
    fn backup(&self, verb: &str, flags: &[&str]) -> Result<String, String> {
        let output = drystone(&[&["utl", "backup", verb, &self.url()], flags].concat());
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        if output.status.success() { Ok(text) } else { Err(text) }
    }

    /// Creates member `n` anew from the archive.
    fn restore(&self, n: usize, cluster: &[usize], flags: &[&str]) -> Result<String, String> {
        let _ = fs::remove_dir_all(self.path(&format!("m{n}")));
        let member = self.member_flags(n, cluster);
        let member: Vec<&str> = member.iter().map(String::as_str).collect();
        self.backup("restore", &[&member, flags].concat())
    }

    /// The revision that `flags` choose.
    fn revision_at(&self, flags: &[&str]) -> Result<i64, String> {
        let text = self.restore(3, &[3], flags)?;
        let line = text.lines().find_map(|line| line.strip_prefix("restored revision ")).unwrap();
        Ok(line.split(' ').next().unwrap().parse().unwrap())
    }

    /// Waits until the newest of `count` timelines has an image and a revision, and returns them all.
    fn archived(&self, count: usize, revision: i64) -> Vec<Value> {
        self.awaited(|| {
            let text = self.backup("list", &["-w", "json"])?;
            let timelines: Vec<Value> = serde_json::from_str(&text).unwrap();
            let has_it = |it: &Value| it["images"] != 0 && it["lastRevision"] == revision;
            let is_there = timelines.len() == count && timelines.last().is_some_and(has_it);
            if is_there { Ok(timelines) } else { Err(text) }
        })
    }

    /// The objects of one kind in a timeline, in order.
    fn objects(&self, timeline: &Value, kind: &str) -> Vec<PathBuf> {
        let cluster = fs::read_dir(self.path("archive")).unwrap().next().unwrap().unwrap().path();
        let folder = cluster.join(timeline["timeline"].as_str().unwrap()).join(kind);
        let mut all: Vec<_> = fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()).collect();
        all.sort();
        all
    }

    /// Waits until the log of member `n`, which a thread of its own writes, has this text.
    pub(super) fn wait_for_log(&self, n: usize, text: &str) {
        self.awaited(|| if self.log(n).contains(text) { Ok(()) } else { Err(text.to_owned()) });
    }

    /// Puts a key exactly once.
    fn put(&self, n: usize, key: &str) {
        self.ask(n, "get ready");
        self.ctl(n, &format!("put {key} v --command-timeout=60s")).unwrap();
    }

    fn keys(&self, n: usize) -> String {
        self.ask(n, "get a --from-key --keys-only").split_whitespace().collect()
    }
}

/// A running member whose archive has the keys `a` to `c`, each in a batch of its own.
fn with_three_keys(flags: &[&str]) -> Site {
    let mut site = Site::new();
    site.start_archiving(0, &[0], flags);
    site.archived(1, 1);
    for (key, revision) in [("a", 2), ("b", 3), ("c", 4)] {
        site.put(0, key);
        site.archived(1, revision);
    }
    site
}

fn has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text}");
}

#[test]
fn each_restored_or_forced_cluster_has_a_history_and_a_timeline_of_its_own() {
    let mut site = with_three_keys(&[]);
    site.terminate(0);
    for (count, revision) in [(2, 2), (3, 4)] {
        site.restore(0, &[0], &[&format!("--to-revision={revision}"), "--bump-revision=0"])
            .unwrap();
        site.start_archiving(0, &[0], &[]);
        site.put(0, &format!("x{count}"));
        site.archived(count, revision + 1);
        site.terminate(0);
    }
    site.start_archiving(0, &[0], &["--force-new-cluster"]);
    let timelines = site.archived(4, 5);
    site.terminate(0);
    assert_ne!(timelines[3]["history"], "");
    assert_ne!(timelines[3]["history"], timelines[2]["history"]);

    has(
        &site.restore(0, &[0], &["--to-revision=3"]).unwrap(),
        "belongs to a different cluster lineage",
    );
    let first = format!("--timeline={}", timelines[0]["timeline"].as_str().unwrap());
    for (flags, keys) in [(&[][..], "abcx3"), (&["--to-revision=3"], "ax2"), (&[&*first], "abc")] {
        site.restore(0, &[0], flags).unwrap();
        site.start(0, &[0], &[]);
        assert_eq!(site.keys(0), keys, "{flags:?}");
        site.kill(0);
    }

    // A member that has lost its volume founds an empty cluster, if it cannot see the archive then.
    site.remove("m0");
    site.start(0, &[0], &[]);
    site.wait_for_history_id(0);
    site.terminate(0);
    site.start_archiving(0, &[0], &[]);
    site.archived(5, 1);
    has(&site.revision_at(&[]).unwrap_err(), "from a cluster that started out empty");

    // The same, but a client writes before the archive returns.
    site.terminate(0);
    site.remove("m0");
    site.start(0, &[0], &[]);
    site.wait_for_history_id(0);
    site.put(0, "early");
    site.terminate(0);
    site.start_archiving(0, &[0], &[]);
    site.archived(6, 2);
    has(&site.revision_at(&[]).unwrap_err(), "from a cluster that started out empty");
}

#[test]
fn members_form_a_cluster_only_from_one_state_whose_revision_is_above_the_archive() {
    let mut site = with_three_keys(&[]);
    site.terminate(0);
    let bump = ["--bump-revision=1", "--mark-compacted"];
    let said = site.restore(0, &[0, 1], &[&["--to-revision=2"], &bump[..]].concat()).unwrap();
    site.restore(1, &[0, 1], &bump).unwrap();
    (0..2).for_each(|n| site.start(n, &[0, 1], &["--feature-gates=InitialCorruptCheck=false"]));
    site.wait_for_log(0, "restored from other data");
    assert!(!site.log(0).contains("ready to serve"));
    site.kill(1);

    let flags = said.split("restore the other members to the same state with: ").nth(1).unwrap();
    let flags = flags.lines().next().unwrap();
    site.restore(1, &[0, 1], &flags.split_whitespace().collect::<Vec<_>>()).unwrap();
    site.start(1, &[0, 1], &[]);
    assert_eq!(site.keys(1), "a");
    has(&site.ask(1, "get a -w fields"), "\"Revision\" : 5\n");
}

#[test]
fn a_restore_never_issues_a_revision_again_and_gives_all_members_the_same_one() {
    let mut site = with_three_keys(&[]);
    site.terminate(0);
    let clusters = fs::read_dir(site.path("archive")).unwrap();
    let first = clusters.map(|it| format!("--cluster={}", it.unwrap().file_name().display()));
    let flags = [&*String::from_iter(first), "--to-revision=2"];

    // The first restore has other members, and so archives as another cluster.
    for (members, revision) in [(&[0, 1][..], 2_000_000_000_i64), (&[0], 4_000_000_000)] {
        for n in members {
            site.restore(*n, members, &flags).unwrap();
        }
        for n in members {
            site.start_archiving(*n, members, &[]);
        }
        for n in members {
            has(&site.ask(*n, "get a -w fields"), &format!("\"Revision\" : {revision}\n"));
        }
        has(&site.ctl(0, "get a --rev=2").unwrap_err(), "compacted");

        let listed = format!("last revision {revision}");
        site.awaited(|| match site.backup("list", &[]) {
            Err(text) if text.contains(&listed) => Ok(()),
            other => Err(format!("{other:?}")),
        });
        for n in members {
            site.kill(*n);
        }
    }

    // This may be a new restore, or a member that is late for the last one.
    has(&site.restore(1, &[0, 1], &flags).unwrap(), "they would reject this one");
}

#[test]
fn several_clusters_in_one_archive_are_named_with_their_times_and_revisions() {
    let mut site = with_three_keys(&[]);
    site.terminate(0);
    site.start_archiving(1, &[1], &[]);
    site.put(1, "other");
    let refusal = site.awaited(|| match site.backup("list", &[]) {
        Err(text) if text.contains("last revision 2\n") => Ok(text),
        other => Err(format!("{other:?}")),
    });
    has(&refusal, "choose one with --cluster");
    has(&refusal, "last revision 4\n");
}

#[test]
fn a_new_key_begins_a_timeline_and_each_key_restores_its_own() {
    let keys = tempfile::tempdir().unwrap();
    let [old, new] = [1, 2].map(|number| {
        let file = keys.path().join(number.to_string());
        fs::write(&file, format!("{number:064}")).unwrap();
        file.display().to_string()
    });
    let mut site = with_three_keys(&["--backup-key-file", &old]);
    site.terminate(0);
    site.start_archiving(0, &[0], &["--backup-key-file", &new]);
    site.put(0, "d");
    site.archived(2, 5);
    assert_eq!(site.revision_at(&["--key-file", &new]), Ok(5));
    has(&site.revision_at(&["--key-file", &old]).unwrap_err(), "encrypted with a different key");
    let both = ["--key-file", &new, "--key-file", &old, "--to-revision=3"];
    assert_eq!(site.revision_at(&both), Ok(3));

    site.terminate(0);
    let listed = site.backup("list", &[]).unwrap();
    site.start_archiving(0, &[0], &[]);
    site.put(0, "e");
    site.wait_for_log(0, "this member has no --backup-key-file");
    site.terminate(0);
    assert_eq!(site.backup("list", &[]).unwrap(), listed);

    // The WAL has kept what the member could not archive.
    site.start_archiving(0, &[0], &["--backup-key-file", &new]);
    site.archived(2, 6);
    assert_eq!(site.revision_at(&["--key-file", &new]), Ok(6));

    fs::write(&new, "junk").unwrap();
    let check = ["config", "check", "--backup-url=file:///b", "--backup-key-file", &new];
    assert!(run(&check).is_err());
}

#[test]
fn what_is_damaged_or_missing_is_passed_over_or_refused_with_the_last_good_state() {
    let mut site = with_three_keys(&[]);
    has(&site.backup("image", &[]).unwrap(), "of revision 4");
    site.put(0, "d");
    let time = format!("--to-time=@{:.3}", UNIX_EPOCH.elapsed().unwrap().as_secs_f64() + 0.001);
    site.awaited(|| site.revision_at(&[&time]));
    site.put(0, "e");
    site.terminate(0);
    let timeline = &site.archived(1, 6)[0];
    site.backup("verify", &["--all", "--max-age=1h"]).unwrap();
    has(&site.backup("verify", &["--max-age=1ms"]).unwrap_err(), "older than --max-age");
    assert_eq!(site.revision_at(&[&time]), Ok(5));
    let later = site.revision_at(&["--to-time=2100-01-01 00:00 UTC"]).unwrap_err();
    has(&later, "The closest earlier state is revision 6 ");
    has(&later, "which was still current at");

    let image = site.objects(timeline, "base").pop().unwrap();
    let mut bytes = fs::read(&image).unwrap();
    bytes[100] ^= 1;
    fs::write(&image, bytes).unwrap();
    has(
        &site.restore(3, &[3], &[]).unwrap(),
        "trying the previous base image\nrestored revision 6 ",
    );
    has(&site.backup("verify", &[]).unwrap_err(), "is corrupted");

    // The name of a batch has its revision in the fourth place.
    let ends_at_5 = |log: &PathBuf| {
        log.file_name().unwrap().to_str().unwrap().split('-').nth(3) == Some("0000000000000005")
    };
    fs::remove_file(site.objects(timeline, "log").into_iter().find(ends_at_5).unwrap()).unwrap();
    for flags in [&[][..], &["--to-revision=5"], &[&*time]] {
        has(&site.revision_at(flags).unwrap_err(), " is revision 4 as of ");
    }
    assert_eq!(site.revision_at(&["--to-revision=4"]), Ok(4));
    has(&site.backup("list", &[]).unwrap(), "after revision 4");
    let (url, data) = (format!("--backup-url={}", site.url()), site.text("m0"));
    let doctor = drystone(&["utl", "doctor", &url, "--data-dir", &data]);
    has(&String::from_utf8(doctor.stdout).unwrap(), "problem  backup: entry ");
    assert!(!doctor.status.success());
}

#[test]
fn the_alarms_of_the_old_members_stay_out_of_a_restore_and_an_export() {
    let mut site = with_three_keys(&[]);
    site.terminate(0);
    site.start_archiving(0, &[0], &["--quota-backend-bytes=1"]);
    site.awaited(|| {
        let _ = site.ctl(0, "put d v");
        site.ask(0, "alarm list").contains("NOSPACE").then_some(()).ok_or("no alarm".to_owned())
    });
    site.ask(0, &format!("snapshot save {}", site.text("saved.db")));
    site.wait_for("dropped the NOSPACE alarm", || site.restore(3, &[3], &[]));
    site.backup("export", &[&site.text("exported.db")]).unwrap();
    site.kill(0);
    // A snapshot keeps its alarms, as with etcd.
    for (name, has_alarm) in [("saved", true), ("exported", false)] {
        let (file, dir) = (site.text(&format!("{name}.db")), site.text(name));
        let output = drystone(&["utl", "snapshot", "restore", &file, "--data-dir", &dir]);
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{said}");
        assert_eq!(said.contains("alarm disarm"), has_alarm, "{said}");
    }
    site.start(3, &[3], &[]);
    assert_eq!(site.ask(3, "alarm list").trim(), "");
    site.put(3, "e");
}

#[test]
fn the_doctor_tries_a_write_and_leaves_nothing() {
    let site = Site::new();
    let doctor = |url: &str| {
        let (url, data) = (format!("--backup-url={url}"), site.text("m0"));
        String::from_utf8(drystone(&["utl", "doctor", &url, "--data-dir", &data]).stdout).unwrap()
    };
    fs::create_dir(site.path("archive")).unwrap();
    has(&doctor(&site.url()), "ok       backup: the archive is empty");
    assert_eq!(fs::read_dir(site.path("archive")).unwrap().count(), 0);
    // The longest path has 4,095 bytes, so not even root can create a file in this directory.
    let mut deep = site.text("deep");
    while deep.len() < 4_080 {
        deep += &format!("/{}", "d".repeat(200.min(4_080 - deep.len())));
    }
    fs::create_dir_all(&deep).unwrap();
    has(&doctor(&format!("file://{deep}")), "problem  backup: cannot write to the archive");
}

#[test]
fn the_leader_notices_an_emptied_archive_and_fills_it_again() {
    let site = with_three_keys(&[]);
    fs::rename(site.path("archive"), site.path("gone")).unwrap();
    site.put(0, "d");
    // The new image may be from before that write.
    site.awaited(|| match site.revision_at(&[])? {
        5 => Ok(()),
        other => Err(format!("revision {other}")),
    });
    site.wait_for_log(0, "the backup cannot be restored");
}

#[test]
fn a_stop_of_all_members_archives_the_last_writes() {
    let mut site = Site::new();
    ALL.iter().for_each(|n| site.start_archiving(*n, ALL, &["--backup-interval=2s"]));
    site.archived(1, 1);
    ["a", "b", "c"].into_iter().zip(ALL).for_each(|(key, n)| site.put(*n, key));
    site.terminate_all(ALL);
    assert_eq!(site.revision_at(&[]), Ok(4));
}

#[test]
fn a_leader_that_was_frozen_does_not_contradict_the_times_of_the_next_one() {
    let mut site = Site::new();
    ALL.iter().for_each(|n| site.start_archiving(*n, ALL, &[]));
    site.archived(1, 1);
    let leader_among = |site: &Site, members: &[usize]| {
        let leads = |n: &usize| site.ask(*n, "endpoint status").split(", ").nth(8) == Some("true");
        site.awaited(|| members.iter().copied().find(leads).ok_or("no leader".to_owned()))
    };
    site.put(0, "a");
    let old = leader_among(&site, ALL);
    let others = [(old + 1) % 3, (old + 2) % 3];
    // The followers acknowledge this write only when its leader is frozen.
    site.signal(Signal::STOP, &others);
    site.ctl(old, "put b v --command-timeout=300ms").unwrap_err();
    site.signal(Signal::STOP, &[old]);
    site.signal(Signal::CONT, &others);
    let new = leader_among(&site, &others);
    site.put(new, "c");
    let revision = 1 + i64::try_from(site.keys(new).len()).unwrap();
    // A moment at which the new leader has archived that, and idles.
    let time = site.awaited(|| {
        let time = format!("--to-time=@{:.3}", UNIX_EPOCH.elapsed().unwrap().as_secs_f64());
        std::thread::sleep(std::time::Duration::from_secs(2));
        site.revision_at(&[&time]).map(|_| time)
    });
    site.signal(Signal::CONT, &[old]);
    site.ask(old, "get c");
    site.terminate_all(ALL);
    assert_eq!(site.revision_at(&[&time]), Ok(revision));
}

#[test]
fn a_follower_notices_that_the_directory_is_not_shared() {
    let mut site = Site::new();
    for n in 0..2 {
        let url = format!("--backup-url=file://{}", site.text(&format!("archive{n}")));
        site.start(n, &[0, 1], &[&url, "--backup-interval=20ms"]);
    }
    let is_noticed = || (0..2).any(|n| site.log(n).contains("directory must be on shared storage"));
    site.awaited(|| is_noticed().then_some(()).ok_or("no warning".to_owned()));
}

#[test]
fn the_leader_leaves_a_timeline_that_a_copy_of_its_cluster_writes_to() {
    let mut site = with_three_keys(&[]);
    site.terminate(0);
    site.copy("m0", "m1");
    let timeline = &site.archived(1, 4)[0];
    let batches = site.objects(timeline, "log").len();
    site.start_archiving(0, &[0], &[]);
    site.awaited(|| {
        (site.objects(timeline, "log").len() > batches).then_some(()).ok_or(site.log(0))
    });
    // The leader has continued the timeline. Its next check comes after the copy's writes.
    site.signal(Signal::STOP, &[0]);
    // The copy gets a later term, and has all that is archived, once it has been restarted.
    site.start(1, &[1], &[]);
    site.ask(1, "get a");
    site.terminate(1);
    site.start_archiving(1, &[1], &[]);
    site.put(1, "drill");
    site.terminate(1);
    site.archived(1, 5);
    site.signal(Signal::CONT, &[0]);
    site.archived(2, 4);
    site.wait_for_log(0, "mixes two clusters");
    assert_eq!(site.revision_at(&[]), Ok(4));
}

/// Writes more than a segment of the log, in 20 revisions.
fn fill_a_segment(site: &Site, n: usize) {
    let status = site.ask(n, "endpoint status");
    let endpoint = status.split(',').next().unwrap();
    let load = ["--total=20", "--val-size=1000000", "--clients=1"];
    run(&[&["bench", "put", "--endpoints", endpoint][..], &load].concat()).unwrap();
}

const SHORT_LOG: [&str; 2] = ["--snapshot-count=1", "--snapshot-catchup-entries=1"];

#[test]
fn an_outage_of_the_archive_costs_no_revision_even_across_a_restart() {
    let mut site = with_three_keys(&SHORT_LOG);
    site.signal(Signal::STOP, &[0]);
    fs::rename(site.path("archive"), site.path("away")).unwrap();
    fs::write(site.path("archive"), "").unwrap();
    site.signal(Signal::CONT, &[0]);
    fill_a_segment(&site, 0);
    // These entries let the log drop its first segment, unless that is held.
    (0..10).for_each(|_| drop(site.ask(0, "lease grant 600")));
    site.kill(0);

    fs::remove_file(site.path("archive")).unwrap();
    fs::rename(site.path("away"), site.path("archive")).unwrap();
    site.start_archiving(0, &[0], &SHORT_LOG);
    site.archived(1, 24);
    assert_eq!(site.revision_at(&["--to-revision=6"]), Ok(6));
}

#[test]
fn an_archive_that_is_mounted_late_is_continued() {
    let mut site = with_three_keys(&[]);
    site.terminate(0);
    // Like an unmounted share, a dangling link looks empty and accepts no write, not even from root.
    let cluster = fs::read_dir(site.path("archive")).unwrap().next().unwrap().unwrap().path();
    fs::rename(&cluster, site.path("unmounted")).unwrap();
    std::os::unix::fs::symlink(site.path("mounted"), &cluster).unwrap();
    // A mount in the middle of a round leaves an empty timeline like this one.
    fs::create_dir(site.path("unmounted/00000fffffffffff")).unwrap();

    site.start_archiving(0, &[0], &[]);
    site.wait_for_log(0, "the backup failed");
    (0..3).for_each(|_| drop(site.ask(0, "put late v")));
    fs::rename(site.path("unmounted"), site.path("mounted")).unwrap();

    site.archived(1, 7);
    assert_eq!(site.revision_at(&["--to-revision=5"]), Ok(5));
}

#[test]
fn verify_finds_a_gap_between_timelines() {
    let mut site = with_three_keys(&[]);
    site.terminate(0);
    site.start(0, &[0], &SHORT_LOG);
    fill_a_segment(&site, 0);
    site.awaited(|| {
        site.ctl(0, "lease grant 600")?;
        let files = fs::read_dir(site.path("m0/member/wal")).unwrap().map(|it| it.unwrap().path());
        let segments = files.filter(|path| path.extension().is_some_and(|it| it == "wal")).count();
        (segments == 1).then_some(()).ok_or(format!("the log has {segments} segments"))
    });
    site.terminate(0);

    site.start_archiving(0, &[0], &[]);
    site.wait_for_log(0, "the backup has a gap");
    site.archived(2, 24);
    let refusal = site.backup("verify", &[]).unwrap_err();
    has(&refusal, "between revision 4 as of");
    has(&refusal, "and revision 24 as of");
    site.backup("verify", &["--since=1h"]).unwrap_err();
    site.backup("verify", &["--all", "--since", advised_since(&refusal)]).unwrap();
}

fn advised_since(refusal: &str) -> &str {
    refusal.split_once("add --since ").unwrap().1.trim()
}

#[test]
fn verify_finds_a_gap_before_the_newest_images() {
    let mut site = with_three_keys(&[]);
    for key in ["d", "e"] {
        site.backup("image", &[]).unwrap();
        site.put(0, key);
    }
    site.terminate(0);
    site.backup("verify", &[]).unwrap();

    fs::remove_file(&site.objects(&site.archived(1, 6)[0], "log")[0]).unwrap();
    let refusal = site.backup("verify", &[]).unwrap_err();
    has(&refusal, "missing from the timeline");
    site.backup("verify", &["--since", advised_since(&refusal)]).unwrap();
}

#[test]
fn no_decrypted_data_is_left_however_a_command_ends() {
    let mut site = with_three_keys(&[]);
    for _ in 0..3 {
        site.ask(0, &format!("put d {}", "v".repeat(100_000)));
    }
    site.terminate(0);
    let temporary = site.path("tmp");
    let left = || fs::read_dir(&temporary).map_or(0, Iterator::count);

    // The command blocks when it prints those values, with its temporary directory in use.
    site.shell("mkfifo unread");
    let log = format!("utl backup log {} --values-of=64 1<> {}", site.url(), site.text("unread"));
    let start = |prelude: &str| {
        let script = format!("{prelude} exec {DRYSTONE} {log}");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).env("TMPDIR", &temporary);
        let mut process = Process::start(&mut shell, &site.path("command.log")).unwrap();
        process.wait_until(|| left() == 1);
        process
    };

    for signal in [Signal::HUP, Signal::QUIT, Signal::TERM, Signal::ABORT, Signal::KILL] {
        assert!(!start("ulimit -c 0;").end(signal).success());
        site.awaited(|| (left() == 0).then_some(()).ok_or(format!("left after {signal:?}")));
    }

    let mut under_nohup = start("trap '' HUP;");
    under_nohup.signal(Signal::HUP).unwrap();
    let status = under_nohup.end(Signal::TERM);
    assert!(status.code() == Some(143) || status.signal() == Some(15), "{status}");
}
