//! Rounds of faults under the recorded load, for presets whose whole history is checked at the end.

use crate::operator::clients::recorded::{Config, RecordedWorkload, Recorder};
use crate::operator::cluster::Operator;
use crate::operator::plan::Step;
use crate::report::{Report, spread};
use anyhow::ensure;
use std::time::{Duration, Instant};

const RECOVERY_MAX: Duration = Duration::from_secs(60);
/// How long after its disk works again a member may still exit because of it.
const LATE_EXIT_MAX: Duration = Duration::from_secs(10);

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
    let excused_until = &mut vec![Instant::now(); operator.nodes.len()];
    let rounds = async {
        round(operator, recorder, &[], excused_until).await?;
        while let Some(steps) = next(recorder.acknowledged())? {
            let gap = round(operator, recorder, &steps, excused_until).await?;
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
    excused_until: &mut [Instant],
) -> anyhow::Result<Duration> {
    let before = recorder.acknowledged();
    for step in steps {
        operator.step(*step).await?;
        for (node, until) in operator.nodes.iter_mut().zip(&mut *excused_until) {
            if node.is_full || node.is_read_only {
                *until = Instant::now() + LATE_EXIT_MAX;
            }
            node.had_disk_fault = Instant::now() < *until;
        }
    }

    let (after, ended) = (recorder.acknowledged(), Instant::now());
    for n in operator.members() {
        let read = async |it: &mut Operator| Ok(it.clients.of(n).kv().get("ready").await?);
        operator.until(&format!("member {n} to serve"), read).await?;
    }
    operator.until_true("a write", |_| recorder.acknowledged() > after).await?;
    ensure!(ended.elapsed() < RECOVERY_MAX, "the cluster served only after {:?}", ended.elapsed());
    Ok(recorder.longest_gap(before))
}
