//! Data directories that earlier releases wrote. `tests/data/README.md` says what they hold.

use crate::server::Server;
use serde_json::{Value, json};
use std::fs::File;
use std::path::Path;

const ROOT: &str = "--user=root:pw";

fn data(name: &str) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(name)
}

/// Puts a copy of a data directory into a folder.
pub(crate) fn unpack(name: &str, folder: &Path) {
    let file = File::open(data(name)).unwrap();
    tar::Archive::new(flate2::read::GzDecoder::new(file)).unpack(folder).unwrap();
}

fn expected(name: &str) -> Value {
    serde_json::from_reader(File::open(data(name)).unwrap()).unwrap()
}

fn start(folder: &Path) -> Server {
    let urls = drystone_process::Urls::free();
    let cluster = format!("--initial-cluster=m1={}", urls.peer);
    let mut server = Server::spawn(folder, urls, &["--name=m1", &cluster]);
    server.wait_until_ready();
    server
}

/// Everything that `4f8531d/data.tar.gz` holds.
fn check_whole(server: &Server) {
    let all = expected("4f8531d/all.json");
    let now = server.ask_json(&["get", "", "--prefix", "--rev=158", ROOT]);
    assert_eq!(now["kvs"], all["kvs"]);
    assert_eq!(now["header"]["cluster_id"], all["header"]["cluster_id"]);
    assert_eq!(now["header"]["member_id"], all["header"]["member_id"]);

    let old = server.ask_json(&["get", "k/", "--prefix", "--rev=100", ROOT]);
    assert_eq!(old["kvs"], expected("4f8531d/rev100.json")["kvs"]);
    let compacted = server.ctl(&["get", "k/1", "--rev=59", ROOT]).output().unwrap();
    let error = String::from_utf8(compacted.stderr).unwrap();
    assert!(error.contains("required revision has been compacted"), "{error}");

    let hash = &server.ask_json(&["endpoint", "hashkv", "--rev=158", ROOT])[0]["HashKV"];
    assert_eq!((&hash["hash"], &hash["compact_revision"]), (&json!(3222906516_u32), &json!(60)));

    let lease = server.ask_json(&["lease", "timetolive", "05eaa289d8706f7a", "--keys", ROOT]);
    assert_eq!(lease["keys"], json!(["bGVhc2VkL2E=", "bGVhc2VkL2I="]), "leased/a, leased/b");
    assert!(lease["ttl"].as_i64().unwrap() > 0, "{lease}");

    assert_eq!(server.ask(&["user", "list", ROOT]), "bob\nroot\n");
    assert_eq!(server.ask(&["get", "k/2", "--user=bob:bob"]), "k/2\nvalue-82\n");
    for words in [["get", "bin/1"].as_slice(), &["put", "k/2", "x"]] {
        let refused = server.ctl(words).arg("--user=bob:bob").output().unwrap();
        let error = String::from_utf8(refused.stderr).unwrap();
        assert!(error.contains("permission denied"), "{words:?}: {error}");
    }

    let members = &server.ask_json(&["member", "list", ROOT])["members"];
    assert_eq!(members.as_array().unwrap().len(), 1);
    assert_eq!(
        (&members[0]["name"], &members[0]["ID"]),
        (&json!("m1"), &all["header"]["member_id"])
    );
    assert_eq!(server.ask(&["alarm", "list", ROOT]), "");
}

#[test]
fn the_first_format_opens_whole_and_goes_on() {
    let folder = tempfile::tempdir().unwrap();
    unpack("4f8531d/data.tar.gz", folder.path());
    let server = start(folder.path());
    check_whole(&server);
    let now = server.ask_json(&["get", "k/1", ROOT]);
    assert_eq!(now["header"]["revision"], 158);

    assert_eq!(server.ask(&["put", "k/new", "first", ROOT]), "OK\n");
    server.stop();
    let server = start(folder.path());
    assert_eq!(server.ask(&["put", "k/new", "second", ROOT]), "OK\n");
    // Killed, so that the log has to give back what the store did not keep.
    drop(server);
    let server = start(folder.path());
    check_whole(&server);
    assert_eq!(server.ask(&["get", "k/new", ROOT]), "k/new\nsecond\n");
    assert_eq!(server.ask(&["get", "k/new", "--rev=159", ROOT]), "k/new\nfirst\n");
}
