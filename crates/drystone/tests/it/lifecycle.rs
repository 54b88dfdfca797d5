//! Sequences of operator actions on real processes: each way in which a cluster begins, followed by
//! each way in which a member comes or goes.

mod backup;
mod copied_database;
mod directories;
mod etcdutl;
mod file_advice;
mod forcing;
mod forks;
mod histories;
mod joining;
mod migrating;
mod obstacles;
mod outages;
mod restarts;
mod rotation;
mod separate;
mod site;
mod stale_addresses;

use crate::{ETCD_TESTDATA, run};
use drystone_process::Signal;
use site::{Site, etcd_program};
use std::process::Command;

const EXISTING: &str = "--initial-cluster-state=existing";
const FORCE: &str = "--force-new-cluster";
const ALL: &[usize] = &[0, 1, 2];

/// A running member 0, alone, with the key `old`.
fn founded(flags: &[&str]) -> Site {
    let site = Site::started(&[0], flags);
    site.ask(0, "put old v");
    site
}

/// The snapshot `s.db` with the key `old`, and no member.
fn saved() -> Site {
    let mut site = founded(&[]);
    site.ask(0, &format!("snapshot save {}", site.text("s.db")));
    site.lose_disk(0);
    site
}

/// Creates member 0 with a command of `utl`, and starts it.
fn restore(site: &mut Site, words: &[&str]) {
    let flags = site.member_flags(0, &[0]);
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    run(&[&["utl"], words, &flags].concat()).unwrap();
    site.start(0, &[0], &[]);
}

/// Checks that member `n` itself has the key `old`, once it has a new write.
fn has_old_key(site: &Site, n: usize) {
    let header = site.ask(0, "put new v -w fields");
    let revision = header.lines().find_map(|line| line.strip_prefix("\"Revision\" : ")).unwrap();
    let get = format!("get old --consistency=s --rev={revision}");
    assert_eq!(site.ask(n, &get), "old\nv\n", "m{n}");
}

/// Grows the cluster of member 0 to three, and lets members lose each part of their data.
fn members_come_and_go(mut site: Site) {
    site.ask(0, "get old");
    site.ask(0, &format!("member add m1 --peer-urls={}", site.peer(1)));
    site.start(1, &[0, 1], &[EXISTING]);
    has_old_key(&site, 1);

    // With --auto-join and the flags of a founder, an added member keeps its id and its role.
    site.add_learner(2);
    let added = site.entry(0, 2);
    site.start(2, ALL, &["--auto-join"]);
    has_old_key(&site, 2);
    assert_eq!(site.entry(0, 2), added);
    site.promote(2);
    has_old_key(&site, 2);

    site.kill(2);
    site.remove_member(2);
    site.remove("m2");
    site.add_learner(2);
    site.start(2, ALL, &[EXISTING]);
    site.promote(2);
    has_old_key(&site, 2);

    for (n, lost) in [(1, "m1/member/store"), (2, "m2/member/wal"), (0, "m0")] {
        site.kill(n);
        site.remove(lost);
        site.start(n, ALL, &["--auto-join"]);
        assert_eq!(site.ask(n, "get old"), "old\nv\n", "after the loss of {lost}");
    }
}

#[test]
fn members_of_a_founded_cluster_come_and_go() {
    members_come_and_go(founded(&[]));
}

#[test]
fn members_that_join_a_restored_cluster_get_the_restored_keys() {
    let mut site = saved();
    let file = site.text("s.db");
    restore(&mut site, &["snapshot", "restore", &file]);
    members_come_and_go(site);
}

#[test]
fn members_that_join_after_a_restore_of_a_backup_with_a_raised_revision_get_its_keys() {
    let mut site = Site::new();
    let url = format!("file://{}", site.text("backup"));
    std::fs::create_dir(site.path("backup")).unwrap();
    site.start(0, &[0], &[&format!("--backup-url={url}"), "--backup-interval=100ms"]);
    site.ask(0, "put old v");
    let trial = site.text("trial.db");
    site.awaited(|| run(&["utl", "backup", "export", &url, &trial, "--to-revision=2"]));
    site.lose_disk(0);
    let bump = ["--bump-revision=1000", "--mark-compacted"];
    restore(&mut site, &[&["backup", "restore", &url], &bump[..]].concat());
    members_come_and_go(site);
}

#[test]
fn members_that_join_after_an_import_of_what_etcdutl_restored_get_its_keys() {
    let Some(etcdutl) = etcd_program("etcdutl") else { return };
    let mut site = saved();
    site.restore_by(Command::new(etcdutl), 0, &[0], &[]);
    std::fs::rename(site.path("m0"), site.path("etcd")).unwrap();
    let (from, to) = (site.text("etcd"), site.text("m0"));
    run(&["utl", "import", "--from-data-dir", &from, "--data-dir", &to]).unwrap();
    site.start(0, &[0], &[]);
    members_come_and_go(site);
}

#[test]
fn members_of_a_forced_cluster_come_and_go() {
    let mut site = Site::new();
    site.start(0, &[0, 3], &[]);
    site.start(3, &[0, 3], &[]);
    site.ask(0, "put old v");
    site.kill(0);
    site.kill(3);
    site.start(0, &[0, 3], &["--force-new-cluster"]);
    members_come_and_go(site);
}

#[test]
fn a_crash_and_other_flags_change_neither_members_nor_leases() {
    let mut site = founded(&["--max-learners=2", "--election-timeout=4000"]);
    site.add_learner(1);
    site.add_learner(2);
    let refused = site.ctl(0, &format!("member add m3 --learner --peer-urls={}", site.peer(3)));
    assert!(refused.unwrap_err().contains("too many learner members"));
    let members = site.ask(0, "member list");
    let granted = site.ask(0, "lease grant 1");
    assert!(granted.contains("TTL(6s)"), "{granted}");
    let time_to_live = format!("lease timetolive {}", granted.split(' ').nth(1).unwrap());
    // The long election timeout also keeps the lease from expiring meanwhile.
    for limit in ["--max-learners=1", "--max-learners=3"] {
        site.kill(0);
        site.start(0, &[0], &[limit, "--election-timeout=20000"]);
        assert_eq!(site.ask(0, "member list"), members, "{limit}");
        let lease = site.ask(0, &time_to_live);
        assert!(lease.contains("granted with TTL(6s)"), "{lease}");
    }
}

#[test]
fn a_repair_ends_after_the_peer_urls_of_the_others_have_changed() {
    let mut site = Site::started(ALL, &["--damage-scan-interval=300ms"]);
    site.ask(0, "put old v");
    site.wait_for_history_id(2);
    let ids = [0, 1].map(|n| site.entry(2, n).unwrap().0);
    for (n, port) in drystone_cluster::free_ports(2).unwrap().into_iter().enumerate() {
        let url = format!("http://127.0.0.1:{port}");
        site.ask(2, &format!("member update {} --peer-urls={url}", ids[n]));
        site.terminate(n);
        site.start(n, ALL, &[&format!("--listen-peer-urls={url}")]);
        site.ask(n, "get old");
    }
    site.damage_log(2);
    site.wait_for_log(2, "repairing this member");
    has_old_key(&site, 2);
}

#[test]
fn a_crash_right_after_a_removal_leaves_a_leader() {
    let mut site = Site::started(&[0, 1], &[]);
    site.ask(0, "put old v");
    site.remove_member(1);
    site.kill(0);
    site.kill(1);
    site.start(0, &[0, 1], &[]);
    assert_eq!(site.ask(0, "get old"), "old\nv\n");
}

/// A cluster that has grown from member 0, which has lost its disk. Also returns that member's ID.
fn without_first_member() -> (Site, String) {
    let mut site = founded(&[]);
    for n in [1, 2] {
        site.add_learner(n);
        site.start(n, &ALL[..=n], &[EXISTING]);
        site.promote(n);
        has_old_key(&site, n);
    }
    let (old, _) = site.entry(1, 0).unwrap();
    site.lose_disk(0);
    site.ask(1, "put other v");
    (site, old)
}

/// Starts member 0 with its first settings, while the others cannot call it.
fn found_again(site: &mut Site, flags: &[&str]) {
    site.signal(Signal::STOP, &[1, 2]);
    site.start(0, &[0], flags);
    site.ask(0, "put alone v");
    site.signal(Signal::CONT, &[1, 2]);
}

#[test]
fn a_replaced_first_member_joins_with_its_usual_settings() {
    let (mut site, _) = without_first_member();
    site.is_advised(0, &[0], &[], "already");
    site.ask(1, "member replace m0 -y");
    site.start(0, &[0], &[]);
    site.wait_for_log(0, "joining as a replacement");
    has_old_key(&site, 0);
}

#[test]
fn a_replaced_first_member_joins_although_its_settings_give_another_cluster_id() {
    let (mut site, _) = without_first_member();
    site.ask(1, "member replace m0 -y");
    site.start(0, &[0], &["--initial-cluster-token=before-a-restore"]);
    site.wait_for_log(0, "joining as a replacement");
    has_old_key(&site, 0);
}

#[test]
fn a_replaced_first_member_that_was_cut_off_at_its_start_joins_later() {
    let (mut site, old) = without_first_member();
    site.ask(1, "member replace m0 -y");
    found_again(&mut site, &[]);
    site.wait_for_log(0, "joining as a replacement");
    has_old_key(&site, 0);
    assert!(site.path(&format!("m0/member/replaced-{old}")).exists());
}

#[test]
fn a_first_member_that_founds_its_cluster_again_stops_and_can_rejoin() {
    let (mut site, old) = without_first_member();
    found_again(&mut site, &["--auto-join"]);
    assert!(site.refusal(0).contains("ID was already used"));
    site.is_advised(0, ALL, &["--auto-join"], "stale.json");
    site.remove("m0");
    site.start(0, ALL, &["--auto-join"]);
    assert_eq!(site.ask(0, "get old"), "old\nv\n");
    assert_ne!(site.entry(1, 0).unwrap().0, old);
}

#[test]
fn auto_join_keeps_a_store_if_the_others_have_founded_the_cluster_again() {
    let mut site = Site::started(ALL, &["--auto-join"]);
    site.ask(2, "put old v");
    ALL.iter().for_each(|n| site.terminate(*n));
    ["m0", "m1", "m2/member/wal"].into_iter().for_each(|lost| site.remove(lost));
    [0, 1].into_iter().for_each(|n| site.start(n, ALL, &["--auto-join"]));
    assert_eq!(site.ask(0, "get old"), "");
    site.is_advised(2, ALL, &["--auto-join"], "drystone utl export");
    assert_eq!(site.exported_keys("m2", &["--allow-incomplete"]), "1");
}

#[test]
fn auto_join_keeps_a_store_unless_the_others_have_shown_its_history() {
    let mut site = Site::started(ALL, &[]);
    site.ask(2, "put old v");
    site.wait_for_history_id(2);
    site.terminate_all(ALL);
    site.copy("m2", "first");
    // The second cluster has the same ids, and has seen member 2 run.
    ALL.iter().for_each(|n| site.remove(&format!("m{n}")));
    ALL.iter().for_each(|n| site.start(*n, ALL, &[]));
    site.ask(2, "get old");
    ALL.iter().for_each(|n| site.wait_for_history_id(*n));
    site.lose_disk(2);
    site.copy("first", "m2");
    site.remove("m2/member/wal");
    site.is_advised(2, ALL, &["--auto-join"], "restored or bootstrapped again");
    std::fs::remove_file(site.path("m2/member/history.json")).unwrap();
    let (old, _) = site.entry(0, 2).unwrap();
    site.start(2, ALL, &["--auto-join"]);
    assert_eq!(site.ask(2, "get old"), "");
    assert_eq!(
        site.exported_keys(&format!("m2/member/replaced-{old}"), &["--allow-incomplete"]),
        "1"
    );
}

#[test]
fn auto_join_removes_a_store_of_the_history_of_the_others() {
    let mut site = Site::started(ALL, &[]);
    site.ask(2, "put old v");
    site.wait_for_history_id(2);
    let (old, _) = site.entry(0, 2).unwrap();
    site.terminate(2);
    site.remove("m2/member/wal");
    site.start(2, ALL, &["--auto-join"]);
    assert_eq!(site.ask(2, "get old"), "old\nv\n");
    assert!(!site.path(&format!("m2/member/replaced-{old}")).exists());
}

#[test]
fn an_export_has_the_last_write_after_a_crash_and_the_store_after_the_loss_of_the_log() {
    let mut site = Site::new();
    let (data_dir, wal_dir) = (site.text("m0"), format!("--wal-dir={}", site.text("wal")));
    let export = |file: &str, flags: &[&str]| {
        let output =
            crate::drystone(&[&["utl", "export", "--data-dir", &data_dir, file], flags].concat());
        let status = run(&["utl", "snapshot", "status", file, "-w", "fields"]).unwrap_or_default();
        (status, String::from_utf8(output.stderr).unwrap())
    };
    site.start(0, &[0], &[&wal_dir]);
    site.ask(0, "put a v");
    site.kill(0);
    let (status, errors) = export(&site.text("crashed.db"), &[&wal_dir]);
    assert!(status.contains("\"Keys\" : 1\n") && errors.is_empty(), "{status}{errors}");
    let (status, errors) = export(&site.text("forgotten.db"), &[]);
    assert!(status.is_empty() && errors.contains("set --wal-dir to that directory"), "{errors}");

    site.start(0, &[0], &[&wal_dir]);
    site.ask(0, "put b v");
    site.terminate(0);
    site.remove("wal");
    site.is_advised(0, &[0], &[&wal_dir], "drystone utl export");
    let (status, errors) = export(&site.text("store.db"), &[]);
    assert!(status.is_empty() && errors.contains("add --allow-incomplete"), "{errors}");
    let (status, errors) = export(&site.text("store.db"), &["--allow-incomplete"]);
    assert!(status.contains("\"Keys\" : 2\n"), "{status}{errors}");
}

#[test]
fn an_export_that_could_lack_an_acknowledged_write_fails_and_its_advice_keeps_the_write() {
    let mut site = Site::started(&[0, 1], &[]);
    site.ask(0, "put old v");
    site.ask(1, "get old");
    site.terminate_all(&[0, 1]);
    assert_eq!(site.exported_keys("m0", &[]), "1");

    // Both members have synced this write, and neither has had a reason to sync its commit index.
    [0, 1].into_iter().for_each(|n| site.start(n, &[0, 1], &[]));
    site.ask(0, "put last v");
    site.signal(Signal::STOP, &[0, 1]);
    [0, 1].into_iter().for_each(|n| site.kill(n));

    let refusal =
        run(&["utl", "export", "--data-dir", &site.text("m0"), &site.text("s.db")]).unwrap_err();
    assert!(refusal.contains(FORCE) && refusal.contains("--allow-incomplete"), "{refusal}");
    assert!(!site.path("s.db").exists());
    assert_eq!(site.exported_keys("m0", &["--allow-incomplete"]), "1");

    site.start(0, &[0, 1], &[FORCE]);
    site.ask(0, "get last");
    assert_eq!(site.stored_keys(0), "2");
}

#[test]
fn a_restored_member_without_its_store_is_refused() {
    let mut site = saved();
    let file = site.text("s.db");
    restore(&mut site, &["snapshot", "restore", &file]);
    site.ask(0, "put new v");
    site.kill(0);
    site.remove("m0/member/store");
    site.is_advised(0, &[0], &[], "no longer has the entries needed to rebuild it");
}

#[test]
fn a_start_changes_nothing_in_a_directory_that_another_start_has_locked() {
    let mut site = Site::new();
    std::fs::create_dir(site.path("m0")).unwrap();
    let dir = std::fs::File::open(site.path("m0")).unwrap();
    dir.lock().unwrap();
    site.is_advised(0, &[0], &[], "in use by another process");
    assert!(!site.path("m0/member").exists());

    dir.unlock().unwrap();
    assert_eq!(site.served_color(&[]), "");
}

#[test]
fn a_member_has_the_log_line_and_the_folder_that_start_scripts_look_for() {
    let site = Site::started(&[0, 1], &[]);
    site.wait_for_log(0, "established TCP streaming connection with remote peer");
    assert!(site.path("m0/member/snap").is_dir());
}

#[test]
fn a_member_logs_a_saved_snapshot_after_snapshot_count_entries() {
    let site = founded(&["--snapshot-count=2"]);
    site.wait_for_log(0, "saved snapshot to disk");
}

#[test]
fn a_start_on_files_of_etcd_that_it_cannot_convert_names_the_command_and_changes_nothing() {
    let mut site = Site::new();
    site.copy(&format!("{ETCD_TESTDATA}/3.4"), "m0");
    let folders = |site: &Site| site.path("m0/member").read_dir().unwrap().count();
    site.start(0, &[0], &[]);
    let log = site.refusal(0);
    assert!(log.contains("version is 3.4") && log.contains("drystone utl import"), "{log}");
    assert_eq!(folders(&site), 2);
    site.remove("m0/member/wal");
    for flags in [&[][..], &["--force-new-cluster"]] {
        site.is_advised(0, &[0], flags, "drystone utl snapshot restore");
        assert_eq!(folders(&site), 1);
    }
}

#[test]
fn a_start_that_fails_on_its_flags_leaves_the_directory_to_etcd() {
    let mut site = Site::new();
    site.copy(&format!("{ETCD_TESTDATA}/3.7"), "m0");
    let impossible = site.text("m0/member/snap/db/file");
    for flag in [
        "--auth-token=jwt,sign-method=HS256,priv-key=",
        "--drystone-access-log=",
        "--backup-url=file://",
    ] {
        site.start(0, &[0], &[&format!("{flag}{impossible}")]);
        let log = site.refusal(0);
        assert!(site.path("m0/member/snap/db").exists(), "{log}");
    }
}

#[test]
fn a_start_with_a_damaged_log_says_what_to_do_and_that_works() {
    let mut site = founded(&[]);
    site.ask(0, "put marked damaged-here");
    site.ask(0, "put later v");
    site.terminate(0);
    site.corrupt_entry("m0/member/wal", "damaged-here");
    site.start(0, &[0], &[]);
    let log = site.refusal(0);
    for part in ["the WAL is corrupted in", "member remove", "--auto-join", "drystone utl export"] {
        assert!(log.contains(part), "{log}");
    }
    site.remove("m0/member/wal");
    site.shell("$DRYSTONE utl export --allow-incomplete --data-dir m0 s.db");
    site.remove("m0");
    let snapshot = site.text("s.db");
    restore(&mut site, &["snapshot", "restore", &snapshot]);
    has_old_key(&site, 0);
}

#[test]
fn a_member_that_was_first_started_with_other_settings_warns_that_it_is_alone() {
    let mut site = founded(&[]);
    site.kill(0);
    site.copy("m0", "m1");
    // Member 0 is like one whose peers were removed.
    for (n, warns) in [(0, false), (1, true)] {
        site.start(n, ALL, &[]);
        site.ask(n, "get old");
        site.wait_for_log(n, "ready to serve");
        assert_eq!(site.log(n).contains("this member is a single-member cluster"), warns);
        site.kill(n);
    }
}
