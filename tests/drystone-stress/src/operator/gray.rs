//! Times requests during gray failures, and tells the judge's `liveness` rules which faults are active at what time.

mod expensive;
mod observer;

pub(super) use expensive::saturate;

use super::cluster::Operator;
use super::network::Network;
use super::node::Node;
use super::plan::Gray;
use super::property::Property;
use anyhow::{Context as _, anyhow};
use drystone_judge::liveness::{self, Conditions, Voter};
use expensive::Backlog;
use observer::Observer;
use std::time::Duration;
use tokio::task::JoinSet;

/// One round of gray failures, from [`Gray::Observe`] to [`Gray::Judge`].
pub(super) struct Observation {
    observer: Observer,
    /// Without the ballast, no transaction is expensive.
    backlog: Option<Backlog>,
    is_busy: bool,
    /// They end when this is dropped.
    clients: JoinSet<()>,
    extra_load: JoinSet<()>,
    abandoned_leases: JoinSet<anyhow::Result<()>>,
}

fn voter(node: &Node) -> Voter {
    if node.is_paused || node.next_start.is_none() {
        Voter::Absent
    } else if node.freeze.is_some() {
        Voter::Hung
    } else {
        Voter::Works(node.sync_delay)
    }
}

impl Operator {
    pub(super) async fn gray(&mut self, step: Gray) -> anyhow::Result<()> {
        match step {
            Gray::Observe => self.begin_observation().await,
            Gray::Busy(n) => {
                let client = self.clients.patient(n, expensive::CALL_MAX);
                let observation = self.observation()?;
                observation.is_busy = true;
                let backlog = observation.backlog.as_ref().context("there is no ballast")?;
                backlog.send(&client, &mut observation.extra_load);
                Ok(())
            }
            Gray::Saturate => {
                let clients =
                    Vec::from_iter(self.members().into_iter().map(|n| self.clients.of(n)));
                saturate(&clients, &mut self.observation()?.extra_load);
                Ok(())
            }
            Gray::Heal => self.heal().await,
            Gray::Judge => self.judge_observation(),
        }
    }

    /// Has a member grant leases whose clients die at once.
    pub(super) fn abandon_leases(&mut self, n: usize, ttls: &[i64]) -> anyhow::Result<()> {
        let Observation { observer, abandoned_leases, .. } = self.observation()?;
        for ttl in ttls {
            abandoned_leases.spawn(observer.clone().abandon_lease(n, *ttl));
        }
        Ok(())
    }

    fn observation(&mut self) -> anyhow::Result<&mut Observation> {
        self.observation.as_mut().context("the plan lacks an `Observe` step")
    }

    pub(super) fn conditions(&self) -> Conditions {
        Conditions {
            voters: self.nodes.iter().map(voter).collect(),
            cuts: self.network().map(Network::cuts).unwrap_or_default(),
            is_busy: self.observation.as_ref().is_some_and(|it| it.is_busy),
        }
    }

    /// Call this after anything that may have changed the conditions, with the time at which it began.
    pub(super) fn record_conditions(&self, since: Duration) {
        if let Some(observation) = &self.observation {
            observation.observer.change(self.conditions(), since);
        }
    }

    async fn begin_observation(&mut self) -> anyhow::Result<()> {
        // A transfer of the leadership must be over, or it would count as an election.
        self.write_through_all().await?;
        let measure = async |it: &mut Operator| {
            let client = it.clients.patient(0, expensive::CALL_MAX);
            if it.setup.options.has_ballast {
                Backlog::measure(&client).await.map(Some)
            } else {
                Ok(None)
            }
        };
        let backlog = self.until("an expensive transaction", measure).await?;
        // Slower members may still be applying those transactions.
        self.write_through_all().await?;

        let (observer, clients) =
            self.until("leases", async |it| Observer::start(it).await).await?;
        let (extra_load, abandoned_leases) = (JoinSet::new(), JoinSet::new());
        self.observation = Some(Observation {
            observer,
            backlog,
            is_busy: false,
            clients,
            extra_load,
            abandoned_leases,
        });
        Ok(())
    }

    async fn heal(&mut self) -> anyhow::Result<()> {
        let since = self.begun.elapsed();
        let (running, stopped): (Vec<usize>, Vec<usize>) =
            self.members().into_iter().partition(|n| self.nodes[*n].next_start.is_some());
        self.observation()?.extra_load.shutdown().await;
        self.network()?.restore_all()?;
        for n in running {
            self.resume(n).await?;
        }
        self.record_conditions(since);

        // Starting and applying a backlog count as catching up, which has no deadline.
        for n in stopped {
            self.resume(n).await?;
            self.until_it_serves(n).await?;
        }
        if self.observation()?.is_busy {
            self.write_through_all().await?;
            self.observation()?.is_busy = false;
        }
        self.record_conditions(self.begun.elapsed());
        Ok(())
    }

    fn judge_observation(&mut self) -> anyhow::Result<()> {
        let mut observation =
            self.observation.take().context("the plan lacks an `Observe` step")?;
        while let Some(ended) = observation.abandoned_leases.try_join_next() {
            ended?.context("cannot take a lease")?;
        }

        let record = observation.observer.finish();
        drop(observation.clients);

        let findings = liveness::check(&record);
        let stalled = record.stalled(&(Duration::ZERO..Duration::MAX));
        self.note(format!("checked {:?}; the machine stalled for {stalled:.1?}", findings.checked));
        for (rule, count) in findings.checked {
            self.clients.state().count(rule, count);
        }

        let violations = findings.verdict.violations();
        if self.setup.is_baseline {
            self.broken_rules.extend(violations.iter().map(|violation| violation.rule));
        } else if !violations.is_empty() {
            std::fs::write(self.dir.join("observation.txt"), format!("{record:#.2?}"))?;
            let text = Vec::from_iter(violations.iter().map(ToString::to_string)).join("; ");
            return Err(Property::Liveness.broken_by(anyhow!(text)));
        }
        Ok(())
    }
}
