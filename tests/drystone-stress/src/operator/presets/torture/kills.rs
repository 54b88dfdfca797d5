//! Kills members, and waits each time until the cluster serves again.

use super::Config;
use crate::counts::spread;
use crate::operator::cluster::Operator;
use crate::operator::plan::Step;
use crate::report::Report;
use crate::state::RunState;
use anyhow::ensure;
use std::time::Duration;

/// From a kill until the member is started again.
const DOWN: Duration = Duration::from_millis(500);
/// From a recovery until the next kill.
const PAUSE: Duration = Duration::from_millis(1500);

#[derive(Default)]
pub(super) struct Figures {
    /// Processes killed.
    kills: usize,
    /// Raft's term before the first kill and after the last.
    terms: (u64, u64),
    /// The longest time without an acknowledged write, for each kill of the leader.
    leader_gaps: Vec<Duration>,
    /// The same for each kill of all members.
    all_gaps: Vec<Duration>,
}

impl Figures {
    pub(super) fn add_to(&self, report: &mut Report) {
        let (first, last) = self.terms;
        let elections = last.saturating_sub(first);
        report.figure("kills of the leader", self.leader_gaps.len());
        report.figure("kills of all members", self.all_gaps.len());
        report.figure("processes killed", self.kills);
        report.figure("elections (terms)", format!("{elections} ({first} to {last})"));
        report.figure("no write acknowledged, leader killed", spread(&self.leader_gaps));
        report.figure("no write acknowledged, all killed", spread(&self.all_gaps));
    }
}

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
    let first_term = operator.status(0).await?.raft_term;
    until_written(operator, state).await?;
    for round in 0..config.kills + config.all_kills {
        operator.step(Step::Wait(PAUSE)).await?;
        let (members, gaps) = if round < config.kills {
            (vec![operator.until_there_is_a_leader().await?], &mut figures.leader_gaps)
        } else {
            (operator.members(), &mut figures.all_gaps)
        };
        state.take_gap();
        operator.note(format!("members {members:?} are killed"));
        operator.kill_at_once(&members).await?;
        figures.kills += members.len();
        operator.step(Step::Wait(DOWN)).await?;
        members.iter().try_for_each(|n| operator.start(*n))?;
        for n in &members {
            operator.nodes[*n].process.ready().await?;
        }
        until_written(operator, state).await?;
        let gap = state.take_gap();
        gaps.push(gap);
        eprintln!("torture: killed members {members:?}; no write was acknowledged for {gap:.2?}");
    }
    operator.step(Step::Wait(PAUSE)).await?;
    figures.terms = (first_term, operator.status(0).await?.raft_term);
    Ok(())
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
