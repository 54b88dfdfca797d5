//! An operator starts a majority from old copies of their data directories.

use super::ALL;
use super::site::Site;

const COPIED: &[usize] = &[0, 1];
const FORKED: &str = "committed different entries";
/// The log is truncated after a few entries, so that a member that lags gets a snapshot.
const SHORT_LOG: &[&str] = &["--snapshot-count=2", "--snapshot-catchup-entries=4"];

impl Site {
    /// All have the key `old`. Members 0 and 1 are copied, and all take `current` keys more. Then the
    /// copies run alone, and take `later` others. Member 2 is stopped.
    fn forked(current: usize, later: usize, flags: &[&str]) -> Self {
        let mut site = Self::started(ALL, flags);
        site.ask(0, "put old v");
        ALL.iter().for_each(|n| site.wait_for_history_id(*n));
        site.terminate_all(COPIED);
        for n in COPIED {
            site.copy(&format!("m{n}"), &format!("copy{n}"));
            site.start(*n, ALL, flags);
        }
        for key in 0..current {
            site.ask(2, &format!("put current{key} v"));
        }
        site.terminate_all(ALL);
        for n in COPIED {
            site.remove(&format!("m{n}"));
            site.copy(&format!("copy{n}"), &format!("m{n}"));
            site.start(*n, ALL, flags);
        }
        for key in 0..later {
            site.ask(0, &format!("put later{key} v"));
        }
        site
    }
}

#[test]
fn a_current_member_and_old_copies_of_the_others_refuse_each_other() {
    for (current, later, flags) in [(6, 1, &[][..]), (4, 12, SHORT_LOG)] {
        let mut site = Site::forked(current, later, flags);
        site.start(2, ALL, flags);
        for n in ALL {
            site.wait_for_log(*n, FORKED);
            site.wait_for("forked from member", || site.ctl(*n, "endpoint status"));
        }
        for consistency in ["l", "s"] {
            let refusal = site.ctl(2, &format!("get old --consistency={consistency}")).unwrap_err();
            assert!(refusal.contains("corrupt cluster"), "{refusal}");
        }
        site.ask(0, "put other v");
        assert!(!site.all_keys(1, "l").contains("current"));
        assert_eq!(site.stored_keys(2), (current + 1).to_string(), "{}", site.log(2));
    }
}

#[test]
fn the_current_member_of_a_fork_says_what_to_do_and_can_become_the_cluster() {
    let mut site = Site::forked(1, 1, &[]);
    site.start(2, ALL, &[]);
    site.wait_for_log(2, "serving client traffic");
    let answer = site.readyz(2);
    for part in [" 503 ", FORKED, "--force-new-cluster"] {
        assert!(answer.contains(part), "{answer}");
    }
    site.terminate_all(ALL);
    site.start(2, ALL, &["--force-new-cluster"]);
    assert_eq!(site.all_keys(2, "l"), "current0 old");
}

#[test]
fn the_current_member_of_a_fork_is_neither_repaired_nor_replaced_from_the_copies() {
    let mut site = Site::forked(1, 1, &[]);
    site.damage_log(2);
    site.is_advised(2, ALL, &[], FORKED);
    site.remove("m2/member/wal");
    site.is_advised(2, ALL, &["--auto-join"], FORKED);
    assert_eq!(site.exported_keys("m2", &["--allow-incomplete"]), "2");

    COPIED.iter().for_each(|n| site.kill(*n));
    site.copy("exported.db", "s.db");
    site.restore_by_drystone(2, &[2], &[]);
    site.start(2, &[2], &[]);
    assert_eq!(site.all_keys(2, "l"), "current0 old");
}

#[test]
fn auto_join_keeps_a_store_without_recorded_terms_and_a_log_without_its_store() {
    let mut site = Site::started(ALL, &[]);
    site.ask(2, "put old only-copy");
    site.wait_for_history_id(2);
    let rejoin_without = |site: &mut Site, files: &str| {
        let (old, _) = site.entry(0, 2).unwrap();
        site.terminate(2);
        site.shell(&format!("cd m2/member; rm -r {files}"));
        site.start(2, ALL, &["--auto-join"]);
        site.wait_for_log(2, "rejoined the cluster");
        old
    };

    let old = rejoin_without(&mut site, "store/terms.json wal");
    assert_eq!(
        site.exported_keys(&format!("m2/member/replaced-{old}"), &["--allow-incomplete"]),
        "1"
    );

    let old = rejoin_without(&mut site, "identity.json store");
    site.shell(&format!("grep -q only-copy m2/member/wal/replaced-{old}/*.wal"));
}
