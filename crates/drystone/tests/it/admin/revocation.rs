//! `drystone init --revoke`, on running members.

use super::Site;

/// Succeeds if m1 accepts a new connection with the certificate and key at `pair`.
fn connects(site: &Site, ca: &str, pair: &str, port: u16) -> bool {
    let script = format!(
        "curl -sS --fail --http1.1 --noproxy '*' --cacert drystone-cluster/m1/{ca}-ca.crt \
         --cert {pair}.crt --key {pair}.key https://{}:{port}/version",
        site.host
    );
    site.run(&script).status.success()
}

#[test]
fn a_revoked_client_is_rejected_without_a_restart_even_with_a_replaced_certificate() {
    let site = Site::started(1, "");
    site.ok("drystone init --client app; cp -r drystone-cluster/clients/app first
        drystone init --renew; cp -r drystone-cluster/clients/app renewed");
    let accepted = || {
        ["first/client", "renewed/client", "drystone-cluster/clients/app/client"]
            .map(|pair| connects(&site, "client", pair, 1379))
    };

    site.ok("drystone init --client app");
    assert_eq!(accepted(), [true; 3]);
    site.ok("drystone init --revoke app --client app");
    assert_eq!(accepted(), [false, false, true]);
}

#[test]
fn a_revoked_member_is_rejected_on_both_ports() {
    let site = Site::started(1, "");
    site.ok(&format!(
        "drystone init --join m2={}; cp -r drystone-cluster/m2 lost",
        site.address(2)
    ));
    let accepted = || {
        [
            ("client", "lost/server", 1379),
            ("client", "lost/join", 1379),
            ("peer", "lost/peer", 1380),
        ]
        .map(|(ca, pair, port)| connects(&site, ca, pair, port))
    };

    assert_eq!(accepted(), [true; 3]);
    site.ok("drystone init --revoke member:m2; ctl put k v");
    assert_eq!(accepted(), [false; 3]);
}

#[test]
fn settings_without_lists_need_one_restart() {
    let mut site = Site::init(1);
    site.ok(
        "drystone init --client app; cp -r drystone-cluster/clients/app old; cd drystone-cluster
        rm ca/issued m1/*.crl; sed -i /crl-file/d m1/drystone.yaml",
    );
    site.start(1, "");
    site.wait_for_voters(1);

    assert!(site.ok("drystone init --revoke app").contains("restart these members once"));
    assert!(connects(&site, "client", "old/client", 1379));

    site.kill(1);
    site.start(1, "");
    site.wait_for_voters(1);
    assert!(!connects(&site, "client", "old/client", 1379));
}
