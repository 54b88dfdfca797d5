//! Kills members, and waits each time until the cluster serves again.

use super::{Config, Figures};
use crate::members::{Leader, leader};
use crate::state::RunState;
use anyhow::{bail, ensure};
use drystone_cluster::{Cluster, Stop};
use rustix::process::Signal;
use std::time::Duration;
use tokio::time::Instant;

/// From a restart until there is a leader, and writes are acknowledged again.
const RECOVERY_MAX: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(25);

/// The kills of one run.
pub(super) struct Kills<'a> {
    pub(super) cluster: &'a mut Cluster,
    pub(super) state: &'a RunState,
    pub(super) config: &'a Config,
    pub(super) figures: &'a mut Figures,
}

impl Kills<'_> {
    /// Does all kills.
    ///
    /// # Errors
    /// The cluster did not serve again, or a member ended by itself.
    pub(super) async fn all(&mut self) -> anyhow::Result<()> {
        let first = self.leader().await?;
        self.write_after(0).await?;
        for round in 1..=self.config.leader_kills {
            self.pause().await?;
            let leader = self.leader().await?.member;
            let gap = self.kill(&[leader]).await?;
            self.figures.leader_gaps.push(gap);
            self.log(&format!("the leader, {round} of {}", self.config.leader_kills), gap);
        }
        let all: Vec<usize> = (0..self.cluster.members().len()).collect();
        for round in 1..=self.config.all_kills {
            self.pause().await?;
            let gap = self.kill(&all).await?;
            self.figures.all_gaps.push(gap);
            self.log(&format!("all members, {round} of {}", self.config.all_kills), gap);
        }
        self.pause().await?;
        let last = self.leader().await?;
        self.figures.terms = (first.term, last.term);
        Ok(())
    }

    fn log(&self, what: &str, gap: Duration) {
        let writes = self.state.acknowledged();
        eprintln!(
            "torture: killed {what}; no write was acknowledged for {gap:.2?}; {writes} writes so far"
        );
    }

    /// Lets the load run for a while, in which no member may end by itself.
    async fn pause(&mut self) -> anyhow::Result<()> {
        let until = Instant::now() + self.config.pause;
        while Instant::now() < until {
            tokio::time::sleep(POLL).await;
            for n in 0..self.cluster.members().len() {
                let member = self.cluster.member_mut(n);
                if let Some(status) = member.ended() {
                    bail!("{} ended by itself: {status}\n{}", member.name(), member.log_tail());
                }
            }
        }
        Ok(())
    }

    async fn leader(&self) -> anyhow::Result<Leader> {
        let until = Instant::now() + RECOVERY_MAX;
        while Instant::now() < until {
            if let Some(leader) = leader(&self.state.endpoints).await {
                return Ok(leader);
            }
            tokio::time::sleep(POLL).await;
        }
        bail!("no leader within {RECOVERY_MAX:?}\n{}", self.cluster.logs())
    }

    /// Waits for an acknowledged write after the first `writes`.
    async fn write_after(&self, writes: u64) -> anyhow::Result<()> {
        let until = Instant::now() + RECOVERY_MAX;
        while self.state.acknowledged() <= writes {
            ensure!(
                Instant::now() < until,
                "no write was acknowledged within {RECOVERY_MAX:?}\n{}",
                self.cluster.logs()
            );
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    /// Kills these members at once, starts them again, and waits until they answer and writes are
    /// acknowledged. Gives the longest time without an acknowledged write.
    async fn kill(&mut self, members: &[usize]) -> anyhow::Result<Duration> {
        self.state.take_gap();
        for n in members {
            self.cluster.members()[*n].signal(Signal::KILL)?;
        }
        for n in members {
            self.cluster.member_mut(*n).stop(Stop::Kill).await?;
            self.state.count_restart(*n);
        }
        self.figures.kills += members.len();
        tokio::time::sleep(self.config.down).await;
        for n in members {
            self.cluster.member_mut(*n).spawn()?;
        }
        for n in members {
            self.cluster.member_mut(*n).ready().await?;
        }
        self.write_after(self.state.acknowledged()).await?;
        Ok(self.state.take_gap())
    }
}
