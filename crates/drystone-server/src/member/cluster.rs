//! A member's state in its cluster.

use crate::auth::access::Authority;
use crate::member::histories::PeerHistories;
use crate::member::quarantine::QuarantineState;
use crate::member::times::Times;
use crate::member::view::View;
use drystone_api::etcdserverpb::{InternalRaftRequest, ResponseHeader};
use drystone_api::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use drystone_auth::Auth;
use drystone_backend::Size;
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_machine::{FeatureLevel, Machine, Member, Membership, Migration};
use drystone_member::Position;
use drystone_member::health::{CommittedTerms, Findings, Health, History, Mismatch};
use drystone_observability::metrics::Metrics;
use drystone_peer::{Fetch, PeerUrl, Transport};
use drystone_types::{ClusterId, MemberId};
use drystone_wal::Identity;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// Raft's progress and leadership. Only the member's threads write, each its own numbers.
#[derive(Debug, Default)]
pub(crate) struct Status {
    pub(super) leader: AtomicU64,
    /// When the current leader was first seen, in [`Cluster::now`]'s time.
    pub(super) elected_millis: AtomicU64,
    pub(super) term: AtomicU64,
    pub(super) is_leader: AtomicBool,
    pub(super) leader_changed: Notify,
    /// Asks the member's thread to start an election.
    pub(crate) should_campaign: AtomicBool,
    /// This member has no vote (yet).
    pub(super) is_learner: AtomicBool,
    /// The cluster is or was open to etcd.
    pub(super) has_migrated: AtomicBool,
    /// The cluster has that feature level.
    pub(super) has_fast_failover: AtomicBool,
    /// This member withholds its vote.
    pub(super) has_lost_entries: AtomicBool,
    /// Clients are accepted before this member is ready, only to learn of a fork from its status.
    pub(crate) serves_only_status: AtomicBool,
    /// A scan has found that this member could not start from its log.
    pub(crate) is_log_damaged: AtomicBool,
    /// The term of the last entry whose caller was answered.
    pub(super) answered_term: AtomicU64,
    /// Rounds of consensus in which a proposal could leave this member.
    pub(super) rounds_with_leader: AtomicU64,
    pub(super) committed: AtomicU64,
    pub(super) applied: AtomicU64,
    pub(super) applied_term: AtomicU64,
    pub(super) flushed: AtomicU64,
    pub(super) persisted: AtomicU64,
    /// The bytes that count against the quota, as of the newest applied entry.
    pub(super) live_bytes: AtomicU64,
    /// The newest applied entry with its revision.
    pub(super) position: Mutex<Position>,
    /// Since when no majority is known to have this member's data, in [`Cluster::now`]'s time.
    pub(crate) unconfirmed_since: Mutex<Option<Duration>>,
}

macro_rules! getters {
    ($type:ty: $($name:ident),+) => {
        $(pub(crate) fn $name(&self) -> $type {
            self.$name.load(Ordering::Acquire)
        })+
    };
}

impl Status {
    getters!(u64: term, committed, applied, applied_term, flushed, live_bytes);
    getters!(bool: is_leader, is_learner, has_migrated, has_fast_failover);
    getters!(bool: has_lost_entries, is_log_damaged, serves_only_status);

    pub(crate) fn position(&self) -> Position {
        *self.position.lock()
    }

    pub(crate) fn leader(&self) -> Option<MemberId> {
        match self.leader.load(Ordering::Acquire) {
            0 => None,
            id => Some(MemberId(id)),
        }
    }
}

/// What a member has found at its start.
pub(crate) struct Resumed<'a> {
    pub(crate) machine: &'a Machine,
    /// The membership after the whole log is applied.
    pub(crate) expected: &'a Membership,
    pub(crate) terms: CommittedTerms,
}

/// What a member knows of itself and of its cluster.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) id: ClusterId,
    pub(crate) member: MemberId,
    pub(crate) config: Config,
    pub(crate) layout: Layout,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) status: Status,
    pub(crate) times: Arc<Times>,
    pub(super) view: Arc<RwLock<View>>,
    /// Notified each time `view` was replaced.
    pub(crate) view_changed: Notify,
    /// Set once at start, before any message is sent.
    pub(crate) transport: OnceLock<Transport>,
    pub(crate) fetch: Fetch,
    /// Origin of the monotonic time of leases and watches. It is the runtime's clock, so that
    /// tests can pause and advance it.
    pub(crate) origin: Instant,
    /// Whether this member must not serve clients, because its data differs from the majority's.
    pub(crate) quarantine: QuarantineState,
    pub(crate) peer_histories: PeerHistories,
    /// What this member has committed. The rounds of consensus write it.
    pub(crate) terms: RwLock<CommittedTerms>,
    /// The voters after the log of its start; none if it had no entries.
    first_voters: Vec<MemberId>,
    /// Whether it had not caught up after a repair when it started.
    was_incomplete: bool,
    /// True once this member is published to the cluster and serves clients.
    pub(crate) ready: watch::Sender<bool>,
    /// True once shutdown began: no new connections or long calls, open calls are still answered.
    pub(crate) closing: Arc<watch::Sender<bool>>,
    /// True once this member accepts no proposals any more.
    pub(crate) stopping: AtomicBool,
    /// True once this member is known to have been removed from the cluster.
    pub(crate) left: watch::Sender<bool>,
}

impl Cluster {
    /// The state of a member that starts.
    pub(crate) fn open(
        Identity { cluster: id, member }: Identity,
        config: Config,
        layout: Layout,
        metrics: Arc<Metrics>,
        Resumed { machine, expected, terms }: Resumed<'_>,
        fetch: Fetch,
    ) -> anyhow::Result<Self> {
        let applied = machine.applied();
        let members = machine.membership();
        let position = Position { index: applied.index, revision: machine.reader().revision() };
        let status = Status {
            is_learner: members.member(member).is_some_and(|own| own.is_learner).into(),
            has_migrated: (members.migration() != Migration::Never).into(),
            has_fast_failover: (members.feature_level() >= FeatureLevel::FAST_FAILOVER).into(),
            applied: applied.index.0.into(),
            applied_term: applied.term.0.into(),
            flushed: applied.index.0.into(),
            live_bytes: machine.live_bytes().into(),
            position: Mutex::new(position),
            ..Status::default()
        };
        Ok(Self {
            quarantine: QuarantineState::open(&layout)?,
            times: Arc::new(Times::open(&layout)),
            peer_histories: PeerHistories::default(),
            terms: RwLock::new(terms),
            first_voters: expected.conf_state().voters,
            was_incomplete: layout.is_incomplete(),
            id,
            member,
            config,
            layout,
            metrics,
            status,
            view: Arc::new(RwLock::new(View::of(machine))),
            view_changed: Notify::new(),
            transport: OnceLock::new(),
            fetch,
            origin: Instant::now(),
            ready: watch::Sender::new(false),
            closing: Arc::new(watch::Sender::new(false)),
            stopping: AtomicBool::new(false),
            left: watch::Sender::new(false),
        })
    }

    /// The applied state. The apply thread waits while this is held.
    pub(crate) fn view(&self) -> RwLockReadGuard<'_, View> {
        self.view.read()
    }

    pub(crate) fn has_leader(&self) -> bool {
        self.status.leader().is_some()
    }

    pub(crate) fn identity(&self) -> Identity {
        Identity { cluster: self.id, member: self.member }
    }

    pub(crate) fn is_only_voter(&self) -> bool {
        self.membership().conf_state().voters == [self.member]
    }

    /// The state of this member's data.
    pub(crate) fn health(&self) -> Health {
        let may_rejoin = self.config.auto_join && self.status.is_learner();
        Health::of(Findings {
            is_quarantined: self.quarantine.get().is_some(),
            is_log_damaged: self.status.is_log_damaged(),
            lacks_entries: self.status.has_lost_entries() || self.is_replaying(),
            is_rejoining: may_rejoin && matches!(self.layout.rejoining(), Ok(Some(_))),
            ..Findings::default()
        })
    }

    /// For how long no majority is known to have this member's data.
    pub(crate) fn unconfirmed_for(&self) -> Duration {
        let since = *self.status.unconfirmed_since.lock();
        since.map(|since| self.now().saturating_sub(since)).unwrap_or_default()
    }

    /// Whether this member was repaired, and has not served since.
    pub(crate) fn is_replaying(&self) -> bool {
        self.was_incomplete && !*self.ready.borrow()
    }

    /// Whether a damaged member may ask this one for the proofs that its repair needs.
    pub(crate) fn can_be_counted_on(&self) -> bool {
        let serves = *self.ready.borrow() && !*self.closing.borrow();
        serves && self.status.has_fast_failover() && self.health() == Health::Sound
    }

    /// Where this member's data comes from.
    pub(crate) fn history(&self) -> History {
        let has_log = !self.first_voters.is_empty();
        History::of(self.member, &self.membership(), has_log, self.is_replaying())
    }

    /// Its history and its committed terms, as it names them to peers.
    pub(crate) fn history_text(&self) -> String {
        let history = self.history();
        format!("{history} {}", self.terms.read())
    }

    /// Why this member drops the messages of `peer`.
    pub(crate) fn refuses(&self, peer: MemberId) -> Option<Mismatch> {
        let mismatch = self.history().refuses(self.peer_histories.get(peer).as_ref());
        let is_forked = || self.peer_histories.contradicts(peer, &self.terms.read());
        let mismatch = mismatch.or_else(|| is_forked().then_some(Mismatch::Forked))?;
        // A removed member must learn that it was removed. A member that began alone must get the
        // message of the real leader, at which it exits: else it would go on serving beside them.
        let is_alone = self.first_voters == [self.member] && self.is_only_voter();
        (!is_alone && !self.membership().is_removed(peer)).then_some(mismatch)
    }

    /// How the members differ that have named another history.
    pub(crate) fn mismatches(&self) -> Vec<Mismatch> {
        let membership = self.membership();
        let members = membership.members().map(Member::member_id);
        let named = members.filter(|id| self.peer_histories.get(*id).is_some());
        named.filter_map(|id| self.refuses(id)).collect()
    }

    /// The members that have committed other entries than this one.
    pub(crate) fn forked_members(&self) -> Vec<MemberId> {
        let membership = self.membership();
        let members = membership.members().map(Member::member_id);
        members.filter(|id| self.refuses(*id) == Some(Mismatch::Forked)).collect()
    }

    /// Whether a fork leaves no quorum on this member's side.
    pub(crate) fn is_in_minority_of_fork(&self) -> bool {
        let voters = self.membership().conf_state().voters;
        let forked = self.forked_members().into_iter().filter(|id| voters.contains(id)).count();
        forked > 0 && 2 * forked >= voters.len()
    }

    /// For comparisons of data, which members with another history refuse.
    pub(crate) fn fetch_in_history(&self) -> Fetch {
        self.fetch.sent_by(self.member, &self.history_text())
    }

    /// Time since the server's own origin.
    pub(crate) fn now(&self) -> Duration {
        self.origin.elapsed()
    }

    /// The newest revision that is published here.
    pub(crate) fn revision(&self) -> i64 {
        self.view.read().revision()
    }

    /// Size of the store.
    pub(crate) fn store_size(&self) -> Size {
        self.view.read().backend(&Authority::of_this_member()).size()
    }

    /// Bytes that the store takes, and how many of them are live, as reported to clients.
    pub(crate) fn db_bytes(&self) -> (u64, u64) {
        let size = self.store_size();
        let in_use_bytes = match self.status.live_bytes() {
            // Without keys the store still holds the cluster's own records.
            0 => size.in_use_bytes,
            live_bytes => live_bytes,
        };
        // Files are compressed and may be smaller than their content. The total is never reported
        // as less than the live part, since operators subtract one from the other.
        (size.allocated_bytes.max(in_use_bytes), in_use_bytes)
    }

    /// Users, roles and permissions, as this member has applied them.
    pub(crate) fn auth(&self) -> Arc<Auth> {
        self.view.read().auth()
    }

    /// A response's header.
    pub(crate) fn header(&self, revision: i64) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            cluster_id: self.id.0,
            member_id: self.member.0,
            revision,
            raft_term: self.status.applied_term(),
        })
    }

    /// Completes the header of a response that the state machine made.
    pub(crate) fn complete(&self, header: &mut Option<ResponseHeader>) {
        if let Some(header) = header {
            header.cluster_id = self.id.0;
            header.member_id = self.member.0;
            header.raft_term = self.status.applied_term();
        }
    }

    /// Waits until the leader is one that is `wanted`; false after `limit`.
    pub(crate) async fn leader_becomes(
        &self,
        limit: Duration,
        wanted: impl Fn(Option<MemberId>) -> bool,
    ) -> bool {
        let seen = async {
            let mut changed = self.status.leader_changed.notified();
            while !wanted(self.status.leader()) {
                changed.await;
                changed = self.status.leader_changed.notified();
            }
        };
        tokio::time::timeout(limit, seen).await.is_ok()
    }

    /// The command that publishes this member's name and client URLs.
    pub(crate) fn own_attributes(&self) -> InternalRaftRequest {
        let name = &self.config.name;
        let client_urls = &self.config.advertise_client_urls;
        let set = ClusterMemberAttrSetRequest {
            member_id: self.member.0,
            member_attributes: Some(Attributes {
                name: name.clone(),
                client_urls: client_urls.clone(),
            }),
        };
        InternalRaftRequest { cluster_member_attr_set: Some(set), ..Default::default() }
    }

    /// All members by ascending id.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.membership().members().cloned().collect()
    }

    pub(crate) fn membership(&self) -> Arc<Membership> {
        self.view.read().membership.clone()
    }

    pub(crate) fn is_open_to_etcd(&self) -> bool {
        self.status.has_migrated() && self.view.read().membership.is_open_to_etcd()
    }

    pub(crate) fn leader_urls(&self) -> Vec<PeerUrl> {
        let membership = self.membership();
        let leader = self.status.leader().and_then(|leader| membership.member(leader));
        let urls = leader.filter(|leader| leader.id != self.member.0).map(|l| &l.peer_urls);
        urls.into_iter().flatten().filter_map(|url| url.parse().ok()).collect()
    }

    /// Since when this member has been connected to another one.
    pub(crate) fn connected_since(&self, id: MemberId) -> Option<std::time::Instant> {
        self.transport.get()?.peer(id)?.active_since
    }

    /// Begins to shut down because this member was removed from the cluster.
    pub(crate) fn leave(&self) {
        if !self.left.send_replace(true) {
            // Proposals of a removed member are never committed: clients must use another member.
            self.stopping.store(true, Ordering::Release);
            self.closing.send_replace(true);
            tracing::error!("the member has been permanently removed from the cluster");
            tracing::error!("data-dir used by this member must be removed");
        }
    }
}
