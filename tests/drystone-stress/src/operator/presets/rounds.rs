//! Rounds of faults under the recorded load, for presets whose whole history is checked at the end.

use crate::operator::clients::recorded::{Config, RecordedWorkload, Recorder};
use crate::operator::cluster::Operator;
use crate::operator::plan::Step;
use crate::report::{Report, spread};
use std::time::Duration;

/// `next` gets the number of acknowledged puts, and returns each round. Returns the last revision, and the longest
/// time without an acknowledged put in each round.
pub(super) async fn run(
    operator: &mut Operator,
    load: Config,
    report: &mut Report,
    mut next: impl FnMut(usize) -> anyhow::Result<Option<Vec<Step>>>,
) -> anyhow::Result<(i64, Vec<Duration>)> {
    let recorder = &Recorder::new(&operator.clients, 1);
    let load = RecordedWorkload::start(recorder, load);

    let mut gaps = Vec::new();
    let rounds = async {
        round(operator, recorder, &[]).await?;
        while let Some(steps) = next(recorder.acknowledged())? {
            let gap = round(operator, recorder, &steps).await?;
            eprintln!("round {}: no write for {gap:.2?} in {steps:?}", gaps.len() + 1);
            gaps.push(gap);
        }
        Ok(())
    };
    let last = load.finish(rounds.await, report).await;

    report.figure("server", operator.setup.program.title());
    report.figure("time", format!("{:.1?}", operator.begun.elapsed()));
    report.figure("rounds", gaps.len());
    report.figure("no write acknowledged, in a round", spread(&gaps));
    Ok((last?, gaps))
}

/// After the steps, every member must serve a read, and a put must be acknowledged.
async fn round(
    operator: &mut Operator,
    recorder: &Recorder,
    steps: &[Step],
) -> anyhow::Result<Duration> {
    let before = recorder.acknowledged();
    operator.steps(steps).await?;
    for n in operator.members() {
        let read = async |it: &mut Operator| Ok(it.clients.of(n).kv().get("ready").await?);
        operator.until(&format!("member {n} to serve"), read).await?;
    }
    let after = recorder.acknowledged();
    operator.until_true("a write", |_| recorder.acknowledged() > after).await?;

    // A member may notice a disk fault some seconds after its end, so the excuse lasts for one more round.
    if !steps.iter().any(|step| matches!(step, Step::Fault(_, it) if it.may_stop_member())) {
        operator.nodes.iter_mut().for_each(|node| node.had_disk_fault = false);
    }
    Ok(recorder.longest_gap(before))
}
