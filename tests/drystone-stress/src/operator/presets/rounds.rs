//! Rounds of faults under the recorded load, for presets whose whole history is checked at the end.

use crate::counts::spread;
use crate::load::{self, RecordedWorkload};
use crate::operator::cluster::Operator;
use crate::operator::plan::Step;
use crate::report::Report;
use crate::state::RunState;
use anyhow::ensure;
use std::time::Duration;

/// `next` returns each round. Returns the longest time without an acknowledged write in each of them.
pub(super) async fn run(
    operator: &mut Operator,
    load: &load::Config,
    report: &mut Report,
    mut next: impl FnMut(&RunState) -> anyhow::Result<Option<Vec<Step>>>,
) -> anyhow::Result<Vec<Duration>> {
    let recorder = operator.recorder().await?;
    let (state, load) = (&recorder.state, RecordedWorkload::start(&recorder, load));

    let mut gaps = Vec::new();
    let rounds = async {
        until_served(operator, state).await?;
        while let Some(steps) = next(state)? {
            state.take_gap();
            round(operator, state, &steps).await?;
            let gap = state.take_gap();
            eprintln!("round {}: no write for {gap:.2?} in {steps:?}", gaps.len() + 1);
            gaps.push(gap);
        }
        Ok(())
    };
    let injected = rounds.await;
    let finished = load.finish(injected, report).await;

    report.figure("server", operator.setup.program.title());
    report.figure("time", format!("{:.1?}", state.epoch.elapsed()));
    report.figure("rounds", gaps.len());
    report.figure("no write acknowledged, in a round", spread(&gaps));
    finished.map(|()| gaps)
}

async fn round(operator: &mut Operator, state: &RunState, steps: &[Step]) -> anyhow::Result<()> {
    operator.steps(steps).await?;
    until_served(operator, state).await?;

    // A member may notice a disk fault some seconds after its end, so the excuse lasts for one more round.
    if !steps.iter().any(|step| matches!(step, Step::Fault(_, it) if it.may_stop_member())) {
        operator.nodes.iter_mut().for_each(|node| node.had_disk_fault = false);
    }
    Ok(())
}

/// Waits for a read through every member, and for one more acknowledged write.
async fn until_served(operator: &mut Operator, state: &RunState) -> anyhow::Result<()> {
    for n in operator.members() {
        operator
            .until(&format!("member {n} to serve"), async |it| {
                Ok(it.clients.of(n).kv().get("ready").await?)
            })
            .await?;
    }

    let before = state.acknowledged();
    let is_written = async |_: &mut Operator| {
        ensure!(state.acknowledged() > before, "none is acknowledged");
        Ok(())
    };
    operator.until("a write", is_written).await
}
