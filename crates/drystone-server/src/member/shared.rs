//! The state that all parts of a running server share.

use crate::limits::memory::MemoryLimitLayer;
use crate::limits::pool::Pool;
use crate::member::access::Authority;
use crate::member::alarm::AlarmGuard;
use crate::member::backup::BackupState;
use crate::member::hub::HubHandle;
use crate::member::ids::Ids;
use crate::member::inputs::{ApplyInput, Input, LeaseBatch, Reply};
use crate::member::passwords::Passwords;
use crate::member::quarantine::QuarantineState;
use crate::member::threads::Rounds;
use crate::member::tokens::Tokens;
use crate::member::view::View;
use crate::member::writes::WriteQueues;
use crate::observability::calls::Observers;
use crate::observability::metrics::Metrics;
use crossbeam_channel::Sender;
use dashmap::DashMap;
use drystone_api::etcdserverpb::ResponseHeader;
use drystone_auth::Auth;
use drystone_backend::Size;
use drystone_config::Config;
use drystone_datadir::Layout;
use drystone_peer::{Fetch, Transport};
use drystone_types::{ClusterId, LogIndex, MemberId};
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;

/// Raft's progress and leadership. One thread writes each number, all may read them.
#[derive(Debug, Default)]
pub(crate) struct Status {
    pub(crate) leader: AtomicU64,
    /// When the current leader was first seen, in [`Shared::now`]'s time.
    pub(crate) elected_millis: AtomicU64,
    pub(crate) term: AtomicU64,
    pub(crate) is_leader: AtomicBool,
    /// Asks the member's thread to start an election.
    pub(crate) should_campaign: AtomicBool,
    /// This member has no vote (yet).
    pub(crate) is_learner: AtomicBool,
    pub(crate) committed: AtomicU64,
    pub(crate) applied: AtomicU64,
    pub(crate) applied_term: AtomicU64,
    pub(crate) flushed: AtomicU64,
    pub(crate) persisted: AtomicU64,
    /// The bytes that count against the quota, as of the newest applied entry.
    pub(crate) live_bytes: AtomicU64,
}

impl Status {
    pub(crate) fn leader(&self) -> Option<MemberId> {
        match self.leader.load(Ordering::Acquire) {
            0 => None,
            id => Some(MemberId(id)),
        }
    }
}

/// The shared state of a running server.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) config: Config,
    pub(crate) cluster: ClusterId,
    pub(crate) member: MemberId,
    pub(crate) ids: Ids,
    pub(crate) status: Status,
    pub(crate) view: Arc<RwLock<View>>,
    /// Notified each time `view` was replaced.
    pub(crate) view_changed: Notify,
    /// Requests that wait for the result of their proposal, by its id.
    pub(crate) waiters: DashMap<u64, Reply>,
    pub(crate) inbox: Sender<Input>,
    /// The consensus loop, while the member's thread runs.
    pub(crate) rounds: Mutex<Option<Rounds>>,
    pub(crate) apply: Sender<ApplyInput>,
    /// Taken by the apply thread after each of its inputs.
    pub(crate) lease_batches: Mutex<Vec<LeaseBatch>>,
    pub(crate) hub: HubHandle,
    pub(crate) layout: Layout,
    /// Continuous backup, if it is on.
    pub(crate) backup: Option<BackupState>,
    /// Received snapshots that wait to be installed, by index.
    pub(crate) received: Mutex<BTreeMap<LogIndex, PathBuf>>,
    /// Set once at start, before any message is sent.
    pub(crate) transport: OnceLock<Transport>,
    /// TLS of the listeners; unset if connections do not come from the configured URLs.
    pub(crate) listeners: OnceLock<drystone_config::Listeners>,
    pub(crate) fetch: Fetch,
    /// Origin of the monotonic time of leases and watches. It is the runtime's clock, so that
    /// tests can pause and advance it.
    pub(crate) origin: Instant,
    /// Whether this member must not serve clients, because its data differs from the majority's.
    pub(crate) quarantine: QuarantineState,
    /// Held while the whole store is hashed: one hash at a time.
    pub(crate) hashing: Arc<Semaphore>,
    /// Limits how many clients may download a snapshot at a time.
    pub(crate) downloads: Arc<Semaphore>,
    /// Raises the NOSPACE alarm.
    pub(crate) no_space: AlarmGuard,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) passwords: Passwords,
    /// True once this member accepts no proposals any more.
    pub(crate) stopping: AtomicBool,
    /// True once shutdown began: no new connections or long calls, open calls are still answered.
    pub(crate) closing: Arc<watch::Sender<bool>>,
    /// Held while a member that lost its data is replaced: one at a time.
    pub(crate) replacing: tokio::sync::Mutex<()>,
    /// Limits the memory that requests and responses take.
    pub(crate) memory_limit: MemoryLimitLayer,
    /// Access log, traces and metrics of calls.
    pub(crate) observers: Arc<Observers>,
    pub(crate) metrics: Arc<Metrics>,
    /// Runs large range reads.
    pub(crate) range_pool: Pool,
    /// Where writes of clients wait for their turn.
    pub(crate) writes: WriteQueues,
    /// True once this member is known to have been removed from the cluster.
    pub(crate) left: watch::Sender<bool>,
    /// True once this member is published to the cluster and serves clients.
    pub(crate) ready: watch::Sender<bool>,
}

impl Shared {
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
        let in_use_bytes = match self.status.live_bytes.load(Ordering::Acquire) {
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
            cluster_id: self.cluster.0,
            member_id: self.member.0,
            revision,
            raft_term: self.status.applied_term.load(Ordering::Acquire),
        })
    }

    /// Completes the header of a response that the state machine made.
    pub(crate) fn complete(&self, header: &mut Option<ResponseHeader>) {
        if let Some(header) = header {
            header.cluster_id = self.cluster.0;
            header.member_id = self.member.0;
            header.raft_term = self.status.applied_term.load(Ordering::Acquire);
        }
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
