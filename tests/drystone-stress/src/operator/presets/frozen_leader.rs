//! The leader's file system is frozen, and thawed again.
//!
//! Every write and sync on it blocks, as on a hung disk. Within two election timeouts it must have lost
//! the leadership, the others must go on serving, no lease may expire early, and after the thaw it must
//! catch up. The judge's `liveness` rules check the service and the leases.

use crate::operator::cluster::Operator;
use crate::operator::plan::Who::Member;
use crate::operator::plan::{Fault, Gray, Step};
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Members' election timeout: etcd's default.
const ELECTION: Duration = Duration::from_millis(1_000);
/// TTLs of the leases that are left to expire, some of them while the disk is frozen.
const LEFT_TTLS: [i64; 6] = [6, 8, 10, 14, 20, 30];
const POLL: Duration = Duration::from_millis(10);
/// The load alone, before the disk is frozen.
const BEFORE: Duration = Duration::from_secs(2);

pub(super) async fn run(operator: &mut Operator, time: Duration) -> anyhow::Result<String> {
    operator.check_members().await?;
    let leader = operator.until_there_is_a_leader().await?;
    let id = operator.id(leader).await?;
    let others = operator.others(leader);
    operator.step(Step::Gray(Gray::Observe)).await?;
    operator.abandon_leases(others[0], &LEFT_TTLS)?;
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
    let caught_up = thawed.elapsed();
    operator.step(Step::Gray(Gray::Judge)).await?;
    Ok(format!(
        "the leader stepped down after {lost:.2?}, another led after {taken:.2?}, {writes} writes \
         while frozen, caught up in {caught_up:.2?}, no lease ended early"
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
