//! Injects faults and undoes them.

use super::environment::Environment;
use super::figures::Figures;
use super::rules::Cut;
use super::schedule::{Fault, FaultTarget, Kind, Round};
use super::trace::{Syncs, Tracer};
use crate::members::leader;
use crate::state::RunState;
use crate::volume::Freeze;
use anyhow::{Context as _, bail, ensure};
use drystone_cluster::HarnessError;
use indicatif::ProgressBar;
use rustix::process::Signal;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tokio::time::Instant;

/// From the end of a round's faults until every member answers and writes are acknowledged.
pub(crate) const RECOVERY_MAX: Duration = Duration::from_secs(60);
/// How long a member may go on after one of its syncs has failed.
const EXIT_MAX: Duration = Duration::from_secs(10);
/// How long after the end of a disk fault a member may still stop because of it.
const LATE_STOP_MAX: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);

/// An active fault.
#[derive(Debug)]
struct Active {
    fault: Fault,
    until: Instant,
    /// Members whose process or disk it affects. No other such fault may affect them.
    members: Vec<usize>,
    effect: Effect,
}

/// What has to be undone.
#[derive(Debug)]
enum Effect {
    Killed,
    Stopped,
    Unpowered,
    Cut(Cut),
    Failing(Tracer),
    Slowed(Tracer),
    Full,
    ReadOnly,
    Frozen(Freeze),
}

impl Effect {
    /// Whether a member may stop because of it.
    fn may_stop_members(&self) -> bool {
        matches!(self, Effect::Failing(_) | Effect::Full | Effect::ReadOnly)
    }
}

/// Injects the faults of rounds, and checks that the cluster recovers after each.
pub(crate) struct FaultInjector<'a> {
    pub(crate) environment: &'a mut Environment,
    pub(crate) state: &'a RunState,
    pub(crate) figures: &'a mut Figures,
    pub(crate) bar: ProgressBar,
    active: Vec<Active>,
    /// Members that had a disk fault, with its kind and when it ended.
    disk_faults: BTreeMap<usize, (Kind, Instant)>,
}

impl<'a> FaultInjector<'a> {
    pub(crate) fn new(
        environment: &'a mut Environment,
        state: &'a RunState,
        figures: &'a mut Figures,
    ) -> FaultInjector<'a> {
        FaultInjector {
            environment,
            state,
            figures,
            bar: ProgressBar::hidden(),
            active: Vec::new(),
            disk_faults: BTreeMap::new(),
        }
    }

    /// One round: a pause, the faults, and the recovery.
    ///
    /// # Errors
    /// A member ended without a reason or did not recover, or a fault could not be injected.
    pub(crate) async fn round(&mut self, round: &Round) -> anyhow::Result<()> {
        let pause = Instant::now() + round.pause;
        while Instant::now() < pause {
            self.check_members()?;
            tokio::time::sleep(POLL).await;
        }
        self.state.take_gap();
        let begun = Instant::now();
        let mut waiting: VecDeque<Fault> = round.faults.iter().copied().collect();
        while !waiting.is_empty() || !self.active.is_empty() {
            self.end_due().await?;
            // A fault waits while another one affects its members.
            for _ in 0..waiting.len() {
                let Some(fault) = waiting.pop_front() else { break };
                let due = Instant::now() >= begun + fault.at;
                if !due || !self.is_free(&fault) {
                    waiting.push_back(fault);
                } else if let Err(error) = self.begin(fault).await {
                    return Err(error.context(fault.kind.to_string()));
                }
            }
            self.check_members()?;
            tokio::time::sleep(POLL).await;
        }
        self.recover().await
    }

    fn log(&self, text: &str) {
        let at = self.state.epoch.elapsed().as_secs_f64();
        self.bar.suspend(|| eprintln!("chaos: {at:8.3} s  {text}"));
    }

    fn is_affected(&self, member: usize) -> bool {
        self.active.iter().any(|active| active.members.contains(&member))
    }

    fn is_free(&self, fault: &Fault) -> bool {
        let mut members = 0..self.environment.members();
        match fault.target {
            _ if fault.kind.is_of_network() => true,
            FaultTarget::All | FaultTarget::Majority { .. } => {
                members.all(|member| !self.is_affected(member))
            }
            FaultTarget::Leader | FaultTarget::Follower => {
                members.any(|member| !self.is_affected(member))
            }
        }
    }

    /// The members that a fault affects now.
    async fn choose(&self, fault: &Fault) -> Vec<usize> {
        let count = self.environment.members();
        let leader = leader(&self.state.endpoints).await.map_or(0, |leader| leader.member);
        let mut followers: Vec<usize> = (0..count).filter(|member| *member != leader).collect();
        followers.rotate_left(fault.pick % (count - 1).max(1));
        let single = |mut members: Vec<usize>| {
            members.retain(|member| fault.kind.is_of_network() || !self.is_affected(*member));
            members.truncate(1);
            members
        };
        match fault.target {
            FaultTarget::All => (0..count).collect(),
            FaultTarget::Majority { with_leader } => {
                let first = if with_leader { Some(leader) } else { None };
                first.into_iter().chain(followers).take(count / 2 + 1).collect()
            }
            FaultTarget::Leader => single([leader].into_iter().chain(followers).collect()),
            FaultTarget::Follower => single(followers.into_iter().chain([leader]).collect()),
        }
    }

    async fn begin(&mut self, fault: Fault) -> anyhow::Result<()> {
        let members = self.choose(&fault).await;
        let first = *members.first().context("a fault without members")?;
        let names: Vec<&str> =
            members.iter().map(|member| self.environment.name(*member)).collect();
        let strength = match fault.kind {
            Kind::Lossy => format!(", {} %", fault.strength),
            Kind::SlowDisk => format!(", {} ms", fault.strength),
            _ => String::new(),
        };
        self.log(&format!("{}{strength}: {}", fault.kind, names.join(", ")));
        let environment = &mut *self.environment;
        let effect = match fault.kind {
            Kind::KillOne | Kind::KillAll => {
                environment.kill(&members, self.state).await?;
                Effect::Killed
            }
            Kind::PauseLeader | Kind::PauseFollower | Kind::PauseMajority => {
                environment.signal(&members, Signal::STOP)?;
                Effect::Stopped
            }
            Kind::PowerCutOne | Kind::PowerCutAll => {
                environment.power_off(&members, self.state).await?;
                Effect::Unpowered
            }
            Kind::SyncError => Effect::Failing(self.trace(first, Syncs::Fail)?),
            Kind::SlowDisk => Effect::Slowed(self.trace(first, Syncs::Slow(fault.strength))?),
            Kind::FullFollower | Kind::FullLeader | Kind::FullAll => {
                members.iter().try_for_each(|member| environment.volume(*member).fill())?;
                Effect::Full
            }
            Kind::ReadOnly => {
                environment.volume(first).refuse_writes()?;
                Effect::ReadOnly
            }
            Kind::FrozenDisk => Effect::Frozen(environment.volume(first).freeze()?),
            _ => {
                let cut = self.cut(&fault, first);
                self.environment.sandbox.network.cut(cut)?;
                Effect::Cut(cut)
            }
        };
        *self.figures.faults.entry(fault.kind).or_default() += 1;
        let members = if fault.kind.is_of_network() { Vec::new() } else { members };
        self.active.push(Active { fault, until: Instant::now() + fault.lasts, members, effect });
        Ok(())
    }

    fn cut(&self, fault: &Fault, first: usize) -> Cut {
        match fault.kind {
            Kind::Isolate => Cut::Isolated(first),
            Kind::InboundCut => Cut::Inbound(first),
            Kind::OutboundCut => Cut::Outbound(first),
            Kind::PartialCut => {
                let count = self.environment.members();
                Cut::Between(first, (first + 1 + fault.pick % (count - 1)) % count)
            }
            Kind::Lossy => Cut::Lossy(first, fault.strength),
            _ => Cut::Clients(first),
        }
    }

    fn trace(&self, member: usize, syncs: Syncs) -> anyhow::Result<Tracer> {
        let pid =
            self.environment.cluster.members()[member].pid().context("no process to trace")?;
        let rank: u64 = self.figures.faults.values().sum();
        let name = format!("{}-{rank}", self.environment.name(member));
        Tracer::attach(pid, syncs, (&self.environment.dir, &name))
    }

    async fn end_due(&mut self) -> anyhow::Result<()> {
        let now = Instant::now();
        while let Some(n) = self.active.iter().position(|active| self.is_over(active, now)) {
            let active = self.active.remove(n);
            let kind = active.fault.kind;
            self.end(active).await.with_context(|| format!("after {kind}"))?;
        }
        Ok(())
    }

    fn is_over(&self, active: &Active, now: Instant) -> bool {
        match &active.effect {
            // It ends when its member has stopped, which may take some time.
            Effect::Failing(tracer) if self.runs(&active.members) => {
                let more = if tracer.injected() > 0 { EXIT_MAX } else { Duration::ZERO };
                now >= active.until + more
            }
            Effect::Failing(_) => true,
            _ => now >= active.until,
        }
    }

    fn runs(&self, members: &[usize]) -> bool {
        members.iter().all(|member| self.environment.cluster.members()[*member].is_running())
    }

    async fn end(&mut self, active: Active) -> anyhow::Result<()> {
        let Active { fault, members, effect, .. } = active;
        if effect.may_stop_members() {
            let over = Instant::now();
            self.disk_faults.extend(members.iter().map(|member| (*member, (fault.kind, over))));
        }
        self.log(&format!("end of: {}", fault.kind));
        match effect {
            Effect::Killed => self.environment.start_again(&members)?,
            Effect::Stopped => self.environment.signal(&members, Signal::CONT)?,
            Effect::Unpowered => self.figures.journals += self.environment.power_on(&members)?,
            Effect::Cut(cut) => self.environment.sandbox.network.restore(cut)?,
            Effect::Failing(tracer) => {
                let injected = tracer.detach();
                let names: Vec<&str> =
                    members.iter().map(|member| self.environment.name(*member)).collect();
                if injected > 0 && self.runs(&members) {
                    bail!("{names:?} still ran {EXIT_MAX:?} after a sync had failed");
                }
                self.figures.syncs_failed += u64::from(injected > 0);
                // Pages of a failed sync may be lost: half of the time a power cut drops them.
                if fault.pick % 2 == 0 {
                    self.environment.power_off(&members, self.state).await?;
                    self.figures.journals += self.environment.power_on(&members)?;
                } else {
                    self.environment.start_again(&members)?;
                }
            }
            Effect::Slowed(tracer) => {
                self.figures.syncs_slowed += tracer.detach() as u64;
            }
            Effect::Full => {
                members.iter().try_for_each(|member| self.environment.volume(*member).drain())?;
                self.environment.start_again(&members)?;
            }
            Effect::ReadOnly => self.environment.repair(members[0], self.state).await?,
            Effect::Frozen(freeze) => freeze.thaw()?,
        }
        Ok(())
    }

    /// Finds members that ended by themselves. Those with a disk fault may, with an error.
    fn check_members(&mut self) -> anyhow::Result<()> {
        for member in 0..self.environment.members() {
            let Some((how, orderly)) = self.environment.ended(member, self.state) else { continue };
            let name = self.environment.name(member).to_owned();
            let log = || self.environment.cluster.members()[member].log_tail();
            let Some(kind) = self.disk_fault(member) else {
                bail!("{name} ended by itself: {how}\n{}", log());
            };
            ensure!(orderly, "{name} crashed under {kind}: {how}\n{}", log());
            *self.figures.stops.entry(kind).or_default() += 1;
            self.log(&format!("{name} stopped under {kind}: {how}"));
        }
        Ok(())
    }

    /// The fault because of which a member may stop.
    fn disk_fault(&self, member: usize) -> Option<Kind> {
        let active =
            |active: &&Active| active.members.contains(&member) && active.effect.may_stop_members();
        let now = self.active.iter().find(active).map(|active| active.fault.kind);
        let before = self.disk_faults.get(&member);
        let before = before.filter(|(_, over)| over.elapsed() < LATE_STOP_MAX);
        now.or(before.map(|(kind, _)| *kind))
    }

    /// Starts the members that do not run, and waits until all answer and writes are acknowledged.
    async fn recover(&mut self) -> anyhow::Result<()> {
        let begun = Instant::now();
        let done = tokio::time::timeout(RECOVERY_MAX, self.serve()).await;
        let late = || format!("the cluster does not serve within {RECOVERY_MAX:?}");
        let done =
            done.unwrap_or_else(|_| bail!("{}\n{}", late(), self.environment.cluster.logs()));
        done.context("the cluster does not recover")?;
        self.figures.recoveries.push(begun.elapsed());
        self.figures.gaps.push(self.state.take_gap());
        Ok(())
    }

    async fn serve(&mut self) -> anyhow::Result<()> {
        let all: Vec<usize> = (0..self.environment.members()).collect();
        let writes = self.state.acknowledged();
        let mut ready = 0;
        while ready < all.len() {
            self.check_members()?;
            self.environment.start_again(&all)?;
            match self.environment.cluster.member_mut(ready).ready().await {
                Ok(()) => ready += 1,
                // The next check decides whether it was allowed to.
                Err(HarnessError::Ended { .. }) => ready = 0,
                Err(error) => return Err(error.into()),
            }
        }
        while self.state.acknowledged() <= writes {
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }
}
