//! Which certificates are accepted, compared with etcd: where etcd is installed, it gets the same
//! certificates.

use crate::rig::{Rig, between};
use drystone_process::{Process, skip};
use drystone_tls::testing::{Authority, Issued, Order, write};
use drystone_tls::{Acceptor, Connector, Settings};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UnixStream};

struct Row {
    name: &'static str,
    /// Issued by the trusted authority, or by another certificate.
    issue: fn(&Authority, &Authority) -> Issued,
    /// Whether etcd accepts it from a client.
    from_client: bool,
    /// Whether etcdctl accepts it from a server.
    from_server: bool,
}

const fn row(
    name: &'static str,
    (from_client, from_server): (bool, bool),
    issue: fn(&Authority, &Authority) -> Issued,
) -> Row {
    Row { name, issue, from_client, from_server }
}

/// With these fields, issued by the trusted authority.
macro_rules! order {
    ($($field:ident: $value:expr),*) => {
        |authority, _| authority.issue(&Order { $($field: $value,)* ..Order::default() })
    };
}

/// Followed by its issuer's certificate.
fn chain(issuer: &Authority, order: &Order<'_>) -> Issued {
    let issued = issuer.issue(order);
    Issued { cert: issued.cert + &issuer.pem, key: issued.key }
}

const ROWS: &[Row] = &[
    row("usual", (true, true), order!()),
    row("no-usage", (true, true), order!(for_clients: false, for_servers: false)),
    row("servers-only", (false, true), order!(for_clients: false)),
    row("clients-only", (true, false), order!(for_servers: false)),
    row("anything", (true, true), |authority, _| {
        let usages = Order { for_clients: false, for_servers: false, ..Order::default() };
        authority.issue(&Order { for_anything: true, ..usages })
    }),
    row("authority", (true, true), order!(is_authority: true)),
    row("authority-for-servers", (false, true), order!(is_authority: true, for_clients: false)),
    row("authority-of-another-host", (true, false), order!(is_authority: true, hosts: &["b.c"])),
    // It has no names, so that no server can use it.
    row("version-1", (true, false), order!(is_version_1: true)),
    // Dates and signatures count in every kind of certificate.
    row("late", (false, false), order!(days: -1)),
    row("late-authority", (false, false), order!(is_authority: true, days: -1)),
    row("late-anything", (false, false), order!(for_anything: true, days: -1)),
    row("late-version-1", (false, false), order!(is_version_1: true, days: -1)),
    row("strangers-authority", (false, false), |_, _| {
        Authority::new("A").issue(&Order { is_authority: true, ..Order::default() })
    }),
    row("strangers-version-1", (false, false), |_, _| {
        Authority::new("A").issue(&Order { is_version_1: true, ..Order::default() })
    }),
    // An issuer must be an authority.
    row("by-an-authority", (true, true), |authority, _| {
        let between = Order { common_name: "between", is_authority: true, ..Order::default() };
        chain(&authority.delegate(&between), &Order { is_authority: true, ..Order::default() })
    }),
    row("by-a-leaf", (false, false), |authority, _| {
        let between = Order { common_name: "between", ..Order::default() };
        chain(&authority.delegate(&between), &Order { is_authority: true, ..Order::default() })
    }),
    row("by-an-authority-that-does-not-sign", (false, false), |authority, _| {
        let between = Order { common_name: "between", is_authority: true, ..Order::default() };
        let between = Order { is_for_handshakes: true, ..between };
        chain(&authority.delegate(&between), &Order::default())
    }),
    row("by-a-trusted-leaf", (false, false), |_, leaf| leaf.issue(&Order::default())),
    row("by-servers-only", (false, true), |authority, _| {
        let between = Order { common_name: "between", is_authority: true, ..Order::default() };
        let between = Order { for_clients: false, ..between };
        chain(&authority.delegate(&between), &Order { for_anything: true, ..Order::default() })
    }),
];

/// The certificates of all rows, in files of their names.
fn issued() -> Rig {
    let rig = Rig::new();
    let leaf = rig.authority.delegate(&Order { common_name: "leaf", ..Order::default() });
    write(&rig.path("ca.crt"), (rig.authority.pem.clone() + &leaf.pem).as_bytes());
    for row in ROWS {
        let _ = (row.issue)(&rig.authority, &leaf).write(rig.folder(), row.name);
    }
    rig
}

#[tokio::test]
async fn certificates_are_taken_where_etcd_takes_them() {
    let rig = issued();
    for row in ROWS {
        let (near, _) = between(&rig.demands(), &rig.dials_as(row.name), "localhost").await;
        assert_eq!(near.is_ok(), row.from_client, "{} of a client: {near:?}", row.name);
        let listens = Settings { pair: Some(rig.pair(row.name)), ..rig.listens() };
        let (_, far) = between(&listens, &rig.dials(), "localhost").await;
        assert_eq!(far.is_ok(), row.from_server, "{} of a server: {far:?}", row.name);
    }
}

#[tokio::test]
async fn a_trusted_ca_is_checked_like_any_other_on_both_sides() {
    let ca = Order { common_name: "old", is_authority: true, ..Order::default() };
    for (order, why) in [
        (Order { days: -1, ..ca }, "expired on"),
        (Order { is_for_handshakes: true, ..ca }, "is not allowed to sign"),
        (Order { for_clients: false, ..ca }, "does not allow extended key usage for client"),
        (Order { for_servers: false, ..ca }, "does not allow extended key usage for server"),
    ] {
        let rig = Rig::new();
        let old = rig.authority.delegate(&order);
        let _ = old.issue(&Order::default()).write(rig.folder(), "below");
        // A valid CA with the same name is trusted too. The error must still be about the invalid one.
        let trusted = [&Authority::new("old").pem, &old.pem].map(String::as_str).concat();
        let trusted_ca = Some(write(&rig.path("old.crt"), trusted.as_bytes()));
        let why = format!("the CA certificate \"old\" {why}");
        let is_why = |error: String| assert!(error.starts_with(&why), "{error}");

        let listens = Settings { trusted_ca: trusted_ca.clone(), ..rig.listens() };
        match between(&listens, &rig.dials_as("below"), "localhost").await.0 {
            Ok(_) => assert!(!order.for_servers, "{why}"),
            Err(error) => is_why(error.to_string()),
        }
        let listens = Settings { pair: Some(rig.pair("below")), ..rig.listens() };
        match between(&listens, &Settings { trusted_ca, ..rig.dials() }, "localhost").await.1 {
            Ok(()) => assert!(!order.for_clients, "{why}"),
            Err(error) => is_why(error.to_string()),
        }
    }
}

/// Each of them is a possible issuer of each other, so the number of chains is factorial.
#[tokio::test]
async fn the_search_for_a_chain_is_bounded() {
    let rig = Rig::new();
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = |number: usize| {
        let mut params = rcgen::CertificateParams::new([format!("{number}.test")]).unwrap();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params.self_signed(&key).unwrap().pem()
    };
    let issued = Issued { cert: (0..40).map(certificate).collect(), key: key.serialize_pem() };
    let _ = issued.write(rig.folder(), "many");
    let (near, _) = between(&rig.demands(), &rig.dials_as("many"), "localhost").await;
    assert!(near.unwrap_err().to_string().contains("too many possible issuers"));
}

/// A certificate that was changed after it was signed.
#[tokio::test]
async fn an_altered_certificate_is_refused() {
    let rig = Rig::new();
    let boolean = [1, 1, 0xff];
    let issued = rig.authority.issue(&Order { is_authority: true, ..Order::default() });
    let mut der = pem::parse(&issued.cert).unwrap().into_contents();
    let at = der.windows(boolean.len()).rposition(|bytes| bytes == boolean).unwrap();
    der[at + 2] = 0;
    let cert = pem::encode(&pem::Pem::new("CERTIFICATE", der));
    let _ = Issued { cert, key: issued.key }.write(rig.folder(), "altered");
    let (near, _) = between(&rig.demands(), &rig.dials_as("altered"), "localhost").await;
    assert!(near.unwrap_err().to_string().contains("BadSignature"));
}

fn run(folder: &Path, program: &str, args: &[&str]) -> Option<Process> {
    let started =
        Process::start(Command::new(program).args(args).current_dir(folder), &folder.join("log"));
    started.inspect_err(|error| skip(&format!("{program}: {error}"))).ok()
}

/// How long etcd may take to start, on a busy machine.
const START_MAX: Duration = Duration::from_secs(60);

#[tokio::test]
async fn etcd_takes_the_same_certificates_of_clients() {
    let rig = issued();
    // Unix sockets in the folder, so that no port can be in use already.
    let args = "--listen-client-urls=unixs://client:1 --advertise-client-urls=unixs://client:1 \
                 --listen-peer-urls=unix://peer:1 --initial-advertise-peer-urls=unix://peer:1 \
                 --initial-cluster=default=unix://peer:1 --cert-file=server.crt \
                 --key-file=server.key --trusted-ca-file=ca.crt --client-cert-auth";
    let args: Vec<&str> = args.split_whitespace().collect();
    let Some(_etcd) = run(rig.folder(), "etcd", &args) else { return };
    let is_let_in = async |name: &str| {
        let stream = UnixStream::connect(rig.path("client:1")).await.ok()?;
        let connector = Connector::new(&rig.dials_as(name), &[]).unwrap();
        let mut stream = connector.connect(stream, "localhost").await.ok()?;
        let request = b"GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
        stream.write_all(request).await.ok()?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).await.ok()?;
        answer.starts_with(b"HTTP/1.1 200").then_some(())
    };
    let up = async {
        while is_let_in("usual").await.is_none() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(START_MAX, up).await.expect("etcd serves");
    for row in ROWS {
        assert_eq!(is_let_in(row.name).await.is_some(), row.from_client, "{}", row.name);
    }
}

#[tokio::test]
async fn etcdctl_takes_the_same_certificates_of_servers() {
    let rig = issued();
    for row in ROWS {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("--endpoints=https://{}", listener.local_addr().unwrap());
        let args = [endpoint.as_str(), "--cacert=ca.crt", "get", "a"];
        let Some(_etcdctl) = run(rig.folder(), "etcdctl", &args) else { return };
        let listens = Settings { pair: Some(rig.pair(row.name)), ..rig.listens() };
        let (stream, _) = listener.accept().await.unwrap();
        let taken = Acceptor::new(&listens).unwrap().accept(stream, None).await;
        assert_eq!(taken.is_ok(), row.from_server, "{}: {taken:?}", row.name);
    }
}
