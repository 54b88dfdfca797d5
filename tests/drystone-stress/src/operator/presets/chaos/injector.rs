//! Injects faults and undoes them.

use super::figures::Figures;
use super::schedule::{Fault, FaultTarget, Kind, Round};
use crate::operator::cluster::Operator;
use crate::operator::network::{Cut, Network};
use crate::operator::plan::{Step, Who};
use crate::state::RunState;
use crate::trace::{Syncs, Tracer};
use crate::volume::{Volume, cut_power};
use anyhow::{Context as _, bail, ensure};
use drystone_cluster::{HarnessError, describe};
use indicatif::ProgressBar;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tokio::time::Instant;

/// From the end of a round's faults until every member answers and writes are acknowledged.
pub(super) const RECOVERY_MAX: Duration = Duration::from_secs(60);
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
    /// One of the operator's steps, which [`Step::Resume`] ends.
    Step,
    Unpowered,
    Cut(Cut),
    Failing(Tracer),
    Slowed(Tracer),
    Full,
    ReadOnly,
}

impl Effect {
    /// Whether a member may stop because of it.
    fn may_stop_members(&self) -> bool {
        matches!(self, Effect::Failing(_) | Effect::Full | Effect::ReadOnly)
    }
}

/// Injects the faults of rounds, and checks that the cluster recovers after each.
pub(super) struct FaultInjector<'a> {
    operator: &'a mut Operator,
    network: &'a Network,
    pub(super) state: &'a RunState,
    pub(super) figures: &'a mut Figures,
    pub(super) bar: ProgressBar,
    active: Vec<Active>,
    /// Members that had a disk fault, with its kind and when it ended.
    disk_faults: BTreeMap<usize, (Kind, Instant)>,
}

impl<'a> FaultInjector<'a> {
    pub(super) fn new(
        operator: &'a mut Operator,
        network: &'a Network,
        state: &'a RunState,
        figures: &'a mut Figures,
    ) -> FaultInjector<'a> {
        FaultInjector {
            operator,
            network,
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
    pub(super) async fn round(&mut self, round: &Round) -> anyhow::Result<()> {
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
        let mut members = 0..self.operator.nodes.len();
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
        let count = self.operator.nodes.len();
        let leader = self.operator.find(Who::Leader).await;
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
        let names = Vec::from_iter(members.iter().map(|n| self.operator.nodes[*n].process.name()));
        let strength = match fault.kind {
            Kind::Lossy => format!(", {} %", fault.strength),
            Kind::SlowDisk => format!(", {} ms", fault.strength),
            _ => String::new(),
        };
        self.log(&format!("{}{strength}: {}", fault.kind, names.join(", ")));
        let effect = match fault.kind {
            Kind::KillOne | Kind::KillAll => {
                self.operator.kill_at_once(&members).await.map(|()| Effect::Step)?
            }
            Kind::PauseLeader | Kind::PauseFollower | Kind::PauseMajority => {
                self.on_each(&members, Step::Pause).await?
            }
            Kind::PowerCutOne | Kind::PowerCutAll => self.power_off(&members).await?,
            Kind::SyncError => Effect::Failing(self.trace(first, Syncs::Fail)?),
            Kind::SlowDisk => Effect::Slowed(self.trace(first, Syncs::Slow(fault.strength))?),
            Kind::FullFollower | Kind::FullLeader | Kind::FullAll => {
                self.on_each(&members, |who| Step::FillDisk(who, 0)).await?;
                Effect::Full
            }
            Kind::ReadOnly => {
                self.volume(first).refuse_writes()?;
                Effect::ReadOnly
            }
            Kind::FrozenDisk => self.on_each(&members, Step::HangDisk).await?,
            _ => {
                let cut = self.cut(&fault, first);
                self.network.cut(cut)?;
                Effect::Cut(cut)
            }
        };
        *self.figures.faults.entry(fault.kind).or_default() += 1;
        let members = if fault.kind.is_of_network() { Vec::new() } else { members };
        self.active.push(Active { fault, until: Instant::now() + fault.lasts, members, effect });
        Ok(())
    }

    async fn on_each(
        &mut self,
        members: &[usize],
        step: fn(Who) -> Step,
    ) -> anyhow::Result<Effect> {
        for n in members {
            self.operator.perform(step(Who::Member(*n))).await?;
        }
        Ok(Effect::Step)
    }

    fn volume(&mut self, member: usize) -> &mut Volume {
        self.operator.nodes[member].volume.as_mut().expect("each member has a volume")
    }

    /// Cuts the power of members at the same instant, and unmounts their file systems.
    async fn power_off(&mut self, members: &[usize]) -> anyhow::Result<Effect> {
        cut_power(members.iter().filter_map(|n| self.operator.nodes[*n].volume.as_ref()))?;
        self.operator.kill_at_once(members).await?;
        members.iter().try_for_each(|n| self.volume(*n).unmount()).map(|()| Effect::Unpowered)
    }

    fn power_on(&mut self, members: &[usize]) -> anyhow::Result<()> {
        for n in members {
            self.figures.journals += usize::from(self.volume(*n).mount()?);
        }
        Ok(())
    }

    fn cut(&self, fault: &Fault, first: usize) -> Cut {
        match fault.kind {
            Kind::Isolate => Cut::Isolated(first),
            Kind::InboundCut => Cut::Inbound(first),
            Kind::OutboundCut => Cut::Outbound(first),
            Kind::PartialCut => {
                let count = self.operator.nodes.len();
                Cut::Between(first, (first + 1 + fault.pick % (count - 1)) % count)
            }
            Kind::Lossy => Cut::Lossy(first, fault.strength),
            _ => Cut::Clients(first),
        }
    }

    fn trace(&self, member: usize, syncs: Syncs) -> anyhow::Result<Tracer> {
        let pid = self.operator.nodes[member].pid()?;
        let rank: u64 = self.figures.faults.values().sum();
        let name = format!("member{member}-{rank}");
        Tracer::attach(pid, syncs, (&self.operator.dir, &name))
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
        members.iter().all(|member| self.operator.nodes[*member].process.is_running())
    }

    async fn end(&mut self, active: Active) -> anyhow::Result<()> {
        let Active { fault, members, effect, .. } = active;
        if effect.may_stop_members() {
            let over = Instant::now();
            self.disk_faults.extend(members.iter().map(|member| (*member, (fault.kind, over))));
        }
        self.log(&format!("end of: {}", fault.kind));
        match effect {
            Effect::Step | Effect::Full => {}
            Effect::Unpowered => self.power_on(&members)?,
            Effect::Cut(cut) => self.network.restore(cut)?,
            Effect::Failing(tracer) => {
                let injected = tracer.detach();
                if injected > 0 && self.runs(&members) {
                    bail!("members {members:?} still ran {EXIT_MAX:?} after a sync had failed");
                }
                self.figures.syncs_failed += u64::from(injected > 0);
                // Pages of a failed sync may be lost: half of the time a power cut drops them.
                if fault.pick % 2 == 0 {
                    self.power_off(&members).await?;
                    self.power_on(&members)?;
                }
            }
            Effect::Slowed(tracer) => self.figures.syncs_slowed += tracer.detach() as u64,
            Effect::ReadOnly => {
                self.operator.kill_at_once(&members).await?;
                let volume = self.volume(members[0]);
                volume.unmount()?;
                volume.repair()?;
                volume.mount()?;
            }
        }
        self.on_each(&members, Step::Resume).await.map(drop)
    }

    /// Finds members that ended by themselves. Those with a disk fault may, with an error.
    fn check_members(&mut self) -> anyhow::Result<()> {
        for member in 0..self.operator.nodes.len() {
            let process = &mut self.operator.nodes[member].process;
            let Some(status) = process.reap() else { continue };
            let (name, how, log) =
                (process.name().to_owned(), describe(status), process.log_tail());
            let kind = self.disk_fault(member);
            let kind = kind.with_context(|| format!("{name} ended by itself: {how}\n{log}"))?;
            ensure!(status.code() > Some(0), "{name} crashed under {kind}: {how}\n{log}");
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
        done.with_context(|| format!("the cluster does not serve within {RECOVERY_MAX:?}"))??;
        self.figures.recoveries.push(begun.elapsed());
        self.figures.gaps.push(self.state.take_gap());
        Ok(())
    }

    async fn serve(&mut self) -> anyhow::Result<()> {
        let all = self.operator.members();
        let writes = self.state.acknowledged();
        let mut ready = 0;
        while ready < all.len() {
            self.check_members()?;
            all.iter().try_for_each(|n| self.operator.start(*n))?;
            match self.operator.nodes[ready].process.ready().await {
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
