//! What a client can tell about the moment at which earlier data comes back.

use super::Site;

#[test]
fn a_json_watch_ends_when_its_history_is_replaced() {
    let site = Site::started(1, "");
    site.ok("drystone init --password-client web
        ctl user add web --new-user-password secret; ctl user grant-role web root
        ctl tenant add shop --quota 1MiB; ctl put /tenants/shop/k v
        ctl tenant add other --quota 1MiB; ctl put /tenants/other/k w
        ctl snapshot save s.db; ctl tenant export other other.db");
    let watch = r#"as web
        post() { curl -sN --noproxy '*' --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT --key $ETCDCTL_KEY "$@"; }
        token=$(post $ETCDCTL_ENDPOINTS/v3/auth/authenticate -d '{"name": "web", "password": "secret"}' | sed 's/.*"token":"\([^"]*\).*/\1/')
        post $ETCDCTL_ENDPOINTS/v3/watch -H "Authorization: $token" \
            -d "{\"create_request\": {\"key\": \"$(printf /tenants/shop/k | base64)\"}}""#;

    // Unlike its own keys, those of another tenant replace the tenant's history.
    for command in ["cluster restore s.db", "cluster rollback", "tenant import shop other.db"] {
        site.ok("rm -f seen ended");
        let _watcher = site.spawn("watch", &format!("{watch} >seen || true; touch ended"));
        site.eventually("grep created seen");

        site.ok(&format!("ctl {command} -y"));
        site.eventually("test -e ended");
        site.ok("grep compact_revision seen; tail -1 seen | grep 'start a new watch'");
    }
}

#[test]
fn a_switch_makes_every_key_newer_without_renumbering_any() {
    let site = Site::started(1, "");
    site.ok("ctl put a old; ctl put b old; ctl snapshot save s.db; ctl put a new; ctl put c new");

    for (command, keys) in [("restore s.db", 2), ("rollback", 3)] {
        let before = site.revision();
        site.ok(&format!("ctl cluster {command} -y"));

        // A copy would have used further revisions. The switch itself takes two.
        let newest = site.revision() - 2;
        let staged = site.ok(&format!(
            "ctl get '' --prefix --keys-only --min-mod-rev {} --max-mod-rev {newest} | grep -c .",
            newest - keys + 1
        ));
        assert_eq!(staged.trim(), keys.to_string(), "{command}");

        // Clients' writes must not get there, and the usual bump of a billion must still pass it.
        assert!((1_000_000..100_000_000).contains(&(newest - before)), "{before}, {newest}");
    }
}
