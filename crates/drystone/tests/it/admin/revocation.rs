//! `drystone init --revoke`, on running members.

use super::Site;
use drystone_tls::{Connector, Pair, Settings};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpSocket;
use tokio::time::timeout;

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

#[tokio::test]
async fn a_revoked_certificate_loses_its_open_connections_on_every_listener() {
    let mut site = Site::init(1);
    let host = site.host.clone();
    site.start(1, &format!("--listen-metrics-urls https://{host}:1381"));
    site.wait_for_voters(1);
    site.ok(&format!("drystone init --password-client proxy --join m2={}", site.address(2)));
    let _proxy = site.spawn("proxy", &format!(
        "as proxy; cd drystone-cluster/m1; exec drystone grpc-proxy start --listen-addr {host}:1382 \
         --endpoints {host}:1379 --cacert client-ca.crt --cert $ETCDCTL_CERT --key $ETCDCTL_KEY \
         --cert-file server.crt --key-file server.key --trusted-ca-file client-ca.crt \
         --client-crl-file client.crl --data-dir ../../proxy"
    ));
    let console = format!(
        "cd drystone-cluster/m1; exec drystone ui --listen {host}:1383 --listen-cert server.crt \
         --listen-key server.key --listen-client-ca client-ca.crt --listen-client-crl client.crl"
    );
    site.fails(&format!("{console}x"), "--listen-client-crl does not exist");
    site.fails("drystone ui --listen-client-crl m1.log", "requires --listen-client-ca");
    let _console = site.spawn("console", &console);

    let mut open = Vec::new();
    for (ca, pair, port) in [
        ("client", "join", 1379),
        ("peer", "peer", 1380),
        ("client", "join", 1381),
        ("client", "join", 1382),
        ("client", "join", 1383),
    ] {
        let file = |name: String| site.path(&format!("drystone-cluster/{name}"));
        let settings = Settings {
            trusted_ca: Some(file(format!("m1/{ca}-ca.crt"))),
            pair: Some(Pair {
                cert: file(format!("m2/{pair}.crt")),
                key: file(format!("m2/{pair}.key")),
            }),
            ..Settings::default()
        };
        let address = format!("{host}:{port}");
        drystone_process::awaited(|| {
            std::net::TcpStream::connect(&address).map_err(|it| it.to_string())
        });
        // Peers must connect from the address in their certificate.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(format!("{host}:0").parse().unwrap()).unwrap();
        let socket = socket.connect(address.parse().unwrap()).await.unwrap();
        let connector = Connector::new(&settings, &[]).unwrap();
        let mut stream = connector.connect(socket, &host).await.unwrap();
        stream.write_all(b"GET /version HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
        assert_eq!(stream.read_u8().await.unwrap(), b'H', "{port}");
        open.push((port, stream));
    }
    for (port, stream) in &mut open {
        let ended = timeout(Duration::from_millis(50), stream.read_to_end(&mut Vec::new())).await;
        assert!(ended.is_err(), "{port} closes connections anyway");
    }

    site.ok("drystone init --revoke member:m2");
    for (port, stream) in &mut open {
        // Sooner than any idle timeout.
        let ended = timeout(Duration::from_secs(10), stream.read_to_end(&mut Vec::new())).await;
        assert!(ended.is_ok(), "{port}");
    }
}

#[test]
fn a_member_stops_receiving_from_a_revoked_member_that_it_has_dialed() {
    let site = Site::started(2, "");
    let connections = format!("ss -Htn state established dst {}:2380 | grep -q .", site.host);
    site.ok(&connections);

    // Only m1 gets the new list, as if m2 were in other hands.
    site.ok("cp -r drystone-cluster copy; drystone init --dir copy --revoke member:m2
        mv copy/m1/peer.crl drystone-cluster/m1");
    site.eventually(&format!("! {connections}"));
}
