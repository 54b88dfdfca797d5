//! Rotation by the member, and by another program.

use super::Site;
use drystone_audit::Rotation;
use drystone_backend::Barrier as _;
use flate2::write::GzEncoder;
use serde_json::json;
use std::fs::{self, File, Permissions};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::time::{Duration, SystemTime};

#[test]
fn a_new_file_has_the_mode_of_the_one_before_it() {
    let mut site = Site::new();
    site.rotation = Rotation { file_bytes_max: 1, backups_max: 0 };
    site.run(0);
    let mode = |site: &Site| site.path().metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&site), 0o600);

    fs::set_permissions(site.path(), Permissions::from_mode(0o640)).unwrap();
    site.put("a");
    site.run(0);
    assert_eq!((mode(&site), site.lines().len()), (0o640, 0));

    // As after a crash in the middle of a rotation.
    fs::remove_file(site.path()).unwrap();
    site.run(1);
    assert_eq!(mode(&site), 0o640);
}

#[test]
fn lines_between_the_copy_and_the_truncation_are_written_again() {
    let mut site = Site::new();
    let (mut machine, audit) = site.start(0);
    let mut put = |site: &mut Site, key| {
        site.put(key);
        machine.apply(&site.log, Duration::ZERO).unwrap();
        audit.wait();
    };

    put(&mut site, "copied");
    fs::copy(site.path(), site.dir.path().join("audit.log.1")).unwrap();
    put(&mut site, "between");
    File::create(site.path()).unwrap();
    put(&mut site, "after");

    assert_eq!(site.column("put"), json!([["between"], ["after"]]));
    assert_eq!(audit.authors([2, 3, 4].into()).unwrap().len(), 3);
    audit.close();
}

/// Copies the file between two puts, stops the member, and truncates the file.
fn truncated_while_stopped() -> Site {
    let mut site = Site::new();
    site.put("copied");
    site.run(0);
    fs::copy(site.path(), site.dir.path().join("audit.log.1")).unwrap();
    site.put("between");
    site.run(1);
    File::create(site.path()).unwrap();
    site
}

#[test]
fn a_start_writes_the_lines_that_a_truncation_has_lost() {
    let mut site = truncated_while_stopped();
    // A start that applies nothing must not forget the loss.
    let between = site.log.pop().unwrap();
    site.run(1);
    site.log.push(between);

    site.put("after");
    for _ in 0..2 {
        site.run(1);
        assert_eq!(site.column("put"), json!([["between"], ["after"]]));
    }
}

#[test]
fn a_start_reports_lost_lines_as_a_gap_if_the_store_has_their_entries() {
    let mut site = truncated_while_stopped();
    // The member was down for a day.
    for name in ["audit.log", "audit.log.1"] {
        let file = File::open(site.dir.path().join(name)).unwrap();
        file.set_modified(SystemTime::now() - Duration::from_secs(86_400)).unwrap();
    }

    site.run(2);
    assert_eq!(site.column("operation"), json!(["gap"]));
    assert_eq!((site.column("first_index"), site.column("index")), (json!([2]), json!([2])));
}

#[test]
fn a_restart_between_the_copy_and_the_truncation_leaves_a_gap_line() {
    let mut site = Site::new();
    site.put("copied");
    site.run(0);
    fs::copy(site.path(), site.dir.path().join("audit.log.1")).unwrap();
    site.put("between");
    site.run(1);

    let (_machine, audit) = site.start(2);
    File::create(site.path()).unwrap();
    audit.close();
    assert_eq!((site.column("first_index"), site.column("index")), (json!([2]), json!([2])));
}

#[test]
fn a_complete_copy_causes_no_gap_although_the_last_entries_have_no_lines() {
    let mut site = Site::new();
    site.put("copied");
    site.delete_all();
    site.delete_all();
    site.run(0);
    assert_eq!(site.lines().len(), 2);
    fs::copy(site.path(), site.dir.path().join("audit.log.1")).unwrap();
    File::create(site.path()).unwrap();

    site.run(3);
    assert_eq!(site.lines().len(), 0);
}

#[test]
fn a_member_that_stops_right_after_a_truncation_writes_the_lost_lines() {
    let mut site = Site::new();
    site.put("copied");
    site.run(0);
    fs::copy(site.path(), site.dir.path().join("audit.log.1")).unwrap();
    site.put("between");
    let (_machine, audit) = site.start(1);
    audit.wait();
    File::create(site.path()).unwrap();
    audit.close();

    site.run(2);
    assert_eq!(site.column("put"), json!([["between"]]));
}

#[test]
fn the_shorter_position_file_of_0_3_0_continues_the_trail() {
    let mut site = Site::new();
    site.put("a");
    site.run(0);
    let trail = site.column("trail");
    let position = File::options().write(true).open(site.dir.path().join("position")).unwrap();
    position.set_len(48).unwrap();
    fs::remove_file(site.path()).unwrap();

    site.put("b");
    site.run(0);
    assert_eq!((site.column("trail"), site.column("put")), (trail, json!([["b"]])));
}

#[test]
fn authors_are_found_in_the_files_of_logrotate() {
    for name in [
        "audit.log.1",
        "audit.log.2.gz",
        "audit.log-20260131",
        "audit.log-20260131.gz",
        "audit.1.log",
        "audit.log.1-2026013112.backup",
    ] {
        let mut site = Site::new();
        site.put("a");
        site.run(0);

        let text = fs::read(site.path()).unwrap();
        let mut rotated = File::create(site.dir.path().join(name)).unwrap();
        if name.contains("gz") {
            GzEncoder::new(rotated, flate2::Compression::fast()).write_all(&text).unwrap();
        } else {
            rotated.write_all(&text).unwrap();
        }
        fs::remove_file(site.path()).unwrap();

        site.put("b");
        let mut found = site.run(1).authors([2, 3].into()).unwrap();
        found.sort_by_key(|author| author.revision);
        assert_eq!(Vec::from_iter(found.iter().map(|it| &*it.user)), ["user1", "user2"], "{name}");
    }
}
