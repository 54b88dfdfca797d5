//! Data directories that earlier releases wrote. `tests/data/README.md` says what they hold.

use crate::server::{Server, command};
use serde_json::{Value, json};
use std::fs::File;
use std::path::Path;
use tempfile::TempDir;

pub(crate) const ROOT: &str = "--user=root:pw";
/// The commits of 0.2.0 and later, which also have an audit log.
const RELEASES_WITH_TENANTS: [&str; 4] = ["9ffcc0a", "a53ac09a", "dcd89fef", "21423735"];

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

/// Reads what a release has served.
fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

/// What the data of a release holds.
struct Release {
    commit: &'static str,
    revision: i64,
    hash: u32,
    lease: &'static str,
    has_tenants: bool,
}

impl Release {
    /// The larger files are in the archive, and so in `folder`.
    fn expected(&self, folder: &Path, name: &str) -> Value {
        let unpacked = folder.join(name);
        read_json(&if unpacked.exists() { unpacked } else { data(self.commit).join(name) })
    }

    fn unpack(&self) -> TempDir {
        let folder = tempfile::tempdir().unwrap();
        unpack(&format!("{}/data.tar.gz", self.commit), folder.path());
        folder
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

/// Checks everything that both a data directory and a restore keep.
fn check_contents(server: &Server, release: &Release, folder: &Path) {
    let revision = format!("--rev={}", release.revision);
    let now = server.ask_json(&["get", "", "--prefix", &revision, ROOT]);
    assert_eq!(now["kvs"], release.expected(folder, "all.json")["kvs"]);

    let old = server.ask_json(&["get", "k/", "--prefix", "--rev=100", "--user=bob:bob"]);
    assert_eq!(old["kvs"], release.expected(folder, "rev100.json")["kvs"]);
    let compacted = server.ctl(&["get", "k/1", "--rev=59", ROOT]).output().unwrap();
    let error = String::from_utf8(compacted.stderr).unwrap();
    assert!(error.contains("required revision has been compacted"), "{error}");

    let hash = &server.ask_json(&["endpoint", "hashkv", &revision, ROOT])[0]["HashKV"];
    assert_eq!((&hash["hash"], &hash["compact_revision"]), (&json!(release.hash), &json!(60)));

    let lease = server.ask_json(&["lease", "timetolive", release.lease, "--keys", ROOT]);
    assert_eq!(lease["keys"], json!(["bGVhc2VkL2E=", "bGVhc2VkL2I="]), "leased/a, leased/b");
    assert!(lease["ttl"].as_i64().unwrap() > 0, "{lease}");

    let users = if release.has_tenants { "bob\ncold\nroot\nshop\n" } else { "bob\nroot\n" };
    assert_eq!(server.ask(&["user", "list", ROOT]), users);
    for words in [["get", "bin/1"].as_slice(), &["put", "k/2", "x"]] {
        let refused = server.ctl(words).arg("--user=bob:bob").output().unwrap();
        let error = String::from_utf8(refused.stderr).unwrap();
        assert!(error.contains("permission denied"), "{words:?}: {error}");
    }

    assert_eq!(server.ask(&["alarm", "list", ROOT]), "");

    if release.has_tenants {
        let own = server.ask(&["get", "", "--prefix", "--keys-only", "--user=shop:shop"]);
        assert_eq!(own.trim(), "/registry/color");
        check_rows(server, "tenant list", &[("cold", "frozen"), ("shop", "active")]);
        check_rows(server, "quota list", &[("many/", "32 MB")]);
    }
}

/// Checks that a command prints each name and its value on one line.
fn check_rows(server: &Server, command: &str, rows: &[(&str, &str)]) {
    let list = server.ask(&Vec::from_iter(command.split(' ').chain([ROOT])));
    for (name, value) in rows {
        assert!(list.lines().any(|line| line.contains(name) && line.contains(value)), "{list}");
    }
}

/// Checks the identity of the cluster and its member, which a restore replaces.
fn check_membership(server: &Server, release: &Release, folder: &Path) {
    let released = &release.expected(folder, "all.json")["header"];
    let list = server.ask_json(&["member", "list", ROOT]);
    assert_eq!(list["header"]["cluster_id"], released["cluster_id"]);
    assert_eq!(list["header"]["member_id"], released["member_id"]);

    let [member] = &list["members"].as_array().unwrap()[..] else { panic!("{list}") };
    assert_eq!((&member["name"], &member["ID"]), (&json!("m1"), &released["member_id"]));
    if release.has_tenants {
        check_rows(server, "member priorities", &[("m1", " 70")]);
    }
}

fn opens_whole_and_goes_on(release: &Release) -> (Server, TempDir) {
    let folder = release.unpack();
    let server = start(folder.path());
    check_contents(&server, release, folder.path());
    check_membership(&server, release, folder.path());
    let now = server.ask_json(&["get", "k/1", ROOT]);
    assert_eq!(now["header"]["revision"], release.revision);

    assert_eq!(server.ask(&["put", "k/new", "first", ROOT]), "OK\n");
    server.stop();
    let server = start(folder.path());
    assert_eq!(server.ask(&["put", "k/new", "second", ROOT]), "OK\n");
    // Killed, so that the log has to give back what the store did not keep.
    drop(server);
    let server = start(folder.path());
    check_contents(&server, release, folder.path());
    check_membership(&server, release, folder.path());
    assert_eq!(server.ask(&["get", "k/new", ROOT]), "k/new\nsecond\n");
    let next = format!("--rev={}", release.revision + 1);
    assert_eq!(server.ask(&["get", "k/new", &next, ROOT]), "k/new\nfirst\n");
    (server, folder)
}

/// Restores the native snapshot, and then the continuous backup, in place of the data directory.
fn backups_restore_whole(release: &Release) {
    let folder = release.unpack();
    let folder = folder.path();

    std::fs::remove_dir_all(folder.join("data")).unwrap();
    succeeds(folder, "utl snapshot restore native.snapshot --data-dir data");
    check_contents(&start(folder), release, folder);
    if release.has_tenants {
        let said = succeeds(folder, "ctl tenant export shop shop.db --snapshot native.snapshot");
        assert!(said.starts_with("Exported 1 key of tenant shop"), "{said}");
    }

    let verified = backup(folder, "verify --all").unwrap();
    let end = format!("complete: revision {}, hash {}\n", release.revision, release.hash);
    assert!(verified.contains(&end), "{verified}");

    // The default bump would compact the history.
    std::fs::remove_dir_all(folder.join("data")).unwrap();
    backup(folder, "restore --data-dir data --bump-revision=0").unwrap();
    check_contents(&start(folder), release, folder);
}

#[test]
fn the_first_format_opens_whole_and_goes_on() {
    opens_whole_and_goes_on(&Release {
        commit: "4f8531d",
        revision: 158,
        hash: 3222906516,
        lease: "05eaa289d8706f7a",
        has_tenants: false,
    });
}

#[test]
fn a_log_with_smaller_segments_and_the_first_backups_open_whole() {
    let release = Release {
        commit: "d6815dc",
        revision: 137,
        hash: 1525650127,
        lease: "05eaa2b3de79eb7d",
        has_tenants: false,
    };
    opens_whole_and_goes_on(&release);
    backups_restore_whole(&release);
}

#[test]
fn a_store_with_summaries_and_its_backups_open_whole() {
    let release = Release {
        commit: "ebe9da6",
        revision: 156,
        hash: 2564915857,
        lease: "05eaa2c4212b5202",
        has_tenants: false,
    };
    opens_whole_and_goes_on(&release);
    backups_restore_whole(&release);
}

#[test]
fn the_tenants_priorities_and_backups_of_0_2_open_whole() {
    let release = Release {
        commit: "9ffcc0a",
        revision: 157,
        hash: 2944028791,
        lease: "05eaa2cbd8250802",
        has_tenants: true,
    };
    opens_whole_and_goes_on(&release);
    backups_restore_whole(&release);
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
fn the_tenant_export_of_every_release_is_imported_whole() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let server = start_with(folder, &["--bcrypt-cost=4"]);
    for command in ["user add root:pw", "user grant-role root root", "auth enable"] {
        server.ask(&Vec::from_iter(command.split(' ')));
    }
    let password = folder.join("password");
    std::fs::write(&password, "pw\n").unwrap();

    for commit in RELEASES_WITH_TENANTS {
        unpack(&format!("{commit}/export.tar.gz"), folder);
        let file = folder.join("shop.db");
        server.ask(&["tenant", "add", commit, "--quota=10MiB", ROOT]);
        server.ask(&["tenant", "import", commit, file.to_str().unwrap(), "--yes", ROOT]);

        let mut passwd = server.ctl(&["user", "passwd", commit, "--interactive=false", ROOT]);
        let output = passwd.stdin(File::open(&password).unwrap()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let tenant = format!("--user={commit}:pw");

        // An import gives the keys new mod revisions.
        let [imported, exported] = [
            server.ask_json(&["get", "", "--prefix", &tenant]),
            read_json(&folder.join("all.json")),
        ]
        .map(|mut response| {
            for pair in response["kvs"].as_array_mut().unwrap() {
                pair["mod_revision"].take();
            }
            response["kvs"].take()
        });
        assert_eq!(imported, exported, "{commit}");

        // The second lease has no keys.
        for id in ["1234", "5678"] {
            let lease = server.ask_json(&["lease", "timetolive", id, &tenant]);
            assert_eq!(lease["granted-ttl"], 86400, "{commit}: {lease}");
        }
    }
}

#[test]
fn the_audit_log_of_every_release_is_searched_and_continued() {
    for commit in RELEASES_WITH_TENANTS {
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
        let entries = server.ask(&["audit", "--limit=0", "-w", "json", ROOT]);
        assert!(entries.starts_with(&released), "{commit}: {entries}");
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
    let release = Release { commit, revision: 203, hash, lease, has_tenants: true };
    backups_restore_whole(&release);
    let (server, _folder) = opens_whole_and_goes_on(&release);
    let reader = server.ask(&["role", "get", "reader", ROOT]);
    assert!(reader.contains("monitor"), "{reader}");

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
    let all = read_json(&folder.join("all.json"));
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
    let all = read_json(&folder.join("all.json"));
    assert_eq!(server.ask_json(&["get", "", "--prefix", ROOT])["kvs"], all["kvs"]);
    let hash = &server.ask_json(&["endpoint", "hashkv", ROOT])[0]["HashKV"];
    assert_eq!(
        (&hash["hash"], &hash["compact_revision"]),
        (&json!(157613145), &json!(638278116592_i64))
    );
}
