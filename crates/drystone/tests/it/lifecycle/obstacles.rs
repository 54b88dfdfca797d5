//! Starts and repairs that the disk, the container or the other members prevent. Each test follows the
//! printed advice.

use super::site::{Site, etcd_program};
use super::{ALL, FORCE, founded};
use crate::conversion::Disk;
use crate::process::{has_namespaces, with_private_mounts};
use drystone_backend::{Backend as _, Batch, Read as _, Table};
use drystone_rocks::RocksBackend;
use std::ops::{Bound, ControlFlow};

impl Site {
    /// Moves a stopped member to a disk with 1 MiB to spare. Without root, the test is reported as skipped.
    fn move_to_full_disk(&self, n: usize) -> Option<Disk> {
        let dir = format!("m{n}");
        self.shell(&format!("mv {dir} aside"));
        let Some(disk) = Disk::mount(self.path(&dir)) else {
            drystone_process::skip("root, to mount small file systems");
            return None;
        };

        self.copy("aside", &dir);
        let used: u64 = self.shell(&format!("du -sm {dir} | cut -f1")).trim().parse().unwrap();
        disk.remount(&format!("size={}m", used + 1));
        Some(disk)
    }

    /// Changes the value of `old` in the store of a stopped member, with valid checksums.
    fn alter_value(&self, n: usize) {
        let dir = self.path(&format!("m{n}/member/store/db-0000000000000000"));
        let store = RocksBackend::open(&dir, drystone_rocks::Config::default()).unwrap();
        let mut batch = Batch::new();
        let alter = &mut |key: &[u8], pair: &[u8]| {
            batch.put(Table::Key, key.to_vec(), [pair.strip_suffix(b"v").unwrap(), b"w"].concat());
            ControlFlow::Continue(())
        };
        store.scan(Table::Key, (Bound::Unbounded, Bound::Unbounded), alter).unwrap();

        store.write(&batch).unwrap();
        store.flush().unwrap();
    }
}

#[test]
fn data_below_the_former_working_directory_of_the_image_is_found_as_advised() {
    if !has_namespaces() {
        return;
    }
    let image = || {
        with_private_mounts("mount -t tmpfs image /var/lib; mkdir /var/lib/etcd; cd /var/lib/etcd")
    };
    let mut site = founded(&[]);
    site.terminate(0);

    let absolute = site.text("m0");
    let relative = format!("--data-dir={}", absolute.trim_start_matches('/'));
    site.start_command(image(), 0, &[0], &[&relative]);
    let log = site.refusal(0);
    assert!(log.contains(&format!("{absolute} does: set --data-dir to the directory")), "{log}");

    site.start_command(image(), 0, &[0], &[&format!("--data-dir={absolute}")]);
    site.serves_old_key(0);
}

#[test]
fn a_conversion_succeeds_once_the_disk_is_enlarged() {
    let Some(etcd) = etcd_program("etcd") else { return };
    let mut site = Site::of_etcd(&etcd, &[0]);
    site.terminate(0);
    let Some(disk) = site.move_to_full_disk(0) else { return };
    site.is_advised(0, &[0], &[], "bytes are needed");

    disk.remount("size=300m");
    site.start(0, &[0], &[]);
    site.serves_old_key(0);
}

#[test]
fn a_member_with_a_full_disk_refuses_to_defragment_and_keeps_serving() {
    let mut site = founded(&[]);
    site.terminate(0);
    let Some(disk) = site.move_to_full_disk(0) else { return };
    disk.remount("size=100m");
    site.start(0, &[0], &[]);
    site.ask(0, "put new v");

    site.shell("cat /dev/zero > m0/filler || true");
    let refused = site.ctl(0, "defrag").unwrap_err();
    assert!(refused.contains("no space left on device"), "{refused}");
    site.serves_old_key(0);

    site.shell("truncate -s -4M m0/filler");
    site.ask(0, "defrag");
    site.serves_old_key(0);
}

#[test]
fn a_repair_succeeds_once_the_disk_is_enlarged() {
    let mut site = Site::of_three();
    site.terminate(2);
    site.damage_log(2);
    let Some(disk) = site.move_to_full_disk(2) else { return };
    site.is_advised(2, ALL, &[], "Enlarge the disk");

    disk.remount("size=300m");
    site.start(2, ALL, &[]);
    site.serves_old_key(2);
}

/// A member waits 30 seconds for its peers before it gives up, so the cases wait together.
#[test]
fn a_repair_that_the_other_members_prevent_ends_as_advised() {
    std::thread::scope(|scope| {
        scope.spawn(most_members_are_corrupted);
        scope.spawn(another_member_has_a_failing_disk);
        scope.spawn(the_others_have_different_data);
    });
}

fn most_members_are_corrupted() {
    let mut site = Site::of_three();
    for n in [1, 2] {
        site.kill(n);
        site.damage_log(n);
    }
    site.start(1, ALL, &[]);
    site.is_advised(2, ALL, &[], "start a healthy one with --force-new-cluster");
    site.refusal(1);

    site.terminate(0);
    site.start(0, ALL, &[FORCE]);
    for n in [1, 2] {
        site.add_as_advised(0, n, &site.log(n));
    }
}

fn another_member_has_a_failing_disk() {
    let mut site = Site::of_three();
    site.terminate(2);
    site.damage_log(2);

    // Member 1 keeps writing to its open segment, but cannot read its log.
    let segment = "m1/member/wal/0000000000000001-0000000000000001.wal";
    site.shell(&format!("mv {segment} aside; mkdir {segment}"));
    site.is_advised(2, ALL, &[], "Check their logs");
    site.wait_for_log(1, "cannot read the WAL");

    site.shell(&format!("rmdir {segment}; mv aside {segment}"));
    site.start(2, ALL, &[]);
    site.serves_old_key(2);
}

fn the_others_have_different_data() {
    let mut site = Site::of_three();
    site.terminate(1);
    site.alter_value(1);
    site.terminate(2);
    site.damage_log(2);

    // With one member against one, the check at startup cannot tell which is right.
    site.is_advised(1, ALL, &[], "the correct data with --force-new-cluster");
    site.start(1, ALL, &["--feature-gates=InitialCorruptCheck=false"]);
    assert_eq!(site.ask(1, "get old"), "old\nw\n");
    let log = site.is_advised(2, ALL, &[], "the other members' hashes differ");

    site.terminate_all(&[0, 1]);
    site.start(0, ALL, &[FORCE]);
    site.add_as_advised(0, 2, &log);
}
