//! An operator restores only some members, or founds the cluster again with them.

use super::site::{Site, etcd_program};
use super::{ALL, EXISTING, run};
use std::process::Command;

const SCAN: &str = "--damage-scan-interval=300ms";

impl Site {
    /// Three members with the key `old`, the snapshot `s.db` of that, and then the key `new`.
    fn with_a_snapshot() -> Self {
        let site = Self::started(ALL, &[SCAN]);
        site.ask(0, "put old v");
        site.ask(0, &format!("snapshot save {}", site.text("s.db")));
        site.write_new();
        site
    }

    fn write_new(&self) {
        self.ask(0, "put new v");
        assert_eq!(self.all_keys(2, "l"), "new old");
        self.wait_for_history_id(2);
    }

    /// Stops members, and gives them the data of the snapshot.
    fn restore_only(&mut self, members: &[usize]) {
        members.iter().for_each(|n| self.kill(*n));
        members.iter().for_each(|n| self.restore_by_drystone(*n, ALL, &[]));
    }

    pub(super) fn all_keys(&self, n: usize, consistency: &str) -> String {
        let keys = self.ask(n, &format!("get a z --keys-only --consistency={consistency}"));
        keys.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Stops a member, and counts the keys in its data directory.
    pub(super) fn stored_keys(&mut self, n: usize) -> String {
        self.terminate(n);
        self.exported_keys(&format!("m{n}"), &[])
    }

    pub(super) fn exported_keys(&self, dir: &str, flags: &[&str]) -> String {
        let (dir, file) = (self.text(dir), self.text("exported.db"));
        let _ = std::fs::remove_file(&file);
        run(&[&["utl", "export", "--data-dir", &dir, &file], flags].concat()).unwrap();
        let status = run(&["utl", "snapshot", "status", &file, "-w", "fields"]).unwrap();
        status.lines().find_map(|line| line.strip_prefix("\"Keys\" : ")).unwrap().to_owned()
    }
}

#[test]
fn a_member_that_is_restored_while_the_others_run_takes_none_of_their_entries() {
    let mut site = Site::with_a_snapshot();
    site.restore_only(&[2]);
    site.start(2, ALL, &[]);
    for n in [0, 2] {
        site.wait_for_log(n, "only one of the two members was restored");
    }
    site.ask(0, "put later v");
    assert_eq!(site.all_keys(1, "l"), "later new old");
    assert!(!site.log(2).contains("ready to serve"));
    assert_eq!(site.stored_keys(2), "1");
}

#[test]
fn a_damaged_member_keeps_the_only_copy_after_the_others_were_restored() {
    let mut site = Site::with_a_snapshot();
    site.restore_only(&[0, 1]);
    [0, 1].into_iter().for_each(|n| site.start(n, ALL, &[]));
    site.ask(0, "put other v");
    site.damage_log(2);
    site.wait_for_log(2, "may have the only copy of its data");
    assert_eq!(site.all_keys(2, "s"), "new old");
    assert_eq!(site.all_keys(1, "l"), "old other");
    // Nor does its next start give that copy up.
    site.terminate(2);
    site.is_advised(2, ALL, &[], "may have the only copy of its data");
    assert!(!site.path("m2/member/damaged").exists());

    site.replace_as_advised(0, 2, &site.log(2));
}

#[test]
fn members_that_begin_again_with_the_same_data_refuse_the_one_that_went_on() {
    for is_restored in [false, true] {
        let mut site = Site::with_a_snapshot();
        if is_restored {
            site.restore_only(ALL);
            ALL.iter().for_each(|n| site.start(*n, ALL, &[]));
            site.write_new();
        }
        site.terminate_all(ALL);
        if is_restored {
            site.restore_only(&[0, 1]);
        } else {
            ["m0", "m1"].into_iter().for_each(|lost| site.remove(lost));
        }
        [0, 1].into_iter().for_each(|n| site.start(n, ALL, &[]));
        for key in ["b", "c", "d", "e", "f", "g"] {
            site.ask(0, &format!("put {key} v"));
        }
        site.start(2, ALL, &[]);
        for n in [0, 2] {
            site.wait_for_log(n, "restarted with --force-new-cluster twice");
        }
        site.ask(0, "put h v");
        assert!(!site.all_keys(1, "l").contains("new"));
        assert_eq!(site.stored_keys(2), "2", "{}", site.log(2));
    }
}

#[test]
fn members_that_etcdutl_has_restored_refuse_the_one_that_went_on() {
    let Some(etcdutl) = etcd_program("etcdutl") else { return };
    let mut site = Site::with_a_snapshot();
    site.terminate_all(ALL);
    [0, 1].into_iter().for_each(|n| site.restore_by(Command::new(&etcdutl), n, ALL, &[]));
    [0, 1].into_iter().for_each(|n| site.start(n, ALL, &[]));
    site.ask(0, "put other v");
    // Its store now shows the restore only by a record.
    site.terminate(1);
    site.start(1, ALL, &[]);
    site.start(2, ALL, &[]);
    for n in ALL {
        site.wait_for_log(*n, "only one of the two members was restored");
    }
    assert_eq!(site.all_keys(1, "l"), "old other");
    assert_eq!(site.stored_keys(2), "2");
}

#[test]
fn a_cluster_is_not_opened_to_etcd_while_a_member_has_another_history() {
    let mut site = Site::with_a_snapshot();
    site.restore_only(&[0, 1]);
    [0, 1].into_iter().for_each(|n| site.start(n, ALL, &[]));
    site.wait_for_history_id(0);
    site.awaited(|| match site.ctl(0, "migrate reopen") {
        Ok(text) => panic!("{text}"),
        Err(text) if text.contains("belongs to a different cluster lineage") => Ok(()),
        Err(text) => Err(text),
    });
}

#[test]
fn the_members_of_a_cluster_that_was_forced_twice_from_one_copy_refuse_each_other() {
    let mut site = Site::new();
    site.start(0, &[0], &[]);
    site.ask(0, "put old v");
    site.wait_for_history_id(0);
    site.terminate(0);
    std::fs::rename(site.path("m0"), site.path("copy")).unwrap();
    for (added, key) in [(1, "first"), (2, "second")] {
        site.copy("copy", "m0");
        site.start(0, &[0], &["--force-new-cluster"]);
        site.add_learner(added);
        site.start(added, &[0, added], &[EXISTING]);
        site.promote(added);
        site.ask(added, &format!("put {key} v"));
        if added == 1 {
            site.terminate_all(&[0, 1]);
            site.remove("m0");
        }
    }
    site.start(1, &[0, 1], &[]);
    site.wait_for_log(0, "restarted with --force-new-cluster twice");
    assert_eq!(site.all_keys(0, "l"), "old second");
}
