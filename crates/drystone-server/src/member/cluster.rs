//! A member's state in its cluster, in parts by who writes them. All other code only reads.
//!
//! | part | written by |
//! |---|---|
//! | [`RaftStatus`] | the rounds of consensus |
//! | [`AppliedStatus`], [`View`] | the apply thread |
//! | [`DurableStatus`] | the threads of the log and of flushes; the apply thread when it installs a snapshot |
//! | [`Integrity`] | the checks in `integrity/` and `repair/` |
//! | [`QuarantineState`] | whoever finds damage or a difference; the apply thread ends it with a snapshot |
//! | [`Histories`] | consensus for this member, `peers.rs` for the others |
//! | [`Behind`] | the peers' requests for digests |
//! | [`Failure`] | whoever meets a fatal error |
//! | [`Lifecycle`] | `serve.rs`; whoever learns that this member was removed |

mod applied;
mod behind;
mod durable;
mod histories;
pub(crate) mod holds;
mod integrity;
mod lifecycle;
mod raft;
mod rates;
mod writers;

pub(crate) use applied::AppliedStatus;
pub(crate) use histories::{FORKED, explain};
pub(crate) use writers::BackgroundWriters;

use crate::member::failure::Failure;
use crate::member::quarantine::QuarantineState;
use crate::member::timers::Timers;
use crate::member::times::Times;
use crate::member::view::{ThisMember, View};
use behind::Behind;
use dashmap::DashMap;
use drystone_api::etcdserverpb::ResponseHeader;
use drystone_api::limits::TRANSPORT_OVERHEAD_BYTES;
use drystone_api::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use drystone_auth::Auth;
use drystone_backend::{Backend, Size};
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_machine::command::{ClusterChange, Command};
use drystone_machine::{Machine, Member, Membership};
use drystone_member::LogErasure;
use drystone_member::health::CommittedTerms;
use drystone_observability::metrics::Metrics;
use drystone_peer::{Fetch, PeerUrl, Transport};
use drystone_types::{ClusterId, MemberId};
use drystone_wal::Identity;
use durable::DurableStatus;
use histories::Histories;
use integrity::Integrity;
use lifecycle::Lifecycle;
use parking_lot::{RwLock, RwLockReadGuard};
use raft::RaftStatus;
use rates::Rates;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// What a member has found at its start.
pub(crate) struct Resumed<'a> {
    pub(crate) machine: &'a Machine,
    /// The membership after the whole log is applied.
    pub(crate) expected: &'a Membership,
    pub(crate) terms: CommittedTerms,
}

/// What the archiver last said, and when, in the time of [`Cluster::now`].
#[derive(Clone, Debug, Default)]
pub(crate) struct BackupStatus {
    pub(crate) report: drystone_archive::Report,
    pub(crate) reported_at: Duration,
    /// Why the last round failed.
    pub(crate) error: String,
}

/// What a member knows of itself and of its cluster.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) id: ClusterId,
    pub(crate) member: MemberId,
    pub(crate) config: Config,
    pub(crate) layout: Layout,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) raft: RaftStatus,
    pub(crate) applied: AppliedStatus,
    pub(crate) durable: DurableStatus,
    pub(crate) log_erasure: LogErasure,
    pub(crate) times: Arc<Times>,
    pub(crate) timers: Timers,
    pub(super) view: Arc<RwLock<View>>,
    /// Notified each time `view` was replaced.
    pub(crate) view_changed: Notify,
    /// Set once at start, before any message is sent.
    pub(crate) transport: OnceLock<Transport>,
    pub(crate) fetch: Fetch,
    /// Origin of the monotonic time of leases, tokens and watches. It is the runtime's clock, so that
    /// tests can pause and advance it.
    pub(crate) origin: Instant,
    /// Whether this member must not serve clients, because its data differs from the majority's.
    pub(crate) quarantine: QuarantineState,
    pub(crate) integrity: Integrity,
    pub(crate) histories: Histories,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) failure: Arc<Failure>,
    pub(crate) writers: BackgroundWriters,
    pub(crate) backup: parking_lot::Mutex<BackupStatus>,
    behind: parking_lot::Mutex<Behind>,
    /// Whether every member has responded to the last census of mixed mode, and none runs etcd.
    pub(crate) can_finish_migration: AtomicBool,
    /// By the names of tenants.
    tenant_rates: DashMap<String, Arc<Rates>>,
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
        failure: Arc<Failure>,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            quarantine: QuarantineState::open(&layout)?,
            times: Arc::new(Times::open(&layout)),
            timers: Timers::open(&layout, Identity { cluster: id, member }),
            integrity: Integrity::new(layout.is_incomplete()),
            histories: Histories::new(terms, expected.conf_state().voters),
            id,
            member,
            config,
            layout,
            metrics,
            raft: RaftStatus::default(),
            applied: AppliedStatus::of(machine, member),
            durable: DurableStatus::new(machine.applied().index),
            log_erasure: LogErasure::default(),
            lifecycle: Lifecycle::default(),
            failure,
            writers: BackgroundWriters::default(),
            backup: Default::default(),
            behind: Default::default(),
            can_finish_migration: AtomicBool::new(false),
            tenant_rates: DashMap::new(),
            view: Arc::new(RwLock::new(View::of(machine))),
            view_changed: Notify::new(),
            transport: OnceLock::new(),
            fetch,
            origin: Instant::now(),
        })
    }

    /// The applied state. The apply thread waits while this is held.
    pub(crate) fn view(&self) -> RwLockReadGuard<'_, View> {
        self.view.read()
    }

    pub(crate) fn has_leader(&self) -> bool {
        self.raft.leader().is_some()
    }

    pub(crate) fn identity(&self) -> Identity {
        Identity { cluster: self.id, member: self.member }
    }

    pub(crate) fn is_only_voter(&self) -> bool {
        self.membership().conf_state().voters == [self.member]
    }

    /// Time since the server's own origin.
    pub(crate) fn now(&self) -> Duration {
        self.origin.elapsed()
    }

    pub(crate) fn time_of_ticks(&self, ticks: usize) -> Duration {
        self.config.heartbeat_interval.saturating_mul(u32::try_from(ticks).unwrap_or(u32::MAX))
    }

    /// The newest revision that is published here.
    pub(crate) fn revision(&self) -> i64 {
        self.view.read().revision()
    }

    /// Size of the store.
    pub(crate) fn store_size(&self) -> Size {
        self.own_store().map(|store| store.size()).unwrap_or_default()
    }

    /// The whole store, for the member's own work. `None` while a snapshot is installed.
    pub(crate) fn own_store(&self) -> Option<Arc<dyn Backend>> {
        self.view().backend(ThisMember).ok()
    }

    /// The same for the keys.
    pub(crate) fn own_keys(&self) -> Option<drystone_mvcc::Reader> {
        self.view().reader(ThisMember).ok().cloned()
    }

    /// [`Self::own_store`] that waits while a snapshot is installed.
    pub(crate) async fn await_own_store(&self) -> Arc<dyn Backend> {
        loop {
            let changed = self.view_changed.notified();
            if let Some(store) = self.own_store() {
                return store;
            }
            changed.await;
        }
    }

    /// Bytes that the store takes, and how many of them are live, as reported to clients.
    pub(crate) fn db_bytes(&self) -> (u64, u64) {
        let size = self.store_size();
        let in_use_bytes = match self.applied.live_bytes() {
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

    /// The longest gRPC message that a client may send.
    pub(crate) fn message_bytes_max(&self) -> usize {
        self.config.max_request_bytes + TRANSPORT_OVERHEAD_BYTES
    }

    /// A response's header.
    pub(crate) fn header(&self, revision: i64) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            cluster_id: self.id.0,
            member_id: self.member.0,
            revision,
            raft_term: self.applied.term(),
        })
    }

    /// Completes the header of a response that the state machine made.
    pub(crate) fn complete(&self, header: &mut Option<ResponseHeader>) {
        if let Some(header) = header {
            header.cluster_id = self.id.0;
            header.member_id = self.member.0;
            header.raft_term = self.applied.term();
        }
    }

    /// The command that publishes this member's name and client URLs, and makes `changes`.
    pub(crate) fn publish_command(&self, changes: Vec<ClusterChange>) -> Command {
        let name = &self.config.name;
        let client_urls = &self.config.advertise_client_urls;
        let set = ClusterMemberAttrSetRequest {
            member_id: self.member.0,
            member_attributes: Some(Attributes {
                name: name.clone(),
                client_urls: client_urls.clone(),
            }),
        };
        Command::Publish(set, changes)
    }

    /// All members by ascending id.
    pub(crate) fn members(&self) -> Vec<Member> {
        self.membership().members().cloned().collect()
    }

    pub(crate) fn membership(&self) -> Arc<Membership> {
        self.view.read().membership.clone()
    }

    pub(crate) fn is_open_to_etcd(&self) -> bool {
        self.applied.has_migrated() && self.view.read().membership.is_open_to_etcd()
    }

    /// The URLs of the leader if it is another member, beginning with one that works.
    pub(crate) async fn leader_urls(&self) -> Vec<PeerUrl> {
        let membership = self.membership();
        let leader = self.raft.leader().and_then(|leader| membership.member(leader));
        let urls = leader.filter(|leader| leader.id != self.member.0).map(|l| &l.peer_urls);
        let urls = urls.into_iter().flatten().filter_map(|url| url.parse().ok()).collect();
        self.fetch.working_first(urls).await
    }

    /// Since when this member has been connected to another one.
    pub(crate) fn connected_since(&self, id: MemberId) -> Option<std::time::Instant> {
        self.transport.get()?.peer(id)?.active_since
    }

    /// The members that this one can call.
    pub(crate) fn reachable(&self) -> Vec<MemberId> {
        self.transport.get().map(Transport::reachable).unwrap_or_default()
    }

    /// The other voters that this member cannot call.
    pub(crate) fn unreachable_voters(&self) -> Vec<MemberId> {
        let reachable = self.reachable();
        let mut voters = self.membership().conf_state().voters;
        voters.retain(|id| *id != self.member && !reachable.contains(id));
        voters
    }
}
