//! Every way of connecting works with the certificates from `drystone init`.

use super::{Site, unused_host};

const CURL: &str =
    "curl -sS --noproxy '*' --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT --key $ETCDCTL_KEY";

/// A cluster with the user `web`, who has a password and a certificate without a common name.
fn with_password_client() -> Site {
    let site = Site::started(1, "");
    site.ok("drystone init --password-client web
        ctl user add web --new-user-password secret; ctl user grant-role web root");
    site
}

#[test]
fn curl_logs_in_to_the_json_gateway_with_a_password() {
    let site = with_password_client();
    let post = format!("{CURL} --fail-with-body $ETCDCTL_ENDPOINTS/v3");
    let login = format!(r#"{post}/auth/authenticate -d '{{"name":"web","password":"secret"}}'"#);
    let put = format!(r#"{post}/kv/put -d '{{"key":"aw==","value":"dg=="}}'"#);

    site.fails(&login, "CommonName");
    site.ok("drystone init --renew");
    site.fails(&format!("as web; {put}"), "user name is empty");

    let response: serde_json::Value =
        serde_json::from_str(&site.ok(&format!("as web; {login}"))).unwrap();
    site.ok(&format!("as web; {put} -H 'Authorization: {}'", response["token"].as_str().unwrap()));
    assert_eq!(site.contents(), "k v");
}

#[test]
fn the_tcp_gateway_works_once_its_address_is_a_server_name() {
    let site = Site::started(1, "");
    let host = unused_host();
    let start = format!("--listen-addr {host}:2379 --endpoints {}", site.address(1));
    let _gateway = site.spawn("gateway", &format!("exec drystone gateway start {start}"));
    let get = format!("{CURL} https://{host}:2379/version");

    site.eventually(&format!("{get} 2>&1 | grep 'subject name'"));
    site.ok(&format!("drystone init --server-name {host}"));
    site.eventually(&format!("ETCDCTL_ENDPOINTS=https://{host}:2379; ctl put k v"));
}

#[test]
fn the_grpc_proxy_forwards_logins_and_has_no_rights_of_its_own() {
    let site = with_password_client();
    let address = format!("{}:7379", site.host);
    let _proxy = site.spawn(
        "proxy",
        &format!(
            "as web; exec drystone grpc-proxy start --endpoints $ETCDCTL_ENDPOINTS \
             --listen-addr {address} --advertise-client-url {address} \
             --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT --key $ETCDCTL_KEY"
        ),
    );
    let ctl =
        format!("unset ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY; ETCDCTL_ENDPOINTS={address}; ctl");

    site.eventually(&format!("{ctl} --user web:secret put k v"));
    site.fails(&format!("{ctl} get k"), "permission denied");
}

#[test]
fn the_console_shows_the_keys() {
    let site = Site::started(1, "");
    site.ok("ctl put greeting hello-console");
    let _console = site.spawn("console", "exec drystone ui");

    site.eventually(
        r#"url=$(grep -om1 'http://[^ ]*' console.log)
        curl -sS --noproxy '*' "${url}download?key=greeting" | grep hello-console"#,
    );
}

#[test]
fn prometheus_scrapes_the_client_port_with_the_monitor_privilege() {
    let mut site = Site::init(1);
    if !site.run("command -v prometheus").status.success() {
        return drystone_process::skip("prometheus");
    }

    site.start(1, "");
    site.wait_for_voters(1);

    site.ok("ctl tenant add shop --quota 1MiB; drystone init --client prometheus
        ctl role add monitor; ctl role grant-privilege monitor monitor
        ctl user add prometheus --no-password; ctl user grant-role prometheus monitor");

    let files = "drystone-cluster/clients/prometheus";
    let config = format!(
        "scrape_configs: [{{job_name: drystone, scheme: https, scrape_interval: 2s, \
         static_configs: [{{targets: ['{}']}}], tls_config: {{ca_file: {files}/client-ca.crt, \
         cert_file: {files}/client.crt, key_file: {files}/client.key}}}}]",
        site.address(1)
    );
    std::fs::write(site.path("prometheus.yml"), config).unwrap();
    let address = format!("{}:9090", site.host);
    let start = format!(
        "exec prometheus --config.file prometheus.yml --storage.tsdb.path tsdb --web.listen-address {address}"
    );
    let _prometheus = site.spawn("prometheus", &start);

    // Only a monitor gets the series that name a tenant.
    site.eventually(&format!(
        "curl -sSG --noproxy '*' {address}/api/v1/series -d 'match[]=%7Bjob=%22drystone%22%7D' | grep shop"
    ));
}

/// Python 3.13 and later verify in this way.
#[test]
fn all_certificates_and_lists_pass_strict_verification() {
    let site = Site::init(1);
    site.ok(&format!(
        "drystone init --join m2={} --password-client web --server-name '*.db.example'
        cd drystone-cluster/m2
        verify() {{ openssl verify -x509_strict -crl_check -CAfile $1-ca.crt -CRLfile $1.crl -purpose $2 $3; }}
        verify client sslserver '-verify_hostname a.db.example server.crt'
        verify client sslclient 'join.crt ../clients/root/client.crt ../clients/web/client.crt'
        verify peer sslserver peer.crt; verify peer sslclient peer.crt",
        site.address(2)
    ));
}
