//! `cluster restore`, `rollback` and `drop`.

use super::{BACKUP, GRANT, Site};
use drystone_process::{Signal, awaited};

#[test]
fn a_restore_keeps_locks_ends_watches_and_reaches_a_member_that_was_down() {
    let mut site = Site::started(3, "");
    let grant =
        || site.ok("ctl lease grant 600 | cut -d' ' -f2").trim().trim_start_matches('0').to_owned();
    let (former, holder) = (grant(), grant());
    site.ok(&format!("first; ctl put a old; ctl put b old; ctl put lock/{former} x --lease {former}; ctl snapshot save s.db"));
    site.ok(&format!("ctl lease revoke {former}; ctl put lock/{holder} y --lease {holder}; ctl put a new; ctl del b; ctl put c new"));
    let (before, seen) = (site.contents(), site.revision());
    site.kill(3);
    site.wait_for_voters(2);

    let mut watch =
        site.spawn("watch", &format!("first; exec drystone ctl watch c --rev {seen} >&2"));
    awaited(|| watch.log().contains("new").then_some(()).ok_or("no event".into()));
    assert!(site.ok("ctl cluster restore s.db --dry-run").contains("m3 is unreachable"));
    assert_eq!(site.revision(), seen);

    site.ok("ctl cluster restore s.db -y");
    assert_eq!(site.contents(), format!("a old b old lock/{holder} y"));
    assert!(site.revision() > seen);
    assert!(
        !watch.wait_for_end().success() && watch.log().contains("compacted"),
        "{}",
        watch.log()
    );

    site.start(3, "");
    site.kill(1);
    site.start(1, "");
    site.wait_for_voters(3);
    site.assert_equal_hashes();
    site.ok("first; ctl snapshot save after.db; ! grep -q new after.db");

    for _ in 0..2 {
        site.ok("ctl cluster rollback -y");
        assert_eq!(site.contents(), before);
    }
    site.ok(&format!("ctl cluster drop all -y; ctl lease revoke {holder}; ctl cluster status"));
    assert_eq!(site.contents(), "a new c new");
    site.assert_equal_hashes();
}

/// Regression: the plan's data exceeded gRPC's default limit for a response.
#[test]
fn a_restore_and_its_rollback_work_with_more_than_4_mib_of_roles() {
    let site = Site::started(1, "");
    site.ok("key=$(printf %0100000d 7); for n in $(seq 45); do ctl role add r$n; ctl role grant-permission r$n read $key; done");
    site.ok("ctl put k old; ctl snapshot save s.db; ctl put k new");

    site.ok("ctl cluster restore s.db -y");
    assert_eq!(site.contents(), "k old");
    site.ok("ctl cluster rollback -y");
    assert_eq!(site.contents(), "k new");
}

#[test]
fn an_interrupted_restore_changes_nothing_and_continues() {
    // One member's request limit makes the restore slow, and the short log makes that member need a snapshot.
    let flags = "--snapshot-count 20 --snapshot-catchup-entries 5";
    let mut site = Site::started(3, flags);
    site.ok(r"first; for n in 1 2 3 4 5; do (echo; seq -f 'put k%g-'$n' '$(printf %01500d 7) 100; echo; echo) | ctl txn; done");
    site.ok("first; ctl snapshot save s.db");
    site.kill(3);
    site.start(3, &format!("{flags} --max-request-bytes 2000"));
    site.wait_for_voters(3);
    let hash = |site: &Site| site.ok("ctl get '' --prefix | cksum");
    let saved = hash(&site);
    site.ok("ctl del '' --prefix; ctl put k v");

    let mut restore = site.spawn("restore", "exec drystone ctl cluster restore s.db -y");
    restore.wait_until(|| site.status()["unfinished_restore"].is_string());
    restore.end(Signal::KILL);
    (1..=3).for_each(|n| site.kill(n));
    (1..=2).for_each(|n| site.start(n, flags));
    site.wait_for_voters(2);
    assert_eq!(site.contents(), "k v");

    assert!(
        site.ok("ctl cluster restore s.db -y 2>&1").contains("continues the unfinished restore")
    );
    assert_eq!(hash(&site), saved);
    site.ok("first; for n in $(seq 30); do ctl del nothing; done");
    // The member may also have installed a snapshot before it was killed.
    site.ok("rm m3.log");
    site.start(3, flags);
    site.wait_for_voters(3);
    site.eventually("grep 'installed a snapshot' m3.log");
    site.assert_equal_hashes();

    site.ok("ctl cluster rollback -y");
    assert_eq!(site.contents(), "k v");
    site.assert_equal_hashes();
}

#[test]
fn the_backup_and_the_audit_log_continue_and_a_total_loss_is_restored_the_same_way() {
    let mut site = Site::started(1, &format!("{BACKUP} --audit-log-path audit.json"));
    site.wait_for_backup();
    site.ok("ctl put a 1; ctl put b 2");
    site.wait_for_backup();
    site.ok("ctl cluster restore backup --to-revision 2 -y");
    assert_eq!(site.contents(), "a 1");

    // A replay from this image needs the state that was only kept at the time.
    site.ok("drystone utl backup image file://$PWD/backup; ctl cluster rollback -y; ctl put c 3
        id=$(ctl lease grant 600 | cut -d' ' -f2); ctl put lock/$id held --lease $id");
    site.wait_for_backup();
    assert_eq!(site.ok("ls backup/* | wc -l").trim(), "1");
    // The audit log is written about a second later, independently of the backup.
    site.eventually("grep cluster_rollback audit.json");
    let operations = site.ok(r#"grep -o '"cluster_r[a-z_]*"\|"gap"' audit.json | xargs"#);
    assert_eq!(operations, "cluster_restore_begin cluster_restore cluster_rollback\n");

    site.kill(1);
    site.ok(&format!("rm -r d1; drystone init --start-over m1={}", site.address(2)));
    site.start(1, BACKUP);
    site.wait_for_voters(1);
    assert!(
        site.ok("ctl cluster restore file://$PWD/backup -y 2>&1").contains("from another cluster")
    );
    // The holder of the lock may not have noticed the loss yet.
    assert_eq!(site.ok("ctl get '' --prefix --print-value-only"), "1\n2\n3\nheld\n");
    assert!(site.revision() > 1_000_000_000);
    assert!(site.field("a", "ModRevision") > 1_000_000_000);
}

#[test]
fn a_bad_source_is_refused_before_anything_changes() {
    let mut site = Site::started(1, "--initial-auth-file= --native-snapshot");
    site.ok("ctl snapshot save empty.db; head -c 50000 /dev/zero | ctl put big; ctl snapshot save big.db; ctl del big
        ctl compaction 3 --physical; ctl put k open; ctl snapshot save open.db; head -c 5000 open.db > cut.db");
    site.kill(1);
    site.start(1, "--quota-backend-bytes 40000");
    site.ok("ctl put k closed; ctl snapshot save closed.db; ctl user add alice:pw; ctl user grant-role alice root");
    site.ok("head -c -32 closed.db > bare.db");
    let before = site.revision();

    for (arguments, message) in [
        ("missing.db", "cannot read missing.db"),
        ("cut.db", "cannot read cut.db"),
        ("d1", "is a data directory"),
        ("closed.db --to-time 5m", "requires a continuous backup"),
        ("closed.db --keep-users --restore-users", "only one of"),
        ("bare.db", "has no checksum"),
        ("empty.db", "has no keys"),
        ("big.db", "exceeds the quota of m1"),
        ("open.db --restore-users", "any client could access the cluster"),
        ("closed.db --restore-users --user alice:pw", "would lock you out"),
    ] {
        site.fails(&format!("ctl cluster restore -y {arguments}"), message);
    }
    site.fails("ctl cluster rollback -y", "has no previous state");
    assert_eq!(site.revision(), before);

    site.ok("ctl cluster restore -y open.db --user alice:pw");
    assert_eq!(
        (site.contents(), site.ok("ctl user list")),
        ("k open".into(), "alice\nroot\n".into())
    );
}

#[test]
fn tenants_keep_their_locks_and_a_dropped_state_can_be_erased() {
    let site = Site::started(1, "");
    site.ok("drystone init --client shop; ctl tenant add shop --quota 1MiB
        as shop; ctl put k old; ctl lock l -- sh -c '. drystone-cluster/clients/root/env; drystone ctl snapshot save s.db'");
    site.ok("ctl tenant add late --quota 1MiB; ctl put secret Zq7xKw93PfLm; ctl defrag; grep -rq Zq7xKw93PfLm d1/member/store");

    let inside = "(. drystone-cluster/clients/root/env; drystone ctl cluster restore s.db -y >&2) && drystone ctl get l/ --prefix --keys-only && echo $ETCD_LOCK_KEY";
    let keys = site.ok(&format!("as shop; ctl put k new >&2; ctl lock l -- sh -c '{inside}'"));
    assert!(
        matches!(Vec::from_iter(keys.split_whitespace())[..], [only, own] if only == own),
        "{keys}"
    );
    assert_eq!(
        (site.contents(), site.ok("ctl user list")),
        ("/tenants/shop/k old".into(), "late\nroot\nshop\n".into())
    );

    site.fails("ctl migrate reopen --to 3.7", "cluster drop");
    site.ok("ctl cluster drop all -y; ctl defrag; ! grep -rq Zq7xKw93PfLm d1/member/store");
    site.fails("ctl cluster drop 999 -y", "has no previous state");
}

#[test]
fn a_rollback_does_not_lock_its_caller_out() {
    let site = Site::started(1, "");
    site.ok("ctl put k old; ctl user add alice:one; ctl user grant-role alice root; ctl snapshot save s.db
        ctl put k new; ctl user add bob:pw; ctl cluster restore s.db -y --restore-users
        echo two | ctl user passwd alice --interactive=false
        for user in bob carol; do ctl user add $user:pw; ctl user grant-role $user root; done");

    for (login, reason) in [
        ("alice:two", "alice has a different password"),
        ("bob:pw", "bob does not have the root role"),
        ("carol:pw", "it has no user named carol"),
    ] {
        site.fails(&format!("ctl cluster rollback -y --restore-users --user {login}"), reason);
        site.ok(&format!("ctl cluster rollback --dry-run --keep-users --user {login}"));
    }
    assert_eq!(site.contents(), "k old");

    // The same password with a new salt is no reason to refuse.
    site.ok("echo one | ctl user passwd alice --interactive=false; ctl cluster rollback -y --restore-users --user alice:one");
    assert_eq!(site.contents(), "k new");
    assert!(!site.ok("ctl cluster drop all -y; ctl cluster rollback -y").contains("To undo this"));
}

#[test]
fn keys_that_a_restore_brought_back_under_new_leases_do_not_outlast_the_next_one() {
    let site = Site::started(1, "");
    site.ok("id=$(ctl lease grant 600 | cut -d' ' -f2); ctl put a temporary --lease $id; ctl put b temporary --lease $id
        ctl snapshot save bad.db; ctl lease revoke $id; ctl put a permanent; ctl snapshot save good.db");

    for undo in ["restore good.db", "rollback"] {
        site.ok("ctl cluster restore bad.db -y");
        assert_eq!(site.contents(), "a temporary b temporary");
        site.ok(&format!("ctl cluster {undo} -y"));
        assert_eq!(site.contents(), "a permanent");
        assert_eq!(site.ok("ctl lease list"), "found 0 leases\n");
    }

    site.ok("ctl put a changed");
    assert!(
        site.ok("ctl cluster rollback -y 2>&1").contains("this rollback has already been done")
    );
    assert_eq!(site.contents(), "a changed");
}

#[test]
fn a_rollback_gives_every_key_a_new_mod_revision_in_the_same_order() {
    let site = Site::started(1, "");
    site.ok("ctl put z same; ctl put k old; ctl snapshot save s.db; ctl put k new; ctl cluster restore s.db -y");
    let seen = site.revision();

    site.ok("ctl cluster rollback -y");
    assert_eq!(site.contents(), "k new z same");
    let [z, k] = ["z", "k"].map(|key| site.field(key, "ModRevision"));
    assert!(seen < z && z < k, "{seen} {z} {k}");
    assert_eq!(["CreateRevision", "Version"].map(|name| site.field("k", name)), [3, 2]);
}

#[test]
fn a_cluster_that_may_replace_a_lost_one_does_not_guess_its_backup() {
    let mut site = Site::started(1, BACKUP);
    site.ok("ctl put a 1; ctl put b 2; ctl put c 3");
    site.wait_for_backup();
    let lost = site.status()["cluster_id"].as_str().unwrap().to_owned();

    site.kill(1);
    site.ok(&format!("rm -r d1; drystone init --start-over m1={}", site.address(2)));
    site.start(1, BACKUP);
    site.wait_for_voters(1);
    site.ok("ctl put early 1");
    site.wait_for_backup();
    site.fails("ctl cluster restore backup -y", "choose one with --backup-cluster");

    let plan =
        site.ok(&format!("ctl cluster restore backup --backup-cluster {lost} --to 3 -y 2>&1"));
    assert!(plan.contains(&format!("the backup of cluster {lost} as of")), "{plan}");
    assert_eq!(site.contents(), "a 1 b 2");

    site.wait_for_backup();
    site.ok("drystone utl backup export file://$PWD/backup --to 0 s.db 2>&1 | grep 'not a valid revision'");

    // The lost cluster still has newer writes, and the earlier states.
    for point in ["", "--to 2"] {
        site.fails(&format!("ctl cluster restore backup {point} -y"), "--backup-cluster");
    }
}

#[test]
fn a_restore_that_locked_its_caller_out_does_not_make_the_next_one_a_retry() {
    let site = Site::started(1, "");
    site.ok("ctl put k saved; ctl user add alice:old; ctl user grant-role alice root; ctl snapshot save s.db
        echo new | ctl user passwd alice --interactive=false; ctl cluster restore s.db -y --force --restore-users --user alice:new
        ctl put k damaged; ctl cluster restore s.db -y");
    assert_eq!(site.contents(), "k saved");
}

#[test]
fn an_unreported_restore_is_neither_repeated_nor_claimed_after_later_writes() {
    let site = Site::started(1, "");
    site.ok("ctl put k saved; ctl snapshot save s.db; ctl del k; ! ctl cluster restore s.db -y > /dev/full");
    assert_eq!(site.contents(), "k saved");

    site.fails("ctl put k later; ctl cluster restore s.db -y", "keys have been written since");
    site.fails("ctl cluster restore s.db -y --force", "keys have been written since");
    assert_eq!(site.contents(), "k later");
    site.ok("echo y | ctl cluster restore s.db");
    assert_eq!(site.contents(), "k saved");
}

#[test]
fn deleted_keys_of_a_live_lease_are_counted_and_return_on_request() {
    let site = Site::started(1, "");
    site.ok(&format!(
        "id={GRANT}; echo $id > id; for key in a b c lock/$id; do ctl put $key 1 --lease $id; done
        ctl snapshot save s.db; ctl del b --from-key"
    ));

    let printed = site.ok("ctl cluster restore s.db -y 2>&1");
    assert!(
        printed.contains("no longer have 2 keys") && printed.contains("Left out 2 keys"),
        "{printed}"
    );
    assert_eq!(site.contents(), "a 1");

    site.ok("ctl cluster restore s.db -y --include-owned");
    assert_eq!(site.contents(), "a 1 b 1 c 1");
    site.ok("ctl lease revoke $(cat id)");
    assert_eq!(site.contents(), "");
}

#[test]
fn the_printed_steps_read_a_purged_tenant_from_the_backup_as_it_was_at_that_time() {
    let site = Site::started(1, BACKUP);
    site.wait_for_backup();
    site.ok("ctl put k 1; ctl tenant add shop --quota 1MiB; ctl put /tenants/shop/k 1; sleep 2");
    let revision = site.revision();
    let index = site.ok("ctl endpoint status -w fields | awk '/RaftAppliedIndex/ {print $3}'");
    let time = site.ok("date -u +%FT%TZ; sleep 2");
    site.ok("ctl tenant remove shop -y; ctl tenant purge shop -y");
    site.wait_for_backup();
    let plan_for = |point: &str| {
        site.ok(&format!("ctl cluster restore backup --dry-run {} 2>&1", point.trim()))
    };

    // The purge began at that revision.
    let plan = plan_for(&format!("--to {revision}"));
    assert!(plan.contains("an earlier time of the backup: shop."), "{plan}");

    for point in [format!("--to {time}"), format!("--to-index {index}")] {
        let plan = plan_for(&point);
        assert!(plan.contains(" --cluster "), "{plan}");
        for step in plan.lines().filter(|line| line.starts_with("  drystone ")) {
            site.ok(&format!("echo y | {step}"));
        }
        assert!(site.contents().contains("/k 1 k 1"), "{plan}");
        site.ok("ctl tenant remove shop -y; ctl tenant purge shop -y; rm *.db");
    }
}
