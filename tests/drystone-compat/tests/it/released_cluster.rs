//! Three members of 0.5.0 that were killed under load, in the middle of transfers. `tests/data/README.md` says what
//! they hold.

use crate::released_data::{ROOT, run, succeeds, unpack};
use crate::server::Server;
use drystone_process::Urls;
use std::path::Path;

/// The revision to which the tenant `restored` was being restored.
const POINT: &str = "1000000605";

/// The members know each other by these peer URLs. No other test uses their addresses.
fn spawn(folder: &Path, number: u8) -> Server {
    let urls = Urls { peer: format!("http://127.5.0.{number}:29301"), ..Urls::free() };
    let folder = folder.join(if number == 9 { "source".to_owned() } else { format!("m{number}") });
    Server::spawn(&folder, urls, &[&format!("--name=m{number}")])
}

#[test]
fn a_killed_cluster_of_0_5_serves_and_finishes_its_transfers_before_all_members_are_back() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    unpack("21423735/interrupted.tar.gz", folder);
    let mut servers = [1, 2, 9].map(|number| spawn(folder, number));
    servers.iter_mut().for_each(Server::wait_until_ready);
    let [first, _, source] = &servers;
    let words = |server: &Server, words: &str| {
        format!("ctl --endpoints={} {ROOT} {words}", server.urls.client_address())
    };
    let ctl = |command: &str| succeeds(folder, &words(first, command));

    let keys = ctl("get load/ --prefix --keys-only");
    for key in std::fs::read_to_string(folder.join("acknowledged")).unwrap().lines() {
        assert!(keys.lines().any(|it| it == key), "{key} is lost");
    }

    // Without m3, the feature level cannot rise, so nothing new begins.
    let refusal = run(folder, &words(first, "tenant import shop shop.db --yes")).unwrap_err();
    assert!(refusal.contains("m3") && refusal.contains("member remove"), "{refusal}");
    assert_eq!(ctl("get /tenants/shop/color --print-value-only"), "red\n");

    ctl(&format!("tenant restore restored --to {POINT} --yes"));
    ctl("tenant import rewritten rewritten.db --yes");
    let to = first.urls.client_address();
    succeeds(folder, &words(source, &format!("tenant move moving --to {to} --yes")));
    for tenant in ["restored", "rewritten", "moving"] {
        let keys = ctl(&format!("get /tenants/{tenant}/ --prefix --keys-only"));
        assert_eq!((keys.matches("/old/").count(), keys.matches("/new/").count()), (300, 0));
    }
    assert_eq!(ctl("tenant list").matches(" active ").count(), 4);

    ctl("revert --undo --record 85153f1bdee6 --record-dir records --yes");
    assert_eq!(ctl("get /app/ --prefix --print-value-only"), "2\n2\n");

    let mut third = spawn(folder, 3);
    third.wait_until_ready();
    ctl("tenant import shop shop.db --yes");
    assert_eq!(third.ask(&["get", "/tenants/shop/color", "--print-value-only", ROOT]), "blue\n");
    let hash =
        |it: &Server| it.ask_json(&["endpoint", "hashkv", ROOT])[0]["HashKV"]["hash"].clone();
    assert_eq!(hash(&third), hash(first));
}
