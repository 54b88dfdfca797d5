//! What running clients and tenants rely on still holds when earlier data comes back.

use super::{GRANT, Site};

#[test]
fn the_api_servers_compaction_key_is_never_deleted() {
    let site = Site::started(1, "");
    site.ok("drystone init --client shop; ctl tenant add shop --quota 1MiB; ctl put /tenants/shop/k v
        ctl snapshot save s.db; ctl tenant export shop shop.db; ctl tenant add late --quota 1MiB
        for prefix in '' /tenants/shop/ /tenants/late/; do ctl put ${prefix}compact_rev_key 1; done");
    let all = site.contents();

    for command in [
        "tenant restore shop --to 2",
        "tenant import shop shop.db",
        "cluster restore s.db",
        "cluster rollback",
    ] {
        site.ok(&format!("ctl {command} -y"));
        assert_eq!(site.contents(), all, "{command}");
    }

    site.ok("ctl snapshot save with.db; ctl cluster restore s.db -y --restore-users");
    assert_eq!(site.contents(), all);

    // After a total loss, only the source has it.
    site.ok("ctl del compact_rev_key; ctl cluster restore with.db -y");
    assert_eq!(site.contents(), all);
}

#[test]
fn a_key_that_a_switch_changes_is_newer_than_every_read_before_it() {
    let site = Site::started(1, "");
    site.ok("ctl put k one; ctl put gone 1; ctl put same 1; ctl snapshot save s.db; ctl put k two; ctl del gone");
    let changed_by = |command: &str| {
        let last_before = site.ok(&format!(
            "ctl cluster {command} -y -w json | grep -o 'previous_state\":[0-9]*' | cut -d: -f2"
        ));
        site.ok(&format!(
            "ctl get '' --prefix --keys-only --min-mod-rev $(({} + 1)) | xargs",
            last_before.trim()
        ))
    };
    assert_eq!(changed_by("restore s.db"), "gone k same\n");

    // Both states now have the second version of this key.
    site.ok("ctl put k owt; ctl put other 1");
    assert_eq!(changed_by("rollback"), "k same\n");
    assert_eq!(site.contents(), "k two same 1");
}

#[test]
fn lease_objects_that_exist_stay_and_the_others_are_restored() {
    let site = Site::started(1, "");
    site.ok(r#"ctl put /k8s/namespaces/ns '{"apiVersion":"v1"}'
        for key in /app/leases/ns/a /k8s/leases/ns/a /registry/leases/ns/a /registry/leases/ns/gone; do ctl put $key old; done
        ctl snapshot save s.db; ctl del /registry/leases/ns/gone
        for key in /app/leases/ns/a /k8s/leases/ns/a /registry/leases/ns/a /registry/leases/ns/late; do ctl put $key new; done"#);
    let values = || site.ok("ctl get '' --prefix --print-value-only | grep -v apiVersion | xargs");

    let plan = site.ok("ctl cluster restore s.db -y 2>&1");
    assert!(plan.contains("Lease objects that stay as they are: 3."), "{plan}");
    assert_eq!(values(), "old new new old new\n");

    site.ok("ctl put /registry/leases/ns/a newest; ctl cluster rollback -y");
    assert_eq!(values(), "new new newest old new\n");
}

#[test]
fn lease_objects_stay_and_are_counted_if_only_the_earlier_state_has_their_namespaces() {
    let site = Site::started(1, "");
    site.ok(r#"ctl put /k8s/namespaces/ns '{"apiVersion":"v1"}'; ctl put /app/namespaces/ns plain
        ctl put /k8s/leases/ns/a old; ctl put /app/leases/ns/a old
        ctl snapshot save s.db; ctl cluster restore s.db -y"#);

    for command in ["rollback", "restore s.db"] {
        site.ok("ctl del /k8s/namespaces/ns; ctl put /k8s/leases/ns/a new; ctl put /app/leases/ns/a new");
        let plan = site.ok(&format!("ctl cluster {command} -y 2>&1"));
        assert!(plan.contains("Lease objects that stay as they are: 1."), "{plan}");

        let values =
            site.ok("for root in app k8s; do ctl get /$root/leases/ns/a --print-value-only; done");
        assert_eq!(values, "old\nnew\n", "{command}");
    }
}

#[test]
fn after_a_recovery_a_resume_still_passes_a_copy_with_the_bump_that_the_export_names() {
    let mut site = Site::started(2, "");
    let export =
        "first; ctl tenant freeze shop; rm -f shop.db; ctl tenant export shop shop.db 2>&1";
    let resume = "first; ctl tenant resume shop -y 2>&1";
    site.ok("ctl tenant add shop --quota 1MiB; ctl put /tenants/shop/k v");
    assert!(!site.ok(export).contains("--bump-revision"));
    assert!(!site.ok(resume).contains("the default bump is only"));

    // The revision jumps to the clock between this export and its resume.
    site.ok(&format!("{export}; cp shop.db old.db"));
    site.assert_equal_hashes();
    site.kill(2);
    site.eventually("drystone utl recover --data-dir d1 -y");
    assert!(site.ok(resume).contains("the default bump is only"));

    let note = site.ok(export);
    let (_, rest) = note.split_once("--bump-revision=").expect(&note);
    let bump: i64 = rest.split_once(',').unwrap().0.parse().unwrap();
    let of_copy = site.revision() + bump;

    assert!(site.ok(resume).contains("the default bump is only"));
    assert!(site.revision() > of_copy);

    // A whole bump that is asked for also applies when the tenant returns through an older file.
    let before = site.revision();
    site.ok(&format!("{export}; ctl tenant import shop old.db -y --bump-revision=2000000000"));
    assert!(site.revision() > before + 2_000_000_000);

    // The cluster is now ahead of the clock, so a copy gets a whole bump. The resume must pass that too.
    assert!(!site.ok(export).contains("--bump-revision"));
    let of_copy = site.revision() + 1_000_000_000;
    site.ok(resume);
    assert!(site.revision() > of_copy);
}

#[test]
fn a_rollback_says_beforehand_that_it_drops_released_keys() {
    let site = Site::started(1, "");
    site.ok("ctl put k v; ctl snapshot save s.db; ctl cluster restore s.db -y");
    assert!(!site.ok("ctl cluster rollback --dry-run").contains("--include-owned"));

    site.ok(&format!("ctl put svc 1 --lease {GRANT}; ctl cluster restore s.db -y; ctl del svc"));
    assert!(site.ok("ctl cluster rollback --dry-run").contains("--include-owned now"));
    assert!(!site.ok("ctl cluster rollback -y").contains("--include-owned"));
    site.fails("ctl cluster rollback -y --include-owned", "its state is gone");
}

#[test]
fn the_lease_id_of_a_lost_lock_stays_taken_while_its_key_exists() {
    let mut site = Site::started(2, "");
    let grant = |id: u32| {
        format!(
            r#"first; curl -s --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT --key $ETCDCTL_KEY \
                $ETCDCTL_ENDPOINTS/v3/lease/grant -d '{{"ID": {id}, "TTL": 600}}'"#
        )
    };
    let is_granted = |site: &Site, id| {
        let response = site.ok(&grant(id));
        assert!(response.contains("TTL") || response.contains("already exists"), "{response}");
        response.contains("TTL")
    };
    site.ok("ctl auth disable");
    assert!(is_granted(&site, 0x4d) && is_granted(&site, 0x4e));
    site.ok("ctl put lock/4d 1 --lease 4d; ctl put plain 1 --lease 4e; ctl snapshot save s.db");
    site.assert_equal_hashes();

    site.kill(2);
    site.eventually("drystone utl recover --data-dir d1 -y");
    assert!(!is_granted(&site, 0x4d) && is_granted(&site, 0x4e));

    // The snapshot is now from a lost cluster, so its lock comes back.
    site.ok("first; ctl del lock/4d; ctl cluster restore s.db -y");
    assert!(!is_granted(&site, 0x4d));
    site.ok("first; ctl del lock/4d");
    assert!(is_granted(&site, 0x4d));
}
