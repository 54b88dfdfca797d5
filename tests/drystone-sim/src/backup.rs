//! The continuous backup of clusters that change and freeze leaders, are restored and copied, share an
//! archive and rotate keys, with a bucket that fails and clocks that jump.
//!
//! The archiver, the formats and the restore are the real ones, on one thread with simulated time.

#![expect(clippy::cast_possible_truncation, reason = "a run has few entries and seconds")]

mod bucket;
mod check;
mod cluster;
mod image;

use crate::plan::{Crash, Fault, Moment, Plan};
use crate::random::{Draw, Purpose, stream};
use crate::rule::{Broken, failed};
use crate::trace::Trace;
use crate::world::{Past, World};
use bucket::{Bucket, Mode};
use check::Checker;
use cluster::{Cluster, STRIDE, Sim};
use drystone_api::etcdserverpb::{DeleteRangeRequest, PutRequest};
use drystone_archive::{Config, Key};
use drystone_machine::HistoryId;
use drystone_machine::command::Command;
use drystone_types::ClusterId;
use futures::future::select;
use rand::RngExt;
use rand::rngs::StdRng;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::sleep;

/// All clusters have the same flags, and so the same id.
const CLUSTER: ClusterId = ClusterId(7);
const INTERVAL: Duration = Duration::from_secs(1);
const STEPS: usize = 40;
/// How far a wrong clock is ahead.
const JUMP_MS: u64 = 40 * 24 * 3_600_000;

/// What happens, and how often.
#[derive(Clone, Copy, Debug)]
enum Step {
    Write,
    Wait,
    Restores,
    /// A member is cut off. A follower then catches up by the log or by a snapshot, and a leader is deposed.
    Isolate,
    Elect,
    /// The leader applies some writes long after the others, and may have been deposed meanwhile.
    Freeze,
    Restart,
    Fault,
    Bucket,
    /// The bucket is down while a follower falls behind, catches up, and replaces a leader that was killed.
    Outage,
    Damage,
    NewKey,
    /// The leader's clock is wrong for some writes.
    Jump,
    /// A member's clock becomes wrong or right.
    Skew,
    /// A new cluster from the archive.
    Restore,
    /// A new cluster from an older copy of the disks, also with `--force-new-cluster`.
    Copy,
    /// Another cluster with the same names and a short retention begins to use the archive.
    SecondCluster,
}

const USUAL: [(Step, usize); 5] =
    [(Step::Write, 14), (Step::Wait, 2), (Step::Restores, 3), (Step::Elect, 3), (Step::Restart, 2)];
/// Each run has about half of these.
const FAULTS: [(Step, usize); 12] = [
    (Step::Isolate, 4),
    (Step::Freeze, 1),
    (Step::Fault, 4),
    (Step::Bucket, 4),
    (Step::Outage, 1),
    (Step::Damage, 1),
    (Step::NewKey, 1),
    (Step::Jump, 1),
    (Step::Skew, 1),
    (Step::Restore, 2),
    (Step::Copy, 1),
    (Step::SecondCluster, 1),
];

struct Script<'a> {
    plan: &'a Plan,
    trace: &'a mut Trace,
    sim: Sim,
    bucket: Bucket,
    checker: Checker,
    config: Config,
    random: StdRng,
}

fn key(number: u8) -> Option<Key> {
    (number > 0).then(|| Key::from([number; 32]))
}

/// `worlds` gets the clusters that the script has started.
pub(crate) fn run(plan: &Plan, trace: &mut Trace, worlds: &mut Vec<World>) -> Result<(), Broken> {
    let mut random = stream(plan.seed, Purpose::Backup);
    let mut config = Config::new(CLUSTER, INTERVAL);
    config.base_interval = Duration::from_secs(random.pick(&[2, 5, 3_600]));
    config.retention = Duration::from_secs(random.pick(&[0, 10, 40]));
    let bucket = Bucket::new(stream(plan.seed, Purpose::Bucket));
    let sim = Sim::default();
    sim.lock().key = random.pick(&[0, 1]);

    let checker = Checker::new(sim.clone(), bucket.clone(), config);
    let mut script =
        Script { plan, trace, sim: sim.clone(), bucket: bucket.clone(), checker, config, random };
    let acts = async {
        match script.random.random_range(0..10) {
            0 => script.survive_wrong_clock().await,
            1..4 if plan.knobs.holds_logs && !plan.knobs.erases_logs => {
                script.survive_outages().await
            }
            _ => script.survive_random_steps().await,
        }
    };
    let clusters = async {
        loop {
            sleep(STRIDE).await;
            sim.advance(STRIDE, &bucket)?;
        }
    };

    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().map_err(failed)?;
    let outcome =
        runtime.block_on(async { select(pin!(clusters), pin!(acts)).await.factor_first().0 });
    worlds.extend(sim.lock().clusters.drain(..).map(|cluster| cluster.world));
    outcome
}

impl Script<'_> {
    /// Starts a cluster. A few have no history id, as in the middle of an upgrade.
    fn found(&mut self, past: Past) {
        let plan = Plan { seed: self.random.random(), ..self.plan.clone() };
        self.config.seed = plan.seed;
        let mut sim = self.sim.lock();
        let cluster = Cluster {
            history: if self.random.percent(85) { HistoryId(plan.seed) } else { HistoryId::NONE },
            world: World::with_past(plan, self.trace.is_kept(), &past),
            began_ms: sim.now().steady_ms,
            is_running: true,
            config: self.config,
            origin: past.snapshot,
            times: Vec::new(),
            appended_ms: Default::default(),
            skews_ms: Default::default(),
            archivers: Default::default(),
        };
        sim.clusters.push(cluster);
    }

    fn newest<T>(&self, act: impl FnOnce(&mut Cluster) -> T) -> T {
        act(self.sim.lock().clusters.last_mut().expect("a run begins with a cluster"))
    }

    fn leader(&self) -> u8 {
        self.newest(|it| it.world.leader().unwrap_or(0) as u8)
    }

    fn strike(&self, fault: Fault) -> Result<(), Broken> {
        self.newest(|it| it.world.strike(fault));
        self.sim.advance(Duration::ZERO, &self.bucket)
    }

    /// Stops all clusters but the newest `kept`.
    fn stop_clusters(&self, kept: usize) {
        for cluster in self.sim.lock().clusters.iter_mut().rev().skip(kept) {
            cluster.is_running = false;
            cluster.archivers.clear();
        }
    }

    fn toggle_skew(&self, member: u8) {
        self.newest(|it| it.skews_ms[usize::from(member)] ^= JUMP_MS);
        self.sim.lock().jumps += 1;
    }

    async fn survive_random_steps(&mut self) -> Result<(), Broken> {
        let faults = FAULTS.into_iter().filter(|_| self.random.percent(50));
        let steps = Vec::from_iter(
            USUAL.into_iter().chain(faults).flat_map(|(step, times)| vec![step; times]),
        );
        self.found(Past::default());
        for _ in 0..STEPS {
            sleep(self.random.pick(&[1, 2, 6, 24]) * STRIDE).await;
            let step = self.random.pick(&steps);
            self.step(step).await?;
        }

        // The leader must now find what is damaged, and make the archive whole.
        self.stop_clusters(1);
        self.newest(|it| it.world.calm());
        self.bucket.set(Mode::Sound);
        self.hand_out_key()?;
        self.checker.await_repair().await?;
        self.step(Step::Restores).await
    }

    /// Does what the operator of an encrypted archive must do: restarts the members that lack a key with one.
    fn hand_out_key(&self) -> Result<(), Broken> {
        {
            let mut sim = self.sim.lock();
            if !sim.has_used_key && sim.key == 0 {
                return Ok(());
            }
            sim.key = sim.key.max(1);
        }

        for member in 0..3 {
            if self.newest(|it| it.archivers.get(&member.into()).is_some_and(|it| it.key == 0)) {
                self.kill(member)?;
            }
        }
        Ok(())
    }

    async fn step(&mut self, step: Step) -> Result<(), Broken> {
        let member = self.random.random_range(0..3);
        let now_ms = self.sim.lock().now().steady_ms;
        self.trace
            .record(now_ms * 1_000, format_args!("backup: {step:?}, m{member}, {:?}", self.bucket));
        match step {
            Step::Write => self.write(),
            Step::Wait => sleep(self.random.pick(&[4, 4, 8, 8, 50]) * INTERVAL).await,
            Step::Restores => self.checker.try_restores(&mut self.random).await?,
            Step::Isolate => self.isolate(member)?,
            Step::Elect => self.strike(Fault::MoveLeader { member })?,
            Step::Freeze => self.freeze().await?,
            Step::Restart => self.restart(member).await?,
            Step::Fault => self.newest(|it| it.world.disturb()),
            Step::Bucket => self.bucket.set(self.random.pick(&Mode::ALL)),
            Step::Outage => self.outage(member).await?,
            Step::Damage => self.checker.damaged(self.bucket.damage().await),
            Step::NewKey => {
                self.sim.lock().key = self.random.random_range(0..3);
                self.restart(member).await?;
                sleep(INTERVAL).await;
                self.strike(Fault::MoveLeader { member })?;
            }
            Step::Jump => {
                let leader = self.leader();
                for _ in 0..2 {
                    self.toggle_skew(leader);
                    self.write();
                    sleep(2 * INTERVAL).await;
                }
            }
            Step::Skew => {
                self.checker.distrust_times();
                self.toggle_skew(member);
            }
            Step::Restore => {
                if let snapshot @ Some(_) = self.checker.restore_any(&mut self.random).await? {
                    self.replace(Past { snapshot, log: Vec::new() }).await;
                }
            }
            Step::Copy => self.copy().await,
            Step::SecondCluster => {
                self.stop_clusters(1);
                self.found(Past::default());
                self.newest(|it| it.config.retention = 2 * INTERVAL);
            }
        }
        self.sim.advance(Duration::ZERO, &self.bucket)?;
        self.checker.check_requests()
    }

    fn write(&mut self) {
        for Cluster { world, .. } in self.sim.lock().clusters.iter_mut().filter(|it| it.is_running)
        {
            for _ in 0..self.random.random_range(1..=2) {
                let key = format!("k{}", self.random.random_range(0..12)).into();
                let value = self.random.random::<u32>().to_string().into();
                let command = match self.random.percent(15) {
                    true => Command::DeleteRange(DeleteRangeRequest { key, ..Default::default() }),
                    false => Command::Put(PutRequest { key, value, ..Default::default() }),
                };
                world.submit(world.leader().unwrap_or(0), command);
            }
        }
    }

    fn isolate(&self, member: u8) -> Result<(), Broken> {
        self.strike(Fault::Isolate { member, inward: true, outward: true, ms: 3_000 })
    }

    /// Stops a member as a signal does, or kills it.
    async fn restart(&mut self, member: u8) -> Result<(), Broken> {
        if self.random.percent(50)
            && let Some(flushes) =
                self.newest(|it| it.archivers.get_mut(&member.into())?.flushes.take())
        {
            let (done, flushed) = oneshot::channel();
            let _ = flushes.try_send(done);
            let _ = tokio::time::timeout(INTERVAL, flushed).await;
            drop(flushes);
            sleep(4 * STRIDE).await;
        }
        self.kill(member)
    }

    fn kill(&self, member: u8) -> Result<(), Broken> {
        self.strike(Fault::Crash { member, crash: Crash::Kill, moment: Moment::Now, ms: 10 })
    }

    async fn freeze(&mut self) -> Result<(), Broken> {
        let ms = self.random.pick(&[600, 1_400, 6_000]);
        self.strike(Fault::SlowApply { member: self.leader(), apply_us: ms * 1_000, ms })?;
        for _ in 0..2 {
            self.write();
            sleep(4 * STRIDE).await;
        }

        let meanwhile_ms = self.sim.lock().now().wall_ms + ms / 4;
        sleep(Duration::from_millis(ms) + 2 * INTERVAL).await;
        self.checker.check_time(meanwhile_ms).await
    }

    async fn outage(&mut self, member: u8) -> Result<(), Broken> {
        self.bucket.set(Mode::Down);
        for second in 0..6 {
            if second == 1 {
                self.isolate(member)?;
            }
            (0..2).for_each(|_| self.write());
            sleep(INTERVAL).await;
        }

        let leader = self.leader();
        self.strike(Fault::MoveLeader { member })?;
        sleep(4 * STRIDE).await;
        self.restart(leader).await?;
        self.bucket.set(Mode::Sound);
        sleep(3 * INTERVAL).await;
        self.checker.try_restores(&mut self.random).await
    }

    /// Returns true for a drill, which runs beside the cluster that it comes from.
    async fn replace(&mut self, past: Past) -> bool {
        let is_drill = self.random.percent(25);
        self.stop_clusters(is_drill.into());
        sleep(2 * STRIDE).await;
        self.found(past);
        is_drill
    }

    async fn copy(&mut self) {
        let entries_ago = self.random.random_range(0..8);
        let (past, times, history, retention) = self.newest(|it| {
            let last = it.times.len().saturating_sub(1 + entries_ago).max(it.world.hosts.len());
            let log = it.world.log()[1..=last].iter().map(|it| it.entry.clone()).collect();
            (
                Past { snapshot: it.origin.clone(), log },
                it.times[..=last].to_vec(),
                it.history,
                it.config.retention,
            )
        });
        if self.replace(past).await {
            self.checker.copy_runs_beside();
        }

        let is_forced = self.random.percent(30);
        self.newest(|copy| {
            copy.times = times;
            copy.config.retention = retention;
            copy.history = if is_forced { copy.history } else { history };
        });
    }

    /// The logs keep what the archivers ask for. No outage, election or restart may then cost a revision.
    async fn survive_outages(&mut self) -> Result<(), Broken> {
        self.config.retention = Duration::ZERO;
        self.found(Past::default());
        self.newest(|it| it.history = HistoryId(1));
        self.checker.await_repair().await?;

        for _ in 0..STEPS / 4 {
            self.bucket.set(self.random.pick(&[Mode::Down, Mode::Down, Mode::Sound]));
            for pause in [1, self.random.pick(&[0, 2, 14]), 1] {
                (0..3).for_each(|_| self.write());
                sleep(pause * INTERVAL).await;
            }
            let step = self.random.pick(&[Step::Elect, Step::Restart]);
            self.step(step).await?;
        }

        self.bucket.set(Mode::Sound);
        self.checker.await_repair().await?;
        // A member that caught up from a snapshot never had the entries.
        if self.newest(|it| it.world.counts.snapshots > 0) {
            Ok(())
        } else {
            self.checker.check_no_gap().await
        }
    }

    /// The leader's clock jumps far ahead while all images are young. Random steps rarely leave the retention
    /// enough time to act before those states are too old to be checked.
    async fn survive_wrong_clock(&mut self) -> Result<(), Broken> {
        self.config.base_interval = 2 * INTERVAL;
        self.config.retention = 600 * INTERVAL;
        self.checker = Checker::new(self.sim.clone(), self.bucket.clone(), self.config);
        self.checker.distrust_times();
        self.found(Past::default());

        for round in 0..7 {
            if round == 5 {
                self.step(Step::Restores).await?;
                self.toggle_skew(self.leader());
            }
            self.write();
            sleep(3 * INTERVAL).await;
        }

        sleep(60 * INTERVAL).await;
        self.step(Step::Restores).await
    }
}
