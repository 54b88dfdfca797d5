//! The checker of the backup: every restore gives a state that the cluster had or is refused, whenever the
//! lag is low, the newest state restores, no cluster removes what another one has written, and an encrypted archive
//! gets no plaintext.

use super::bucket::{Bucket, timeline_of};
use super::cluster::{Claim, Cluster, Sim};
use super::{CLUSTER, INTERVAL, image, key};
use crate::checkers::replay::{self, State};
use crate::random::Draw;
use crate::rule::Broken;
use drystone_archive::{Archive, Config, Error, Key, Listing, Reached, Replay, Target};
use drystone_backend::MemBackend;
use drystone_types::Applied;
use object_store::path::Path;
use rand::RngExt;
use rand::rngs::StdRng;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Intervals in which a leader verifies all objects that a run can have written.
const VERIFIED_WITHIN: u32 = 80;
/// Intervals after which an archive without faults must be whole.
const REPAIRED_WITHIN: u32 = 800;

struct Restored {
    store: MemBackend,
    reached: Reached,
    model: State,
}

pub(super) struct Checker {
    bucket: Bucket,
    config: Config,
    sim: Sim,
    claims: Vec<Claim>,
    /// Timelines in which the bucket has lost or changed something.
    damaged: BTreeSet<u64>,
    /// False once members' clocks have disagreed.
    trusts_times: bool,
    /// Whether two clusters may have written one timeline, which a leader finds only at its next check.
    is_mixed: bool,
}

impl Checker {
    pub(super) fn new(sim: Sim, bucket: Bucket, config: Config) -> Self {
        Self {
            bucket,
            config,
            sim,
            claims: Vec::new(),
            damaged: BTreeSet::new(),
            trusts_times: true,
            is_mixed: false,
        }
    }

    pub(super) fn distrust_times(&mut self) {
        self.trusts_times = false;
    }

    pub(super) fn copy_runs_beside(&mut self) {
        (self.is_mixed, self.trusts_times) = (true, false);
    }

    pub(super) fn damaged(&mut self, paths: Vec<Path>) {
        self.damaged.extend(paths.iter().filter_map(timeline_of));
    }

    pub(super) fn check_requests(&self) -> Result<(), Broken> {
        if let Some(text) = self.bucket.leak() {
            return Err(("an encrypted archive gets no plaintext", text));
        }
        match self.bucket.foreign_removal() {
            Some(text) => Err(("a cluster removes only what its own history has written", text)),
            None => Ok(()),
        }
    }

    /// The last claim of each leader.
    fn current_claims(&self) -> Vec<Claim> {
        let sim = self.sim.lock();
        sim.clusters.iter().filter_map(|it| it.archivers.get(&it.world.leader()?)?.claim).collect()
    }

    /// Restores what was reported as restorable since the last call, and some other states.
    pub(super) async fn try_restores(&mut self, random: &mut StdRng) -> Result<(), Broken> {
        let (now, jumps, clusters, mut claims) = {
            let mut sim = self.sim.lock();
            (sim.now(), sim.jumps, sim.clusters.len(), std::mem::take(&mut sim.claims))
        };
        // A jump of a clock may cost the time between two images, and a clock that stays wrong the
        // timelines of clusters that ran beside.
        let lost = (self.config.base_interval + 2 * INTERVAL).as_millis() as u64 * jumps;
        let is_kept = |claim: &Claim| {
            let kept_ms = claim.kept_ms;
            let is_spared = self.trusts_times || claim.cluster + 1 == clusters;
            let is_young = now.wall_ms - claim.time_ms + lost < kept_ms;
            !self.damaged.contains(&claim.timeline) && (kept_ms == 0 || is_young && is_spared)
        };
        claims.retain(|claim| is_kept(claim) && !self.is_mixed);
        self.claims.retain(|claim| is_kept(claim) && !self.is_mixed);
        if let Some(claim) = self.claims.first() {
            self.check_claim(claim, "a state within the retention restores").await?;
        }
        for claim in &claims {
            self.check_claim(claim, "a low lag means that the newest state restores").await?;
        }
        self.claims.extend(claims);
        self.restore_any(random).await?;
        for _ in 0..6 {
            let target =
                Target::Time(now.wall_ms - random.random_range(0..=now.steady_ms.min(20_000)));
            self.restore_and_compare(target).await?;
        }
        Ok(())
    }

    async fn check_claim(&self, claim: &Claim, rule: &'static str) -> Result<(), Broken> {
        let restored =
            self.restore(Target::Index(claim.index), Some(claim.timeline), key(claim.key));
        let found = restored.await.map_err(|error| (rule, format!("{claim:x?}: {error}")))?.model;
        let cluster = &self.sim.lock().clusters[claim.cluster];
        let index = claim.index.0 as usize;
        if cluster.times.get(index + 1).is_some_and(|(_, next_ms)| *next_ms < claim.time_ms) {
            return Err(("the lag is the age of the state", format!("{claim:x?} was outdated")));
        }
        let expected = &cluster.world.log()[index].state;
        if found != *expected {
            return Err((rule, format!("{claim:x?} gives {found:?}, not {expected:?}")));
        }
        Ok(())
    }

    pub(super) async fn await_repair(&mut self) -> Result<(), Broken> {
        const RULE: &str = "the leader finds damage and makes the archive whole";
        if !self.damaged.is_empty() || self.is_mixed {
            tokio::time::sleep(VERIFIED_WITHIN * INTERVAL).await;
        }
        for _ in 0..REPAIRED_WITHIN {
            tokio::time::sleep(INTERVAL).await;
            let now_ms = self.sim.lock().now().wall_ms;
            if let Some(claim) =
                self.current_claims().pop().filter(|it| now_ms - it.time_ms < 1_000)
            {
                return self.check_claim(&claim, RULE).await;
            }
        }
        Err((RULE, format!("the lag stays high: {:?}", self.current_claims())))
    }

    /// The store of the newest state or some revision, unless that is refused.
    pub(super) async fn restore_any(
        &self,
        random: &mut StdRng,
    ) -> Result<Option<MemBackend>, Broken> {
        let revision = Target::Revision(random.random_range(1..30));
        let target = random.pick(&[Target::Newest, revision]);
        Ok(self.restore_and_compare(target).await?.map(|restored| restored.store))
    }

    /// Checks that the archive of a single cluster is one unbroken timeline.
    pub(super) async fn check_no_gap(&self) -> Result<(), Broken> {
        const RULE: &str = "an outage within the log's budget leaves no gap";
        let archive = Archive::in_store(Arc::new(self.bucket.objects.fork()), None);
        match &archive.listings(CLUSTER).await.map_err(|error| (RULE, error.to_string()))?[..] {
            [only] if only.gaps().is_empty() => Ok(()),
            all => {
                let spans = Vec::from_iter(all.iter().map(|it| (it.first(), it.last(), it.gaps())));
                Err((RULE, format!("{spans:?}")))
            }
        }
    }

    pub(super) async fn check_time(&self, time_ms: u64) -> Result<(), Broken> {
        self.restore_and_compare(Target::Time(time_ms)).await.map(drop)
    }

    async fn restore_and_compare(&self, target: Target) -> Result<Option<Restored>, Broken> {
        let keys = key(1).zip(key(2)).map(|(one, two)| one.and(two));
        let current = self.current_claims();
        let restored = match self.restore(target, None, keys).await {
            Err(_) => self.restore(target, None, None).await,
            restored => restored,
        };
        let Ok(restored) = restored else { return Ok(None) };
        let (sim, Restored { reached, model, .. }) = (self.sim.lock(), &restored);
        let is_right = |(number, cluster): (usize, &Cluster)| {
            let is_at =
                |index: usize| cluster.world.log().get(index).is_some_and(|it| it.state == *model);
            let is_wanted = match (target, &current[..]) {
                (Target::Revision(revision), _) => model.revision == revision,
                (Target::Time(time_ms), _) if self.trusts_times => {
                    let certain = cluster.times.partition_point(|(_, applied)| *applied <= time_ms);
                    let possible =
                        cluster.times.partition_point(|(appended, _)| *appended <= time_ms);
                    (certain.saturating_sub(1)..possible).any(is_at)
                }
                (Target::Newest, [claim]) if self.damaged.is_empty() && sim.clusters.len() == 1 => {
                    claim.cluster == number && reached.index >= claim.index
                }
                _ => true,
            };
            is_wanted && is_at(reached.index.0 as usize)
        };
        if !sim.clusters.iter().enumerate().any(is_right) {
            let text = format!("{target:?} gives {reached:?}: {model:?}");
            return Err(("a restore gives the state that was asked for", text));
        }
        Ok(Some(restored))
    }

    /// Restores as `drystone utl` does, from a copy of the bucket.
    async fn restore(
        &self,
        target: Target,
        timeline: Option<u64>,
        key: Option<Key>,
    ) -> Result<Restored, Error> {
        let archive = Archive::in_store(Arc::new(self.bucket.objects.fork()), key);
        let mut listings: Vec<Listing> = archive.listings(CLUSTER).await?;
        listings.retain(|listing| timeline.is_none_or(|id| listing.timeline.id == id));
        let now_ms = self.sim.lock().now().wall_ms;
        let choice = archive.choose(CLUSTER, &listings, target, now_ms).await?;
        let mut failed = Error::Cancelled;
        for plan in choice.plans() {
            let name = plan.base.name;
            let mut bytes = Vec::new();
            let out = |_: &_, piece: &[u8]| {
                bytes.extend_from_slice(piece);
                Ok(())
            };
            let read = archive.image(CLUSTER, plan.timeline, name, out).await;
            let applied = Applied { index: name.index, term: name.term };
            let (header, store) = match (read, image::decode(&bytes, applied)) {
                (Ok(header), Some(store)) => (header, store),
                (read, _) => {
                    failed = read.err().unwrap_or(failed);
                    continue;
                }
            };
            let open = |settings| {
                let replay = Replay::new(Arc::new(store.clone()), choice.target, settings);
                Ok(replay?.after_image(&header))
            };
            let reached = archive.replay(CLUSTER, (&plan, choice.target), name.index, open, |_| {});
            let reached = reached.await?;
            let opened = replay::Replay::new(store.fork()).expect("the replay has opened it too");
            let model = opened.log[0].state.clone();
            return Ok(Restored { model, store, reached });
        }
        Err(failed)
    }
}
