//! Which clients a server accepts, and the errors for the others.

use crate::rig::{Rig, between, knows, meet, meet_from};
use drystone_tls::testing::{Authority, Order, write};
use drystone_tls::{Acceptor, Connector, Error, HANDSHAKE_MAX, Pair, Rejected, Settings, Version};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

fn reason(rejected: Rejected) -> String {
    match rejected {
        Rejected::Handshake { reason, .. } | Rejected::Address { reason, .. } => reason,
        other => format!("{other:?}"),
    }
}

#[tokio::test]
async fn a_client_is_identified_by_its_common_name() {
    let rig = Rig::new();
    rig.issue("alice", &Order { common_name: "alice", ..Order::default() });
    let (near, dialled) = between(&rig.demands(), &rig.dials_as("alice"), "localhost").await;
    let near = near.unwrap();
    dialled.unwrap();
    assert_eq!(near.common_name.as_deref(), Some("alice"));
    assert_eq!(near.server_name.as_deref(), Some("localhost"));
    assert!(near.verified && near.http2);
}

#[tokio::test]
async fn a_certificate_without_a_common_name_is_verified_and_names_no_user() {
    let rig = Rig::new();
    rig.issue("probe", &Order { common_name: "", ..Order::default() });
    let near = between(&rig.demands(), &rig.dials_as("probe"), "localhost").await.0.unwrap();
    assert_eq!((near.verified, near.common_name), (true, None));
}

#[tokio::test]
async fn clients_are_anonymous_without_client_certificates() {
    let rig = Rig::new();
    rig.issue("alice", &Order { common_name: "alice", ..Order::default() });
    let (near, dialled) = between(&rig.listens(), &rig.dials_as("alice"), "127.0.0.1").await;
    dialled.unwrap();
    let near = near.unwrap();
    assert_eq!((near.verified, near.common_name, near.server_name), (false, None, None));
}

#[tokio::test]
async fn clients_without_a_valid_certificate_are_refused() {
    let rig = Rig::new();
    let dials = rig.dials();
    let (near, far) = between(&rig.demands(), &dials, "localhost").await;
    assert!(reason(near.unwrap_err()).contains("peer sent no certificates"));
    assert!(far.is_err());

    let stranger = Authority::new("A").issue(&Order::default());
    let _ = stranger.write(rig.folder(), "stranger");
    rig.issue("late", &Order { days: -1, ..Order::default() });
    rig.issue("server-only", &Order { for_clients: false, ..Order::default() });
    for (name, why) in [
        ("stranger", "BadSignature"),
        ("late", "certificate expired"),
        ("server-only", "certificate does not allow extended key usage for client"),
    ] {
        let (near, far) = between(&rig.demands(), &rig.dials_as(name), "localhost").await;
        let text = reason(near.unwrap_err());
        assert!(text.contains(why) || text.contains("UnknownIssuer"), "{name}: {text}");
        assert!(far.is_err(), "{name}");
    }
}

#[tokio::test]
async fn only_clients_with_allowed_names_are_accepted() {
    let rig = Rig::new();
    rig.issue(
        "alice",
        &Order { common_name: "alice", hosts: &["alice.example"], ..Order::default() },
    );
    rig.issue("bob", &Order { common_name: "bob", hosts: &["bob.example"], ..Order::default() });
    let by_name = Settings { allowed_cns: vec!["carol".into(), "alice".into()], ..rig.demands() };
    let by_host = Settings { allowed_hostnames: vec!["alice.example".into()], ..rig.demands() };
    for listens in [by_name, by_host] {
        let (near, _) = between(&listens, &rig.dials_as("alice"), "localhost").await;
        assert_eq!(near.unwrap().common_name.as_deref(), Some("alice"));
        let (near, far) = between(&listens, &rig.dials_as("bob"), "localhost").await;
        let text = reason(near.unwrap_err());
        assert!(text.contains("client certificate authentication failed"), "{text}");
        assert!(far.is_err());
    }
    let both = Settings {
        allowed_cns: vec!["a".into()],
        allowed_hostnames: vec!["b".into()],
        ..rig.demands()
    };
    assert_eq!(
        Acceptor::new(&both).unwrap_err().to_string(),
        r#"AllowedCNs and AllowedHostnames are mutually exclusive (cns=["a"], hostnames=["b"])"#
    );
}

#[tokio::test]
async fn revoked_clients_are_refused_by_every_listener_cve_2026_59818() {
    let rig = Rig::new();
    rig.issue("alice", &Order { serial: 0xa11ce, ..Order::default() });
    rig.issue("bob", &Order { serial: 0xb0b, ..Order::default() });
    let list = rig.path("revoked.crl");
    write(&list, &rig.authority.revoke(&[0xa11ce]));
    let listens = Settings { crl: Some(list.clone()), ..rig.demands() };
    let acceptor = Acceptor::new(&listens).unwrap();
    let alice = Connector::new(&rig.dials_as("alice"), &["h2"]).unwrap();
    let bob = Connector::new(&rig.dials_as("bob"), &[]).unwrap();

    let (near, far) = meet(&acceptor, &alice, "localhost").await;
    let text = reason(near.unwrap_err());
    assert!(text.contains("transport: certificate serial a11ce revoked"), "{text}");
    assert!(far.is_err());
    meet(&acceptor, &bob, "localhost").await.0.unwrap();

    // The list is checked for each connection, and with an unreadable one all clients are refused.
    write(&list, &rig.authority.revoke(&[0xb0b]));
    meet(&acceptor, &alice, "localhost").await.0.unwrap();
    assert!(meet(&acceptor, &bob, "localhost").await.0.is_err());
    write(&list, b"no list");
    assert!(matches!(meet(&acceptor, &alice, "localhost").await.0, Err(Rejected::Files(_))));
    std::fs::remove_file(&list).unwrap();
    assert!(matches!(meet(&acceptor, &alice, "localhost").await.0, Err(Rejected::Files(_))));
    // Only the serial number counts, independent of the issuer of the list.
    write(&list, &Authority::new("another").revoke(&[0xa11ce]));
    assert!(meet(&acceptor, &alice, "localhost").await.0.is_err());
    meet(&acceptor, &bob, "localhost").await.0.unwrap();
}

#[tokio::test]
async fn a_client_that_knows_no_protocol_of_ours_gets_http_1() {
    let rig = Rig::new();
    let acceptor = Acceptor::new(&rig.listens()).unwrap();
    for (offered, http2) in [
        (&["h2"][..], true),
        (&["http/1.1", "h2"], true),
        (&["http/1.1"], false),
        (&["acme/9"], false),
        (&[], false),
    ] {
        let connector = Connector::new(&rig.dials(), offered).unwrap();
        let (near, far) = meet(&acceptor, &connector, "localhost").await;
        far.unwrap();
        assert_eq!(near.unwrap().http2, http2, "{offered:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_handshake_that_goes_nowhere_ends_cve_2026_73500() {
    let rig = Rig::new();
    let acceptor = Acceptor::new(&rig.demands()).unwrap();
    let (near, mut far) = tokio::io::duplex(1024);
    let began = tokio::time::Instant::now();
    let silent = acceptor.accept(near, None).await;
    assert!(matches!(silent, Err(Rejected::Late)), "{silent:?}");
    assert_eq!(began.elapsed(), HANDSHAKE_MAX);
    assert_eq!(far.read(&mut [0]).await.unwrap(), 0, "the connection is closed");
    // A partial greeting is refused as well.
    let (near, mut far) = tokio::io::duplex(1024);
    far.write_all(&[22, 3, 1, 2, 0, 1]).await.unwrap();
    assert!(matches!(acceptor.accept(near, None).await, Err(Rejected::Late)));
}

#[tokio::test]
async fn bytes_that_are_no_handshake_are_refused_and_silence_is_no_fault() {
    let rig = Rig::new();
    let acceptor = Acceptor::new(&rig.listens()).unwrap();
    let (near, mut far) = tokio::io::duplex(1024);
    far.write_all(b"GET /health HTTP/1.1\r\n\r\n").await.unwrap();
    assert!(matches!(acceptor.accept(near, None).await, Err(Rejected::Handshake { .. })));
    let (near, far) = tokio::io::duplex(1024);
    drop(far);
    assert!(matches!(acceptor.accept(near, None).await, Err(Rejected::Closed)));
}

#[tokio::test]
async fn a_client_at_another_address_than_its_certificates_is_refused() {
    let rig = Rig::new();
    let here = ["10.0.0.1"];
    for (name, hosts) in [
        ("address", &here[..]),
        ("name", &["m1.example"]),
        ("wild", &["*.example"]),
        ("nothing", &[]),
    ] {
        rig.issue(name, &Order { hosts, ..Order::default() });
    }
    let listens = Settings { check_remote_address: true, ..rig.demands() };
    for (name, known, passes) in [
        ("address", None, true),
        ("name", None, false),
        ("name", Some(("10.0.0.1", "m1.example")), true),
        ("wild", Some(("10.0.0.1", "m1.example")), true),
        ("wild", Some(("10.0.0.2", "m1.example")), false),
        ("nothing", None, true),
    ] {
        let acceptor = Acceptor::with_names(&listens, knows(known)).unwrap();
        let connector = Connector::new(&rig.dials_as(name), &[]).unwrap();
        let from = Some("10.0.0.1".parse().unwrap());
        let (near, _) = meet_from(&acceptor, &connector, "localhost", from).await;
        assert_eq!(near.is_ok(), passes, "{name} {known:?} {near:?}");
        if let Err(rejected) = near {
            let text = reason(rejected);
            assert!(text.starts_with("tls: \"10.0.0.1\" does not match any of DNSNames"), "{text}");
        }
    }
    let acceptor = Acceptor::with_names(&listens, knows(None)).unwrap();
    let connector = Connector::new(&rig.dials_as("address"), &[]).unwrap();
    let from = Some("10.0.0.9".parse().unwrap());
    assert!(meet_from(&acceptor, &connector, "localhost", from).await.0.is_err());
}

#[tokio::test]
async fn configured_versions_and_suites_are_enforced() {
    let rig = Rig::new();
    let only =
        |version| Settings { version_min: version, version_max: Some(version), ..rig.listens() };
    let dials =
        |version| Settings { version_min: version, version_max: Some(version), ..rig.dials() };
    let meets = async |near, far| between(&only(near), &dials(far), "localhost").await.0.is_ok();
    assert!(meets(Version::Tls12, Version::Tls12).await);
    assert!(meets(Version::Tls13, Version::Tls13).await);
    assert!(!meets(Version::Tls13, Version::Tls12).await);
    let weak =
        Settings { suites: vec!["TLS_RSA_WITH_AES_128_CBC_SHA".into()], ..only(Version::Tls12) };
    assert!(matches!(Acceptor::new(&weak).unwrap_err(), Error::NoSuite { .. }));
}

#[test]
fn half_a_pair_and_foreign_keys_are_refused_by_name() {
    let rig = Rig::new();
    assert_eq!(Pair::of("", "").unwrap(), None);
    assert_eq!(
        Pair::of("c", "").unwrap_err().to_string(),
        "KeyFile and CertFile must both be present[key: , cert: c]"
    );
    assert_eq!(
        Pair::for_dialling("", "k").unwrap_err().to_string(),
        "ClientKeyFile and ClientCertFile must both be present or both absent: key: k, cert: ]"
    );
    let other = rig.issue("other", &Order::default());
    let mut listens = rig.listens();
    listens.pair = listens.pair.map(|pair| Pair { key: other.key.clone(), ..pair });
    assert!(matches!(Acceptor::new(&listens).unwrap_err(), Error::Mismatch { .. }));
    let gone = Settings { trusted_ca: Some("/nowhere/ca.crt".into()), ..rig.listens() };
    let gone = Acceptor::new(&gone).unwrap_err();
    assert_eq!(gone.to_string(), "cannot read /nowhere/ca.crt");
    let none = Acceptor::new(&Settings::default()).unwrap_err();
    assert_eq!(none.to_string(), "KeyFile and CertFile are not presented");
}

#[test]
fn no_key_is_in_what_is_printed() {
    let rig = Rig::new();
    let acceptor = Acceptor::new(&rig.listens()).unwrap();
    let shown = format!("{acceptor:?}");
    let key = std::fs::read_to_string(rig.path("server.key")).unwrap();
    let line = key.lines().nth(1).unwrap();
    assert!(!shown.contains(line) && shown.len() < 4096, "{shown}");
}
