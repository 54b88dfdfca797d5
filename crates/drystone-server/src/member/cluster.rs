//! A member's state in its cluster.

use crate::auth::access::Authority;
use crate::member::quarantine::QuarantineState;
use crate::member::times::Times;
use crate::member::view::View;
use crate::observability::metrics::Metrics;
use drystone_api::etcdserverpb::{InternalRaftRequest, ResponseHeader};
use drystone_api::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use drystone_auth::Auth;
use drystone_backend::Size;
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_machine::{FeatureLevel, Machine, Member, Membership, Migration};
use drystone_peer::{Fetch, PeerUrl, Transport};
use drystone_types::{Applied, ClusterId, MemberId};
use parking_lot::{RwLock, RwLockReadGuard};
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
    getters!(bool: has_lost_entries, is_log_damaged);

    pub(crate) fn leader(&self) -> Option<MemberId> {
        match self.leader.load(Ordering::Acquire) {
            0 => None,
            id => Some(MemberId(id)),
        }
    }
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
    /// The state of a member whose `machine` has applied the log up to `applied`, among `members`.
    pub(crate) fn open(
        (id, member): (ClusterId, MemberId),
        config: Config,
        layout: Layout,
        metrics: Arc<Metrics>,
        (machine, applied, members): (&Machine, Applied, &Membership),
        fetch: Fetch,
    ) -> anyhow::Result<Self> {
        let status = Status {
            is_learner: members.member(member).is_some_and(|own| own.is_learner).into(),
            has_migrated: (members.migration() != Migration::Never).into(),
            has_fast_failover: (members.feature_level() >= FeatureLevel::FAST_FAILOVER).into(),
            applied: applied.index.0.into(),
            applied_term: applied.term.0.into(),
            flushed: applied.index.0.into(),
            live_bytes: machine.live_bytes().into(),
            ..Status::default()
        };
        Ok(Self {
            quarantine: QuarantineState::open(&layout)?,
            times: Arc::new(Times::open(&layout)),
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

    pub(crate) fn is_damaged(&self) -> bool {
        self.quarantine.get().is_some() || self.status.is_log_damaged()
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
        let (name, client_urls) = (&self.config.name, &self.config.advertise_client_urls);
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
