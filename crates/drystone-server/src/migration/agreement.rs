//! A member of an open cluster compares its data with the others all the time: etcd has no digests.
//!
//! etcd applies nothing while it hashes its store. So one member is asked at a time, and seldom; and for
//! a large store only for a hash that it took during a compaction, unless `--corrupt-check-time` asks for
//! more. What follows from a difference is decided in `drystone_member::open_cluster`.

use super::programs::program;
use crate::integrity::corrupt::{as_kv, frozen, own_hash, raise};
use crate::member::proposer::Proposer;
use crate::member::reader::Reader;
use crate::member::transport::parse_urls;
use crate::membership::convert::member_of;
use drystone_api::drystonepb::Comparison;
use drystone_common::etcd::HASHED_BYTES_MAX;
use drystone_machine::{Member, Membership};
use drystone_member::open_cluster::{Compared, Decision, decide};
use drystone_member::{Difference, HashVerdict, NoSuchRevision, PeriodicAnswer};
use drystone_metrics::metric;
use drystone_mvcc::Snapshot;
use drystone_peer::{FetchError, HashKvRefused, PeerUrl, Program};
use drystone_types::{LogIndex, MemberId};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The pause between comparisons is this many times as long as their hashes took.
const PAUSE_TIMES: u32 = 100;
const LARGE_PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// etcd sends nothing while it hashes.
const HASH_MAX: Duration = Duration::from_secs(60);
/// Rounds without a result after which a member that starts serves all the same.
const START_ROUNDS_MAX: u32 = 3;
/// How often a member logs that nothing is archived.
const BACKUP_LOG_PAUSE: Duration = Duration::from_secs(60);

/// Compares this member with the others.
#[derive(Debug)]
pub(crate) struct Comparer {
    reader: Arc<Reader>,
    proposer: Arc<Proposer>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    found: BTreeMap<MemberId, Found>,
    /// The store of this member that `found` is about.
    store: LogIndex,
    /// When the next round is due; `None` for at once.
    due: Option<Instant>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Found {
    asked: Option<Instant>,
    equal: Option<(i64, Instant)>,
    /// What differs, and at which revision.
    difference: Option<(Difference, i64)>,
}

impl Found {
    /// Whether equal hashes at `revision` leave the difference standing, because it came later.
    fn differs_after(&self, revision: i64) -> bool {
        self.difference.is_some_and(|(what, at)| what == Difference::Hash && at > revision)
    }
}

/// How much a round compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    /// The voter that was not asked for longest, and all others if one differs.
    InTurn,
    /// The newest keys of all members, however large the store is.
    Everything,
}

/// What the hashes of two members showed.
struct Hashed {
    verdict: HashVerdict,
    revision: i64,
}

impl Comparer {
    pub(crate) fn new(proposer: Arc<Proposer>) -> Self {
        let reader = proposer.reader.clone();
        for name in [
            metric!("drystone_migration_differing_members"),
            metric!("drystone_migration_equal_hash_seconds"),
            metric!("drystone_migration_etcd_members"),
        ] {
            reader.cluster.metrics.registry.gauge(name, &[]).set(0.0);
        }
        Self { reader, proposer, state: Mutex::default() }
    }

    pub(crate) fn comparisons(&self) -> Vec<Comparison> {
        let comparison = |(member, found): (&MemberId, &Found)| Comparison {
            member_id: member.0,
            equal_revision: found.equal.map_or(0, |(revision, _)| revision),
            equal_seconds_ago: found.equal.map_or(0, |(_, at)| at.elapsed().as_secs()),
            difference: found.difference.map_or("", |(what, _)| what.text()).to_owned(),
        };
        self.state.lock().found.iter().map(comparison).collect()
    }

    /// Compares a member that has caught up after its start. Waits as long as voters differ from it, none
    /// agrees, and no majority has decided.
    pub(crate) async fn before_serving(&self) {
        let cluster = &self.reader.cluster;
        let mut rounds = 0;
        loop {
            self.compare_if_due(Scope::InTurn).await;
            let voters = cluster.membership().conf_state().voters;
            let is_alone = voters == [cluster.member];
            if is_alone || !cluster.is_open_to_etcd() || cluster.quarantine.get().is_some() {
                return;
            }
            match self.verdict_of(&voters) {
                HashVerdict::Equal => return,
                HashVerdict::Differs(_) => {}
                HashVerdict::Unknown => {
                    rounds += 1;
                    // A large store would have to wait for two compactions.
                    if rounds == START_ROUNDS_MAX || self.is_large() {
                        tracing::warn!(
                            "this member has not been able to compare its data with a voter yet, \
                             but is serving clients anyway. Do not replace any more members \
                             until `drystone ctl migrate status` shows matching hashes"
                        );
                        return;
                    }
                    self.state.lock().due = None;
                }
            }
            sleep(PAUSE_MIN).await;
        }
    }

    /// Equal if one of the `voters` is equal, else what one of them differs in.
    fn verdict_of(&self, voters: &[MemberId]) -> HashVerdict {
        let state = self.state.lock();
        let mut verdict = HashVerdict::Unknown;
        for found in voters.iter().filter_map(|id| state.found.get(id)) {
            match found.difference {
                Some((what, _)) => verdict = HashVerdict::Differs(what),
                None if found.equal.is_some() => return HashVerdict::Equal,
                None => {}
            }
        }
        verdict
    }

    /// Compares while the member serves, until `stop` is set.
    pub(crate) async fn run(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let cluster = &self.reader.cluster;
        let compare = async {
            let _ = cluster.lifecycle.ready.subscribe().wait_for(|ready| *ready).await;
            self.warn_of_missing_alarm();
            let mut next_log = Instant::now();
            let mut last_check = Instant::now();
            loop {
                if self.is_corrupt_check_due(last_check) {
                    self.compare_if_due(Scope::Everything).await;
                    last_check = Instant::now();
                } else {
                    self.compare_if_due(Scope::InTurn).await;
                }
                if Instant::now() >= next_log && self.is_backup_paused().await {
                    next_log = Instant::now() + BACKUP_LOG_PAUSE;
                    tracing::warn!(
                        "continuous backup is paused while an etcd member is the leader: take \
                         snapshots instead, or transfer leadership to a member that has \
                         --backup-url"
                    );
                }
                sleep(PAUSE_MIN).await;
            }
        };
        tokio::select! {
            () = compare => {}
            never = super::census::count_etcd_members(cluster) => match never {},
            _ = stop.changed() => {}
        }
    }

    /// Whether the operator has asked for CORRUPT alarms. `CompactHashCheck` does not show that: unlike in
    /// etcd it is on by default, and an alarm stops all writes.
    fn raises_alarms(&self) -> bool {
        !self.reader.cluster.config.corrupt_check_interval.is_zero()
    }

    fn warn_of_missing_alarm(&self) {
        let cluster = &self.reader.cluster;
        if cluster.is_open_to_etcd() && cluster.config.compact_hash_check && !self.raises_alarms() {
            tracing::warn!(
                "in mixed mode, CompactHashCheck does not raise a CORRUPT alarm on this member: \
                 if an etcd member's data diverges, the mismatch is only logged. Set \
                 --corrupt-check-time to get an alarm"
            );
        }
    }

    /// As in etcd, `--corrupt-check-time` is the task of the leader.
    fn is_corrupt_check_due(&self, last_check: Instant) -> bool {
        let cluster = &self.reader.cluster;
        self.raises_alarms()
            && cluster.raft.is_leader()
            && last_check.elapsed() >= cluster.config.corrupt_check_interval
    }

    async fn is_backup_paused(&self) -> bool {
        let cluster = &self.reader.cluster;
        if cluster.config.backup.is_none() || !cluster.is_open_to_etcd() {
            return false;
        }
        let membership = cluster.membership();
        let leader = cluster.raft.leader().and_then(|leader| membership.member(leader));
        let Some(leader) = leader else { return false };
        matches!(program(&cluster.fetch, &leader.peer_urls).await, Some(Program::Etcd(_)))
    }

    /// Runs one round, and acts on its result. A new store is due at once.
    async fn compare_if_due(&self, scope: Scope) {
        let cluster = &self.reader.cluster;
        if !cluster.applied.has_migrated() {
            return;
        }
        let membership = cluster.membership();
        let store = cluster.quarantine.store();
        self.forget_outdated(&membership, store);
        let due = self.state.lock().due;
        let is_early = scope == Scope::InTurn && due.is_some_and(|at| Instant::now() < at);
        if is_early || !membership.is_open_to_etcd() || cluster.quarantine.get().is_some() {
            return;
        }

        // Hashing pauses writes on etcd, so a periodic round ends at the first voter that agrees.
        let mut round: Vec<Compared> = Vec::new();
        let mut hashing = Duration::ZERO;
        for member in self.in_order(&membership, scope) {
            let Some(compared) = self.compare_and_record(member, scope).await else {
                continue;
            };
            hashing += compared.hashing.unwrap_or_default();
            round.push(compared);
            let is_settled = compared.is_equal_voter() && !round.iter().any(Compared::differs);
            if is_settled && scope == Scope::InTurn {
                break;
            }
        }

        match decide(cluster.member, &membership.conf_state().voters, &round) {
            Decision::Quarantine { revision } => return cluster.quarantine.begin(store, revision),
            Decision::Corrupt(members) if self.raises_alarms() => {
                for member in members {
                    raise(&self.proposer, member).await;
                }
            }
            Decision::Corrupt(_) | Decision::Nothing => {}
        }

        // One stall of either member must not leave a small store unchecked for minutes.
        let by_size = Duration::from_secs(2 + (cluster.applied.live_bytes() >> 20));
        let pause = (hashing * PAUSE_TIMES).min(by_size).min(PAUSE_MAX);
        let pause = match self.is_large() {
            // A difference is decided as soon as etcd has a hash.
            true if round.iter().any(Compared::differs) => LARGE_PAUSE_MIN,
            true => pause.max(LARGE_PAUSE_MIN),
            false => pause,
        };
        self.state.lock().due = Some(Instant::now() + pause);
    }

    /// Drops what was found about removed members, about a store that was replaced, or before the cluster
    /// was closed.
    fn forget_outdated(&self, membership: &Membership, store: LogIndex) {
        let mut state = self.state.lock();
        if state.store != store || !membership.is_open_to_etcd() {
            *state = State { store, ..State::default() };
        }
        state.found.retain(|id, _| membership.member(*id).is_some());
        let differing = state.found.values().filter(|found| found.difference.is_some()).count();
        let name = metric!("drystone_migration_differing_members");
        self.reader.cluster.metrics.registry.gauge(name, &[]).set(differing as f64);
    }

    /// The other members that are up, in the order in which they are asked.
    fn in_order<'a>(&self, membership: &'a Membership, scope: Scope) -> Vec<&'a Member> {
        let cluster = &self.reader.cluster;
        // Right after a start the leader is heard from before it counts as connected.
        let is_up = |id| cluster.connected_since(id).is_some() || cluster.raft.leader() == Some(id);
        let mut others: Vec<&Member> = membership.members().collect();
        others.retain(|member| member.member_id() != cluster.member && is_up(member.member_id()));
        let state = self.state.lock();
        others.sort_by_key(|member| {
            let found = state.found.get(&member.member_id()).copied().unwrap_or_default();
            // Only those that are asked after a member that differs can testify against it.
            let is_first = scope == Scope::Everything && found.difference.is_some();
            (!is_first, found.asked, member.is_learner)
        });
        others
    }

    async fn compare_and_record(&self, member: &Member, scope: Scope) -> Option<Compared> {
        let id = member.member_id();
        self.state.lock().found.entry(id).or_default().asked = Some(Instant::now());
        let mut compared = self.compare(member, scope).await?;
        // A member that restarts or installs a snapshot meanwhile can seem to differ once.
        if compared.differs() {
            sleep(PAUSE_MIN).await;
            compared = self.compare(member, scope).await?;
        }
        let Compared { revision, hashing, .. } = compared;
        let mut state = self.state.lock();
        let found = state.found.entry(id).or_default();
        let is_repeated =
            hashing.is_none() && found.equal.is_some_and(|(last, _)| last >= revision);
        match compared.verdict {
            HashVerdict::Unknown => {}
            HashVerdict::Equal if hashing.is_none() && found.differs_after(revision) => {
                compared.verdict = HashVerdict::Unknown;
            }
            // The hash of an old compaction says nothing about the time since.
            HashVerdict::Equal if is_repeated => found.difference = None,
            HashVerdict::Equal => {
                if found.equal.is_none() || found.difference.is_some() {
                    tracing::info!(member = %id, revision, "this member's data matches another member's data");
                }
                (found.equal, found.difference) = (Some((revision, Instant::now())), None);
                let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
                let name = metric!("drystone_migration_equal_hash_seconds");
                self.reader.cluster.metrics.registry.gauge(name, &[]).set(now);
            }
            HashVerdict::Differs(what) => {
                if found.difference.replace((what, revision)).is_none() {
                    tracing::error!(
                        member = %id, revision, what = what.text(),
                        "this member's data differs from a peer's data: do not replace any more \
                         members, and run `drystone ctl migrate status`"
                    );
                }
            }
        }
        Some(compared)
    }

    async fn compare(&self, member: &Member, scope: Scope) -> Option<Compared> {
        for url in self.reader.cluster.fetch.working_first(parse_urls(&member.peer_urls)).await {
            match self.compare_at(member, &url, scope).await {
                Ok(compared) => return Some(compared),
                Err(error) => tracing::debug!(%url, %error, "cannot compare data with a member"),
            }
        }
        None
    }

    fn is_large(&self) -> bool {
        self.reader.cluster.applied.live_bytes() > HASHED_BYTES_MAX
    }

    async fn compare_at(
        &self,
        member: &Member,
        url: &PeerUrl,
        scope: Scope,
    ) -> anyhow::Result<Compared> {
        let cluster = &self.reader.cluster;
        let is_etcd = matches!(cluster.fetch.program(url).await?, Program::Etcd(_));
        let store = cluster.quarantine.store();
        let members = in_raft(cluster.members());
        let snapshot = frozen(cluster)?;
        // It answers this after a linearizable read, and so has all that the snapshot has.
        cluster.fetch.downgrade_enabled(url).await?;
        let its_members = cluster.fetch.members(url).await?.members.into_iter().map(member_of);
        let (hashed, hashing) = if is_etcd && self.is_large() && scope == Scope::InTurn {
            (self.compare_compaction(url, snapshot).await?, None)
        } else {
            let began = Instant::now();
            (self.compare_newest(member.member_id(), url, snapshot).await?, Some(began.elapsed()))
        };
        self.reader.confirm_read().await?;
        anyhow::ensure!(
            cluster.view().has_keys()
                && store == cluster.quarantine.store()
                && members == in_raft(cluster.members()),
            "the store or the membership changed during the comparison"
        );
        let Hashed { mut verdict, revision } = hashed;
        if members != in_raft(its_members) {
            verdict = HashVerdict::Differs(Difference::MemberList);
        }
        let is_voter = !member.is_learner;
        Ok(Compared { member: member.member_id(), is_voter, is_etcd, verdict, revision, hashing })
    }

    /// Compares the hashes of a compaction before the last. etcd has that hash or refuses; for the last
    /// one it would read its store if it had none.
    async fn compare_compaction(
        &self,
        url: &PeerUrl,
        snapshot: Snapshot,
    ) -> anyhow::Result<Hashed> {
        let cluster = &self.reader.cluster;
        let hashes = crate::integrity::corrupt::compaction_hashes(cluster);
        let mut verdict = HashVerdict::Unknown;
        let mut revision = snapshot.revision();
        if let Some(own) =
            hashes.into_iter().find(|it| (1..snapshot.compacted()).contains(&it.revision))
        {
            revision = own.revision;
            verdict = match cluster.fetch.hash_kv(url, cluster.id, revision).await {
                Ok(hash) => HashVerdict::of_hashes(own, as_kv(&hash)),
                Err(FetchError::Refused(HashKvRefused::Compacted)) => HashVerdict::Unknown,
                Err(FetchError::Refused(HashKvRefused::Future)) => {
                    HashVerdict::Differs(Difference::Revision)
                }
                Err(error) => return Err(error.into()),
            };
        }
        Ok(Hashed { verdict, revision })
    }

    async fn compare_newest(
        &self,
        member: MemberId,
        url: &PeerUrl,
        snapshot: Snapshot,
    ) -> anyhow::Result<Hashed> {
        let cluster = &self.reader.cluster;
        let revision = snapshot.revision();
        let has_keys = snapshot.keys() > 0;
        let patient = cluster.fetch.with_timeout(HASH_MAX);
        // An idle cluster stays at the revision of its last compaction. Asked for that, a member
        // answers with the hash that it took before it compacted. 0 asks for the newest.
        let asked = if snapshot.compacted() == revision { 0 } else { revision };
        let mut answer = patient.hash_kv(url, cluster.id, asked).await;
        if asked == 0 && answer.as_ref().is_ok_and(|hash| hash.revision != revision) {
            answer = patient.hash_kv(url, cluster.id, revision).await;
        }
        let answer = match answer {
            Ok(hash) => Ok(PeriodicAnswer { member, revision: hash.revision, hash: as_kv(&hash) }),
            Err(FetchError::Refused(HashKvRefused::Compacted)) => Err(NoSuchRevision::Compacted),
            Err(FetchError::Refused(HashKvRefused::Future)) => Err(NoSuchRevision::Future),
            Err(error) => return Err(error.into()),
        };
        let own = own_hash(&self.reader, snapshot).await?;
        self.reader.confirm_read().await?;
        let now = frozen(cluster)?;
        let verdict = match HashVerdict::of(own, answer, (now.revision(), now.compacted())) {
            // Without a key, etcd's hash includes the compacted records that it has not removed yet.
            HashVerdict::Differs(Difference::Hash) if !has_keys && own.compact_revision > 0 => {
                HashVerdict::Unknown
            }
            verdict => verdict,
        };
        Ok(Hashed { verdict, revision })
    }
}

/// What changes of membership decide about members.
fn in_raft(members: impl IntoIterator<Item = Member>) -> BTreeMap<u64, (bool, Vec<String>)> {
    members.into_iter().map(|member| (member.id, (member.is_learner, member.peer_urls))).collect()
}
