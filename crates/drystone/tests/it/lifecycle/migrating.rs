//! Obstacles to a migration from or to etcd. Each test follows the printed advice.

use super::site::{Site, etcd_program};
use super::{ALL, EXISTING, FORCE, run};
use std::path::Path;

impl Site {
    /// Running members of etcd with the key `old`.
    pub(super) fn of_etcd(etcd: &Path, members: &[usize]) -> Self {
        let mut site = Self::new();
        members.iter().for_each(|n| site.start_program(etcd, *n, members, &[]));
        site.ask(0, "put old v");
        members.iter().for_each(|n| site.serves_old_key(*n));
        site
    }

    fn is_downgrading(&self, n: usize) -> bool {
        self.ask(n, "endpoint status -w json").contains("\"enabled\":true")
    }

    fn wait_for_status(&self, n: usize, part: &str) {
        self.wait_for(part, || self.ctl(n, "endpoint status -w json"));
    }
}

#[test]
fn a_conversion_succeeds_once_each_obstacle_is_removed_as_advised() {
    let Some(etcd) = etcd_program("etcd") else { return };
    let mut site = Site::of_etcd(&etcd, &[0]);
    site.is_advised(1, &[1], &[&format!("--data-dir={}", site.text("m0"))], "stop it first");
    site.add_learner(1);
    site.ask(0, "downgrade enable 3.6");
    site.is_advised(1, &[0, 1], &[EXISTING], "cancel its downgrade");
    site.terminate(0);
    site.is_advised(0, &[0], &[], "`etcdctl downgrade cancel`");
    site.start_program(&etcd, 0, &[0], &["--quota-backend-bytes=1"]);
    site.ask(0, "downgrade cancel");

    site.ctl(0, "put new v").unwrap_err();
    site.wait_for_status(0, "NOSPACE");
    site.terminate(0);
    site.is_advised(0, &[0], &[], "start etcd, fix the cause, and disarm the alarm");
    site.start_program(&etcd, 0, &[0], &[]);
    site.ask(0, "alarm disarm");
    site.start(1, &[0, 1], &[EXISTING]);
    assert_eq!(site.ask(1, "get old --consistency=s"), "old\nv\n");
    site.terminate(0);

    for folder in ["m0/member/snap/etcd", "m0/member/store"] {
        std::fs::create_dir(site.path(folder)).unwrap();
        std::fs::write(site.path(folder).join("file"), "x").unwrap();
        site.is_advised(0, &[0], &[], "move it elsewhere");
        site.remove(folder);
    }
    site.start(0, &[0], &[]);
    site.serves_old_key(0);
}

#[test]
fn a_directory_of_etcd_3_4_is_imported_as_advised() {
    let mut site = Site::new();
    let etcd = concat!(env!("CARGO_MANIFEST_DIR"), "/../operations/drystone-etcd/testdata/3.4");
    site.copy(etcd, "m0");
    site.is_advised(0, &[0], &[], "`drystone utl import`");
    site.remove("m0");
    run(&["utl", "import", "--from-data-dir", etcd, "--data-dir", &site.text("m0")]).unwrap();
    site.start(0, &[0], &[]);
    site.wait_for_log(0, "ready to serve client requests");
}

#[test]
fn members_among_etcd_are_converted_and_replaced_as_advised() {
    let Some(etcd) = etcd_program("etcd") else { return };
    let mut site = Site::of_etcd(&etcd.with_file_name("etcd-3.6"), ALL);
    let upgrade = |site: &mut Site, n| {
        site.terminate(n);
        site.start_program(&etcd, n, ALL, &[]);
        site.serves_old_key(n);
    };
    site.wait_for_status(0, "\"storageVersion\":\"3.6.0\"");
    upgrade(&mut site, 0);
    site.terminate(2);
    site.is_advised(2, ALL, &[FORCE], "Remove --force-new-cluster");
    site.is_advised(2, ALL, &[], "finish that upgrade first");
    upgrade(&mut site, 1);
    site.start(2, ALL, &[]);
    site.serves_old_key(2);

    site.lose_disk(2);
    let log = site.is_advised(2, ALL, &["--auto-join"], "does not work while any member runs etcd");
    site.replace_as_advised(0, 2, &log);
}

#[test]
fn a_member_that_was_bootstrapped_together_with_etcd_joins_as_advised() {
    let Some(etcd) = etcd_program("etcd") else { return };
    let mut site = Site::new();
    [0, 1].into_iter().for_each(|n| site.start_program(&etcd, n, ALL, &[]));
    site.ask(0, "put old v");
    site.start(2, ALL, &[]);
    site.wait_for_log(2, "move this Drystone member's data directory out of the way");
    site.lose_disk(2);
    site.start(2, ALL, &[EXISTING]);
    site.serves_old_key(2);
}

#[test]
fn a_minority_of_etcd_that_was_bootstrapped_with_drystone_joins_as_advised() {
    let Some(etcd) = etcd_program("etcd") else { return };
    let mut site = Site::new();
    [0, 1].into_iter().for_each(|n| site.start(n, ALL, &[]));
    site.ask(0, "put old v");
    site.start_program(&etcd, 2, ALL, &[]);
    site.wait_for_log(0, "remove the members that run etcd, run `drystone ctl migrate reopen`");

    site.remove_member(2);
    site.lose_disk(2);
    site.ask(0, "migrate reopen --to 3.7");
    site.ask(0, &format!("member add m2 --peer-urls={}", site.peer(2)));
    site.serves_old_key(1);
    site.start_program(&etcd, 2, ALL, &[EXISTING]);
    site.serves_old_key(2);
}

#[test]
fn an_unsupported_patch_release_of_etcd_is_joined_after_its_upgrade() {
    let Some(etcd) = etcd_program("etcd-3.5") else { return };
    let mut site = Site::new();
    // Only the version that etcd reports matters, so a relabeled copy saves building another release.
    std::fs::copy(&etcd, site.path("old")).unwrap();
    site.shell(r"LC_ALL=C sed -i 's/3\.5\.[3-9][0-9]/3.5.25/g' old");
    site.start_program(&site.path("old"), 0, &[0], &[]);
    site.ask(0, "put old v");
    site.add_learner(1);
    site.is_advised(1, &[0, 1], &[EXISTING], "upgrade it to 3.5.26 or later");

    site.terminate(0);
    site.start_program(&etcd, 0, &[0], &[]);
    site.serves_old_key(0);
    site.start(1, &[0, 1], &[EXISTING]);
    assert_eq!(site.ask(1, "get old --consistency=s"), "old\nv\n");
}

#[test]
fn a_database_of_etcd_that_disagrees_with_its_log_is_fixed_as_advised() {
    let Some(etcd) = etcd_program("etcd-3.6") else { return };
    let mut site = Site::of_etcd(&etcd, &[0]);
    site.wait_for_status(0, "\"storageVersion\":\"3.6.0\"");
    site.ask(0, &format!("snapshot save {}", site.text("s.db")));
    site.shell("mkdir early; cp m0/member/wal/*.wal early");
    site.add_learner(1);
    let (id, _) = site.entry(0, 1).unwrap();
    site.terminate(0);
    site.shell("mkdir -p m2/member; cp -r m0/member/snap m2/member; mv early m2/member/wal");

    // Before 3.6.12, `member update` drops this field.
    site.shell("LC_ALL=C sed -i s/isLearner/isIgnored/g m0/member/snap/db");
    site.is_advised(0, &[0], &[], &format!("member {id}: remove that member using etcd"));
    site.start_program(&etcd, 0, &[0], &[]);
    site.remove_member(1);
    site.terminate(0);
    site.start(0, &[0], &[]);
    site.serves_old_key(0);

    // This copy has the log from before the learner.
    site.is_advised(2, &[2], &[], "or restore a snapshot");
    site.restore_by_drystone(2, &[2], &[]);
    site.start(2, &[2], &[]);
    site.serves_old_key(2);
}

#[test]
fn a_downgrade_lasts_until_the_last_drystone_voter_is_replaced() {
    const OFTEN: &[&str] = &["--downgrade-check-time=100ms"];
    const BOTH: &[usize] = &[0, 1];
    let Some(older) = etcd_program("etcd-3.6") else { return };
    let mut site = Site::started(BOTH, OFTEN);
    site.ask(0, "put old v");
    site.ask(0, "migrate reopen --to 3.7");
    site.ask(0, "downgrade enable 3.6");
    BOTH.iter().for_each(|n| site.wait_for_status(*n, "\"storageVersion\":\"3.6.0\""));

    for n in [0, 1] {
        // Either program may lead, and both end a downgrade by the versions that peers report.
        assert!(site.peer_version(n).contains("\"etcdserver\":\"3.7."));
        assert!(site.is_downgrading(n));
        site.terminate(n);
        let (dir, back) = (site.text(&format!("m{n}")), site.text("back"));
        run(&["utl", "export", "--data-dir", &dir, "--to-data-dir", &back]).unwrap();
        site.remove(&format!("m{n}"));
        std::fs::rename(back, dir).unwrap();
        site.start_program(&older, n, BOTH, OFTEN);
        site.serves_old_key(n);
    }
    site.awaited(|| if site.is_downgrading(0) { Err("still enabled".to_owned()) } else { Ok(()) });
}

#[test]
fn migrate_check_asks_for_endpoints_if_members_share_a_client_url() {
    let mut site = Site::new();
    let shared = format!("--advertise-client-urls={}", site.endpoints(&[0]));
    [0, 1].into_iter().for_each(|n| site.start(n, &[0, 1], &[&shared]));
    site.ask(1, "put old v");
    site.serves_old_key(0);

    let output =
        crate::drystone(&["ctl", "--endpoints", &site.endpoints(&[0]), "migrate", "check"]);
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(text.contains("one address per member in --endpoints"), "{text}");
    assert!(!text.contains("remove it"), "{text}");
    site.awaited(|| run(&["ctl", "--endpoints", &site.endpoints(&[0, 1]), "migrate", "check"]));
}

#[test]
fn defrag_deletes_the_files_of_etcd_once_the_migration_is_finished() {
    let Some(etcd) = etcd_program("etcd") else { return };
    for is_online in [true, false] {
        let mut site = Site::new();
        let wal_dir = format!("--wal-dir={}", site.text("wal"));
        site.start_program(&etcd, 0, &[0], &[&wal_dir]);
        site.ask(0, "put k Zq7xKw93PfLm");
        site.terminate(0);

        site.start(0, &[0], &[&wal_dir]);
        site.ask(0, "put k new");
        site.ask(0, "compaction 3 --physical");
        site.ask(0, "defrag");
        site.wait_for_log(0, "Defragment again after `drystone ctl migrate finish`");
        site.shell("grep -q Zq7xKw93PfLm m0/member/snap/etcd/db; grep -rq Zq7xKw93PfLm wal/etcd");

        site.ask(0, "migrate finish");
        if is_online {
            site.ask(0, "defrag");
            site.shell("! grep -rl Zq7xKw93PfLm m0 wal");
            site.kill(0);
        } else {
            site.terminate(0);
            site.shell("$DRYSTONE utl defrag --data-dir m0 --wal-dir wal");
        }
        assert!(!site.path("m0/member/snap/etcd").exists() && !site.path("wal/etcd").exists());

        site.start(0, &[0], &[&wal_dir]);
        assert_eq!(site.ask(0, "get k"), "k\nnew\n");
    }
}
