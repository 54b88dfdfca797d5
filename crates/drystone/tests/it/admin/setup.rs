//! `drystone init`, the initial users, and privileges.

use super::Site;

const AUTH: &str = include_str!("settings/auth.yaml");

#[test]
fn init_keeps_its_cas_and_renews_certificates_in_place() {
    let site = Site::started(1, "");
    let secrets = || site.ok("cat drystone-cluster/ca/*-ca.* drystone-cluster/m1/*.key");
    let before = secrets();

    site.ok(&format!("drystone init m1={}", site.address(1)));
    site.fails(&format!("drystone init m2={}", site.address(2)), "use --join");
    site.fails("drystone init --renew --dir elsewhere", "has no CAs");
    site.ok("ctl cluster status; drystone init --renew --days 3");

    assert_eq!(secrets(), before);
    // In the second of the renewal, three whole days are left.
    site.eventually("(ctl cluster status || true) | grep 'expires in 2 days'");
    site.fails("ctl cluster status", "of m1 expires in 2 days");
    site.fails("drystone init --client stranger; as stranger; ctl get k", "permission denied");
}

#[test]
fn the_initial_accounts_are_in_force_for_the_first_client_and_apply_only_once() {
    let mut site = Site::init(3);
    site.ok("drystone init --client app");
    for n in 1..=3 {
        std::fs::write(site.path(&format!("drystone-cluster/m{n}/auth.yaml")), AUTH).unwrap();
        site.start(n, "");
    }

    site.fails("as app; ctl put /other v", "permission denied");
    site.wait_for_voters(3);
    site.ok("as app; ctl put /app/k v; ctl --user shop:secret put k v; ctl --user root:0123 user delete cron");
    assert_eq!(site.contents(), "/app/k v /tenants/shop/k v");

    site.kill(1);
    site.ok("rm drystone-cluster/m1/auth.yaml");
    site.start(1, "");
    site.kill(2);
    site.start(2, "");
    site.wait_for_voters(3);
    site.ok("ctl member replace m1 -y --wait-timeout 1m");
    assert_eq!(site.ok("ctl user list"), "app\nroot\nshop\n");
}

#[test]
fn an_interrupted_setup_is_finished_before_clients_are_served() {
    let mut site = Site::started(1, "--initial-auth-file=");
    site.ok("ctl user add drystone:initial-auth --no-password; ctl role add root");

    site.kill(1);
    site.start(1, "");
    assert!(site.ok("ctl auth status").contains("Status: true"));
    assert_eq!(site.ok("ctl user list"), "root\n");
}

#[test]
fn an_invalid_file_is_refused_with_its_line_before_any_data_exists() {
    let site = Site::init(1);
    for (from, to, message) in [
        ("[backup]", "[backups]", "line 4: unknown role"),
        ("[snapshot]", "[all]", "line 10: unknown privilege"),
        ("shop:", "app:", "line 12: a user with this name already exists"),
        ("root:", "admin:", "requires a root user"),
    ] {
        std::fs::write(site.path("drystone-cluster/m1/auth.yaml"), AUTH.replace(from, to)).unwrap();
        site.fails("drystone config check --settings-dir drystone-cluster/m1", message);
        site.fails("timeout 20 drystone --settings-dir drystone-cluster/m1 --data-dir d1", message);
        assert!(!site.path("d1/member").exists());
    }
}

#[test]
fn a_password_in_place_of_a_name_is_not_shown() {
    let site = Site::init(1);
    for text in [
        "users: {root: {roles: [root, hunter2]}}",
        "users: {root: }\nroles: {r: {privileges: [hunter2]}}",
        "users: {root: , hunter2: }\ntenants: {hunter2: {quota: 1MiB}}",
        "users: {root: }\ntenants: {a: {quota: 1MiB, prefix: hunter2/}, b: {quota: 1MiB, prefix: hunter2/}}",
    ] {
        std::fs::write(site.path("drystone-cluster/m1/auth.yaml"), text).unwrap();
        let report =
            site.ok("drystone config check --settings-dir drystone-cluster/m1 2>&1 || true");
        assert!(report.contains("auth.yaml: line ") && !report.contains("hunter2"), "{report}");
    }
}

#[test]
fn a_privilege_allows_its_own_calls_and_no_others() {
    let site = Site::started(1, "");
    // A permission on all keys includes the reserved ones, and must not count.
    site.ok("drystone init --client ops; ctl user add ops --no-password; ctl role add r; ctl user grant-role ops r
        ctl role grant-permission r readwrite '' --prefix; ctl put k v; ctl snapshot save root.db");
    let calls = [
        ("snapshot", "snapshot save s.db"),
        ("maintenance", "compaction 2"),
        ("maintenance", "defrag"),
        ("monitor", "cluster status"),
        ("monitor", "endpoint hashkv"),
        ("root", "user list"),
        ("root", "cluster restore root.db -y"),
    ];

    for granted in ["snapshot", "maintenance", "monitor"] {
        site.ok(&format!("ctl role grant-privilege r {granted}"));
        for (needed, call) in calls {
            let script = format!("as ops; ctl {call}");
            if needed == granted {
                drop(site.ok(&script))
            } else {
                site.fails(&script, "permission denied")
            }
        }
        site.ok(&format!("ctl role revoke-privilege r {granted}"));
    }

    // Choosing among several endpoints needs no further privilege.
    let (down, up) = (site.address(2), site.address(1));
    site.ok(&format!(
        "ctl role grant-privilege r snapshot; as ops; ETCDCTL_ENDPOINTS=https://{down},https://{up}
        drystone ctl snapshot save picked.db"
    ));
    site.fails(
        &format!("ETCDCTL_ENDPOINTS=https://{down},https://{down}; drystone ctl --command-timeout 1s snapshot save none.db"),
        "cannot confirm that any endpoint is up to date",
    );

    site.ok("ctl role grant-privilege r monitor; ctl tenant add shop --quota 1MiB; ctl user grant-role shop r");
    site.fails("drystone init --client shop; as shop; ctl cluster status", "permission denied");
}

#[test]
fn a_first_member_that_lost_its_data_does_not_bootstrap_again_after_a_join() {
    let mut site = Site::started(1, "");
    site.ok(&format!("drystone init --join m2={}", site.address(2)));
    site.start(2, "");
    site.wait_for_voters(2);

    // With its data, the member starts with the new settings as before.
    site.kill(1);
    site.start(1, "");
    site.wait_for_voters(2);

    site.kill(2);
    site.kill(1);
    let start = "rm -r d1; timeout 90 drystone --settings-dir drystone-cluster/m1 --data-dir d1";
    site.fails(start, "cannot fetch cluster info from peer urls");
    site.fails(start, "run `drystone init --start-over` with all members");
}
