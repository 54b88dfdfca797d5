//! Lookups and connections in a network of their own, with real configuration files and name servers.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

mod name_server;

use drystone_net::dns::{names_of, services};
use drystone_net::{look_up, look_up_or_recall};
use hickory_proto::op::ResponseCode;
use name_server::{ADDRESS, MANY, NAMES, NameServer, SEVERAL};
use std::process::Command;
use std::time::Duration;
use std::{env, fs, thread};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const SERVICE: &str = "_etcd._tcp.corp.test";

/// Runs the current test again, with a network, `/etc/resolv.conf` and `/etc/hosts` of its own.
/// Returns true in that second process.
fn is_isolated() -> bool {
    const MARK: &str = "DRYSTONE_TEST_IS_ISOLATED";
    const SETUP: &str = r#"PATH=$PATH:/usr/sbin:/sbin; ip link set lo up
        for file in resolv.conf hosts; do : > $file; mount --bind $file /etc/$file; done
        echo 'hosts: files dns' > nsswitch.conf; mount --bind nsswitch.conf /etc/nsswitch.conf
        exec "$@""#;
    if env::var_os(MARK).is_some() {
        return true;
    }
    let dir = tempfile::tempdir().expect("a temporary directory");
    let isolated = || {
        let mut command = Command::new("unshare");
        command.args(["-rnm", "sh", "-ec", SETUP, "sh"]).current_dir(&dir).env(MARK, "1");
        command
    };
    if !isolated().arg("true").status().is_ok_and(|status| status.success()) {
        // As in `drystone_process::skip`, which is not in a lower layer than this crate.
        assert!(env::var_os("CI").is_none_or(|value| value.is_empty()), "cannot isolate the test");
        eprintln!("skipped: needs unshare with user namespaces, and ip");
        return false;
    }
    let test = thread::current().name().expect("tests have names").to_owned();
    let program = env::current_exe().expect("the test's path");
    let output = isolated().arg(program).args(["--exact", &test]).output().expect("unshare runs");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("ok. 1 passed"), "{printed}");
    false
}

fn configure(lines: &str) {
    fs::write("resolv.conf", format!("{lines}\noptions timeout:1 attempts:1\n")).expect("writable");
}

/// Whether the lookups of a host, a service and an address succeed.
async fn found() -> [bool; 3] {
    [
        look_up("m1.corp.test", 0).await.is_ok_and(|found| found == [(ADDRESS, 0).into()]),
        services(SERVICE, None).await.is_ok_and(|found| found.len() == NAMES.len()),
        names_of(ADDRESS.into()).is_ok_and(|found| found == NAMES),
    ]
}

/// Regression: one search domain that a second resolver rejected made it ignore the whole file.
#[tokio::test]
async fn all_lookups_accept_the_same_resolv_conf() {
    if !is_isolated() {
        return;
    }
    let _server = NameServer::start("127.0.0.53:53", Some(ResponseCode::NoError));
    let long = format!("search {}.test", "x".repeat(64));
    for line in [
        r"search corp.test\032office.test",
        "search .corp.test",
        "search corp..test",
        "search .",
        "search a.test,b.test",
        "search bücher.test",
        "search silent.test",
        "search",
        &long,
        "domain (none)",
        "nameserver none",
        "options unknown ndots:x",
        "options edns0 trust-ad rotate",
        "options use-vc",
    ] {
        for ndots in [1, 5] {
            configure(&format!("options ndots:{ndots}\n{line}\nnameserver 127.0.0.53"));
            assert_eq!(found().await, [true; 3], "{line}, ndots:{ndots}");
        }
    }
}

#[tokio::test]
async fn the_second_name_server_is_asked_only_if_the_first_fails_or_is_silent() {
    if !is_isolated() {
        return;
    }
    let second = NameServer::start("[::1]:53", Some(ResponseCode::NoError));
    for (number, code, is_found, asks_second) in [
        (1, Some(ResponseCode::NoError), true, false),
        (2, Some(ResponseCode::NXDomain), false, false),
        (3, Some(ResponseCode::ServFail), true, true),
        (4, Some(ResponseCode::Refused), true, true),
        (5, None, true, true),
    ] {
        let _first = NameServer::start(&format!("127.0.1.{number}:53"), code);
        configure(&format!("nameserver 127.0.1.{number}\nnameserver ::1"));
        let before = second.queries();
        assert_eq!(found().await, [is_found; 3], "{code:?}");
        assert_eq!(second.queries() > before, asks_second, "{code:?}");
    }
}

/// Regression: glibc has no timeout over TCP, and later lookups of the name waited for the first one.
#[tokio::test]
async fn a_query_that_hangs_over_tcp_is_repeated_at_the_next_name_server() {
    if !is_isolated() {
        return;
    }
    let serves = Some(ResponseCode::NoError);
    let _hung = NameServer::hanging("127.0.1.1:53", serves, usize::MAX);
    let _second = NameServer::start("[::1]:53", serves);
    let _recovering = NameServer::hanging("127.0.1.2:53", serves, 2);
    for servers in ["nameserver 127.0.1.1\nnameserver ::1", "nameserver 127.0.1.2"] {
        configure(&format!("{servers}\nsearch corp.test\noptions use-vc"));
        let (host, targets) = tokio::join!(look_up("m1", 0), services(SERVICE, None));
        assert_eq!(host.unwrap(), [(ADDRESS, 0).into()], "{servers}");
        assert_eq!(targets.unwrap().len(), NAMES.len(), "{servers}");
    }
}

#[tokio::test]
async fn the_records_of_a_large_cluster_need_no_tcp() {
    if !is_isolated() {
        return;
    }
    let address = "127.0.0.53:53";
    let _server = NameServer::hanging(address, Some(ResponseCode::NoError), usize::MAX);
    configure("nameserver 127.0.0.53");
    for server in [None, address.parse().ok()] {
        let found = services("_several._tcp.corp.test", server).await.unwrap();
        assert_eq!(found.len(), usize::from(SEVERAL));
    }
}

#[tokio::test]
async fn a_failure_is_not_a_denial() {
    if !is_isolated() {
        return;
    }
    for (number, code) in [
        (1, Some(ResponseCode::NoError)),
        (2, Some(ResponseCode::ServFail)),
        (3, Some(ResponseCode::Refused)),
        (4, None),
        (5, Some(ResponseCode::NXDomain)),
    ] {
        let _server = NameServer::start(&format!("127.0.1.{number}:53"), code);
        configure(&format!("nameserver 127.0.1.{number}"));
        let is_failure = (2..=4).contains(&number);
        assert_eq!(services(SERVICE, None).await.is_err(), is_failure, "{code:?}");
        assert_eq!(names_of(ADDRESS.into()).is_err(), is_failure, "{code:?}");
        assert_eq!(look_up("m1.corp.test", 0).await.is_ok(), number == 1, "{code:?}");
        if number > 1 {
            let recalled = look_up_or_recall("m1.corp.test", 0).await;
            assert_eq!(recalled.is_ok(), is_failure, "{code:?}");
            // Wait for the lookup that this may have left running.
            look_up("m1.corp.test", 0).await.unwrap_err();
        }
    }
}

#[tokio::test]
async fn every_name_of_an_address_is_found() {
    if !is_isolated() {
        return;
    }
    let _server = NameServer::start("127.0.0.53:53", Some(ResponseCode::NoError));
    configure("nameserver 127.0.0.53");
    assert_eq!(names_of("fd00::1".parse().unwrap()).unwrap(), NAMES);

    let hosts = "10.0.0.1 a\tb # c\n10.0.0.2 d\n#10.0.0.1 e\n\nx y\n ::ffff:10.0.0.1 f\r\n";
    fs::write("hosts", hosts).unwrap();
    assert_eq!(names_of(ADDRESS.into()).unwrap(), ["a", "b", "f"]);
}

#[tokio::test]
async fn services_are_searched_encoded_and_fetched_over_tcp() {
    if !is_isolated() {
        return;
    }
    let _server = NameServer::start("127.0.0.53:53", Some(ResponseCode::NoError));
    configure("nameserver 127.0.0.53\nsearch other.test test");
    // Regression: a target in punycode was converted to Unicode.
    let expected = NAMES.map(|name| (1, name.trim_end_matches('.').to_owned(), 2379));
    for name in [SERVICE, "_etcd._tcp.corp.test.", "_etcd._tcp.corp", "_etcd._tcp.bücher.test"] {
        assert_eq!(services(name, None).await.unwrap(), expected, "{name}");
    }
    assert_eq!(services("_etcd._tcp.corp.", None).await.unwrap(), []);
    assert_eq!(services("_many._tcp.corp.test", None).await.unwrap().len(), usize::from(MANY));
    services("_etcd._tcp.a\0b", None).await.unwrap_err();
}

#[tokio::test]
async fn a_given_name_server_replaces_the_systems() {
    if !is_isolated() {
        return;
    }
    let system = NameServer::start("[::1]:53", Some(ResponseCode::NXDomain));
    let given = ["127.0.0.1:5353", "[::1]:5353"];
    let _servers = given.map(|address| NameServer::start(address, Some(ResponseCode::NoError)));
    let descriptors = || fs::read_dir("/proc/self/fd").unwrap().count();
    for servers in ["", "nameserver ::1\nnameserver ::1", "nameserver 127.0.0.9\nnameserver ::1"] {
        configure(&format!("{servers}\nsearch test"));
        for server in given.map(|address| address.parse().ok()) {
            let before = descriptors();
            assert_eq!(services(SERVICE, server).await.unwrap().len(), NAMES.len());
            assert_eq!(services("_etcd._tcp.corp", server).await.unwrap(), []);
            assert_eq!(descriptors(), before);
        }
    }
    for server in given.map(|address| address.parse().ok()) {
        let many = services("_many._tcp.corp.test", server).await.unwrap();
        assert_eq!(many.len(), usize::from(MANY));
    }
    assert_eq!(system.queries(), 0);
}

/// The manual lists these differences from Go's resolver.
#[tokio::test]
async fn glibc_has_the_documented_quirks() {
    if !is_isolated() {
        return;
    }
    let _server = NameServer::start("127.0.0.53:53", Some(ResponseCode::NoError));
    configure("nameserver 127.0.0.53\r");
    assert_eq!(found().await, [false; 3]);

    for (search, is_found) in [("silent.test corp.test", false), ("corp.test silent.test", true)] {
        configure(&format!("nameserver 127.0.0.53\nsearch {search}"));
        assert_eq!(look_up("m1", 0).await.is_ok(), is_found, "{search}");
    }
    configure("nameserver 127.0.0.53\nsearch corp..test corp.test");
    look_up("m1", 0).await.unwrap_err();

    for (entry, is_found) in [("m2.test", false), ("m2.test m2.test.", true)] {
        fs::write("hosts", format!("10.0.0.2 {entry}\n")).unwrap();
        assert_eq!(look_up("m2.test.", 0).await.is_ok(), is_found, "{entry}");
    }
}

/// Regression: a leader wrote into the stream of an etcd member whose packets no longer arrived, and never posted.
#[tokio::test]
async fn a_connection_whose_writes_are_not_acknowledged_is_closed() {
    if !is_isolated() {
        return;
    }
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let _dialed = drystone_net::connect("127.0.0.1", port).await.unwrap();
    let (mut accepted, _) = drystone_net::accept(&listener).await.unwrap();
    drystone_net::limit_unacknowledged(&accepted, Duration::from_secs(1));

    let cut = Command::new("ip").args(["link", "set", "lo", "down"]).status().unwrap();
    assert!(cut.success());
    accepted.write_all(b"heartbeat").await.unwrap();
    let closed = tokio::time::timeout(Duration::from_secs(60), accepted.read_u8()).await;
    closed.expect("the connection is still open").unwrap_err();
}
