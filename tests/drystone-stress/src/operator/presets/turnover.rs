//! Membership churn: a fourth member joins as a learner and is promoted, the leader is removed, and
//! members whose disks were wiped rejoin by themselves.

use crate::operator::cluster::Operator;
use crate::operator::plan::Who::Member;
use crate::operator::plan::{Fault, Step};
use anyhow::{Context as _, ensure};
use drystone_cluster::Stop;
use rand::RngExt as _;
use rand::rngs::SmallRng;
use std::process::ExitStatus;
use std::time::Duration;

/// A member that is killed while it rejoins runs for at most so long.
const LIFE_MAX: Duration = Duration::from_millis(1500);
/// What a member without its data logs when it may not rejoin by itself.
const REFUSAL: &str = "etcdctl member remove";

pub(super) async fn run(
    operator: &mut Operator,
    wipes: u32,
    crashes: u32,
    mut random: SmallRng,
) -> anyhow::Result<String> {
    operator.check_members().await?;
    operator.note("a fourth member joins");
    let fourth = operator.add_node()?;
    operator.join(fourth).await?;
    ensure!(operator.nodes[fourth].exits == 0, "the fourth member has exited");
    operator.until_writes_go_on().await?;

    let leader = operator.until_there_is_a_leader().await?;
    operator.note(format!("the leader, member {leader}, is removed"));
    operator.remove(leader).await?;
    let status = exit_of(operator, leader).await?;
    ensure!(status.success(), "the removed leader ended with {status}");
    operator.until_writes_go_on().await?;

    for wipe in 0..wipes {
        let leader = operator.until_there_is_a_leader().await?;
        let n = if wipe == 0 { leader } else { operator.others(leader)[0] };
        wipe_one(operator, n, crashes, &mut random).await?;
        operator.until_writes_go_on().await?;
    }
    Ok(format!("one member joined, the leader left, {wipes} wiped member(s) rejoined"))
}

async fn exit_of(operator: &mut Operator, n: usize) -> anyhow::Result<ExitStatus> {
    let exit = async |it: &mut Operator| it.nodes[n].process.reap().context("it runs");
    operator.until(&format!("member {n} to exit"), exit).await
}

/// Wipes a member's disk. It refuses to start, then rejoins by itself with `--auto-join`, though it is
/// killed meanwhile again and again.
async fn wipe_one(
    operator: &mut Operator,
    n: usize,
    crashes: u32,
    random: &mut SmallRng,
) -> anyhow::Result<()> {
    let old = operator.until("its id", async |it| it.id(n).await).await?;
    operator.step(Step::Fault(Member(n), Fault::KILL)).await?;
    operator.wipe(n)?;
    operator.nodes[n].flags.clear();
    operator.spawn(n)?;
    let status = exit_of(operator, n).await?;
    let has_hint = operator.nodes[n].process.log_tail().contains(REFUSAL);
    ensure!(!status.success() && has_hint, "a wiped member is not refused with a hint: {status}");

    operator.nodes[n].flags = vec!["--auto-join".to_owned()];
    operator.start(n)?;
    for _ in 0..crashes {
        let life = random.random_range(Duration::ZERO..LIFE_MAX);
        operator.steps(&[Step::Wait(life), Step::Restart(Member(n), Stop::Kill)]).await?;
    }
    let is_new =
        async |it: &mut Operator| it.listed(n).await?.filter(|it| it.id != old).context("no");
    operator.until("the wiped member to get a new ID", is_new).await?;
    operator.until_it_votes(n).await?;
    ensure!(operator.nodes[n].exits == 0, "member {n} has exited while it rejoined");
    operator.forget_harm(n);
    Ok(())
}
