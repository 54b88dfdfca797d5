//! The effects of the member's flags, tested on a running server with each way to set them.

use super::server::{Running, free};
use super::wire::{self, Silent, get, post, stream};
use super::{WAYS, Way, command};
use drystone_process::{Process, Signal, Urls, WAIT_MAX};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;

fn holds_files(folder: &Path) -> bool {
    std::fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_some())
}

/// The ids are those that etcd computes for a member with this URL and token.
#[test]
fn names_folders_ids_and_the_log_are_as_given_in_every_way() {
    for way in WAYS {
        let wal = tempfile::tempdir().unwrap();
        let wal_dir = wal.path().join("log").display().to_string();
        let server = Running::start(
            way,
            &[
                ("name", "anna"),
                ("wal-dir", &wal_dir),
                ("initial-advertise-peer-urls", "http://localhost:2380"),
                ("initial-cluster", "anna=http://localhost:2380"),
                ("initial-cluster-token", "another"),
                ("advertise-client-urls", "http://a.b:7"),
                ("log-level", "debug"),
                ("log-format", "console"),
                ("log-outputs", "stdout"),
            ],
        );
        let (_, members) = server.ctl(&["member", "list"]);
        for part in ["fca68ffa5fb3a823", "anna", "http://localhost:2380", "http://a.b:7"] {
            assert!(members.contains(part), "{part} by {way:?}: {members}");
        }
        assert!(holds_files(&server.path("data")), "{way:?}");
        assert!(holds_files(Path::new(&wal_dir)), "{way:?}");
        let out = server.stream("out");
        assert!(!out.lines().any(|line| line.starts_with('{')), "{way:?}: {out}");
        assert!(!server.stream("err").contains("ready to serve"), "{way:?}");
        assert!(out.to_lowercase().contains("debug"), "{way:?}: {out}");
    }
}

#[test]
fn bounds_on_requests_hold_in_every_way() {
    for way in WAYS {
        let server = Running::start(
            way,
            &[
                ("max-request-bytes", "1000"),
                ("max-txn-ops", "1"),
                ("max-learners", "0"),
                ("quota-backend-bytes", "20000"),
                ("quota-warning-percent", "10"),
            ],
        );
        let (went_well, text) = server.ctl(&["put", "a", &"x".repeat(1_500)]);
        assert!(!went_well && text.contains("request is too large"), "{way:?}: {text}");
        let (went_well, text) =
            server.ctl(&["member", "add", "a", "--learner", "--peer-urls=http://127.0.0.1:7"]);
        assert!(!went_well && text.contains("too many learner members"), "{way:?}: {text}");
        let range = r#"{"requestRange":{"key":"YQ=="}}"#;
        let answer =
            post(&server.client, "/v3/kv/txn", &format!(r#"{{"success":[{range},{range}]}}"#));
        assert!(answer.contains("too many operations in txn request"), "{way:?}: {answer}");
        let answer = post(&server.client, "/v3/kv/txn", &format!(r#"{{"success":[{range}]}}"#));
        assert!(answer.contains(r#""succeeded":true"#), "{way:?}: {answer}");
        // Twenty thousand bytes are less than a hundred values of nine hundred.
        let value = "eHh4".repeat(300);
        let refusal = (0..100).find_map(|n| {
            let body = format!(r#"{{"key":"{}","value":"{value}"}}"#, "YWFh".repeat(n + 1));
            let answer = post(&server.client, "/v3/kv/put", &body);
            (!answer.starts_with("HTTP/1.1 200")).then_some(answer)
        });
        let refusal = refusal.expect("the quota is reached");
        assert!(refusal.contains("database space exceeded"), "{way:?}: {refusal}");
        let metrics = get(&server.client, "/metrics");
        assert!(metrics.contains("etcd_server_quota_backend_bytes 20000"), "{way:?}: {metrics}");
        // The size of the store is checked periodically.
        drop(server.wait_for_log("the store is near its quota"));
    }
}

#[test]
fn times_are_as_given_in_every_way() {
    for way in WAYS {
        let server = Running::start(
            way,
            &[
                ("heartbeat-interval", "600"),
                ("election-timeout", "3000"),
                ("warning-apply-duration", "1ns"),
                ("watch-progress-notify-interval", "100ms"),
                ("metrics", "extensive"),
                ("feature-gates", "CompactHashCheck=false"),
                ("experimental-initial-corrupt-check", "false"),
                ("native-snapshot", "true"),
            ],
        );
        // The minimum TTL is one and a half election timeouts.
        let lease = post(&server.client, "/v3/lease/grant", r#"{"TTL":1}"#);
        assert!(lease.contains(r#""TTL":"5""#), "{way:?}: {lease}");
        let server = server.wait_for_log(r#""expected-duration":"1ns""#);
        // The response that confirms the watch, and two notifications without events.
        let watch = r#"{"create_request":{"key":"YQ==","progress_notify":true}}"#;
        stream(&server.client, "/v3/watch", watch, r#"{"result":"#, 3);
        let metrics = get(&server.client, "/metrics");
        for line in [
            r#"etcd_server_feature_enabled{name="CompactHashCheck",stage="ALPHA"} 0"#,
            r#"etcd_server_feature_enabled{name="InitialCorruptCheck",stage="ALPHA"} 0"#,
            "grpc_server_handling_seconds_bucket",
        ] {
            assert!(metrics.contains(line), "{line} by {way:?}: {metrics}");
        }
        let snapshot = stream(&server.client, "/v3/maintenance/snapshot", "{}", "blob", 1);
        assert!(!snapshot.contains("not served"), "{way:?}: {snapshot}");
    }
}

/// etcd accepts all of this.
#[test]
fn what_harnesses_and_templates_write_is_taken_in_every_way() {
    for way in WAYS {
        let server = Running::start(
            way,
            &[
                ("unsafe-no-fsync", "true"),
                ("log-level", "INFO"),
                ("bootstrap-defrag-threshold-megabytes", "1000"),
            ],
        );
        for text in ["writes are not synced", "Skipping defragmentation"] {
            assert!(server.output().contains(text), "{text} by {way:?}: {}", server.output());
        }
        let endpoints = format!("--endpoints=,{},", server.client.replace("http:", "HTTP:"));
        let output = crate::drystone(&["ctl", &endpoints, "endpoint", "health"]);
        assert!(output.status.success(), "{output:?}");
    }
}

#[test]
fn connections_are_bounded_and_probed_as_given_in_every_way() {
    for way in WAYS {
        let server = Running::start(
            way,
            &[
                ("max-concurrent-streams", "7"),
                ("grpc-keepalive-interval", "1s"),
                ("grpc-keepalive-timeout", "1s"),
                ("drystone-max-connections-per-address", "3"),
            ],
        );
        let mut three = [(); 3].map(|()| Silent::connect(&server.client));
        for client in &mut three {
            let (kind, payload) = client.next().expect("three are taken");
            assert_eq!(kind, wire::SETTINGS, "{way:?}");
            let streams = wire::setting(&payload, wire::MAX_CONCURRENT_STREAMS);
            assert_eq!(streams, Some(7), "{way:?}");
        }
        assert_eq!(Silent::connect(&server.client).next(), None, "a fourth, {way:?}");
        // A client that does not answer pings is disconnected.
        let mut pinged = false;
        while let Some((kind, _)) = three[0].next() {
            pinged |= kind == wire::PING;
        }
        assert!(pinged, "{way:?}");
    }
}

#[test]
fn force_new_cluster_removes_the_other_members_in_every_way() {
    for way in WAYS {
        let server = Running::start(way, &[]);
        let add = ["member", "add", "b", "--peer-urls=http://127.0.0.1:7"];
        let (went_well, text) = server.ctl(&add);
        assert!(went_well, "{text}");
        let peer = server.peer.clone();
        let forced = [("listen-peer-urls", peer.as_str()), ("force-new-cluster", "true")];
        std::fs::remove_file(server.path("err")).unwrap();
        let server = Running::launch_in(server.into_folder(), way, &forced);
        let server = server.wait_for_log("ready to serve client requests");
        let (_, members) = server.ctl(&["member", "list"]);
        assert_eq!(members.trim().lines().count(), 1, "{way:?}: {members}");
    }
}

#[test]
fn joining_a_missing_cluster_fails_in_every_way() {
    for way in WAYS {
        let peer = free("http");
        let cluster = format!("default={peer},b={}", free("http"));
        let settings = [
            ("listen-peer-urls", peer.as_str()),
            ("initial-cluster", &cluster),
            ("initial-cluster-state", "existing"),
        ];
        let mut server = Running::launch(way, &settings);
        assert_eq!(server.ends().code(), Some(1), "{way:?}: {}", server.output());
        assert!(server.output().contains("failed to start"), "{way:?}: {}", server.output());
    }
}

/// Another server may listen on the same port, if both have the flag.
#[test]
fn a_port_is_shared_only_with_socket_reuse_port_in_every_way() {
    for way in WAYS {
        let first = Running::start(way, &[("socket-reuse-port", "true")]);
        let urls = [("listen-client-urls", first.client.as_str())];
        let mut alone = Running::launch(way, &urls);
        assert_eq!(alone.ends().code(), Some(1), "{way:?}");
        assert!(alone.output().contains("cannot listen on"), "{way:?}: {}", alone.output());
        drop(Running::start(way, &[urls[0], ("socket-reuse-port", "true")]));
    }
}

/// Memory is locked, or the server reports the missing privilege and does not start.
#[test]
fn memory_is_locked_or_nothing_starts_in_every_way() {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let rights = status.lines().find_map(|line| line.strip_prefix("CapEff:")).unwrap();
    /// `CAP_IPC_LOCK`.
    const LOCK: u64 = 1 << 14;
    let limits = std::fs::read_to_string("/proc/self/limits").unwrap();
    let limit = limits.lines().find_map(|line| line.strip_prefix("Max locked memory")).unwrap();
    let may = u64::from_str_radix(rights.trim(), 16).unwrap() & LOCK != 0
        || limit.trim_start().starts_with("unlimited");
    for way in WAYS {
        let settings = [("memory-mlock", "true")];
        if may {
            let server = Running::start(way, &settings);
            let status = server.status();
            let locked = status.lines().find_map(|line| line.strip_prefix("VmLck:")).unwrap();
            assert_ne!(locked.trim(), "0 kB", "{way:?}");
        } else {
            let mut server = Running::launch(way, &settings);
            assert_eq!(server.ends().code(), Some(1), "{way:?}: {}", server.output());
            assert!(server.output().contains("CAP_IPC_LOCK"), "{way:?}: {}", server.output());
        }
    }
}

/// Another member that accepts connections and sends nothing times out after the deadline, which
/// etcd's file cannot set.
#[test]
fn a_silent_member_is_given_up_after_the_deadline() {
    for way in [Way::Flag, Way::Variable] {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let peer = free("http");
        let cluster = format!("default={peer},b=http://{}", silent.local_addr().unwrap());
        let server = Running::launch(
            way,
            &[
                ("listen-peer-urls", peer.as_str()),
                ("initial-cluster", &cluster),
                ("raft-read-timeout", "6s"),
                ("raft-write-timeout", "1s"),
                ("log-level", "debug"),
            ],
        );
        let server = server.wait_for_log("raft-write-timeout increased to minimum value: 5s");
        server.wait_for_log("read timeout: the peer sent nothing for 6s");
    }
}

#[test]
fn a_signal_ends_it_as_it_ends_etcd() {
    for (signal, number) in [(Signal::TERM, 15), (Signal::INT, 2)] {
        let mut server = Running::start(Way::Flag, &[]);
        let status = server.end(signal);
        assert_eq!((status.code(), status.signal()), (None, Some(number)), "{signal:?}");
        assert!(server.output().contains("received signal; shutting down"));
    }
}

#[test]
fn the_service_manager_is_notified_when_clients_are_served() {
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("notify");
    let manager = std::os::unix::net::UnixDatagram::bind(&socket).unwrap();
    manager.set_read_timeout(Some(WAIT_MAX)).unwrap();

    let mut server = command(folder.path(), &[], Way::Flag, &[]);
    server.args(Urls::free().flags()).env("NOTIFY_SOCKET", &socket);
    let _server = Process::start(&mut server, &folder.path().join("log")).unwrap();

    let mut received = [0; 64];
    let count = manager.recv(&mut received).unwrap();
    assert_eq!(String::from_utf8_lossy(&received[..count]).trim(), "READY=1");
}

#[test]
fn the_log_goes_to_its_file_in_every_way() {
    for way in WAYS {
        let rotation = r#"{"maxsize": 7}"#;
        let settings = [
            ("log-outputs", "log"),
            ("enable-log-rotation", "true"),
            ("log-rotation-config-json", rotation),
        ];
        let server = Running::start(way, &settings);
        assert!(server.stream("log").contains("ready to serve"), "{way:?}");
        assert_eq!(server.stream("err"), "", "{way:?}");
    }
}

#[test]
fn debug_pages_show_the_command_line_without_its_secrets() {
    let flags =
        [("enable-pprof", "true"), ("discovery-user", "anna"), ("discovery-password", "s3cret")];
    let server = Running::start(Way::Flag, &flags);
    for path in ["/debug/vars", "/debug/pprof/cmdline"] {
        let page = get(&server.client, path);
        assert!(page.contains("anna") && !page.contains("s3cret"), "{page}");
    }
}
