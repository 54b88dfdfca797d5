//! A member's data directory is replaced by an older copy of itself, as when a volume is restored
//! from a snapshot, while another member is away.

use super::EXITS_MAX;
use crate::operator::cluster::Operator;
use crate::operator::plan::Who::Member;
use crate::operator::plan::{Fault, Step};
use anyhow::ensure;
use drystone_cluster::Stop;
use rand::RngExt as _;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use std::time::Duration;

/// Writes that two members acknowledge before one of them loses them.
const WRITES: u64 = 30;
/// The member with all writes runs on for at most so long.
const LIFE_MAX: Duration = Duration::from_secs(2);
/// For how long the two others are left alone. They must not serve without those writes.
const WITHOUT: Duration = Duration::from_secs(8);
/// What a member logs after the first message of a leader.
const CONTACT: [&str; 2] = ["leader changed", "member is missing entries"];
/// What a member logs when it cannot recover by itself: the command that helps.
const ADVICE: &str = "member remove";

pub(super) async fn run(operator: &mut Operator, mut random: SmallRng) -> anyhow::Result<String> {
    operator.check_members().await?;
    let mut order = [0, 1, 2];
    order.shuffle(&mut random);
    let [complete, away, old] = order;
    operator.step(Step::Fault(Member(away), Fault::Stop(Stop::Terminate))).await?;
    operator.step(Step::CopyDirectory(Member(old))).await?;
    operator.until_it_serves(old).await?;
    operator.until_acknowledged(operator.clients.acknowledged() + WRITES).await?;

    operator.step(Step::Fault(Member(old), Fault::KILL)).await?;
    operator.put_copy_back(old)?;
    let log = operator.nodes[old].process.log_path().to_owned();
    let known = std::fs::read(&log)?.len();
    operator.start(old)?;
    // Before a message of the leader, nothing can tell it that its data is old.
    let contact = async |_: &mut Operator| {
        let new = String::from_utf8_lossy(&std::fs::read(&log)?[known..]).into_owned();
        ensure!(CONTACT.iter().any(|message| new.contains(message)), "there is none");
        Ok(())
    };
    operator.until("a message of the leader to the member with the old disk", contact).await?;
    let life = random.random_range(Duration::ZERO..LIFE_MAX);
    let steps = [
        Step::Wait(life),
        Step::Fault(Member(complete), Fault::KILL),
        Step::Resume(Member(away)),
        Step::Wait(WITHOUT),
        Step::Resume(Member(complete)),
    ];
    operator.steps(&steps).await?;

    let heals = async |operator: &mut Operator| {
        let advises = operator.nodes[old].process.log_tail().contains(ADVICE);
        if advises { Ok(false) } else { operator.clients.read(old).await.map(|_| true) }
    };
    if !operator.until("the member with the old disk to serve or to give advice", heals).await? {
        operator.replace(&[old]).await?;
        return Ok(format!("killed after {life:.1?}; the member said what to do"));
    }
    let exits = operator.nodes[old].exits;
    ensure!(exits <= EXITS_MAX, "the member with the old disk exits {exits} times");
    Ok(format!("killed after {life:.1?}; all healed, {exits} restart(s)"))
}
