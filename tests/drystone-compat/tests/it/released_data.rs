//! Data directories that earlier releases wrote. `tests/data/README.md` says what they hold.

use crate::server::{Server, command};
use serde_json::{Value, json};
use std::fs::File;
use std::path::Path;

pub(crate) const ROOT: &str = "--user=root:pw";

fn data(name: &str) -> std::path::PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(name)
}

/// Puts a copy of a data directory into a folder.
pub(crate) fn unpack(name: &str, folder: &Path) {
    let file = File::open(data(name)).unwrap();
    tar::Archive::new(flate2::read::GzDecoder::new(file)).unpack(folder).unwrap();
}

/// Runs a command of `utl backup` on the archive; what it prints.
pub(crate) fn backup(folder: &Path, words: &str) -> Result<String, String> {
    let (verb, rest) = words.split_once(' ').unwrap_or((words, ""));
    let url = format!("file://{}/archive", folder.display());
    run(folder, &format!("utl backup {verb} {url} --key-file=key {rest}"))
}

/// Runs the program in a folder. Returns what it prints, or its error.
pub(crate) fn run(folder: &Path, words: &str) -> Result<String, String> {
    let words = Vec::from_iter(words.split_whitespace());
    let output = command(&words).current_dir(folder).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

pub(crate) fn succeeds(folder: &Path, words: &str) -> String {
    run(folder, words).unwrap_or_else(|error| panic!("{words}: {error}"))
}

/// What the data of a release holds.
struct Release {
    commit: &'static str,
    revision: i64,
    hash: u32,
    lease: &'static str,
    users: &'static str,
}

impl Release {
    /// The larger files are in the archive, and so in `folder`.
    fn expected(&self, folder: &Path, name: &str) -> Value {
        let file =
            File::open(folder.join(name)).or_else(|_| File::open(data(self.commit).join(name)));
        serde_json::from_reader(std::io::BufReader::new(file.unwrap())).unwrap()
    }
}

fn start(folder: &Path) -> Server {
    start_with(folder, &[])
}

fn start_with(folder: &Path, flags: &[&str]) -> Server {
    let urls = drystone_process::Urls::free();
    let cluster = format!("--initial-cluster=m1={}", urls.peer);
    let mut server = Server::spawn(folder, urls, &[&["--name=m1", &cluster], flags].concat());
    server.wait_until_ready();
    server
}

fn check_whole(server: &Server, release: &Release, folder: &Path) {
    let all = release.expected(folder, "all.json");
    let revision = format!("--rev={}", release.revision);
    let now = server.ask_json(&["get", "", "--prefix", &revision, ROOT]);
    assert_eq!(now["kvs"], all["kvs"]);
    assert_eq!(now["header"]["cluster_id"], all["header"]["cluster_id"]);
    assert_eq!(now["header"]["member_id"], all["header"]["member_id"]);

    let old = server.ask_json(&["get", "k/", "--prefix", "--rev=100", ROOT]);
    assert_eq!(old["kvs"], release.expected(folder, "rev100.json")["kvs"]);
    let compacted = server.ctl(&["get", "k/1", "--rev=59", ROOT]).output().unwrap();
    let error = String::from_utf8(compacted.stderr).unwrap();
    assert!(error.contains("required revision has been compacted"), "{error}");

    let hash = &server.ask_json(&["endpoint", "hashkv", &revision, ROOT])[0]["HashKV"];
    assert_eq!((&hash["hash"], &hash["compact_revision"]), (&json!(release.hash), &json!(60)));

    let lease = server.ask_json(&["lease", "timetolive", release.lease, "--keys", ROOT]);
    assert_eq!(lease["keys"], json!(["bGVhc2VkL2E=", "bGVhc2VkL2I="]), "leased/a, leased/b");
    assert!(lease["ttl"].as_i64().unwrap() > 0, "{lease}");

    assert_eq!(server.ask(&["user", "list", ROOT]), release.users);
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

fn opens_whole_and_goes_on(release: &Release) -> (Server, tempfile::TempDir) {
    let folder = tempfile::tempdir().unwrap();
    unpack(&format!("{}/data.tar.gz", release.commit), folder.path());
    let server = start(folder.path());
    check_whole(&server, release, folder.path());
    let now = server.ask_json(&["get", "k/1", ROOT]);
    assert_eq!(now["header"]["revision"], release.revision);

    assert_eq!(server.ask(&["put", "k/new", "first", ROOT]), "OK\n");
    server.stop();
    let server = start(folder.path());
    assert_eq!(server.ask(&["put", "k/new", "second", ROOT]), "OK\n");
    // Killed, so that the log has to give back what the store did not keep.
    drop(server);
    let server = start(folder.path());
    check_whole(&server, release, folder.path());
    assert_eq!(server.ask(&["get", "k/new", ROOT]), "k/new\nsecond\n");
    let next = format!("--rev={}", release.revision + 1);
    assert_eq!(server.ask(&["get", "k/new", &next, ROOT]), "k/new\nfirst\n");
    (server, folder)
}

#[test]
fn the_first_format_opens_whole_and_goes_on() {
    opens_whole_and_goes_on(&Release {
        commit: "4f8531d",
        revision: 158,
        hash: 3222906516,
        lease: "05eaa289d8706f7a",
        users: "bob\nroot\n",
    });
}

#[test]
fn a_store_with_summaries_and_its_backup_open_whole() {
    let (_server, folder) = opens_whole_and_goes_on(&Release {
        commit: "ebe9da6",
        revision: 156,
        hash: 2564915857,
        lease: "05eaa2c4212b5202",
        users: "bob\nroot\n",
    });
    let verified = backup(folder.path(), "verify --all").unwrap();
    assert!(verified.contains("complete: revision 156, hash 2564915857\n"), "{verified}");
}

#[test]
fn the_tenants_priorities_and_backup_of_0_2_open_whole() {
    let (server, folder) = opens_whole_and_goes_on(&Release {
        commit: "9ffcc0a",
        revision: 157,
        hash: 2944028791,
        lease: "05eaa2cbd8250802",
        users: "bob\ncold\nroot\nshop\n",
    });
    let verified = backup(folder.path(), "verify --all").unwrap();
    assert!(verified.contains("complete: revision 157, hash 2944028791\n"), "{verified}");

    let own = server.ask(&["get", "", "--prefix", "--keys-only", "--user=shop:shop"]);
    assert_eq!(own.trim(), "/registry/color");
    for (command, name, value) in [
        (["tenant", "list"], "cold", "frozen"),
        (["tenant", "list"], "shop", "active"),
        (["quota", "list"], "many/", "32 MB"),
        (["member", "priorities"], "m1", " 70"),
    ] {
        let list = server.ask(&[command[0], command[1], ROOT]);
        assert!(list.lines().any(|line| line.contains(name) && line.contains(value)), "{list}");
    }
}

#[test]
fn the_deltas_and_the_previous_state_of_0_3_open_whole() {
    opens_whole_and_rolls_back("a53ac09a", 2542699313, "05eaa2d4a08d4902");
}

#[test]
fn the_deltas_and_the_previous_state_of_0_4_open_whole() {
    opens_whole_and_rolls_back("dcd89fef", 512456654, "05eaa2e106099402");
}

#[test]
fn the_deltas_and_the_previous_state_of_0_5_open_whole() {
    opens_whole_and_rolls_back("21423735", 1284730959, "05eaa2fbcf1fde02");
}

#[test]
fn the_native_snapshot_of_every_release_restores_and_has_its_tenants() {
    for commit in ["ebe9da6", "9ffcc0a", "a53ac09a", "dcd89fef", "21423735"] {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        unpack(&format!("{commit}/data.tar.gz"), folder);
        std::fs::remove_dir_all(folder.join("data")).unwrap();
        succeeds(folder, "utl snapshot restore native.snapshot --data-dir data");

        let server = start(folder);
        let all: Value =
            serde_json::from_reader(File::open(folder.join("all.json")).unwrap()).unwrap();
        assert_eq!(server.ask_json(&["get", "", "--prefix", ROOT])["kvs"], all["kvs"], "{commit}");
        if commit != "ebe9da6" {
            let said =
                succeeds(folder, "ctl tenant export shop shop.db --snapshot native.snapshot");
            assert!(said.starts_with("Exported 1 key of tenant shop"), "{said}");
        }
    }
}

#[test]
fn the_audit_log_of_every_release_is_searched_and_continued() {
    for commit in ["9ffcc0a", "a53ac09a", "dcd89fef", "21423735"] {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        unpack(&format!("{commit}/data.tar.gz"), folder);
        let path = folder.join("audit.log");
        let released = std::fs::read_to_string(&path).unwrap();

        let server = start_with(folder, &["--audit-log-path=audit.log"]);
        server.ask(&["user", "add", "newcomer:pw", ROOT]);
        let found = drystone_process::awaited(|| {
            let found = server.ask(&["audit", "--operation=user_add", ROOT]);
            if found.contains("newcomer") { Ok(found) } else { Err(found) }
        });
        let added = released.matches(r#""operation":"user_add""#).count();
        assert!(added >= 2 && found.lines().count() == added + 1, "{commit}: {found}");
        assert!(std::fs::read_to_string(&path).unwrap().starts_with(&released), "{commit}");
    }
}

#[test]
fn a_directory_in_mixed_mode_stays_in_it_until_the_migration_is_finished() {
    let folder = tempfile::tempdir().unwrap();
    unpack("21423735/mixed.tar.gz", folder.path());
    let server = start(folder.path());
    let level = || {
        let (_, metrics) = crate::server::get(server.urls.client_address(), "/metrics").unwrap();
        let level = metrics.lines().find_map(|it| it.strip_prefix("drystone_feature_level "));
        level.unwrap().parse::<u32>().unwrap()
    };

    assert_eq!(server.ask(&["get", "by/", "--prefix"]), "by/drystone\n2\nby/etcd\n1\n");
    assert_eq!(server.ask_json(&["endpoint", "hashkv"])[0]["HashKV"]["hash"], 2108307238_u32);
    assert_eq!(level(), 3);

    server.ask(&["migrate", "finish"]);
    drystone_process::awaited(|| if level() > 10 { Ok(()) } else { Err(level().to_string()) });
}

fn opens_whole_and_rolls_back(commit: &'static str, hash: u32, lease: &'static str) {
    let users = "bob\ncold\nroot\nshop\n";
    let (server, folder) =
        opens_whole_and_goes_on(&Release { commit, revision: 203, hash, lease, users });
    let verified = backup(folder.path(), "verify --all").unwrap();
    assert!(verified.contains(&format!("complete: revision 203, hash {hash}\n")), "{verified}");

    let before = server.ask_json(&["get", "k/1", ROOT])["header"]["revision"].as_i64();
    let rollback = server.ctl(&["cluster", "rollback", "--keep-users", "--yes", ROOT]).output();
    assert!(rollback.as_ref().unwrap().status.success(), "{rollback:?}");
    assert_eq!(server.ask(&["get", "replaced", ROOT]), "replaced\nyes\n");
    assert!(
        server.ask_json(&["get", "replaced", ROOT])["kvs"][0]["mod_revision"].as_i64() > before
    );
}

#[test]
fn the_restores_rollbacks_and_moves_of_0_3_replay_to_the_same_state() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    unpack("a53ac09a/restores.tar.gz", folder);
    let verified = backup(folder, "verify --all").unwrap();
    assert!(verified.contains("complete: revision 92, hash 2368508487\n"), "{verified}");

    backup(folder, "restore --data-dir data").unwrap();
    let all: Value = serde_json::from_reader(File::open(folder.join("all.json")).unwrap()).unwrap();
    assert_eq!(start(folder).ask_json(&["get", "", "--prefix", ROOT])["kvs"], all["kvs"]);
}

#[test]
fn every_command_of_0_4_replays_to_the_same_state() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    unpack("dcd89fef/commands.tar.gz", folder);
    for (timeline, end) in [
        ("000001a2e512953b", "revision 638277700864, hash 3237995063"),
        ("000001a2e51314f9", "revision 638278116596, hash 157613145"),
    ] {
        let verified = backup(folder, &format!("verify --timeline {timeline}")).unwrap();
        assert!(verified.contains(&format!("complete: {end}\n")), "{verified}");
    }

    let server = start(folder);
    let all: Value = serde_json::from_reader(File::open(folder.join("all.json")).unwrap()).unwrap();
    assert_eq!(server.ask_json(&["get", "", "--prefix", ROOT])["kvs"], all["kvs"]);
    let hash = &server.ask_json(&["endpoint", "hashkv", ROOT])[0]["HashKV"];
    assert_eq!(
        (&hash["hash"], &hash["compact_revision"]),
        (&json!(157613145), &json!(638278116592_i64))
    );
}
