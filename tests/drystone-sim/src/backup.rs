//! The continuous backup of clusters that change and freeze leaders, are restored and copied, share an
//! archive and rotate keys, with a bucket that fails and clocks that jump. It is the second part of each run.
//!
//! The archiver, the formats, the restore and the state machine are the real ones, on one thread with
//! simulated time. Consensus is given: each cluster has one log, which its members apply, some of them late.

#![expect(clippy::cast_possible_truncation, reason = "a run has few entries and seconds")]

mod bucket;
mod check;
mod cluster;

use crate::random::{Draw, Purpose, stream};
use bucket::{Bucket, Client, Mode};
use check::{Broken, Checker};
use cluster::{Cluster, MEMBERS, Process, Sim};
use drystone_archive::{Archive, Config, Key};
use drystone_machine::HistoryId;
use drystone_types::ClusterId;
use rand::Rng;
use rand::rngs::StdRng;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::sleep;

/// All clusters have the same flags, and so the same id.
const CLUSTER: ClusterId = ClusterId(7);
const INTERVAL: Duration = Duration::from_secs(1);
const STEPS: usize = 60;
/// How far a wrong clock is ahead.
const JUMP_MS: u64 = 40 * 24 * 3_600_000;

/// What happens, and how often.
#[derive(Clone, Copy, Debug)]
enum Step {
    Write,
    Wait,
    Restores,
    /// A follower falls behind or catches up, by the log or by a snapshot.
    Lag,
    Elect,
    /// The same, but the old leader does not hear of it.
    Depose,
    /// The leader applies some writes long after the others, and may have been deposed meanwhile.
    Freeze,
    Restart,
    CompactLog,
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
const FAULTS: [(Step, usize); 13] = [
    (Step::Lag, 8),
    (Step::Depose, 1),
    (Step::Freeze, 1),
    (Step::CompactLog, 1),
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

/// An archiver that runs.
struct Running {
    task: JoinHandle<()>,
    flushes: mpsc::Sender<oneshot::Sender<()>>,
}

struct World {
    sim: Sim,
    bucket: Bucket,
    checker: Checker,
    config: Config,
    random: StdRng,
    /// The key of members that start; 0 for none.
    key: u8,
    /// By cluster and member.
    running: BTreeMap<(usize, usize), Running>,
}

fn key(number: u8) -> Option<Key> {
    (number > 0).then(|| Key::from([number; 32]))
}

/// Runs the backup's part of a seed. `trace` gets what happens.
pub(crate) fn run(seed: u64, mut trace: impl FnMut(fmt::Arguments<'_>)) -> Result<(), Broken> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build();
    runtime.map_err(|error| ("the run begins", error.to_string()))?.block_on(async {
        let mut world = World::new(seed);
        let faults = FAULTS.into_iter().filter(|_| world.random.percent(50));
        let kinds = USUAL.into_iter().chain(faults.collect::<Vec<_>>());
        let steps: Vec<Step> = kinds.flat_map(|(step, times)| vec![step; times]).collect();
        world.found(Cluster::empty());
        for _ in 0..STEPS {
            let step = world.random.pick(&steps);
            world.step(step).await?;
            world.checker.check_removals()?;
            let state = format!("{:?}, {}", world.bucket, world.sim.lock());
            trace(format_args!("backup: {step:?}: {state}"));
            let pause = world.random.pick(&[1, 30, 300, 1_200]);
            sleep(Duration::from_millis(pause)).await;
        }
        world.settle().await?;
        if seed.is_multiple_of(4) {
            World::new(seed).survive_wrong_clock().await?;
        }
        World::new(seed).survive_outages().await
    })
}

impl World {
    fn new(seed: u64) -> Self {
        let mut random = stream(seed, Purpose::Backup);
        let mut config = Config::new(CLUSTER, INTERVAL);
        config.base_interval = Duration::from_secs(random.pick(&[2, 5, 3_600]));
        config.retention = Duration::from_secs(random.pick(&[0, 10, 40]));
        let bucket = Bucket::new(stream(seed, Purpose::Bucket));
        let checker = Checker::new(bucket.clone(), config);
        let key = random.pick(&[0, 1]);
        let running = BTreeMap::new();
        Self { sim: Sim::new(), bucket, checker, config, random, key, running }
    }

    /// Starts a cluster. A few have no history id, as in the middle of an upgrade.
    fn found(&mut self, mut cluster: Cluster) {
        if cluster.history == HistoryId::NONE && self.random.percent(85) {
            cluster.history = HistoryId(self.random.random());
        }
        cluster.retention.get_or_insert(self.config.retention);
        let number = self.sim.lock().add(cluster);
        (0..MEMBERS).for_each(|member| self.start(number, member));
        self.sim.lock().elect(number, 0, false);
    }

    fn start(&mut self, cluster: usize, member: usize) {
        let process = Arc::new(Process::start(&self.sim, cluster, member, self.key));
        let mut config = self.config;
        config.seed = self.random.random();
        config.retention = self.sim.lock().clusters[cluster].retention.unwrap_or_default();
        let client = Client { cluster, history: self.sim.lock().clusters[cluster].history.0 };
        let archive = Archive::in_store(Arc::new(self.bucket.for_client(client)), key(self.key));
        let (flushes, asked) = mpsc::channel(1);
        let task = tokio::spawn(drystone_archive::archive(archive, process, config, asked));
        self.running.insert((cluster, member), Running { task, flushes });
    }

    /// Stops a member as a signal does, or kills it.
    async fn stop(&mut self, cluster: usize, member: usize) -> Result<(), Broken> {
        let Some(Running { mut task, flushes }) = self.running.remove(&(cluster, member)) else {
            return Ok(());
        };
        if self.random.percent(50) {
            let (done, flushed) = oneshot::channel();
            let _ = flushes.try_send(done);
            let _ = tokio::time::timeout(INTERVAL, flushed).await;
            drop(flushes);
            if let Ok(ended) = tokio::time::timeout(INTERVAL, &mut task).await {
                return ended.map_err(|error| ("no panic", error.to_string()));
            }
        }
        task.abort();
        task.await.or_else(|error| match error.is_panic() {
            true => Err(("no panic", error.to_string())),
            false => Ok(()),
        })
    }

    async fn stop_clusters_before(&mut self, cluster: usize) -> Result<(), Broken> {
        while let Some((&(old, member), _)) = self.running.range(..(cluster, 0)).next() {
            self.stop(old, member).await?;
            self.sim.lock().clusters[old].is_running = false;
        }
        Ok(())
    }

    async fn step(&mut self, step: Step) -> Result<(), Broken> {
        let newest = self.sim.lock().clusters.len() - 1;
        let member = self.random.random_range(0..MEMBERS);
        let by_snapshot = self.random.percent(60);
        match step {
            Step::Write => self.write(),
            Step::Wait => sleep(self.random.pick(&[4, 8, 8, 50]) * INTERVAL).await,
            Step::Restores => self.checker.try_restores(&self.sim, &mut self.random).await?,
            Step::Lag => self.sim.lock().toggle_lag(newest, member, by_snapshot),
            Step::Elect => self.sim.lock().elect(newest, member, by_snapshot),
            Step::Depose => self.sim.lock().depose(newest, member, by_snapshot),
            Step::Freeze => self.freeze(newest, member).await?,
            Step::Restart => self.restart(newest, member).await?,
            Step::CompactLog => self.sim.lock().compact_logs(newest),
            Step::Bucket => self.bucket.set(self.random.pick(&Mode::ALL)),
            Step::Outage => self.outage(newest, member, by_snapshot).await?,
            Step::Damage => self.checker.damaged(self.bucket.damage().await),
            Step::NewKey => {
                self.key = (self.key + 1) % 3;
                self.restart(newest, member).await?;
                self.sim.lock().elect(newest, member, by_snapshot);
            }
            Step::Jump => {
                let leader = self.sim.lock().clusters[newest].leader;
                for _ in 0..2 {
                    self.sim.lock().toggle_skew(newest, leader);
                    self.write();
                    sleep(2 * INTERVAL).await;
                }
            }
            Step::Skew => {
                self.checker.distrust_times();
                self.sim.lock().toggle_skew(newest, member);
            }
            Step::Restore | Step::Copy => self.replace(step, newest).await?,
            Step::SecondCluster => {
                self.stop_clusters_before(newest).await?;
                let mut cluster = Cluster::empty();
                cluster.retention = Some(2 * INTERVAL);
                self.found(cluster);
            }
        }
        Ok(())
    }

    fn write(&mut self) {
        let mut sim = self.sim.lock();
        for cluster in 0..sim.clusters.len() {
            let writes = (0..self.random.random_range(1..=2))
                .map(|_| (self.random.random_range(0..12), self.random.percent(15)));
            if sim.clusters[cluster].is_running {
                sim.write(cluster, &writes.collect::<Vec<_>>());
            }
        }
    }

    async fn restart(&mut self, cluster: usize, member: usize) -> Result<(), Broken> {
        self.stop(cluster, member).await?;
        self.start(cluster, member);
        let mut sim = self.sim.lock();
        if sim.clusters[cluster].leader == member {
            sim.elect(cluster, self.random.random_range(0..MEMBERS), false);
        }
        Ok(())
    }

    /// Unless `next` is the leader itself, it takes over while the bucket is down, and is restarted
    /// before it can archive the times of its writes.
    async fn freeze(&mut self, cluster: usize, next: usize) -> Result<(), Broken> {
        let frozen = self.sim.lock().freeze_leader(cluster);
        self.write();
        if next != frozen {
            self.bucket.set(Mode::Down);
            self.sim.lock().depose(cluster, next, false);
            self.write();
        }
        let half = Duration::from_millis(self.random.pick(&[300, 3_000]));
        sleep(half).await;
        let meanwhile_ms = self.sim.lock().now().wall_ms;
        sleep(half).await;
        if next != frozen {
            self.stop(cluster, next).await?;
            self.start(cluster, next);
            self.sim.lock().elect(cluster, next, false);
            self.bucket.set(Mode::Sound);
        }
        self.sim.lock().thaw(cluster, frozen);
        sleep(2 * INTERVAL).await;
        self.checker.check_time(&self.sim, meanwhile_ms).await
    }

    async fn outage(
        &mut self,
        cluster: usize,
        member: usize,
        by_snapshot: bool,
    ) -> Result<(), Broken> {
        self.bucket.set(Mode::Down);
        for toggles_lag in [true, true, false] {
            self.write();
            sleep(INTERVAL).await;
            if toggles_lag {
                self.sim.lock().toggle_lag(cluster, member, by_snapshot);
            }
        }
        let leader = self.sim.lock().clusters[cluster].leader;
        self.stop(cluster, leader).await?;
        self.start(cluster, leader);
        self.sim.lock().elect(cluster, member, by_snapshot);
        self.bucket.set(Mode::Sound);
        sleep(2 * INTERVAL).await;
        self.checker.try_restores(&self.sim, &mut self.random).await
    }

    async fn replace(&mut self, step: Step, newest: usize) -> Result<(), Broken> {
        let cluster = match step {
            Step::Restore => self.checker.restore_any(&self.sim, &mut self.random).await?,
            _ => {
                let mut copy =
                    self.sim.lock().clusters[newest].copy(self.random.random_range(0..8));
                if self.random.percent(30) {
                    copy.history = HistoryId::NONE;
                }
                Some(copy)
            }
        };
        let Some(cluster) = cluster else { return Ok(()) };
        // A drill runs beside the cluster that it comes from.
        let is_drill = self.random.percent(25);
        if is_drill && matches!(step, Step::Copy) {
            self.checker.copy_runs_beside();
        }
        self.stop_clusters_before(if is_drill { newest } else { newest + 1 }).await?;
        sleep(Duration::from_millis(50)).await;
        self.found(cluster);
        Ok(())
    }

    /// A cluster whose logs keep exactly what the archivers ask for. No outage, election or restart may then
    /// cost a revision.
    async fn survive_outages(&mut self) -> Result<(), Broken> {
        let mut cluster = Cluster::empty();
        cluster.history = HistoryId(1);
        cluster.retention = Some(Duration::ZERO);
        self.found(cluster);
        self.write();
        self.checker.await_repair(&self.sim).await?;

        for _ in 0..STEPS / 6 {
            self.bucket.set(self.random.pick(&[Mode::Down, Mode::Down, Mode::Sound]));
            (0..4).for_each(|_| self.write());
            sleep(self.random.pick(&[0, 2, 14]) * INTERVAL).await;
            self.sim.lock().drop_released_entries(0);
            let step = self.random.pick(&[Step::Elect, Step::Restart]);
            self.step(step).await?;
        }

        self.bucket.set(Mode::Sound);
        self.checker.await_repair(&self.sim).await?;
        self.checker.check_no_gap().await?;
        self.stop_clusters_before(1).await
    }

    /// The leader's clock jumps far ahead while all images are young. Random steps rarely leave the retention
    /// enough time to act before those states are too old to be checked.
    async fn survive_wrong_clock(&mut self) -> Result<(), Broken> {
        self.config.base_interval = 2 * INTERVAL;
        self.config.retention = 600 * INTERVAL;
        self.checker = Checker::new(self.bucket.clone(), self.config);
        self.checker.distrust_times();
        self.found(Cluster::empty());

        for round in 0..7 {
            if round == 5 {
                self.checker.try_restores(&self.sim, &mut self.random).await?;
                self.sim.lock().toggle_skew(0, 0);
            }
            self.write();
            sleep(3 * INTERVAL).await;
        }

        sleep(60 * INTERVAL).await;
        self.checker.try_restores(&self.sim, &mut self.random).await?;
        self.stop_clusters_before(1).await
    }

    /// The faults end. The leader must then find what is damaged, and make the archive whole.
    async fn settle(&mut self) -> Result<(), Broken> {
        let newest = self.sim.lock().clusters.len() - 1;
        self.stop_clusters_before(newest).await?;
        self.bucket.set(Mode::Sound);
        self.checker.await_repair(&self.sim).await?;
        self.checker.try_restores(&self.sim, &mut self.random).await?;
        self.checker.check_removals()?;
        self.stop_clusters_before(newest + 1).await
    }
}

#[cfg(test)]
mod tests {
    /// This part alone, for the seeds of `DRYSTONE_BACKUP_SEEDS=FIRST..END`, or for a few.
    #[test]
    fn seeds_run_clean() {
        let seeds = std::env::var("DRYSTONE_BACKUP_SEEDS").unwrap_or("12..20".to_owned());
        let (first, end) = seeds.split_once("..").unwrap();
        for seed in first.parse().unwrap()..end.parse().unwrap() {
            assert_eq!(super::run(seed, |_| {}), Ok(()), "seed {seed}");
        }
    }
}
