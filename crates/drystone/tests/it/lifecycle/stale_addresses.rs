//! Members restart at new addresses while the others keep dialing the old ones, as with cached DNS.

use super::ALL;
use super::site::Site;
use drystone_process::{Signal, Urls};

/// The log is truncated after a few entries, so that a member that lags needs a snapshot.
const SHORT_LOG: &[&str] = &["--snapshot-count=2", "--snapshot-catchup-entries=4"];

impl Site {
    fn led_by_first(flags: &[&str]) -> Self {
        let site = Self::started(ALL, flags);
        ALL.iter().for_each(|n| drop(site.ask(*n, "put k v")));
        site.move_leader_to(0);
        site
    }

    fn move_leader_to(&self, n: usize) {
        let (id, _) = self.entry(0, n).unwrap();
        let words = format!("move-leader {id}");
        self.awaited(|| ALL.iter().find_map(|n| self.ctl(*n, &words).ok()).ok_or(words.clone()));
    }

    /// Nothing listens at the member's advertised peer URL afterwards.
    fn start_elsewhere(&mut self, n: usize) {
        self.start(n, ALL, &[&format!("--listen-peer-urls={}", Urls::free().peer)]);
        self.ask(n, "get k");
    }
}

#[test]
fn snapshots_and_lease_calls_reach_a_member_that_cannot_be_dialed() {
    let mut site = Site::led_by_first(SHORT_LOG);
    let granted = site.ask(0, "lease grant 600");
    let lease = granted.split(' ').nth(1).unwrap();
    site.terminate(2);
    for n in 0..30 {
        site.ask(0, &format!("put k {n}"));
    }

    site.start_elsewhere(2);
    site.wait_for_log(2, "received and saved a snapshot");
    site.move_leader_to(2);

    assert!(site.ask(1, &format!("lease keep-alive --once {lease}")).contains("TTL(600)"));
    assert!(site.ask(1, &format!("lease timetolive {lease}")).contains("TTL(600s)"));
}

#[test]
fn a_rolling_restart_waits_until_the_restarted_members_are_connected() {
    let mut site = Site::led_by_first(&[]);
    site.terminate(2);
    site.start_elsewhere(2);
    site.wait_for(" 200 ", || Ok(site.readyz(2)));
    site.terminate(1);
    site.start_elsewhere(1);

    site.wait_for("[-]peer_connections failed", || Ok(site.readyz(1)));
    assert!(site.readyz(2).contains(" 200 "), "a member that was ready stays ready");

    // Without a readiness probe, the rollout continues anyway.
    site.signal(Signal::TERM, &[0]);
    site.wait_for_log(0, "delaying shutdown");
    for n in ALL {
        site.ask(*n, "put k during");
    }

    // A voter that is down delays nothing.
    site.kill(2);
    site.wait_for_log(0, "closed etcd server");
    assert!(!site.log(0).contains("shutting down anyway"));
}

#[test]
fn a_voter_that_is_down_does_not_delay_readiness() {
    let mut site = Site::led_by_first(&[]);
    site.kill(2);
    site.terminate(1);
    site.start(1, ALL, &[]);
    site.ask(1, "get k");
    site.move_leader_to(0);
    assert!(site.readyz(1).contains(" 200 "), "{}", site.log(1));
}
