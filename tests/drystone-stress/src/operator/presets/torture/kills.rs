//! Kills members, and waits each time until the cluster serves again.

use super::{Config, Figures};
use crate::members::{Leader, leader};
use crate::operator::cluster::Operator;
use crate::operator::plan::Step;
use crate::state::RunState;
use anyhow::{Context as _, ensure};

/// Does all kills.
///
/// # Errors
/// The cluster did not serve again, or a member ended by itself.
pub(super) async fn run(
    operator: &mut Operator,
    state: &RunState,
    config: &Config,
    figures: &mut Figures,
) -> anyhow::Result<()> {
    let first = find_leader(operator, state).await?;
    until_written(operator, state).await?;
    for round in 0..config.leader_kills + config.all_kills {
        operator.step(Step::Wait(config.pause)).await?;
        let (members, gaps) = if round < config.leader_kills {
            (vec![find_leader(operator, state).await?.member], &mut figures.leader_gaps)
        } else {
            (operator.members(), &mut figures.all_gaps)
        };
        state.take_gap();
        operator.note(format!("members {members:?} are killed"));
        operator.kill_at_once(&members).await?;
        members.iter().for_each(|n| state.count_restart(*n));
        figures.kills += members.len();
        operator.step(Step::Wait(config.down)).await?;
        members.iter().try_for_each(|n| operator.start(*n))?;
        for n in &members {
            operator.nodes[*n].process.ready().await?;
        }
        until_written(operator, state).await?;
        let gap = state.take_gap();
        gaps.push(gap);
        eprintln!("torture: killed members {members:?}; no write was acknowledged for {gap:.2?}");
    }
    operator.step(Step::Wait(config.pause)).await?;
    figures.terms = (first.term, find_leader(operator, state).await?.term);
    Ok(())
}

async fn find_leader(operator: &mut Operator, state: &RunState) -> anyhow::Result<Leader> {
    operator.until("a leader", async |_| leader(&state.endpoints).await.context("none")).await
}

/// Waits for one more acknowledged write.
async fn until_written(operator: &mut Operator, state: &RunState) -> anyhow::Result<()> {
    let before = state.acknowledged();
    let is_written = async |_: &mut Operator| {
        ensure!(state.acknowledged() > before, "none is acknowledged");
        Ok(())
    };
    operator.until("a write", is_written).await
}
