//! One member becomes three as quickly as an operator or a script can add them.

use super::{POLL, STEP_MAX, Writer, check, restart_if_ended};
use crate::members::retrying_client;
use anyhow::{Context as _, ensure};
use drystone_api::etcdserverpb as pb;
use drystone_cluster::{Cluster, Launch, Member, Program};
use rand::Rng as _;
use rand::rngs::SmallRng;
use std::time::Duration;
use tokio::time::Instant;

/// A member is added at most so long after the one before gave its first answer.
const GAP_MAX: Duration = Duration::from_millis(1500);

pub(super) async fn run(
    cluster: &mut Cluster,
    program: &Program,
    launch: &Launch,
    mut random: SmallRng,
) -> anyhow::Result<String> {
    first_answer(cluster.member_mut(0)).await?;
    let writer = Writer::start(&cluster.endpoints());
    let mut seen = Vec::new();
    for ordinal in ["second", "third"] {
        // Most of them early: that is where members know least of each other.
        let gap = GAP_MAX.mul_f64(random.random::<f64>().powi(3));
        tokio::time::sleep(gap).await;
        let mut member = cluster.prepare(program, launch)?;
        let (id, refusals) = add(&cluster.endpoints(), &member.peer_url()).await?;
        let mut flags: Vec<&str> = launch.flags.iter().map(String::as_str).collect();
        flags.push("--initial-cluster-state=existing");
        member.set_flags(&flags);
        member.spawn()?;
        let restarts = first_answer(&mut member)
            .await
            .with_context(|| format!("the {ordinal} member, added after {gap:.1?}"))?;
        cluster.add_member(member, id);
        writer.goes_on().await.with_context(|| format!("with the {ordinal} member"))?;
        let mut text = format!("{ordinal} after {gap:.1?}");
        for (count, what) in [(refusals, "refused"), (restarts, "restarted")] {
            if count > 0 {
                text.push_str(&format!(", {what} {count} time(s)"));
            }
        }
        seen.push(text);
    }
    cluster.ready().await?;
    let written = writer.stop();
    check(cluster.members(), &written).await?;
    Ok(format!("{}; {} writes", seen.join("; "), written.len()))
}

/// Waits until a member answers anything at all; how often it had to be started again.
async fn first_answer(member: &mut Member) -> anyhow::Result<u32> {
    let until = Instant::now() + STEP_MAX;
    let endpoint = [member.client_address().to_owned()];
    let mut restarts = 0;
    loop {
        if retrying_client(&endpoint).status(pb::StatusRequest {}).await.is_ok() {
            return Ok(restarts);
        }
        restart_if_ended(member, &mut restarts).await?;
        ensure!(Instant::now() < until, "it does not answer within {STEP_MAX:?}");
        tokio::time::sleep(POLL).await;
    }
}

/// Adds a member; its id, and how often that was refused before.
async fn add(endpoints: &[String], peer_url: &str) -> anyhow::Result<(u64, u32)> {
    let until = Instant::now() + STEP_MAX;
    let client = retrying_client(endpoints);
    let mut refusals = 0;
    loop {
        let request =
            pb::MemberAddRequest { peer_ur_ls: vec![peer_url.to_owned()], is_learner: false };
        let error = match client.member_add(request).await {
            Ok(added) => {
                let id = added.member.context("the answer names no member")?.id;
                return Ok((id, refusals));
            }
            Err(error) => error,
        };
        // An error may have come after the change was made.
        let request = pb::MemberListRequest { linearizable: false };
        if let Ok(listed) = client.member_list(request).await {
            let of_it = |member: &&pb::Member| member.peer_ur_ls.iter().any(|url| url == peer_url);
            if let Some(member) = listed.members.iter().find(of_it) {
                return Ok((member.id, refusals));
            }
        }
        refusals += 1;
        if Instant::now() > until {
            return Err(error).context("member add is refused for good");
        }
        tokio::time::sleep(POLL).await;
    }
}
