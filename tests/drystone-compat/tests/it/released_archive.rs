//! The continuous backup that d6815dc wrote. `tests/data/README.md` says what it holds.

use crate::released_data::{backup, unpack};
use crate::server::Server;
use std::time::{Duration, Instant};

#[test]
fn the_first_archive_restores_and_is_continued_without_a_gap() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    unpack("d6815dc/data.tar.gz", folder);
    let verified = backup(folder, "verify --all").unwrap();
    assert!(verified.contains("complete: revision 137, hash 1525650127\n"), "{verified}");
    let between = backup(folder, "export a.db --to-time=@1798314037.675").unwrap();
    assert!(between.starts_with("exported revision 103 "), "{between}");

    let urls = drystone_process::Urls::free();
    let flags = [
        "--name=m1".to_owned(),
        format!("--initial-cluster=m1={}", urls.peer),
        format!("--backup-url=file://{}/archive", folder.display()),
        format!("--backup-key-file={}/key", folder.display()),
        "--backup-interval=100ms".to_owned(),
    ];
    let mut server = Server::spawn(folder, urls, &flags.each_ref().map(String::as_str));
    server.wait_until_ready();
    for value in ["1", "2"] {
        server.ask(&["put", "new", value, "--user=root:pw"]);
    }
    let (began, list) = (Instant::now(), || backup(folder, "list -w json").unwrap());
    while !list().contains("\"images\":2") {
        assert!(began.elapsed() < Duration::from_secs(120), "{}", list());
        std::thread::sleep(Duration::from_millis(100));
    }
    server.stop();
    let timelines: Vec<serde_json::Value> = serde_json::from_str(&list()).unwrap();
    let [timeline] = &timelines[..] else { panic!("{timelines:?}") };
    assert_eq!((&timeline["firstRevision"], &timeline["lastRevision"]), (&1.into(), &139.into()));
    let verified = backup(folder, "verify --all").unwrap();
    assert!(verified.contains("the last two base images and the entries"), "{verified}");
    for revision in [100, 137, 138] {
        backup(folder, &format!("export {revision}.db --to-revision={revision}")).unwrap();
    }
}
