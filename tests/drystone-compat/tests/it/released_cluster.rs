//! Clusters of three members that were killed under load, in the middle of tenant transfers. `tests/data/README.md`
//! says what they hold.

use crate::released_data::{ROOT, run, succeeds, unpack};
use crate::server::Server;
use drystone_process::Urls;
use tempfile::TempDir;

/// The revision to which 0.5.0 was restoring the tenant `restored`.
const POINT: &str = "1000000605";

/// A killed cluster, whose members `m1` and `m2` run again.
struct Cluster {
    first: Server,
    _second: Server,
    subnet: &'static str,
    folder: TempDir,
}

impl Cluster {
    /// Starts the cluster without `m3`, and checks that it serves.
    fn start(commit: &str, subnet: &'static str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        unpack(&format!("{commit}/interrupted.tar.gz"), folder.path());
        let mut servers = [1, 2].map(|number| spawn(&folder, subnet, number));
        servers.iter_mut().for_each(Server::wait_until_ready);

        let acknowledged = std::fs::read_to_string(folder.path().join("acknowledged")).unwrap();
        for server in &servers {
            let keys = server.ask(&["get", "load/", "--prefix", "--keys-only", ROOT]);
            for key in acknowledged.lines() {
                assert!(keys.lines().any(|line| line == key), "{key} is lost");
            }
        }

        let [first, second] = servers;
        let cluster = Self { first, _second: second, subnet, folder };

        // Without m3, the feature level cannot rise, so nothing new begins.
        let import = ctl_words(&cluster.first, "tenant import shop shop.db --yes");
        let refusal = run(cluster.folder.path(), &import).unwrap_err();
        assert!(refusal.contains("m3") && refusal.contains("member remove"), "{refusal}");
        assert_eq!(cluster.ctl("get /tenants/shop/color --print-value-only"), "red\n");
        cluster
    }

    fn ctl(&self, command: &str) -> String {
        succeeds(self.folder.path(), &ctl_words(&self.first, command))
    }

    fn check_transfers_finished(&self, tenants: &[&str], old_keys: usize) {
        for tenant in tenants {
            let keys = self.ctl(&format!("get /tenants/{tenant}/ --prefix --keys-only"));
            assert_eq!(keys.matches("/old/").count(), old_keys);
            assert_eq!(keys.matches("/new/").count(), 0);
        }

        // The tenant `shop` is active too.
        assert_eq!(self.ctl("tenant list").matches(" active ").count(), tenants.len() + 1);
    }

    fn undo_revert(&self, record: &str) {
        self.ctl(&format!("revert --undo --record {record} --record-dir records --yes"));
        assert_eq!(self.ctl("get /app/ --prefix --print-value-only"), "2\n2\n");
    }

    /// Checks that `m3` catches up, and that new transfers can then begin.
    fn start_third(&self) -> Server {
        let mut third = spawn(&self.folder, self.subnet, 3);
        third.wait_until_ready();
        self.ctl("tenant import shop shop.db --yes");
        let color = third.ask(&["get", "/tenants/shop/color", "--print-value-only", ROOT]);
        assert_eq!(color, "blue\n");

        let hash = |server: &Server| {
            server.ask_json(&["endpoint", "hashkv", ROOT])[0]["HashKV"]["hash"].clone()
        };
        assert_eq!(hash(&third), hash(&self.first));
        third
    }
}

/// The members know each other by these peer URLs. No other test uses their addresses.
fn spawn(folder: &TempDir, subnet: &str, number: u8) -> Server {
    let urls = Urls { peer: format!("http://{subnet}.{number}:29301"), ..Urls::free() };
    let name = if number == 9 { "source".to_owned() } else { format!("m{number}") };
    Server::spawn(&folder.path().join(name), urls, &[&format!("--name=m{number}")])
}

fn ctl_words(server: &Server, command: &str) -> String {
    format!("ctl --endpoints={} {ROOT} {command}", server.urls.client_address())
}

#[test]
fn a_killed_cluster_of_0_2_serves_without_one_member_and_finishes_its_import_with_all() {
    let cluster = Cluster::start("9ffcc0a", "127.2.0");
    let tenants = cluster.ctl("tenant list");
    assert!(tenants.contains(" importing "), "{tenants}");

    cluster.undo_revert("d0a6296c77f2");

    // At 0.2.0's feature level, no import can continue, and the level rises only when every member responds.
    let import = "tenant import rewritten rewritten.db --yes";
    let refusal = run(cluster.folder.path(), &ctl_words(&cluster.first, import)).unwrap_err();
    assert!(refusal.contains("all members are upgraded and running"), "{refusal}");

    let _third = cluster.start_third();
    cluster.ctl(import);

    // Importing a tenant's own export is a restore. That does not bring back the two leased keys, which the tenant had
    // deleted, and it revokes the lease that 0.2.0 had granted again for one of them.
    cluster.check_transfers_finished(&["rewritten"], 298);
    for key in ["000", "299"] {
        assert_eq!(cluster.ctl(&format!("get /tenants/rewritten/old/{key}")), "");
    }
    assert_eq!(cluster.ctl("lease list"), "found 0 leases\n");
}

#[test]
fn a_killed_cluster_of_0_5_serves_and_finishes_its_transfers_before_all_members_are_back() {
    let cluster = Cluster::start("21423735", "127.5.0");
    let mut source = spawn(&cluster.folder, cluster.subnet, 9);
    source.wait_until_ready();

    cluster.ctl(&format!("tenant restore restored --to {POINT} --yes"));
    cluster.ctl("tenant import rewritten rewritten.db --yes");
    let command = format!("tenant move moving --to {} --yes", cluster.first.urls.client_address());
    succeeds(cluster.folder.path(), &ctl_words(&source, &command));
    cluster.check_transfers_finished(&["restored", "rewritten", "moving"], 300);

    cluster.undo_revert("85153f1bdee6");
    cluster.start_third();
}
