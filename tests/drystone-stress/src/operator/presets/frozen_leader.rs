//! The leader's file system is frozen, and thawed again.
//!
//! Every write and sync on it blocks, as on a hung disk. Within two election timeouts it must have lost
//! the leadership, the others must go on serving, no lease may expire early, and after the thaw it must
//! catch up.

use crate::members::with_timeout;
use crate::operator::cluster::Operator;
use crate::operator::plan::Who::Member;
use crate::operator::plan::{Fault, Step};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// Members' election timeout: etcd's default.
const ELECTION: Duration = Duration::from_millis(1_000);
/// Bound on one call about a lease.
const CALL_MAX: Duration = Duration::from_millis(1_500);
/// TTLs of the leases that are renewed, in seconds: less than the disk is frozen.
const RENEWED_TTLS: [u32; 4] = [5; 4];
/// TTLs of the leases that are left to expire, some of them while the disk is frozen.
const LEFT_TTLS: [u32; 6] = [6, 8, 10, 14, 20, 30];
const POLL: Duration = Duration::from_millis(10);
/// The load alone, before the disk is frozen.
const BEFORE: Duration = Duration::from_secs(2);

pub(super) async fn run(operator: &mut Operator, time: Duration) -> anyhow::Result<String> {
    operator.check_members().await?;
    let leader = operator.until_there_is_a_leader().await?;
    let id = operator.id(leader).await?;
    let others = operator.others(leader);
    let mut leases = JoinSet::new();
    let renewed = RENEWED_TTLS.map(|ttl| (ttl, true));
    for (ttl, renews) in renewed.into_iter().chain(LEFT_TTLS.map(|ttl| (ttl, false))) {
        let lease =
            Lease::grant(with_timeout(operator.clients.config(&others), CALL_MAX), ttl).await?;
        leases.spawn(lease.follow(renews));
    }
    operator.steps(&[Step::Wait(BEFORE), Step::Fault(Member(leader), Fault::HungDisk)]).await?;

    let frozen = Instant::now();
    let before = operator.clients.acknowledged();
    let lost = first_status(operator.clients.of(leader), |leads| leads != id, time);
    let taken =
        first_status(operator.clients.of(others[0]), |leads| leads != id && leads != 0, time);
    let (lost, taken) = tokio::join!(lost, taken);
    let lost = lost.context("the leader never lost its leadership")?;
    let taken = taken.context("the leader was never replaced")?;
    ensure!(lost <= 2 * ELECTION, "the leader lost its leadership only after {lost:.2?}");
    operator.wait(time.saturating_sub(frozen.elapsed())).await?;
    let writes = operator.clients.acknowledged() - before;
    ensure!(writes > 0, "no write was acknowledged while the disk was frozen");

    ensure!(operator.nodes[leader].exits == 0, "the leader has exited");
    operator.step(Step::Resume(Member(leader))).await?;
    let thawed = Instant::now();
    operator.until_it_serves(leader).await?;
    ensure!(operator.nodes[leader].exits == 0, "the leader has exited after the thaw");
    while let Some(followed) = leases.try_join_next() {
        followed??;
    }
    Ok(format!(
        "the leader stepped down after {lost:.2?}, another led after {taken:.2?}, {writes} writes \
         while frozen, caught up in {:.2?}, no lease ended early",
        thawed.elapsed()
    ))
}

/// How long it takes until a member names such a leader, if that is at most `max`.
async fn first_status(
    client: Client,
    is_it: impl Fn(u64) -> bool,
    max: Duration,
) -> Option<Duration> {
    let begun = Instant::now();
    while begun.elapsed() < max {
        if client.status(pb::StatusRequest {}).await.is_ok_and(|status| is_it(status.leader)) {
            return Some(begun.elapsed());
        }
        sleep(POLL).await;
    }
    None
}

/// A lease without keys, so that its end makes no revision.
struct Lease {
    client: Client,
    id: i64,
    ttl: Duration,
    /// A moment from which it has all of its time.
    renewed: Instant,
}

impl Lease {
    async fn grant(client: Client, ttl: u32) -> anyhow::Result<Lease> {
        let renewed = Instant::now();
        let id = client.lease_grant(pb::LeaseGrantRequest { ttl: ttl.into(), id: 0 }).await?.id;
        Ok(Lease { client, id, ttl: Duration::from_secs(ttl.into()), renewed })
    }

    /// Returns when the lease has ended, with an error if that was early.
    async fn follow(mut self, renews: bool) -> anyhow::Result<()> {
        // A follower may not have applied the grant yet.
        sleep(BEFORE / 2).await;
        loop {
            let asked = Instant::now();
            if renews && self.renewed.elapsed() > self.ttl / 5 {
                let answer = self.client.keep_alive_once(self.id).await;
                if answer.is_ok_and(|answer| answer.ttl > 0) {
                    self.renewed = asked;
                }
            }
            let listed = self.client.lease_leases(pb::LeaseLeasesRequest {}).await;
            let has_ended =
                listed.is_ok_and(|it| it.leases.iter().all(|lease| lease.id != self.id));
            if has_ended {
                let left = self.ttl.saturating_sub(self.renewed.elapsed());
                ensure!(left.is_zero(), "a lease of {:?} ended {left:.2?} too early", self.ttl);
                return Ok(());
            }
            sleep(POLL * 10).await;
        }
    }
}
