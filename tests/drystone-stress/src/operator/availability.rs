//! Compares availability with etcd's: wherever etcd serves correct data, Drystone must too.
//!
//! etcd follows a plan first, and each [`Step::Probe`] records which members serve. Drystone then
//! follows the same plan, and must serve through the same members. No durations are compared: etcd
//! gets seconds and Drystone gets minutes, so a busy machine only lowers what is required.

mod exemption;
mod probe;

use super::cluster::{Operator, Setup};
use super::node::Node;
use super::patience;
use super::plan::{Gray, Mistake, Step, Who};
use super::property::Property;
use crate::report::Run;
use anyhow::{Context as _, anyhow};
use exemption::Exemption;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// How long a member of etcd may fail before it counts as not serving.
const ETCD_PATIENCE: Duration = Duration::from_secs(6);
const ETCD_PATIENCE_WITH_SLOW_DISKS: Duration = Duration::from_secs(20);
/// How often exemptions are evaluated again while a member of Drystone does not serve.
const REVIEW_INTERVAL: Duration = Duration::from_secs(10);

/// The active faults of a member, apart from those of its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Faults {
    is_down: bool,
    is_hung: bool,
    is_full: bool,
    /// The others cannot open connections to it.
    is_unreachable: bool,
    sync_delay: Duration,
    mistake: Option<Mistake>,
}

impl Faults {
    fn of(node: &Node) -> Faults {
        Faults {
            is_down: node.next_start.is_none() || node.is_paused,
            is_hung: node.freeze.is_some(),
            is_full: node.is_full,
            is_unreachable: node.ip != node.published_ip || node.mistake == Some(Mistake::PeerUrl),
            sync_delay: node.sync_delay,
            mistake: node.mistake,
        }
    }
}

/// What etcd did in one step.
#[derive(Debug)]
struct Observation {
    /// The step, with the leader's number in place of [`Who::Leader`].
    step: Step,
    /// Before a step that hits a member, and after a probe.
    leader: Option<usize>,
    faults: Vec<Faults>,
    /// The members that served, if the step is a probe.
    serving: Vec<usize>,
}

/// How etcd fared with a plan.
#[derive(Debug, Default)]
pub(super) struct Baseline {
    /// One for each step, until etcd failed.
    observations: Vec<Observation>,
    failure: Option<String>,
    /// The `liveness` rules that it broke. They are only reported.
    broken_rules: BTreeSet<&'static str>,
}

impl Baseline {
    /// Runs the steps on etcd. It may fail in them, but must work before the first: otherwise a
    /// broken installation would pass every comparison.
    pub(super) async fn record(setup: Setup, seed: u64, steps: &[Step]) -> Result<Baseline, Run> {
        let mut baseline = Baseline::default();
        let run = Operator::run(setup, seed, async |etcd| {
            etcd.prepare().await.context("etcd does not work even without faults")?;

            // Nothing is compared after the last check.
            let is_check = |step: &Step| matches!(step, Step::Probe | Step::Gray(Gray::Judge));
            let count = steps.iter().rposition(is_check).map_or(0, |at| at + 1);
            for step in &steps[..count] {
                match etcd.observe(*step).await {
                    Ok(observation) => baseline.observations.push(observation),
                    Err(error) => {
                        baseline.end(*step, &error);
                        break;
                    }
                }
            }
            baseline.broken_rules.clone_from(&etcd.broken_rules);
            Ok(String::new())
        })
        .await;
        if run.seen.is_ok() { Ok(baseline) } else { Err(run) }
    }

    fn end(&mut self, step: Step, error: &anyhow::Error) {
        self.failure = Some(format!("etcd failed in {step:?}: {}", error.root_cause()));

        // The data may have been wrong ever since all members were last checked.
        if error.downcast_ref() == Some(&Property::RightAnswers) {
            let checked = self.observations.iter().rposition(|it| it.step == Step::Recover);
            self.observations.truncate(checked.map_or(0, |at| at + 1));
        }
    }
}

/// Of the members that served in etcd, those that must serve in Drystone.
fn required(serving: &[usize], exemptions: &[Option<Exemption>]) -> Vec<usize> {
    let rest: Vec<usize> = serving.iter().copied().filter(|n| exemptions[*n].is_none()).collect();
    let may_need_exempt_vote =
        exemptions.iter().any(Option::is_some) && rest.len() * 2 <= exemptions.len();
    if may_need_exempt_vote { Vec::new() } else { rest }
}

/// What became of the cases in which a member of etcd served.
#[derive(Debug, Default)]
struct Tally {
    matched: usize,
    exempt: usize,
    incomparable: usize,
}

impl Operator {
    fn faults(&self) -> Vec<Faults> {
        self.nodes.iter().map(Faults::of).collect()
    }

    async fn observe(&mut self, mut step: Step) -> anyhow::Result<Observation> {
        let mut leader = None;
        if let Some(who) = step.who_mut() {
            leader = self.leader().await;
            if *who == Who::Leader {
                *who = Who::Member(leader.unwrap_or(0));
            }
        }
        self.step(step).await?;

        let faults = self.faults();
        let mut serving = Vec::new();
        if step == Step::Probe {
            let mut members = self.members();
            members.retain(|n| !faults[*n].is_down);
            let patience =
                if self.has_slow_disk() { ETCD_PATIENCE_WITH_SLOW_DISKS } else { ETCD_PATIENCE };
            let failures = self.probe(&members, patience).await?;
            serving.extend(members.into_iter().filter(|n| !failures.contains_key(n)));
            leader = self.leader().await;
        }
        Ok(Observation { step, leader, faults, serving })
    }

    /// Runs the steps that etcd ran for `baseline`, and returns a summary of the comparison.
    pub(super) async fn compare(
        &mut self,
        steps: &[Step],
        baseline: &Baseline,
    ) -> anyhow::Result<String> {
        let mut tally = Tally::default();
        for etcd in &baseline.observations {
            let done = self.repeat(etcd, &mut tally).await;
            done.with_context(|| format!("in {:?}, which etcd passed", etcd.step))?;
        }
        if let Some(failure) = &baseline.failure {
            self.note(failure);
        }
        self.steps(&steps[baseline.observations.len()..]).await?;

        let Tally { matched, exempt, incomparable } = tally;
        let mut failure = baseline.failure.as_ref().map(|it| format!("; {it}")).unwrap_or_default();
        if !baseline.broken_rules.is_empty() {
            failure += &format!("; etcd broke {:?}", baseline.broken_rules);
        }
        Ok(format!(
            "where etcd served: {matched} matched, {exempt} exempt, {incomparable} not comparable{failure}"
        ))
    }

    async fn repeat(&mut self, etcd: &Observation, tally: &mut Tally) -> anyhow::Result<()> {
        if etcd.step == Step::Probe {
            return self.check_availability(etcd, tally).await;
        }

        // Faults should hit the same role in both runs. Once one is active, a transfer would
        // change its outcome. An observed round has chosen its leader already.
        let is_healthy = self.intact() == self.members()
            && self.observation.is_none()
            && self.faults().iter().all(|faults| *faults == Faults::default());
        if let Some(leader) = etcd.leader
            && is_healthy
            && self.leader().await != etcd.leader
        {
            self.step(Step::MoveLeader(Who::Member(leader))).await?;
        }
        self.step(etcd.step).await
    }

    async fn check_availability(
        &mut self,
        etcd: &Observation,
        tally: &mut Tally,
    ) -> anyhow::Result<()> {
        self.note(format!(
            "Probe: etcd served through {:?}, led by {:?}",
            etcd.serving, etcd.leader
        ));
        if self.faults() != etcd.faults {
            self.note("not comparable: a step was left out in only one of the runs");
            tally.incomparable += etcd.serving.len();
            return Ok(());
        }

        let begun = Instant::now();
        let mut pending = etcd.serving.clone();
        loop {
            tally.exempt += self.remove_exempt(&mut pending, etcd);

            let failures = self.probe(&pending, REVIEW_INTERVAL).await?;
            tally.matched += retain(&mut pending, |n| failures.contains_key(n));
            if pending.is_empty() {
                return Ok(());
            }

            // Two unreachable members cannot talk to each other. Whether one of them leads is chance.
            let leader = self.leader().await;
            let is_unreachable = |n: usize| etcd.faults[n].is_unreachable;
            if leader != etcd.leader && leader.is_some_and(is_unreachable) {
                tally.incomparable +=
                    retain(&mut pending, |n| !is_unreachable(*n) || Some(*n) == leader);
            }

            // The same goes for the two ends of a cut link.
            if let Some(other) = leader.filter(|_| leader != etcd.leader) {
                let conditions = self.conditions();
                tally.incomparable += retain(&mut pending, |n| !conditions.is_cut(other, *n));
            }

            if !pending.is_empty() && begun.elapsed() > patience::current() {
                let error =
                    anyhow!("with leader {leader:?}, these members do not serve: {failures:?}");
                return Err(Property::Availability.broken_by(error));
            }
        }
    }

    /// Removes the members that need not serve, and returns their number.
    fn remove_exempt(&mut self, pending: &mut Vec<usize>, etcd: &Observation) -> usize {
        let exemptions: Vec<_> = self.nodes.iter().map(Exemption::of).collect();
        let required = required(&etcd.serving, &exemptions);
        let removed = retain(pending, |n| required.contains(n));

        if removed > 0 {
            let reasons: Vec<_> = exemptions.iter().flatten().map(|it| it.0).collect();
            self.note(format!("only {required:?} must serve: {}", reasons.join("; ")));
        }
        removed
    }
}

/// Like [`Vec::retain`], but returns how many members were removed.
fn retain(members: &mut Vec<usize>, keep: impl Fn(&usize) -> bool) -> usize {
    let count = members.len();
    members.retain(keep);
    count - members.len()
}

#[cfg(test)]
mod tests;
