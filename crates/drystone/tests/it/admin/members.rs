//! `--join`, `member replace`, `member can-stop`, `cluster status` and `utl recover`.

use super::Site;

#[test]
fn members_join_with_the_credentials_of_root_and_become_voters() {
    let mut site = Site::started(1, "");
    site.ok(&format!(
        "ctl put k v; drystone init --join m2={} m3={}",
        site.address(2),
        site.address(3)
    ));
    let start = "timeout 60 drystone --settings-dir drystone-cluster/m2 --data-dir d2";
    site.fails(&format!("{start} --join-cert-file= --join-key-file="), "requires the root role");
    site.fails(&format!("{start} --name m1"), "already has a member named m1");
    assert_eq!(site.ok("ctl member list").lines().count(), 1);

    site.start(2, "");
    site.start(3, "");
    site.wait_for_voters(3);
    site.assert_equal_hashes();

    site.kill(2);
    site.start(2, "--join-cert-file gone --join-key-file gone");
    site.wait_for_voters(3);

    site.kill(2);
    site.fails(&format!("rm -r d2; {start}"), "member replace m2");
    site.ok("ctl member remove m2");
    assert_eq!(site.ok("ctl member list").lines().count(), 2);
}

#[test]
fn a_running_member_is_replaced_with_one_command_through_its_own_endpoint() {
    let site = Site::started(3, "");
    let before = site.ok("ctl put k v >&2; ctl member list");
    site.ok("ctl member replace m1 --dry-run");
    site.fails("ctl member replace m1", "nothing was changed");
    site.fails("ctl member replace m9 -y", "there is no member");
    assert_eq!(site.ok("ctl member list"), before);

    site.ok("first; ctl member replace m1 -y --wait-timeout 1m");
    assert_eq!(site.ok("ctl member list").lines().filter(|line| before.contains(line)).count(), 2);
    site.ok("ctl cluster status; drystone utl export --allow-incomplete --data-dir d1/member/replaced-* old.db");
    site.assert_equal_hashes();
}

#[test]
fn a_lost_member_is_replaced_at_a_new_address_and_guards_the_others_meanwhile() {
    let mut site = Site::started(3, "");
    site.ok("ctl put k v; ctl member can-stop m1; ctl member can-stop --data-dir d2");
    site.kill(3);
    site.wait_for_voters(2);

    assert_eq!(site.run("ctl cluster status").status.code(), Some(1));
    assert_eq!(site.run("ctl cluster status").stderr, b"");
    site.ok("ctl snapshot save s.db");
    site.fails(
        &format!("ctl member replace m3 -y --peer-urls http://{}:4380", site.host),
        "the members use TLS",
    );
    site.fails(
        &format!("ctl member replace m3 -y --peer-urls https://{}", site.address(1)),
        "m1 already uses that URL",
    );
    site.fails("ctl member can-stop m1", "m3 is unreachable");
    site.fails("ctl member replace m1 -y", "m3 is unreachable");
    site.fails("drystone utl recover --data-dir d1 -y", "has a quorum");
    let mut waiting = site.spawn("wait", "ctl member can-stop m1 --wait");

    // The first address is a mistake.
    for port in [5380, 4380, 4380] {
        site.ok(&format!("ctl member replace m3 -y --peer-urls https://{}:{port}", site.host));
    }
    assert_eq!(waiting.ended(), None, "{}", waiting.log());
    site.ok(&format!("rm -r d3; drystone init --join m3={}", site.address(4)));
    site.start(3, "");
    site.wait_for_voters(3);
    assert!(waiting.wait_for_end().success());
    site.assert_equal_hashes();
}

#[test]
fn can_stop_waits_for_a_removed_member_to_come_back_but_not_in_a_cluster_that_stays_small() {
    let mut site = Site::started(3, "");
    site.kill(3);
    site.wait_for_voters(2);
    let mut waiting = site.spawn("wait", "ctl member can-stop m1 --wait");
    site.eventually("grep 'Waiting: .* m3 is unreachable' wait.log");

    let old = site.ok("ctl member list | awk -F', ' '$3 == \"m3\" {printf $1}'");
    site.ok(&format!("ctl member remove m3; first; ctl member can-stop {old}"));
    site.fails("ctl member can-stop m3 --wait", "Error: there is no member");
    site.eventually("grep 'fewer than three voters' wait.log");
    site.fails("ctl member can-stop m1 --wait", "Error: cannot stop m1: a cluster with fewer");
    assert_eq!(waiting.ended(), None, "{}", waiting.log());

    site.ok("ctl member replace m3 -y");
    site.start(3, "");
    assert!(waiting.wait_for_end().success());
}

#[test]
fn a_restarted_survivor_recovers_once_and_the_others_come_back() {
    let mut site = Site::started(3, "");
    site.ok("first; ctl put k v");
    (1..=3).for_each(|n| site.kill(n));
    site.fails("drystone utl recover --data-dir d1 -y", "no member is running");

    site.start(1, "");
    drystone_process::awaited(|| {
        (site.status()["has_quorum"] == false).then_some(()).ok_or("no status".into())
    });
    assert_eq!(site.run("ctl cluster status --data-dir d1").status.code(), Some(2));
    site.ok("drystone utl recover --data-dir d1 --dry-run; drystone utl recover --data-dir d1 -y");
    // A client may have seen later revisions on the lost members.
    site.fails("first; timeout 60 drystone ctl watch k --rev 5000000", "compacted");
    assert_eq!(site.contents(), "k v");
    site.fails("ctl cluster status --data-dir d1", "m1 has been the only voter since its recovery");

    // One has lost its disk, and the other still has its data.
    site.ok("rm -r d2");
    // That data is two replacements old.
    site.ok("ctl member replace m3 -y; ctl member remove m3");
    for n in [2, 3] {
        site.ok(&format!("ctl member replace m{n} -y"));
        site.start(n, "");
        site.wait_for_voters(n);
    }
    site.kill(1);
    site.start(1, "");
    site.wait_for_voters(3);
    site.assert_equal_hashes();
}

#[test]
fn status_finds_mismatched_settings_and_a_member_that_bootstrapped_alone() {
    let mut site = Site::init(3);
    site.start(1, "");
    site.start(2, "--max-txn-ops 7");
    site.ok("ctl put k v");
    site.start(3, &format!("--initial-cluster m3=https://{}:3380", site.host));

    drystone_process::awaited(|| {
        let output = site.run("ctl cluster status");
        let text = String::from_utf8(output.stdout).unwrap();
        let is_found = ["128 on m1; 7 on m2", "3379 belongs to a separate cluster"]
            .iter()
            .all(|it| text.contains(it));
        (is_found && output.status.code() == Some(2)).then_some(()).ok_or(text)
    });
    site.fails("ctl cluster drop all -y", "must belong to one cluster");
}

#[test]
fn a_survivor_that_missed_a_replacement_is_not_recovered_beside_the_newer_one() {
    let mut site = Site::started(4, "");
    site.kill(4);
    site.wait_for_voters(3);
    site.ok("ctl member replace m1 -y --wait-timeout 2m; first; ctl put late v");
    (2..=3).for_each(|n| site.kill(n));

    site.start(4, "");
    drystone_process::awaited(|| {
        let error =
            String::from_utf8(site.run("drystone utl recover --data-dir d4 --dry-run").stderr)
                .unwrap();
        error.contains("m1 may have newer data").then_some(()).ok_or(error)
    });
}
