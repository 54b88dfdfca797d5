//! What clients were promised still holds after `utl recover`.

use super::{BACKUP, GRANT, Site};

#[test]
fn a_lagging_survivor_ends_leases_renumbers_keys_and_points_to_its_backup() {
    let mut site = Site::started(3, BACKUP);
    let lease = site.ok(&format!(
        "first; id={GRANT}; ctl put lock/$id 1 --lease $id >&2; ctl put k old >&2; printf $id"
    ));
    site.eventually("ctl tenant add shop --quota 1MiB");
    site.assert_equal_hashes();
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
    let forced = site.running.values().filter(|it| it.log().contains("forcing restart member"));
    assert_eq!(forced.count(), 1);
}
