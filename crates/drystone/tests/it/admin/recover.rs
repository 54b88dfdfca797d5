//! What clients were promised still holds after `utl recover`.

use super::{BACKUP, GRANT, Site};

#[test]
fn a_lagging_survivor_ends_leases_renumbers_keys_and_points_to_its_backup() {
    let mut site = Site::started(3, BACKUP);
    site.eventually("ctl tenant add shop --quota 1MiB");
    let lease = site.ok(&format!(
        "first; id={GRANT}; ctl put lock/$id 1 --lease $id >&2; ctl put k old >&2; printf $id"
    ));
    site.kill(1);
    site.wait_for_voters(2);
    site.ok("ctl put k new");
    let seen = site.revision();
    site.wait_for_backup();

    (2..=3).for_each(|n| site.kill(n));
    site.start(1, BACKUP);
    site.eventually("drystone utl recover --data-dir d1 --dry-run");
    let printed = site.ok("drystone utl recover --data-dir d1 -y");
    assert_eq!(site.contents(), format!("k old lock/{lease} 1"));
    assert!(site.field("k", "ModRevision") > seen);
    site.fails(&format!("ctl lease keep-alive --once {lease}"), "lease not found");

    assert!(printed.contains("`tenant move` may be among the lost writes"), "{printed}");
    assert!(
        printed.contains(&format!("the continuous backup reached revision {seen},")),
        "{printed}"
    );
    site.ok(&format!("first; {} -y", printed.lines().last().unwrap()));
    assert_eq!(site.contents(), format!("k new lock/{lease} 1"));
    site.wait_for_backup();
}

#[test]
fn only_one_of_two_equal_survivors_recovers() {
    let mut site = Site::started(4, "");
    site.ok("ctl put k v");
    site.assert_equal_hashes();
    (3..=4).for_each(|n| site.kill(n));

    let runs = [1, 2].map(|n| {
        site.spawn(&format!("recover{n}"), &format!("drystone utl recover --data-dir d{n} -y"))
    });
    let results = runs.map(|mut run| (run.wait_for_end().success(), run.log()));
    assert_eq!(results.iter().filter(|(is_recovered, _)| *is_recovered).count(), 1, "{results:?}");

    site.eventually("grep 'forcing restart member' m1.log m2.log");
    let forced = site.running.values().filter(|it| it.log().contains("forcing restart member"));
    assert_eq!(forced.count(), 1);
}

/// A cluster whose first member's settings list only itself.
fn grown() -> Site {
    let mut site = Site::started(1, "");
    site.ok(&format!(
        "ctl put k v; drystone init --join m2={} m3={}",
        site.address(2),
        site.address(3)
    ));
    (2..=3).for_each(|n| site.start(n, ""));
    site.wait_for_voters(3);
    site
}

#[test]
fn a_first_member_without_its_disk_does_not_bootstrap_beside_the_recovered_one() {
    let mut site = grown();
    site.assert_equal_hashes();
    [1, 3].into_iter().for_each(|n| site.kill(n));
    site.eventually("rm -rf d1; drystone utl recover --data-dir d2 -y");

    site.fails(
        "timeout 60 drystone --settings-dir drystone-cluster/m1 --data-dir d1",
        "run `drystone ctl member replace m1`",
    );
    site.ok("ctl member replace m1 -y");
    site.start(1, "");
    site.eventually("first; ctl get k | grep v");
}

#[test]
fn a_first_member_that_follows_the_advice_does_not_bootstrap_while_nobody_calls_it() {
    let mut site = grown();
    site.kill(1);
    site.eventually("rm -rf d1; ctl member replace m1 -y > printed");
    let join = site.ok("printf %s \"$(grep -o -e '--join [^ ]*' printed)\"");
    let flags = format!("{join} --join-cert-file $ETCDCTL_CERT --join-key-file $ETCDCTL_KEY");

    (2..=3).for_each(|n| site.kill(n));
    site.start(1, &flags);
    site.eventually("grep 'cannot join the cluster' m1.log");
    site.ok("test ! -e d1/member/identity.json");

    site.kill(1);
    (2..=3).for_each(|n| site.start(n, ""));
    site.wait_for_voters(2);
    site.start(1, &flags);
    site.eventually("first; ctl get k | grep v");
}

#[test]
fn a_recovery_points_to_a_backup_that_has_only_changed_a_user() {
    let mut site = Site::started(3, BACKUP);
    site.ok("ctl put k v; ctl user add fired:secret");
    site.assert_equal_hashes();
    site.kill(1);
    site.wait_for_voters(2);
    site.ok("ctl user delete fired");
    site.eventually("drystone utl backup log file://$PWD/backup | grep 'user_delete.*fired'");

    (2..=3).for_each(|n| site.kill(n));
    site.start(1, BACKUP);
    site.eventually("drystone utl recover --data-dir d1 --dry-run");
    site.ok("mv backup unmounted; drystone utl recover --data-dir d1 --dry-run 2>&1 | grep 'cannot check'; mv unmounted backup");
    let printed = site.ok("drystone utl recover --data-dir d1 -y");
    assert!(printed.contains("No key differs, but users or leases may"), "{printed}");
    site.ok(&format!("first; {} -y; ! ctl user get fired", printed.lines().last().unwrap()));
}

#[test]
fn a_recovery_below_feature_level_8_advises_a_join() {
    let mut site = Site::init(3);
    (1..=2).for_each(|n| site.start(n, ""));
    site.eventually("first; ctl put k v");
    site.kill(2);
    site.eventually("drystone utl recover --data-dir d1 -y > printed");
    site.ok("grep 'Add the other members (m2, m3) again' printed; ! grep 'member replace' printed");
}
