//! A member of an open cluster compares its data with the others all the time: etcd has no digests.
//!
//! etcd applies nothing while it hashes its store. So one member is asked at a time, and seldom; and for
//! a large store only for a hash that it took during a compaction.

use super::programs::program;
use crate::auth::access::Authority;
use crate::integrity::corrupt::{as_kv, frozen, own_hash};
use crate::member::reader::Reader;
use crate::member::transport::parse_urls;
use crate::membership::convert::member_of;
use drystone_api::drystonepb::Comparison;
use drystone_machine::Member;
use drystone_member::{Agreement, NoSuchRevision, PeriodicAnswer};
use drystone_metrics::metric;
use drystone_mvcc::Snapshot;
use drystone_peer::{FetchError, HashKvRefused, PeerUrl, Program};
use drystone_types::etcd::HASHED_BYTES_MAX;
use drystone_types::{LogIndex, MemberId};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

const PAUSE_MIN: Duration = Duration::from_secs(1);
/// A pause over the time of the two hashes before it.
const PAUSE_TIMES: u32 = 100;
const LARGE_PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// etcd sends nothing while it hashes.
const HASH_MAX: Duration = Duration::from_secs(60);
/// How often a member logs that nothing is archived.
const BACKUP_LOG_PAUSE: Duration = Duration::from_secs(60);

/// Compares this member with the others.
#[derive(Debug)]
pub(crate) struct Comparer {
    reader: Arc<Reader>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    found: BTreeMap<MemberId, Found>,
    /// The store that was compared last, and when it is due again.
    due: Option<(LogIndex, Instant)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Found {
    asked: Option<Instant>,
    equal: Option<(i64, Instant)>,
    difference: Option<&'static str>,
}

/// One comparison with one member.
struct Compared {
    agreement: Agreement,
    revision: i64,
    /// `None` for hashes that were taken during a compaction.
    hashing: Option<Duration>,
}

impl Comparer {
    pub(crate) fn new(reader: Arc<Reader>) -> Self {
        for name in [
            metric!("drystone_migration_differing_members"),
            metric!("drystone_migration_equal_hash_seconds"),
        ] {
            reader.cluster.metrics.registry.gauge(name, &[]).set(0.0);
        }
        Self { reader, state: Mutex::default() }
    }

    pub(crate) fn comparisons(&self) -> Vec<Comparison> {
        let comparison = |(member, found): (&MemberId, &Found)| Comparison {
            member_id: member.0,
            equal_revision: found.equal.map_or(0, |(revision, _)| revision),
            equal_seconds_ago: found.equal.map_or(0, |(_, at)| at.elapsed().as_secs()),
            difference: found.difference.unwrap_or_default().to_owned(),
        };
        self.state.lock().found.iter().map(comparison).collect()
    }

    /// Compares a member that has caught up after its start. Waits as long as voters differ from it, none
    /// agrees, and no majority has decided.
    pub(crate) async fn before_serving(&self) {
        let cluster = &self.reader.cluster;
        loop {
            self.compare_if_due().await;
            let (voters, mut found) =
                (cluster.membership().conf_state().voters, self.comparisons());
            found.retain(|it| voters.contains(&MemberId(it.member_id)));
            let is_alone = found.iter().any(|it| !it.difference.is_empty())
                && found.iter().all(|it| it.equal_revision == 0);
            if !is_alone || cluster.quarantine.get().is_some() {
                return;
            }
            sleep(PAUSE_MIN).await;
        }
    }

    /// Compares while the member serves, until `stop` is set.
    pub(crate) async fn run(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let cluster = &self.reader.cluster;
        let compare = async {
            let _ = cluster.ready.subscribe().wait_for(|ready| *ready).await;
            let mut next_log = Instant::now();
            loop {
                self.compare_if_due().await;
                if Instant::now() >= next_log && self.is_backup_paused().await {
                    next_log = Instant::now() + BACKUP_LOG_PAUSE;
                    tracing::warn!(
                        "nothing is archived while etcd leads: save snapshots, or move the leadership \
                         to a member with --backup-url"
                    );
                }
                sleep(PAUSE_MIN).await;
            }
        };
        tokio::select! {
            () = compare => {}
            _ = stop.changed() => {}
        }
    }

    async fn is_backup_paused(&self) -> bool {
        let cluster = &self.reader.cluster;
        if cluster.config.backup.is_none() || !cluster.is_open_to_etcd() {
            return false;
        }
        let membership = cluster.membership();
        match cluster.status.leader().and_then(|leader| membership.member(leader)) {
            Some(leader) => self.is_etcd(leader).await,
            None => false,
        }
    }

    async fn is_etcd(&self, member: &Member) -> bool {
        matches!(
            program(&self.reader.cluster.fetch, &member.peer_urls).await,
            Some(Program::Etcd(_))
        )
    }

    /// Asks the member that was not asked for longest, and all others if it differs. A new store is due
    /// at once.
    async fn compare_if_due(&self) {
        let cluster = &self.reader.cluster;
        if !cluster.status.has_migrated() {
            return;
        }
        let (membership, store) = (cluster.membership(), cluster.quarantine.store());
        let mut others: Vec<&Member> = membership.members().collect();
        // Right after a start the leader is heard from before it counts as connected.
        let is_up =
            |id| cluster.connected_since(id).is_some() || cluster.status.leader() == Some(id);
        others.retain(|member| member.member_id() != cluster.member && is_up(member.member_id()));
        {
            let mut state = self.state.lock();
            state
                .found
                .retain(|id, _| membership.is_open_to_etcd() && membership.member(*id).is_some());
            let differing = state.found.values().filter(|found| found.difference.is_some()).count();
            let name = metric!("drystone_migration_differing_members");
            cluster.metrics.registry.gauge(name, &[]).set(differing as f64);
            state.due = state.due.filter(|_| membership.is_open_to_etcd());
            let is_early = state.due.is_some_and(|(of, at)| of == store && Instant::now() < at);
            if is_early || !membership.is_open_to_etcd() || cluster.quarantine.get().is_some() {
                return;
            }
            others.sort_by_key(|it| {
                (state.found.get(&it.member_id()).map(|it| it.asked), it.is_learner)
            });
        }
        let (mut differing, mut revision, mut hashing) = (0, 0, Duration::ZERO);
        let (mut etcd_differs, mut etcd_agrees) = (false, false);
        for member in others {
            let Some(compared) = self.compare_and_record(member).await else { continue };
            hashing += compared.hashing.unwrap_or_default();
            match compared.agreement {
                Agreement::Equal if differing == 0 => break,
                _ if member.is_learner => {}
                Agreement::Equal => etcd_agrees |= self.is_etcd(member).await,
                Agreement::Differs(_) => {
                    (differing, revision) = (differing + 1, compared.revision);
                    etcd_differs |= self.is_etcd(member).await;
                }
                _ => {}
            }
        }
        let voters = membership.conf_state().voters.len();
        if Agreement::is_outvoted(differing, etcd_differs && !etcd_agrees, voters) {
            return cluster.quarantine.begin(store, revision);
        }
        // One stall of either member must not leave a small store unchecked for minutes.
        let by_size = Duration::from_secs(2 + (cluster.status.live_bytes() >> 20));
        let pause = (hashing * PAUSE_TIMES).min(by_size).min(PAUSE_MAX);
        let pause = match self.is_large() {
            // A difference is decided as soon as etcd has a hash.
            true if differing > 0 => LARGE_PAUSE_MIN,
            true => pause.max(LARGE_PAUSE_MIN),
            false => pause,
        };
        self.state.lock().due = Some((store, Instant::now() + pause));
    }

    async fn compare_and_record(&self, member: &Member) -> Option<Compared> {
        let id = member.member_id();
        self.state.lock().found.entry(id).or_default().asked = Some(Instant::now());
        let mut compared = self.compare(member).await?;
        // A member that restarts or installs a snapshot meanwhile can seem to differ once.
        if let Agreement::Differs(_) = compared.agreement {
            sleep(PAUSE_MIN).await;
            compared = self.compare(member).await?;
        }
        let (mut state, revision) = (self.state.lock(), compared.revision);
        let found = state.found.entry(id).or_default();
        let is_repeated =
            compared.hashing.is_none() && found.equal.is_some_and(|(last, _)| last == revision);
        match compared.agreement {
            // The hash of the same compaction says nothing about the time since.
            Agreement::Equal if is_repeated => found.difference = None,
            Agreement::Equal => {
                if found.equal.is_none() || found.difference.is_some() {
                    tracing::info!(member = %id, revision, "the data of this member and another one is equal");
                }
                (found.equal, found.difference) = (Some((revision, Instant::now())), None);
                let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
                let name = metric!("drystone_migration_equal_hash_seconds");
                self.reader.cluster.metrics.registry.gauge(name, &[]).set(now);
            }
            Agreement::Differs(what) if found.difference.replace(what).is_none() => {
                tracing::error!(
                    member = %id, revision, what,
                    "the data of this member and another one differs: replace no further members, and run \
                     `drystone ctl migrate status`"
                )
            }
            _ => {}
        }
        Some(compared)
    }

    async fn compare(&self, member: &Member) -> Option<Compared> {
        for url in parse_urls(&member.peer_urls) {
            match self.compare_at(member, &url).await {
                Ok(compared) => return Some(compared),
                Err(error) => tracing::debug!(%url, %error, "cannot compare with a member"),
            }
        }
        None
    }

    fn is_large(&self) -> bool {
        self.reader.cluster.status.live_bytes() > HASHED_BYTES_MAX
    }

    async fn compare_at(&self, member: &Member, url: &PeerUrl) -> anyhow::Result<Compared> {
        let cluster = &self.reader.cluster;
        let (store, members) = (cluster.quarantine.store(), in_raft(cluster.members()));
        let (snapshot, is_large) = (frozen(cluster), self.is_large());
        // It answers this after a linearizable read, and so has all that the snapshot has.
        cluster.fetch.downgrade_enabled(url).await?;
        let its_members = cluster.fetch.members(url).await?.members.into_iter().map(member_of);
        let mut compared =
            if is_large && matches!(cluster.fetch.program(url).await?, Program::Etcd(_)) {
                self.compare_compaction(url, snapshot).await?
            } else {
                self.compare_newest(member.member_id(), url, snapshot).await?
            };
        self.reader.confirm_read().await?;
        anyhow::ensure!(
            cluster.view().has_keys()
                && store == cluster.quarantine.store()
                && members == in_raft(cluster.members()),
            "the store or the members changed meanwhile"
        );
        if members != in_raft(its_members) {
            compared.agreement = Agreement::Differs("member list");
        }
        Ok(compared)
    }

    /// Compares the hashes of a compaction before the last. etcd has that hash or refuses; for the last
    /// one it would read its store if it had none.
    async fn compare_compaction(
        &self,
        url: &PeerUrl,
        snapshot: Snapshot,
    ) -> anyhow::Result<Compared> {
        let cluster = &self.reader.cluster;
        let hashes = cluster.view().reader(&Authority::of_this_member()).compaction_hashes();
        let (mut agreement, mut revision) = (Agreement::Unknown, snapshot.revision());
        if let Some(own) =
            hashes.into_iter().find(|it| (1..snapshot.compacted()).contains(&it.revision))
        {
            revision = own.revision;
            agreement = match cluster.fetch.hash_kv(url, cluster.id, revision).await {
                Ok(hash) => Agreement::of_hashes(own, as_kv(&hash)),
                Err(FetchError::Refused(HashKvRefused::Compacted)) => Agreement::Unknown,
                Err(FetchError::Refused(HashKvRefused::Future)) => Agreement::Differs("revision"),
                Err(error) => return Err(error.into()),
            };
        }
        Ok(Compared { agreement, revision, hashing: None })
    }

    async fn compare_newest(
        &self,
        member: MemberId,
        url: &PeerUrl,
        snapshot: Snapshot,
    ) -> anyhow::Result<Compared> {
        let cluster = &self.reader.cluster;
        let (revision, has_keys) = (snapshot.revision(), snapshot.keys() > 0);
        let (began, patient) = (Instant::now(), cluster.fetch.with_timeout(HASH_MAX));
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
        let hashing = Some(began.elapsed());
        self.reader.confirm_read().await?;
        let now = frozen(cluster);
        let agreement = match Agreement::of(own, answer, (now.revision(), now.compacted())) {
            // Without a key, etcd's hash includes the compacted records that it has not removed yet.
            Agreement::Differs("hash") if !has_keys && own.compact_revision > 0 => {
                Agreement::Unknown
            }
            agreement => agreement,
        };
        Ok(Compared { agreement, revision, hashing })
    }
}

/// What changes of membership decide about members.
fn in_raft(members: impl IntoIterator<Item = Member>) -> BTreeMap<u64, (bool, Vec<String>)> {
    members.into_iter().map(|member| (member.id, (member.is_learner, member.peer_urls))).collect()
}
