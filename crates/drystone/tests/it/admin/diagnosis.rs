//! What the cluster says is wrong with it.

use super::{BACKUP, Site};
use drystone_api::health::health_check_response::ServingStatus;
use drystone_api::health::{HealthCheckRequest, health_client::HealthClient};
use drystone_process::{Process, Signal, awaited};
use std::process::Command;

const CURL: &str =
    "curl -sm 20 --noproxy '*' --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT --key $ETCDCTL_KEY";

impl Site {
    /// Waits for a finding, and returns its message.
    fn finding(&self, name: &str) -> String {
        awaited(|| {
            let status = self.run("ctl cluster status -w json").stdout;
            let status: serde_json::Value = serde_json::from_slice(&status).unwrap();
            let mut all =
                ["problems", "notices"].into_iter().flat_map(|it| status[it].as_array()).flatten();
            let found = all.find(|it| it["name"] == name).and_then(|it| it["message"].as_str());
            found.map(str::to_owned).ok_or_else(|| status.to_string())
        })
    }

    fn wait_for_metric(&self, n: u8, finding: &str) {
        self.eventually(&format!(
            "{CURL} https://{}/metrics | grep '^drystone_finding{{finding=\"{finding}\".* 1$'",
            self.address(n)
        ));
    }

    /// Makes every sync of a member hang, until the returned process ends.
    fn hang_disk(&self, n: u8) -> Process {
        self.hang(n, "fsync,fdatasync", "")
    }

    /// The same for any system calls, with further flags for strace.
    fn hang(&self, n: u8, calls: &str, flags: &str) -> Process {
        let pid = self.running[&n].pid();
        let script = format!(
            "exec strace -f -o /dev/null -p {pid} {flags} -e trace={calls} -e inject={calls}:delay_enter=600s"
        );
        let mut tracer = self.spawn(&format!("strace{n}"), &script);
        let log = self.path(&format!("strace{n}.log"));
        tracer.wait_until(|| std::fs::read_to_string(&log).unwrap().contains("attached"));
        tracer
    }
}

fn can_trace() -> bool {
    let works = Command::new("strace").arg("true").output().is_ok_and(|it| it.status.success());
    if !works {
        drystone_process::skip("strace, and the right to trace");
    }
    works
}

#[test]
fn a_hung_disk_is_named_everywhere_even_in_an_idle_cluster() {
    if !can_trace() {
        return;
    }
    let site = Site::started(3, "");
    site.eventually("ctl move-leader m1 && ctl cluster status");

    let mut tracer = site.hang_disk(3);
    site.fails("ctl member can-stop m2", "m3 is waiting for its disk");
    assert!(site.finding("wal_stalled").starts_with("m3: a WAL sync has not finished for "));
    site.wait_for_metric(3, "wal_stalled");
    site.eventually(
        "drystone utl doctor --settings-dir drystone-cluster/m1 --data-dir d1 | \
         grep '^warning *cluster: m3: a WAL sync'",
    );

    tracer.end(Signal::KILL);
    site.eventually("ctl cluster status && ctl member can-stop m2");
}

/// Regression: they counted on the disk, because an idle member has no sync that could hang.
#[test]
fn each_command_that_gives_up_a_voter_tests_the_disks_of_an_idle_cluster() {
    if !can_trace() {
        return;
    }
    let site = Site::started(3, "");
    site.eventually("ctl move-leader m1 && ctl cluster status");
    let at_hung_member = format!("drystone ctl --endpoints {} member can-stop", site.address(3));

    for (command, refusal) in [
        ("ctl member can-stop --data-dir d2", "m3 is waiting for its disk"),
        (&format!("{at_hung_member} m2"), "m3 is waiting for its disk"),
        ("ctl member replace m2 --yes", "m3 is waiting for its disk"),
    ] {
        let mut tracer = site.hang_disk(3);
        site.fails(command, refusal);
        tracer.end(Signal::KILL);
        site.eventually("ctl cluster status");
    }

    let _tracer = site.hang_disk(3);
    site.ok(&format!("{at_hung_member} m3; ctl member can-stop --data-dir d3"));
    site.ok("first; ctl member remove m3");
}

#[test]
fn can_stop_commits_one_entry_and_a_status_commits_none() {
    let site = Site::started(3, "");
    let index = r#"index() { (first; ctl get k >/dev/null; ctl endpoint status -w fields) | sed -n 's/"RaftIndex" : //p'; }"#;
    for (command, entries) in
        [("cluster status", 0), ("member can-stop m2", 1), ("member can-stop --data-dir d2", 1)]
    {
        // A new cluster also commits entries of its own.
        site.eventually(&format!(
            "{index}; before=$(index); ctl {command} && [ $(index) = $((before + {entries})) ]"
        ));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_leave_a_member_that_is_left_behind_but_not_a_stalled_cluster() {
    if !can_trace() {
        return;
    }
    let plain = |site: &Site| format!("http://{}:3999", site.host);
    let mut site = Site::init(3);
    (1..=2).for_each(|n| site.start(n, ""));
    site.ok(&format!(
        "sed -i 's|^listen-client-urls: .*|&,{}|' drystone-cluster/m3/drystone.yaml",
        plain(&site)
    ));
    site.start(3, "");
    site.wait_for_voters(3);
    site.eventually("ctl move-leader m1 && ctl cluster status");

    let mut health = HealthClient::connect(plain(&site)).await.unwrap();
    let mut statuses = health.watch(HealthCheckRequest::default()).await.unwrap().into_inner();
    let mut next_status = async || statuses.message().await.unwrap().unwrap().status();
    assert_eq!(next_status().await, ServingStatus::Serving);
    let mut watch =
        site.spawn("watch", &format!("exec drystone ctl --endpoints {} watch k", site.address(3)));
    site.eventually("ctl put k v && grep -x v watch.log");

    // While nobody commits, there is no better member to go to.
    let tracers = [2, 3].map(|n| site.hang_disk(n));
    // Large values keep arriving at the hung member, which is no progress.
    let put = "head -c 100000 /dev/zero | tr '\\0' w | ctl put k";
    let _writer = site
        .spawn("writer", &format!("first; for n in $(seq 2000); do {put} || true; sleep 1; done"));
    site.eventually("ctl cluster status | grep 'no write has been committed for [1-9][0-9]s'");
    assert_eq!(watch.ended(), None);

    let [mut second, mut third] = tracers;
    second.end(Signal::KILL);
    let revision = site.revision();
    assert_eq!(next_status().await, ServingStatus::NotServing);
    assert!(site.revision() < revision + 60, "it must not take until the leader stops sending");
    watch.wait_for_end();
    assert!(watch.log().contains("no leader"), "{}", watch.log());

    third.end(Signal::KILL);
    assert_eq!(next_status().await, ServingStatus::Serving);
}

/// Regression: it logged in at every endpoint for each poll, which costs a degraded cluster a password hash each time.
#[test]
fn a_waiting_can_stop_logs_in_once_and_a_wrong_password_is_named() {
    let mut site = Site::started(3, "--bcrypt-cost 4");
    site.ok("ctl user add alice:secret; ctl user grant-role alice root");
    site.kill(3);
    site.wait_for_voters(2);

    let [first, second] = [1, 2].map(|n| site.address(n));
    let alice = format!("--endpoints https://{first},https://{second} --user alice");
    site.fails(
        &format!("ctl member can-stop m1 --wait --wait-timeout 5s {alice}:secret"),
        "cannot stop m1",
    );
    let logins = site.ok(&format!(
        "{CURL} https://{first}/metrics https://{second}/metrics | \
         awk '/^grpc_server_started_total.*Authenticate/ {{ sum += $NF }} END {{ print sum }}'"
    ));
    assert!((1..=8).contains(&logins.trim().parse().unwrap()), "{logins}");

    site.fails(&format!("ctl cluster status {alice}:wrong"), "because the request was denied");
}

#[test]
fn a_scrape_reads_no_file_while_the_file_system_hangs() {
    if !can_trace() {
        return;
    }
    let site = Site::started(3, "");
    site.eventually("ctl move-leader m1 && ctl cluster status");

    // The member names its files through the descriptor of its directory.
    let paths =
        String::from_iter((3..100).map(|fd| format!(" -P /proc/self/fd/{fd}/repairs.json")));
    let _tracer = site.hang(3, "openat", &paths);
    site.wait_for_metric(3, "wal_stalled");
}

#[test]
fn a_wrong_peer_url_is_named() {
    let site = Site::started(3, "");
    let url = format!("https://{}:3999", site.host);
    site.eventually(&format!("ctl member update m3 --peer-urls {url}"));

    let finding = site.finding("link_failing");
    assert!(finding.starts_with("m3 ") && finding.contains(&url), "{finding}");
    site.fails("ctl cluster status", "[link_failing]");
    site.ok("ctl member can-stop m1; ctl member can-stop m2");
    site.wait_for_metric(1, "link_failing");
    site.eventually(r#"grep '"peer-name":"m3"' m1.log"#);
}

#[test]
fn a_failing_backup_shows_its_error_until_it_works_again() {
    let site = Site::started(1, BACKUP);
    // A member that found no directory in between would create a new one.
    let pid = site.running[&1].pid();
    let at_once = |script| site.ok(&format!("kill -STOP {pid}; {script}; kill -CONT {pid}"));
    at_once("mv backup away; touch backup");
    site.ok("ctl put k v");
    let finding = site.finding("backup_failing");
    assert!(
        finding.starts_with("the backup is failing on m1: ") && finding.contains("directory"),
        "{finding}"
    );

    at_once("rm backup; mv away backup");
    site.eventually("ctl cluster status -w json | grep '\"notices\":\\[\\]'");
}

#[test]
fn the_busiest_client_is_named() {
    let site = Site::started(1, "");
    let _load = site.spawn("bench", "exec drystone bench range --endpoints $ETCDCTL_ENDPOINTS --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT \
         --key $ETCDCTL_KEY --keys 1 --rate 200 --duration 2m");
    site.eventually("ctl cluster status | grep '^Busiest client: *user root at 127.*(Range, '");
}

#[test]
fn sampling_the_load_is_not_logged_as_a_slow_request() {
    let site = Site::started(1, "");
    site.ok("ctl top --once");
    let log = std::fs::read_to_string(site.path("m1.log")).unwrap();
    assert!(!log.contains("Inspection/Load"), "{log}");
}

#[test]
fn the_command_line_explains_mistakes_in_its_own_words() {
    let site = Site::started(1, "");
    site.fails("ctl move-leader m7", "there is no member \"m7\". The cluster's members are m1");
    site.fails("ctl top --command-timeout 1", "expected a duration with a unit");
    site.fails(
        "drystone utl backup verify --max-age 1 file:///b",
        "expected a duration with a unit",
    );
    site.fails("drystone gateway strat", "the only subcommand is start");

    let complete = |word: &str| {
        site.ok(&format!(
            "bash -c 'source <(drystone completion bash); COMP_WORDS=(drystone \"{word}\"); COMP_CWORD=1; \
             _drystone drystone \"{word}\" drystone; echo ${{COMPREPLY[*]}}'"
        ))
    };
    assert!(complete("").starts_with("ctl ") && !complete("").contains("--"));
    assert!(complete("--data").contains("--data-dir"));
}
