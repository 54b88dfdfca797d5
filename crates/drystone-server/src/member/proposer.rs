//! Proposals, and other requests to the member's threads.

mod bulk;
mod reclaim;

use crate::member::alarm::AlarmGuard;
use crate::member::authors::PendingAuthors;
use crate::member::cluster::Cluster;
use crate::member::ids::Ids;
use crate::member::inbox::{self, Class};
use crate::member::inputs::{ApplyInput, Input, Inspect};
use crate::member::reader::Reader;
use crate::member::threads::Consensus;
use crate::member::timeout::timeout_error;
use crate::member::times::Times;
use crate::member::waiters::Waiters;
use crate::member::writes::WriteQueues;
use bytes::Bytes;
use crossbeam_channel::Sender;
use drystone_access::Authority;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{AlarmRequest, InternalRaftRequest, alarm_request::AlarmAction};
use drystone_limits::fair::Permit;
use drystone_machine::command::Command;
use drystone_machine::{
    Alarm, Answer, Author, Change, Machine, decode_request, header, quota, seal,
};
use drystone_member::Authors as _;
use parking_lot::Mutex;
use prost::Message as _;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Timeout for a change of membership if its caller sets none. etcd has no timeout.
const CHANGE_MAX: Duration = Duration::from_secs(60);

/// The data of an entry.
struct Encoded {
    data: Vec<u8>,
    is_too_large: bool,
    /// False if the cluster's quota did not allow it.
    has_room: bool,
}

/// Removes a waiter from the table when its request is dropped.
struct WaiterGuard<'a> {
    waiters: &'a Waiters,
    id: u64,
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.waiters.remove(&self.id);
    }
}

/// Proposes commands, and asks the member's threads.
#[derive(Debug)]
pub(crate) struct Proposer {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) reader: Arc<Reader>,
    pub(crate) consensus: Arc<Consensus>,
    pub(crate) ids: Ids,
    pub(crate) authors: Arc<PendingAuthors>,
    /// Taken by the apply thread after each of its inputs.
    pub(crate) inspections: Mutex<Vec<Inspect>>,
    /// Held while a blocking thread checks the permissions for leases with many keys.
    pub(crate) checking_leases: Arc<tokio::sync::Mutex<()>>,
    /// Raises the NOSPACE alarm.
    pub(super) no_space: AlarmGuard,
    /// Where writes of clients wait for their turn.
    writes: WriteQueues,
    /// Held by the write that compacts tenants to make room.
    reclaiming: tokio::sync::Mutex<()>,
}

impl Proposer {
    pub(crate) fn new(cluster: Arc<Cluster>, apply: Sender<ApplyInput>) -> Self {
        let consensus = Arc::new(Consensus::new(cluster.clone(), apply));
        Self {
            reader: Arc::new(Reader::new(cluster.clone(), consensus.clone())),
            consensus,
            ids: Ids::new(cluster.member, SystemTime::now()),
            authors: Arc::default(),
            inspections: Mutex::default(),
            checking_leases: Arc::default(),
            no_space: AlarmGuard::default(),
            writes: WriteQueues::new(),
            reclaiming: tokio::sync::Mutex::default(),
            cluster,
        }
    }

    /// Waits until this member has removed all compacted revisions. That can take minutes, so there
    /// is no timeout but the caller's.
    pub(crate) async fn swept(&self, _: &Authority) -> Result<(), EtcdError> {
        let (reply, swept) = oneshot::channel();
        // If the thread has ended, the reply is dropped.
        let _ = self.consensus.apply.send(ApplyInput::Swept(reply));
        swept.await.map_err(|_| EtcdError::Stopped)
    }

    /// Proposes a command and waits until this member has applied it.
    ///
    /// # Errors
    /// etcd's errors; after a timeout the command may still be applied.
    pub(crate) fn propose<'a>(
        &'a self,
        authority: &'a Authority,
        command: Command,
    ) -> impl Future<Output = Result<Answer, EtcdError>> + Send + 'a {
        let kind = command.label();
        // Their services limit these, with room for the largest value that a client could write.
        let is_limited = !matches!(command, Command::Restore(_) | Command::Transfer(_));
        // A tenant's revokes take turns with the writes of other tenants.
        let class = if authority.tenant().is_some() { Class::Client } else { Class::of(&command) };
        let bulk = authority.tenant().and_then(|tenant| self.bulk_of(tenant, &command));

        // The command is encoded before the future is made: the future is moved several times on
        // its way to a worker, and so stays small.
        let id = self.ids.next();
        let header = Some(header(id, authority.who()));
        let mut request = InternalRaftRequest { header, ..Default::default() };
        let extension = command.put_into(&mut request);
        let admitted = self.admit(&request).map(|has_room| {
            let Encoded { data, is_too_large, .. } = self.encode(authority, &request, &extension);
            Encoded { data, is_too_large: is_too_large && is_limited, has_room }
        });

        let began = std::time::Instant::now();
        async move {
            if let Some(bulk) = bulk {
                Box::pin(self.wait_for_bulk(authority, bulk)).await;
            }
            let answer = self.propose_encoded(id, class, authority, admitted, &extension).await;
            self.cluster.metrics.requests.proposed(kind, &answer, began);
            if let Some(record) = authority.record() {
                record.proposed(began, std::time::Instant::now());
            }
            answer
        }
    }

    fn encode(
        &self,
        authority: &Authority,
        request: &InternalRaftRequest,
        extension: &[u8],
    ) -> Encoded {
        let author = authority.author(Times::now_ms());
        let author_bytes = Author::OTHER_BYTES_MAX + author.name.len();
        let mut data = seal::begin(request.encoded_len() + extension.len() + author_bytes);
        request.encode_raw(&mut data);
        data.extend_from_slice(extension);

        // The checksum and the author do not count, since etcd has neither.
        let is_too_large = data.len() - seal::BYTES > self.cluster.config.max_request_bytes;
        author.append_to(&mut data);
        seal::finish(&mut data);
        Encoded { data, is_too_large, has_room: true }
    }

    /// Proposes an encoded command that was admitted, and waits for its result.
    async fn propose_encoded(
        &self,
        mut id: u64,
        class: Class,
        authority: &Authority,
        admitted: Result<Encoded, EtcdError>,
        extension: &[u8],
    ) -> Result<Answer, EtcdError> {
        let Encoded { data, is_too_large, has_room } = admitted?;
        let mut data = Bytes::from(data);
        if !has_room {
            Box::pin(self.make_room(&data, is_too_large)).await?;
        }
        if is_too_large {
            return Err(EtcdError::RequestTooLarge);
        }

        let timeout = self.cluster.config.request_timeout();
        if let Some(tenant) = authority.tenant() {
            let turn = self.cluster.wait_to_write(tenant, data.len());
            Box::pin(tokio::time::timeout(timeout, turn)).await.map_err(|_| EtcdError::Busy)?;
        }
        let mut permit = match class {
            Class::Lease => None,
            Class::Client => {
                Some(self.writes.admit(authority.client(), data.len(), timeout).await?)
            }
        };

        // The timeout begins again. Otherwise a write that had waited long would be proposed, and then
        // fail with an unknown outcome.
        let began = Instant::now();
        let deadline = began + timeout;
        let rounds = self.cluster.raft.rounds_with_leader();
        loop {
            match self.propose_once(id, class, data.clone(), &mut permit, deadline).await {
                Err(EtcdError::Timeout) => return Err(timeout_error(&self.cluster, began, rounds)),
                // It did not enter the log, so it can be proposed again.
                Err(EtcdError::RequestTooManyRequests) => inbox::wait_for_room(deadline).await?,
                // Users or roles changed while it was on its way, and it was refused without effect.
                Err(EtcdError::AuthOldRevision) if Instant::now() < deadline => {
                    (id, data) = self.renewed(authority, &data, extension)?;
                }
                // A hold began while it was on its way. It waits like the writes that arrive later.
                Err(EtcdError::TenantHeld) if Instant::now() < deadline => {
                    permit = None;
                    Box::pin(
                        self.cluster.outlast_hold(authority.tenant().map_or("", |it| &it.name)),
                    )
                    .await?;
                    (id, data) = self.renewed(authority, &data, extension)?;
                }
                answer => return answer,
            }
        }
    }

    /// A command at the present auth revision, with a new id. So a write does not fail because another user was added.
    ///
    /// # Errors
    /// [`EtcdError::AuthOldRevision`] if the change has taken the caller's permission or ended its login.
    #[cold]
    fn renewed(
        &self,
        authority: &Authority,
        data: &Bytes,
        extension: &[u8],
    ) -> Result<(u64, Bytes), EtcdError> {
        let who = authority.identity_in(&self.cluster.auth());
        let (who, mut request) =
            who.zip(decode_request(data).ok()).ok_or(EtcdError::AuthOldRevision)?;
        let id = self.ids.next();
        request.header = Some(header(id, Some(&who)));
        Ok((id, self.encode(authority, &request, extension).data.into()))
    }

    /// One try of a proposal. [`EtcdError::RequestTooManyRequests`] means that
    /// nothing was proposed, because applying is too far behind or a queue is full.
    async fn propose_once(
        &self,
        id: u64,
        class: Class,
        data: Bytes,
        permit: &mut Option<Permit>,
        deadline: Instant,
    ) -> Result<Answer, EtcdError> {
        let committed = self.cluster.raft.committed();
        let applied = self.cluster.applied.index();
        if committed.saturating_sub(applied) > class.lag_max() {
            return Err(EtcdError::RequestTooManyRequests);
        }

        let (_guard, mut answer) = self.register_waiter(id);
        self.consensus.submit(Input::Propose { id, data }, class.waiting_max())?;

        // A proposal that was lost with its leader must not hold up others until it times out.
        let mut until = deadline.min(Instant::now() + self.cluster.config.election_timeout());
        loop {
            match tokio::time::timeout_at(until, &mut answer).await {
                Ok(answer) => return answer.unwrap_or(Err(EtcdError::Stopped)),
                Err(_) if until == deadline => return Err(EtcdError::Timeout),
                Err(_) => (*permit, until) = (None, deadline),
            }
        }
    }

    /// Proposes a change of membership, and waits until raft has adopted it here. The entry has no
    /// header, since the state machine does not check permissions for it.
    ///
    /// # Errors
    /// Why the change was refused; after a timeout it may still be applied.
    pub(crate) async fn change_membership(
        &self,
        authority: &Authority,
        change: Change,
    ) -> Result<(), EtcdError> {
        if self.cluster.lifecycle.is_stopping() {
            return Err(EtcdError::Stopped);
        }
        let id = self.ids.next();
        let (_guard, answer) = self.register_waiter(id);
        let _author = self.authors.register(id, authority);
        self.send(Input::Change { id, change })?;
        match tokio::time::timeout(CHANGE_MAX, answer).await {
            Ok(Ok(answer)) => answer.map(|_| ()),
            Ok(Err(_)) => Err(EtcdError::Stopped),
            Err(_) => Err(EtcdError::Timeout),
        }
    }

    /// Registers a waiter for the result of the proposal with this id, until the guard is dropped.
    fn register_waiter(
        &self,
        id: u64,
    ) -> (WaiterGuard<'_>, oneshot::Receiver<Result<Answer, EtcdError>>) {
        let (reply, answer) = oneshot::channel();
        self.consensus.waiters.insert(id, reply);
        (WaiterGuard { waiters: &self.consensus.waiters, id }, answer)
    }

    /// Sends a request to the apply thread and waits for its reply.
    pub(crate) async fn ask<T>(
        &self,
        authority: &Authority,
        question: impl FnOnce(oneshot::Sender<T>) -> ApplyInput,
    ) -> Result<T, EtcdError> {
        let (reply, answer) = oneshot::channel();
        self.consensus.apply.send(question(reply)).map_err(|_| EtcdError::Stopped)?;
        match tokio::time::timeout(self.cluster.config.request_timeout(), answer).await {
            Ok(Ok(answer)) => authority.holds(&self.cluster.auth()).map(|()| answer),
            Ok(Err(_)) => Err(EtcdError::Stopped),
            Err(_) => Err(EtcdError::Timeout),
        }
    }

    /// Reads the state machine on the apply thread. `read` must be short.
    pub(crate) async fn inspect<T: Send + 'static>(
        &self,
        authority: &Authority,
        read: impl FnOnce(&Machine) -> T + Send + 'static,
    ) -> Result<T, EtcdError> {
        let wake = |reply: oneshot::Sender<T>| {
            let inspect = Inspect(Box::new(|machine| drop(reply.send(read(machine)))));
            self.inspections.lock().push(inspect);
            ApplyInput::Work(Vec::new())
        };
        self.ask(authority, wake).await
    }

    /// Sends a client's input to the member's thread.
    pub(crate) fn send(&self, input: Input) -> Result<(), EtcdError> {
        self.consensus.offer(input, Class::Client.waiting_max())
    }

    /// Refuses a command before it is proposed, if the member stops. Returns whether the store has room for it.
    fn admit(&self, request: &InternalRaftRequest) -> Result<bool, EtcdError> {
        if self.cluster.lifecycle.is_stopping() {
            return Err(EtcdError::Stopped);
        }
        Ok(self.has_room(request))
    }

    /// Compacts tenants for an entry that does not fit, and raises the alarm if that is not enough.
    async fn make_room(&self, data: &Bytes, is_too_large: bool) -> Result<(), EtcdError> {
        let request = decode_request(data).map_err(|_| EtcdError::NoSpace)?;
        let cost = quota::cost(&request);
        if !is_too_large && !self.raised_no_space() && self.can_compact_tenants() {
            let timeout = self.cluster.config.request_timeout();
            let reclaimed = tokio::time::timeout(timeout, self.reclaim(cost)).await;
            if self.has_room(&request) {
                return Ok(());
            }
            // An interrupted attempt does not show that the cluster is full.
            if !matches!(reclaimed, Ok(Ok(()))) {
                return Err(EtcdError::Busy);
            }
        }

        self.no_space.refused(cost);
        self.raise_no_space().await;
        Err(EtcdError::NoSpace)
    }

    /// Whether the quota allows what a command adds.
    pub(crate) fn has_room(&self, request: &InternalRaftRequest) -> bool {
        let live = self.cluster.applied.live_bytes();
        let quota = self.cluster.config.quota();
        // The quota of a prefix may refuse it, and the cluster must not be stopped for that.
        quota.admits(live, quota::cost(request))
            || quota.admits(live, 1) && self.is_limited(request)
    }

    /// Whether all keys that a command puts are under quotas of prefixes.
    #[cold]
    fn is_limited(&self, request: &InternalRaftRequest) -> bool {
        let Some(store) = self.cluster.own_keys() else { return false };
        quota::puts_only(request, &|key| store.prefix_use(key).is_some())
    }

    /// Raises the alarm that stops writes on every member, and waits until it is applied here: a
    /// client that was refused for lack of space then finds the alarm set.
    async fn raise_no_space(&self) {
        let propose = || {
            tracing::warn!(
                live_bytes = self.cluster.applied.live_bytes(),
                quota_bytes = self.cluster.config.quota_backend_bytes,
                "the store has reached its quota: raising the NOSPACE alarm"
            );
            self.propose_own_alarm(AlarmAction::Activate, Alarm::NoSpace)
        };
        let limit = self.cluster.config.request_timeout();
        let changed = &self.cluster.view_changed;
        self.no_space.raise(limit, changed, || self.raised_no_space(), propose).await;
    }

    fn raised_no_space(&self) -> bool {
        self.cluster.view().alarms.raised_by(self.cluster.member, Alarm::NoSpace).is_some()
    }

    /// Proposes an action on this member's own alarm without waiting for the result.
    pub(crate) fn propose_own_alarm(
        &self,
        action: AlarmAction,
        alarm: Alarm,
    ) -> Result<(), EtcdError> {
        let request = InternalRaftRequest {
            header: Some(header(0, Authority::of_this_member().who())),
            alarm: Some(AlarmRequest {
                action: action as i32,
                member_id: self.cluster.member.0,
                alarm: alarm.number(),
            }),
            ..InternalRaftRequest::default()
        };
        let mut data = request.encode_to_vec();
        self.authors.append_author(0, &mut data);
        self.send(Input::Propose { id: 0, data: data.into() })
    }
}
