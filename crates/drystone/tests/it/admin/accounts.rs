//! A restore or a rollback brings back keys, and gives nobody access unless the operator asks for that.

use super::{GRANT, Site};

const PURGE_SHOP: &str = "ctl tenant remove shop -y; ctl tenant purge shop -y";
/// `fill PREFIX` writes 7 MB.
const FILL: &str = "fill() { for n in 1 2 3 4 5 6 7; do head -c 750000 /dev/urandom | base64 -w0 | ctl put $1$n; done; }";

impl Site {
    /// Replaces the only member with an empty cluster.
    fn start_over(&mut self, flags: &str) {
        self.kill(1);
        self.ok(&format!("rm -r d1; drystone init --start-over m1={}", self.address(2)));
        self.start(1, flags);
        self.wait_for_voters(1);
    }
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in {text}");
    }
}

#[test]
fn revoked_access_returns_only_on_request_and_the_plan_names_it() {
    let site = Site::started(1, "");
    site.ok("ctl role add app; ctl role grant-permission app read app/ --prefix; ctl role grant-permission app read extra
        for user in former app; do ctl user add $user:old; ctl user grant-role $user app; done
        ctl put app/k data; ctl put extra 1; ctl snapshot save s.db; ctl del app/k
        ctl user delete former; echo new | ctl user passwd app --interactive=false; ctl role revoke-permission app extra
        ctl user add late:pw; ctl user grant-role late app
        ctl role add idle; ctl role grant-permission idle read none/ --prefix; ctl user add idle:pw; ctl user grant-role idle idle");
    let readers = || {
        site.ok("for login in former:old app:old app:new; do for key in app/k extra; do
                if ctl get $key --user $login >&2; then echo $login:$key; fi; done; done | xargs")
    };

    let plan = site.ok("ctl cluster restore s.db -y 2>&1");
    assert_has(&plan, &["that they could not read in the source: late.\n"]);
    assert_eq!(
        (site.contents(), readers()),
        ("app/k data extra 1".into(), "app:new:app/k\n".into())
    );

    let plan = site.ok("ctl cluster restore s.db -y --restore-users 2>&1");
    assert_has(
        &plan,
        &[
            "Users that return: former.",
            "earlier password returns: app.",
            "role app (held by app, former): read on extra.",
            "Users that are deleted: idle, late.",
        ],
    );
    assert_eq!(readers(), "former:old:app/k former:old:extra app:old:app/k app:old:extra\n");

    // It would keep the revoked passwords, and use up the state that has the newer ones.
    site.fails("ctl cluster rollback -y --force", "may have replaced the accounts");

    let undo = plan.split('`').find(|it| it.contains("cluster rollback")).unwrap();
    site.ok(&format!("{undo} -y"));
    assert_eq!(readers(), "app:new:app/k\n");

    // That state has the revoked passwords.
    let kept = site
        .ok("ctl cluster rollback -y -w json | grep -o 'previous_state\":[0-9]*' | cut -d: -f2");
    site.fails(&format!("ctl cluster rollback -y {kept}"), "may have replaced the accounts");
    site.ok(&format!("ctl cluster rollback -y --keep-users {kept}"));
    assert_eq!(readers(), "app:new:app/k\n");
}

#[test]
fn nothing_changes_below_the_prefix_of_a_tenant_that_the_states_do_not_share() {
    let site = Site::started(1, "");
    site.ok(&format!("drystone init --client shop; ctl put /tenants/shop/plain 1; ctl snapshot save plain.db; ctl del / --prefix
        ctl tenant add shop --quota 1MiB; (as shop; ctl put secret 1; ctl put leased 1 --lease {GRANT})
        ctl tenant add outer --quota 1MiB --prefix /a/; ctl put /a/old 1; ctl put /a/b/old 1
        ctl tenant add both --quota 1MiB; ctl put /tenants/both/k old; ctl snapshot save s.db; ctl put /tenants/both/k new
        {PURGE_SHOP}; ctl tenant remove outer -y; ctl tenant purge outer -y
        ctl tenant add inner --quota 1MiB --prefix /a/b/; ctl put /a/b/new 1; ctl put /a/root 1
        ctl tenant add shop --quota 1MiB; as shop; ctl put mine 1; ctl put held 1 --lease {GRANT}"));
    let before = site.contents();

    for mode in ["--dry-run", "-y --force"] {
        site.fails(
            &format!("ctl cluster restore s.db --restore-users {mode}"),
            "for another tenant",
        );
    }
    let plan = site.ok("ctl cluster restore s.db -y 2>&1");
    assert_has(&plan, &["in both states: inner, shop.", "no longer has them: outer, shop."]);
    assert_eq!(site.contents(), before.replace("both/k new", "both/k old"));
    site.ok("ctl cluster rollback -y");
    assert_eq!(site.contents(), before);

    for flag in ["", "--restore-users"] {
        site.ok(&format!("ctl cluster restore plain.db -y {flag}"));
        assert_eq!(site.contents(), before.replace("/a/root 1 ", ""));
    }

    // The printed steps give the old keys to a tenant of their own.
    let steps = plan.lines().filter(|line| line.starts_with("  drystone ctl tenant"));
    for step in steps.filter(|line| line.contains("shop")) {
        site.ok(&format!("echo y | {step}"));
    }
    assert_eq!(site.ok("as shop; ctl get '' --prefix --keys-only | xargs"), "held mine\n");
    assert_has(&site.contents(), &["/tenants/shop-restored-1/secret 1"]);
}

#[test]
fn a_purged_tenant_returns_only_on_request_and_only_to_a_free_place() {
    let site = Site::started(1, "");
    site.ok(&format!("ctl put k 1; ctl snapshot save early.db; ctl tenant add shop --quota 1MiB; ctl put /tenants/shop/k 1
        ctl snapshot save s.db; ctl cluster restore early.db -y; {PURGE_SHOP}"));
    site.fails("ctl cluster rollback -y --force", "may have its only copy");

    for (take, free, reason) in [
        ("user add shop:pw", "user delete shop", "another user has its name"),
        ("put /tenants/shop/x 1", "del /tenants/shop/x", "other keys below /tenants/shop/"),
        (
            "role add r; ctl role grant-permission r read /tenants/shop/k; ctl user add u:pw; ctl user grant-role u r",
            "user delete u",
            "user u has a permission",
        ),
    ] {
        site.ok(&format!("ctl {take}"));
        site.fails("ctl cluster restore s.db -y --restore-users", reason);
        site.fails("ctl cluster rollback -y --restore-users", reason);
        site.ok(&format!("ctl {free}"));
    }

    // A reader of all keys takes nobody's place.
    site.ok("ctl role add all; ctl role grant-permission all read '' --prefix; ctl user add all:pw; ctl user grant-role all all
        ctl cluster rollback -y --restore-users");
    assert_eq!(site.contents(), "/tenants/shop/k 1 k 1");
}

#[test]
fn the_printed_undo_removes_a_purged_tenant_that_has_returned() {
    let site = Site::started(1, "");
    site.ok(&format!("ctl tenant add shop --quota 1MiB; ctl put /tenants/shop/k 1; ctl snapshot save s.db; {PURGE_SHOP}"));

    let said = site.ok("ctl cluster restore s.db -y --restore-users");
    let undo = said.lines().find(|line| line.starts_with("To undo this")).unwrap();
    for step in undo.split('`').skip(1).step_by(2) {
        site.ok(&format!("{step} -y"));
    }
    assert_eq!(site.ok("ctl tenant list | awk '$1 == \"shop\" {print $2}'"), "removed\n");
}

#[test]
fn a_tenant_is_neither_resumed_nor_frozen_by_a_restore() {
    let site = Site::started(1, "");
    site.ok("for name in a b; do ctl tenant add $name --quota 1MiB; done; ctl put k 1; ctl tenant freeze b
        ctl snapshot save s.db; ctl tenant remove a -y; ctl tenant resume b -y");
    let states =
        || site.ok("ctl tenant list | awk '$1 == \"a\" || $1 == \"b\" {print $2}' | xargs");

    for flag in ["", "--restore-users"] {
        site.ok(&format!("ctl cluster restore s.db -y {flag}"));
        assert_eq!(states(), "removed active\n");
    }
}

#[test]
fn only_a_cluster_that_has_never_had_a_key_gets_the_accounts_of_another_unasked() {
    let mut site = Site::started(1, "");
    site.ok("ctl user add app:pw; ctl tenant add shop --quota 1MiB; ctl put /tenants/shop/k 1; ctl snapshot save s.db
        for n in 1 2 3 4 5; do (echo; seq -f 'put k%g-'$n' '$(printf %01500d 7) 100; echo; echo) | ctl txn; done
        ctl snapshot save slow.db");

    // The script that set up the lost cluster has run again, and a restore was canceled.
    site.start_over("--max-request-bytes 2000");
    site.ok("ctl tenant add shop --quota 1MiB");
    let mut restore = site.spawn("restore", "exec drystone ctl cluster restore slow.db -y");
    restore.wait_until(|| site.status()["unfinished_restore"].is_string());
    restore.end(drystone_process::Signal::KILL);
    site.ok("ctl cluster drop staged -y; ctl cluster restore s.db -y");
    assert_eq!(site.ok("ctl user list | xargs"), "app root shop\n");
    assert_eq!(site.contents(), "/tenants/shop/k 1");

    site.ok("ctl del '' --prefix; ctl user delete app");
    for mode in ["--dry-run", "-y --force"] {
        site.fails(&format!("ctl cluster restore s.db {mode}"), "user app is missing or different");
    }
    site.ok("ctl cluster restore s.db -y --keep-users");
    assert_eq!(site.ok("ctl user list | xargs"), "root shop\n");
}

#[test]
fn no_advice_after_a_total_loss_leaves_authentication_off() {
    let mut site = Site::started(1, "");
    site.ok("echo pw | ctl user passwd root --interactive=false; ctl put secret 1; ctl snapshot save s.db");
    site.start_over("--initial-auth-file=");

    site.fails("ctl cluster restore s.db -y --keep-users", "Pass --restore-users");
    let output = site.run("ctl cluster restore s.db -y --user root:wrong");
    let refusal = String::from_utf8_lossy(&output.stderr);
    assert!(refusal.contains("Pass --user") && !refusal.contains("--keep-users"), "{refusal}");

    site.ok("ctl cluster restore s.db -y --user root:pw");
    assert_has(&site.ok("ctl auth status"), &["Status: true"]);
}

#[test]
fn no_advice_after_a_total_loss_asks_for_a_password_that_root_never_had() {
    let mut site = Site::started(1, "");
    site.ok("ctl put secret 1; ctl snapshot save s.db");
    site.start_over("--initial-auth-file=");

    for flag in ["--keep-users", "--user root:guess"] {
        site.fails(&format!("ctl cluster restore s.db -y {flag}"), "a client certificate for root");
    }

    site.ok("ctl cluster restore s.db -y");
    assert_has(&site.ok("ctl auth status"), &["Status: true"]);
}

#[test]
fn a_restore_waits_for_the_feature_level_and_names_the_member_that_holds_it_back() {
    let source = Site::started(1, "");
    source.ok("ctl put k v; ctl snapshot save s.db");
    let restore =
        format!("first; ctl cluster restore {} --restore-users", source.path("s.db").display());

    let mut site = Site::init(3);
    (1..=2).for_each(|n| site.start(n, ""));
    site.eventually("first; ctl put k new");
    for mode in ["--dry-run", "-y"] {
        site.fails(&format!("{restore} {mode}"), "m3 does not respond");
    }

    site.start(3, "");
    site.wait_for_voters(3);
    site.ok(&format!("{restore} -y"));
    assert_eq!(site.contents(), "k v");
}

#[test]
fn a_rollback_does_not_discard_the_keys_of_an_exported_tenant_unasked() {
    let site = Site::started(1, "");
    site.ok("ctl tenant add shop --quota 1MiB; ctl put /tenants/shop/k old; ctl snapshot save s.db
        ctl put /tenants/shop/k newest; ctl cluster restore s.db -y; ctl tenant freeze shop; ctl tenant export shop shop.db");

    site.fails("ctl cluster rollback -y", "may have their only copy");
    let plan = site.ok("ctl cluster rollback --keep-users --dry-run 2>&1");
    assert_has(&plan, &["the keys that these tenants had there: shop."]);

    site.ok("ctl tenant resume shop -y; ctl cluster rollback -y");
    assert_eq!(site.contents(), "/tenants/shop/k newest");
}

#[test]
fn the_quota_check_of_a_rollback_counts_a_tenant_that_was_added_since() {
    let site = Site::started(1, "--quota-backend-bytes=12000000");
    site.ok(&format!(
        "{FILL}; ctl put k 1; ctl snapshot save s.db; fill /big/; ctl cluster restore s.db -y
        ctl tenant add new --quota 9MiB; fill /tenants/new/"
    ));

    site.fails("ctl cluster rollback -y", "quota");
    site.ok("ctl del /tenants/new/ --prefix; ctl cluster rollback -y; ctl put k 2");
}

#[test]
fn the_quota_check_of_a_rollback_counts_an_exported_tenant_once() {
    let site = Site::started(1, "--quota-backend-bytes=12000000");
    site.ok(&format!(
        "{FILL}; ctl tenant add shop --quota 9MiB; ctl put k 1; ctl snapshot save s.db; fill /big/"
    ));
    let without_shop = site.ok(
        "ctl cluster restore s.db -y -w json | grep -o 'previous_state\":[0-9]*' | cut -d: -f2",
    );
    site.ok(&format!(
        "{FILL}; fill /tenants/shop/old; ctl cluster restore s.db -y
        fill /tenants/shop/new; ctl tenant freeze shop; ctl tenant export shop shop.db"
    ));

    // The tenant's present keys take the place of those that it had in the state, and of no others.
    site.fails(
        &format!("ctl cluster rollback -y --keep-users {without_shop}"),
        "exceeds the quota",
    );
    site.ok("ctl cluster rollback -y --keep-users; ctl put k 2");
    let keys = site.ok("ctl get / --prefix --keys-only");
    assert_eq!((keys.matches("/new").count(), keys.matches("/old").count()), (7, 0));
}

#[test]
fn another_clusters_prefix_quota_is_not_dropped_unasked() {
    let mut site = Site::started(1, "");
    site.ok("ctl put k 1; ctl quota set app/ 1MiB; ctl snapshot save s.db");
    site.start_over("");

    site.fails("ctl put other 1; ctl cluster restore s.db -y", "quota on app/");
}
