//! The clusters that share an archive, and their members as an archiver sees them.
//!
//! Archivers are tasks of a runtime with paused time. [`Sim::advance`] runs the clusters up to that time.

use super::bucket::{Bucket, Client};
use super::{image, key};
use crate::clock::MILLISECOND;
use crate::host::Process;
use crate::rule::Broken;
use crate::world::World;
use crate::world::tasks::Notice;
use drystone_api::etcdserverpb::RangeRequest;
use drystone_archive::{
    Applied, Archive, BaseName, Cause, Config, Export, ImageWriter, Now, Recent, Report, Source,
};
use drystone_backend::MemBackend;
use drystone_judge::{Outcome, Request};
use drystone_machine::HistoryId;
use drystone_types::{Entry, LogIndex, Term};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{AbortHandle, JoinSet};

/// The time at which a run begins, in milliseconds since 1970.
const BEGIN_MS: u64 = 1_800_000_000_000;
/// How far the clusters run at a time.
pub(super) const STRIDE: Duration = Duration::from_millis(50);

/// A state that a leader has reported as restorable.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    pub(super) cluster: usize,
    pub(super) timeline: u64,
    pub(super) index: LogIndex,
    pub(super) key: u8,
    /// The retention of its cluster; 0 keeps everything.
    pub(super) kept_ms: u64,
    /// When it was current, according to the lag.
    pub(super) time_ms: u64,
}

pub(super) struct Cluster {
    pub(super) world: World,
    pub(super) began_ms: u64,
    pub(super) is_running: bool,
    pub(super) history: HistoryId,
    pub(super) config: Config,
    /// The snapshot that it was restored from.
    pub(super) origin: Option<MemBackend>,
    /// When each entry was appended and first applied, by index. It took effect in between.
    pub(super) times: Vec<(u64, u64)>,
    pub(super) appended_ms: BTreeMap<(LogIndex, Term), u64>,
    pub(super) skews_ms: [u64; 3],
    pub(super) archivers: BTreeMap<usize, Archiver>,
}

/// The archiver of a running member.
pub(super) struct Archiver {
    task: AbortHandle,
    recent: Arc<Recent>,
    pub(super) key: u8,
    pub(super) flushes: Option<mpsc::Sender<oneshot::Sender<()>>>,
    pub(super) claim: Option<Claim>,
}

impl Drop for Archiver {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Default)]
pub(super) struct Clusters {
    now_ms: u64,
    tasks: JoinSet<()>,
    pub(super) clusters: Vec<Cluster>,
    /// The key of members that start; 0 for none.
    pub(super) key: u8,
    /// Whether any member has started with a key.
    pub(super) has_used_key: bool,
    /// How often a clock was set.
    pub(super) jumps: u64,
    /// Those that the checker has not seen yet.
    pub(super) claims: Vec<Claim>,
}

impl Clusters {
    pub(super) fn now(&self) -> Now {
        Now::new(BEGIN_MS + self.now_ms, self.now_ms)
    }
}

/// All clusters. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Sim(Arc<Mutex<Clusters>>);

impl Sim {
    pub(super) fn lock(&self) -> MutexGuard<'_, Clusters> {
        self.0.lock()
    }

    /// Runs the clusters, and starts, feeds and kills archivers with their members.
    pub(super) fn advance(&self, time: Duration, bucket: &Bucket) -> Result<(), Broken> {
        let Clusters { now_ms, tasks, clusters, key: key_number, has_used_key, .. } =
            &mut *self.lock();
        *now_ms += time.as_millis() as u64;
        for (number, cluster) in clusters.iter_mut().enumerate().filter(|(_, it)| it.is_running) {
            let Cluster { world, archivers, appended_ms, config, .. } = cluster;
            world.run_until((*now_ms - cluster.began_ms) * MILLISECOND, |_| false)?;
            let steady_ms = |at: u64| cluster.began_ms + at.div_ceil(MILLISECOND);

            for (at, m, notice) in world.notices.drain(..) {
                let true_ms = BEGIN_MS + steady_ms(at);
                let now = Now::new(true_ms + cluster.skews_ms[m], steady_ms(at));
                match notice {
                    Notice::Started => {
                        *has_used_key |= *key_number > 0;
                        let client = Client { cluster: number, history: cluster.history.0 };
                        let bucket = bucket.for_client(client, *key_number > 0);
                        let archive = Archive::in_store(Arc::new(bucket), key(*key_number));
                        let source = Member {
                            sim: self.clone(),
                            cluster: number,
                            m,
                            key: *key_number,
                            recent: Arc::default(),
                        };
                        let recent = source.recent.clone();
                        let (flushes, asked) = mpsc::channel(1);
                        config.seed = crate::random::mix(config.seed ^ true_ms);
                        let task = tasks.spawn(drystone_archive::archive(
                            archive,
                            Arc::new(source),
                            *config,
                            asked,
                        ));
                        archivers.insert(
                            m,
                            Archiver {
                                task,
                                recent,
                                key: *key_number,
                                flushes: Some(flushes),
                                claim: None,
                            },
                        );
                    }
                    Notice::Appending(entries, term) => {
                        for entry in &entries {
                            appended_ms.entry((entry.index, entry.term)).or_insert(true_ms);
                        }
                        archivers[&m].recent.appending(&entries, term, now);
                    }
                    Notice::Applied(entries, term, mark) => {
                        archivers[&m].recent.push(&entries, Applied::new(now, term, mark))
                    }
                }
            }
            archivers.retain(|m, _| world.hosts[*m].process.is_some());

            for record in &world.log()[cluster.times.len()..] {
                let appended = appended_ms.get(&(record.entry.index, record.entry.term));
                cluster
                    .times
                    .push((appended.copied().unwrap_or(0), BEGIN_MS + steady_ms(record.at)));
            }
        }

        let mut ended = std::iter::from_fn(|| tasks.try_join_next()).filter_map(Result::err);
        ended.find(|error| error.is_panic()).map_or(Ok(()), |it| Err(("no panic", it.to_string())))
    }
}

/// One start of a member.
struct Member {
    sim: Sim,
    cluster: usize,
    m: usize,
    key: u8,
    recent: Arc<Recent>,
}

impl Member {
    fn world<T>(&self, act: impl FnOnce(&mut World) -> T) -> T {
        act(&mut self.sim.lock().clusters[self.cluster].world)
    }

    fn process<T>(&self, act: impl FnOnce(&mut Process) -> T) -> T {
        self.world(|it| act(it.hosts[self.m].process.as_mut().expect("its archiver dies with it")))
    }
}

impl Source for Member {
    fn now(&self) -> Now {
        let sim = self.sim.lock();
        Now::new(sim.now().wall_ms + sim.clusters[self.cluster].skews_ms[self.m], sim.now_ms)
    }

    fn applied(&self) -> LogIndex {
        self.process(|it| it.applied_index())
    }

    fn leader_term(&self) -> Option<Term> {
        self.process(|it| it.leader_term())
    }

    fn history(&self) -> HistoryId {
        self.sim.lock().clusters[self.cluster].history
    }

    fn recent(&self) -> &Recent {
        &self.recent
    }

    async fn confirm(&self) -> bool {
        let read = Request::Range(RangeRequest { key: "none".into(), ..Default::default() });
        let call = self.world(|it| it.call(self.m, read));
        loop {
            tokio::time::sleep(STRIDE).await;
            if let Some(outcome) = self.world(|it| it.outcome(call)) {
                return matches!(outcome, Outcome::Answered(_));
            }
        }
    }

    async fn committed(&self, first: LogIndex, last: LogIndex) -> Vec<Entry> {
        self.process(|it| it.log_reader.committed(first, last))
    }

    async fn view(&self) -> Result<(BaseName, Export), Cause> {
        let time_ms = self.now().wall_ms;
        self.process(|process| {
            let machine = process.apply.machine();
            let drystone_types::Applied { index, term } = machine.applied();
            let name = BaseName { index, revision: machine.reader().revision(), time_ms, term };
            let bytes = image::encode(&*machine.backend().view()?)?;
            let export = move |writer: ImageWriter| {
                writer.write(bytes.len() as u64, |out| Ok(out.write_all(&bytes)?))
            };
            Ok((name, Box::new(export) as Export))
        })
    }

    async fn compute<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        Some(work())
    }

    fn report(&self, report: &Report) {
        self.process(|it| it.released.0.store(report.released.0, Ordering::Relaxed));

        let Self { cluster, key, .. } = *self;
        let mut sim = self.sim.lock();
        let time_ms = sim.now().wall_ms - report.lag.as_millis() as u64;
        let Cluster { config, archivers, world, .. } = &mut sim.clusters[cluster];
        let kept_ms = config.retention.as_millis() as u64;
        let new = |(timeline, index)| Claim { cluster, timeline, index, key, kept_ms, time_ms };
        let claim = report.restorable.map(new);

        let archiver = archivers.get_mut(&self.m).expect("it runs");
        let before = std::mem::replace(&mut archiver.claim, claim);
        if before.map(|it| (it.timeline, it.index)) != report.restorable {
            world.trace.record(world.now, format_args!("m{} has archived {claim:?}", self.m));
            sim.claims.extend(claim);
        }
    }
}
