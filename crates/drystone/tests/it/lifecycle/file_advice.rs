//! Refusals to start that come from a member's files. Each test follows the printed advice.

use super::site::{Site, etcd_program};
use super::{ALL, EXISTING, has_old_key};
use drystone_process::Signal;
use std::fs;
use std::net::TcpListener;
use std::process::Command;

/// The part of `text` after the last `before`, up to the next `after`.
fn between<'a>(text: &'a str, before: &str, after: &str) -> &'a str {
    let found = text.rsplit_once(before).and_then(|(_, rest)| rest.split_once(after));
    found.unwrap_or_else(|| panic!("no {before:?} in {text}")).0
}

impl Site {
    /// Starts member 0 alone, and returns its refusal, which must contain `advice`.
    fn advised_to(&mut self, flags: &[&str], advice: &str) -> String {
        let log = self.is_advised(0, &[0], flags, advice);
        assert!(!log.contains("/proc/self"), "{log}");
        log
    }

    /// Runs the export that `refusal` prints, into `s.db`, and then with the flag that its error names, if any.
    /// Returns their messages.
    fn export_as_advised(&self, refusal: &str) -> String {
        let flags = between(refusal, "`drystone utl export", "FILE`");
        let export = format!("$DRYSTONE utl export {flags} s.db 2>&1");
        self.shell(&format!("rm -f s.db; {export} || {export} --allow-incomplete"))
    }

    fn replace_log_as_advised(&self, refusal: &str) {
        let own = between(refusal, "with the files in ", ",");
        self.shell(&if refusal.contains("Fill ") {
            format!("cp -R {own}/. {}", between(refusal, "Fill ", " with"))
        } else {
            let old = between(refusal, "Move the files in ", " elsewhere");
            format!("mv {old}/* $(mktemp -d aside.XXXXXX); cp {own}/* {old}")
        });
    }

    /// Corrupts the first occurrence of `text` in the first segment in `dir`.
    pub(super) fn corrupt_entry(&self, dir: &str, text: &str) {
        let path = self.path(dir).join("0000000000000001-0000000000000001.wal");
        let mut bytes = fs::read(&path).unwrap();
        let at = bytes.windows(text.len()).position(|found| found == text.as_bytes()).unwrap();
        bytes[at] ^= 1;
        fs::write(path, bytes).unwrap();
    }
}

/// A stopped member with a truncated log, its copy `good`, and its snapshot `s.db`.
fn stopped() -> Site {
    let mut site = Site::new();
    site.start_and_save(&[]);
    site.lose_disk(0);
    site.restore_into("m0", "");
    site.copy("m0", "early");
    site.start(0, &[0], &[]);
    site.ask(0, "put color newer");
    site.terminate(0);
    site.copy("m0", "good");
    site
}

#[test]
fn a_restored_store_refuses_the_old_log_and_starts_with_its_own() {
    // Earlier releases wrote no log ID, in the server or in the restore.
    for unlabeled in ["", "wal/log-id.json", "wal/log-id.json m0/member/*/log-id.json"] {
        let mut site = Site::new();
        let wal_dir = format!("--wal-dir={}", site.text("wal"));
        site.start_and_save(&[&wal_dir]);
        site.terminate(0);
        site.restore_by_drystone(0, &[0], &[]);
        site.shell(&format!("rm -f {unlabeled}"));

        let error = site.shell("! $DRYSTONE utl export --data-dir m0 --wal-dir wal x.db 2>&1");
        assert!(error.contains("written for a different store"), "{error}");
        let refusal = site.advised_to(&[&wal_dir], "written for a different store");

        site.replace_log_as_advised(&refusal);
        assert_eq!(site.served_color(&[&wal_dir]), "saved");
    }
}

#[test]
fn a_restore_that_omitted_the_wal_dir_starts_with_its_own_log() {
    let Some(etcdutl) = etcd_program("etcdutl") else { return };
    let mut site = Site::new();
    let wal_dir = format!("--wal-dir={}", site.text("wal"));
    site.start_and_save(&[&wal_dir]);
    site.kill(0);
    site.shell("mv wal drystone-log");

    // This log continues the same snapshot, so nothing else would keep it from being replayed.
    site.restore_by(Command::new(&etcdutl), 0, &[0], &[]);
    site.shell("cp -R m0/member/wal wal");
    site.start_program(&etcdutl.with_file_name("etcd"), 0, &[0], &[&wal_dir]);
    site.ask(0, "put color newer");
    site.terminate(0);
    site.copy("wal", "etcd-log");

    // Once etcd has run, the outdated copy in `member/wal` is neither recommended nor in the way.
    site.advised_to(&[&format!("--wal-dir={}", site.text("unmounted"))], "mount that disk");
    site.advised_to(
        &[&format!("--wal-dir={}", site.text("drystone-log"))],
        "not part of an etcd WAL",
    );
    assert_eq!(site.served_color(&[&wal_dir]), "newer");

    for old_log in ["", "mkdir wal", "cp -R drystone-log wal", "cp -R etcd-log wal"] {
        site.shell(&format!("rm -r wal; {old_log}"));
        site.restore_by(Command::new(&etcdutl), 0, &[0], &[]);
        let refusal = site.advised_to(&[&wal_dir], "does not contain the restored WAL");
        site.replace_log_as_advised(&refusal);
        assert_eq!(site.served_color(&[&wal_dir]), "saved", "{old_log}");
    }

    site.shell("rm -r wal; mv etcd-log wal");
    site.restore_by(Command::new(&etcdutl), 0, &[0], &[]);
    let import = "$DRYSTONE utl import --from-data-dir m0 --data-dir imported";
    let error = site.shell(&format!("! {import} --from-wal-dir wal 2>&1"));
    site.shell(&format!("{import} {}; rm -r m0; mv imported m0", between(&error, "or use ", "\n")));

    let refusal = site.advised_to(&[&wal_dir], "contains an etcd WAL");
    site.replace_log_as_advised(&refusal);
    assert_eq!(site.served_color(&[&wal_dir]), "saved");
}

#[test]
fn a_corrupted_log_of_etcd_is_replaced_by_a_restore() {
    let Some(etcd) = etcd_program("etcd") else { return };
    let mut site = Site::new();
    site.start_program(&etcd, 0, &[0], &[]);
    site.ask(0, "put color first");
    site.ask(0, "put color saved");
    site.ask(0, &format!("snapshot save {}", site.text("s.db")));
    site.terminate(0);
    site.shell("LC_ALL=C sed -i s/first/wrong/ m0/member/wal/*.wal");

    site.advised_to(&[], "or restore a snapshot");
    site.restore_by_drystone(0, &[0], &[]);
    assert_eq!(site.served_color(&[]), "saved");
}

#[test]
fn a_log_of_etcd_is_converted_once_its_data_directory_is_given() {
    let Some(etcd) = etcd_program("etcd") else { return };
    let mut site = Site::new();
    let wal_dir = format!("--wal-dir={}", site.text("wal"));
    site.start_program(&etcd, 0, &[0], &[&wal_dir]);
    site.ask(0, "put color old");
    site.terminate(0);

    site.advised_to(&[], "If etcd used a --wal-dir, start the server with that flag");
    let wrong = format!("--data-dir={}", site.text("wrong"));
    site.advised_to(&[&wal_dir, &wrong], "set --data-dir to the directory that etcd used");
    assert_eq!(site.served_color(&[&wal_dir]), "old");
}

#[test]
fn a_directory_that_is_replaced_during_startup_is_served_by_the_next_start() {
    let Some(etcdutl) = etcd_program("etcdutl") else { return };
    let mut site = stopped();
    for is_converting in [false, true] {
        site.remove("m0");
        if is_converting {
            site.restore_by(Command::new(&etcdutl), 0, &[0, 1], &[]);
        }

        // The member contacts its peer after reading its directory, and before changing it.
        let peer = TcpListener::bind(site.peer(1).trim_start_matches("http://")).unwrap();
        peer.set_nonblocking(true).unwrap();
        site.start(0, &[0, 1], &[]);
        let request = site.awaited(|| peer.accept().map_err(|error| error.to_string()));
        site.signal(Signal::STOP, &[0]);
        site.shell("rm -rf aside; mv m0 aside; cp -a good m0");
        let replacement = site.checksums("m0");
        drop((request, peer));
        site.signal(Signal::CONT, &[0]);

        let refusal = site.refusal(0);
        assert!(refusal.contains("was starting. Start the member again"), "{refusal}");
        assert_eq!(site.checksums("m0"), replacement);
        assert_eq!(site.served_color(&[]), "newer");
    }
}

#[test]
fn a_member_starts_once_a_misplaced_part_is_put_back() {
    let mut site = stopped();
    site.restore_into("other", "");
    for (part, replacement, advice) in [
        ("wal", None, "Move the WAL back"),
        ("store", None, "Move the store back"),
        ("identity.json", None, "If the data directory was moved, move it back"),
        ("wal", Some("early"), "Restore both from the same point in time"),
        ("store", Some("early"), "Move the store back"),
        ("wal", Some("other"), "Put the WAL that belongs to this store into"),
    ] {
        let path = format!("m0/member/{part}");
        site.shell(&format!("mv {path} aside"));
        if let Some(from) = replacement {
            site.copy(&format!("{from}/member/{part}"), &path);
        }
        site.advised_to(&[], advice);

        site.shell(&format!("rm -rf {path}; mv aside {path}"));
        assert_eq!(site.served_color(&[]), "newer", "{advice}");
    }
}

#[test]
fn a_log_can_move_and_a_wrong_wal_dir_is_corrected() {
    let mut site = stopped();
    site.shell("mv m0/member/wal wal");
    assert_eq!(site.served_color(&[&format!("--wal-dir={}", site.text("wal"))]), "newer");

    let refusal = site.advised_to(&[], "set --wal-dir to that directory");
    let wal_dir = format!("--wal-dir={}", between(&refusal, "this member's WAL is in ", ","));

    site.start(1, &[1], &[]);
    site.ask(1, "get color");
    let foreign = format!("--wal-dir={}", site.text("m1/member/wal"));
    site.advised_to(&[&foreign], "Stop that process, or use different directories");
    site.kill(1);
    site.advised_to(&[&foreign], "--data-dir and --wal-dir belong to the same member");
    assert_eq!(site.served_color(&[&wal_dir]), "newer");
}

#[test]
fn after_etcds_usual_reset_a_lone_member_starts_empty_or_from_its_store() {
    let mut site = stopped();
    site.shell("rm -r m0/member/snap m0/member/wal");
    let refusal = site.advised_to(&[], "its WAL is missing");
    site.export_as_advised(&refusal);

    site.shell(&format!("rm -r {}", between(&refusal, "start empty, remove ", ". ")));
    assert_eq!(site.served_color(&[]), "");

    site.restore_by_drystone(0, &[0], &[]);
    assert_eq!(site.served_color(&[]), "newer");
}

#[test]
fn the_export_for_a_corrupted_log_has_the_writes_that_the_store_lacks() {
    for (corrupted, warning, color) in
        [("saved", "are not needed", "newest"), ("second", "add --allow-incomplete", "first")]
    {
        let mut site = Site::new();
        let wal_dir = format!("--wal-dir={}", site.text("wal"));
        site.start_and_save(&[&wal_dir]);
        site.terminate(0);
        site.start(0, &[0], &[&wal_dir]);
        for color in ["first", "second", "newest"] {
            site.ask(0, &format!("put color {color}"));
        }
        site.kill(0);
        site.corrupt_entry("wal", corrupted);

        let refusal = site.advised_to(&[&wal_dir], "the WAL is corrupted");
        let warnings = site.export_as_advised(&refusal);
        assert!(warnings.contains(warning), "{warnings}");

        site.shell("rm -r m0 wal");
        site.restore_into("m0", "--wal-dir wal");
        assert_eq!(site.served_color(&[&wal_dir]), color);
    }
}

#[test]
fn a_lone_member_with_a_corrupted_store_or_record_is_restored_from_a_backup() {
    let mut site = stopped();
    for file in ["identity.json", "store/CURRENT", "store/db-0000000000000000/CURRENT"] {
        site.shell(&format!("rm -r m0; cp -a good m0; echo x > m0/member/{file}"));
        site.advised_to(&[], "restore a backup");
    }

    site.restore_by_drystone(0, &[0], &[]);
    assert_eq!(site.served_color(&[]), "saved");
}

#[test]
fn an_interrupted_restore_is_repeated() {
    let mut site = stopped();
    site.shell("rm -r m0; mv early m0; touch m0/member/unfinished");
    site.advised_to(&[], "run the same command again");

    site.restore_into("m0", "");
    assert_eq!(site.served_color(&[]), "saved");
}

#[test]
fn a_snapshot_in_the_place_of_etcds_database_is_restored() {
    let mut site = stopped();
    site.shell("rm -r m0; mkdir -p m0/member/snap; mv s.db m0/member/snap/db");
    let refusal = site.advised_to(&[], "contains an etcd database, but no WAL");

    site.shell(&format!(
        "$DRYSTONE {}; rm -r m0; mv NEW m0",
        between(&refusal, "with `drystone", "`")
    ));
    assert_eq!(site.served_color(&[]), "saved");
}

#[test]
fn removing_the_named_file_accepts_the_data() {
    const FORCED: &[&str] = &["--force-new-cluster"];
    let mut site = stopped();
    let flushed = [999_u64.to_le_bytes(), (!999_u64).to_le_bytes()].concat();
    for (verb, file, content, flags) in [
        ("remove", "stale.json", &b"{}"[..], &[][..]),
        ("remove", "store/db-0000000000000000/FLUSHED", &flushed, &[]),
        ("delete", "incomplete.json", b"{}", FORCED),
        ("delete", "store/quarantine.json", br#"{"store": "0", "revision": 2}"#, FORCED),
    ] {
        let path = site.text(&format!("m0/member/{file}"));
        fs::write(&path, content).unwrap();
        site.advised_to(flags, &format!("{verb} {path}"));

        fs::remove_file(path).unwrap();
        assert_eq!(site.served_color(flags), "newer", "{file}");
    }
}

#[test]
fn a_member_that_cannot_repair_itself_is_allowed_to_or_replaced() {
    let mut site = Site::started(ALL, &[]);
    site.ask(2, "put old v");
    site.wait_for_history_id(2);
    let refused_after = |site: &mut Site, script| {
        site.kill(2);
        site.damage_log(2);
        site.shell(script);
        site.start(2, ALL, &[]);
        site.refusal(2)
    };

    let refusal =
        refused_after(&mut site, "t=$(date +%s); echo \"[$t,$t,$t]\" > m2/member/repairs.json");
    fs::remove_file(between(&refusal, "or remove ", " to allow more repairs")).unwrap();
    site.start(2, ALL, &[]);
    has_old_key(&site, 2);

    let refusal = refused_after(&mut site, "rm m2/member/history.json");
    for command in ["member remove ", "member add "] {
        site.ask(0, &format!("{command}{}", between(&refusal, command, "`")));
    }
    site.remove("m2");
    site.start(2, ALL, &[EXISTING]);
    has_old_key(&site, 2);

    let refusal = refused_after(&mut site, "rm m2/member/wal/TERM");
    assert!(refusal.contains("With --auto-join, you only need to move the corrupted data"));
    site.shell("mv m2 aside");
    site.start(2, ALL, &["--auto-join"]);
    has_old_key(&site, 2);
}
