//! Proposals and linearizable reads.

use crate::limits::fair::{ClientId, Permit};
use crate::member::access::Authority;
use crate::member::inbox::{self, Class};
use crate::member::inputs::{ApplyInput, Input, Reply};
use crate::member::read_batch::ReadBatch;
use crate::member::shared::Shared;
use crate::observability::metrics::{Kind, kind_of};
use bytes::Bytes;
use dashmap::DashMap;
use drystone_api::errors::EtcdError;
use drystone_api::etcdserverpb::{AlarmRequest, InternalRaftRequest, alarm_request::AlarmAction};
use drystone_machine::{Alarm, Answer, EntrySettings, header, quota};
use prost::Message as _;
use std::sync::atomic::Ordering;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Removes a waiter from the table when its request is dropped.
pub(crate) struct WaiterGuard<'a> {
    waiters: &'a DashMap<u64, Reply>,
    id: u64,
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.waiters.remove(&self.id);
    }
}

impl Shared {
    /// Wakes the member's thread after a counter changed.
    pub(crate) fn wake(&self) {
        // A full inbox keeps the thread awake anyway.
        let _ = self.inbox.try_send(Input::Wake);
    }

    /// Proposes a command and waits until this member has applied it.
    ///
    /// # Errors
    /// etcd's errors; after a timeout the command may still be applied.
    pub(crate) fn propose(
        &self,
        authority: &Authority,
        request: InternalRaftRequest,
    ) -> impl Future<Output = Result<Answer, EtcdError>> + Send + '_ {
        self.propose_extended(authority, request, Vec::new())
    }

    /// [`Shared::propose`] with encoded fields of Drystone's own behind the command.
    pub(crate) fn propose_extended(
        &self,
        authority: &Authority,
        mut request: InternalRaftRequest,
        mut extension: Vec<u8>,
    ) -> impl Future<Output = Result<Answer, EtcdError>> + Send + '_ {
        // The command is encoded before the future is made: the future is moved several times on
        // its way to a worker, and so stays small.
        let id = self.ids.next();
        request.header = Some(header(id, authority.who()));
        let class = Class::of(&request);
        let admitted = self.admit(&request).map(|()| {
            let ttl_seconds_min = self.config.lease_ttl_seconds_min();
            let settings = EntrySettings::new(self.config.learners_max, ttl_seconds_min);
            let mut data = settings.encode(&request);
            data.append(&mut extension);
            data
        });
        let kind = admitted.as_deref().map_or(Kind::UNKNOWN, kind_of);
        let client = authority.client();
        let began = std::time::Instant::now();
        let record = authority.record().cloned();
        async move {
            let answer = self.propose_encoded(id, class, client, admitted).await;
            self.metrics.requests.proposed(kind, &answer, began);
            if let Some(record) = record {
                record.proposed(began, std::time::Instant::now());
            }
            answer
        }
    }

    /// Proposes an encoded command that was admitted, and waits for its result.
    async fn propose_encoded(
        &self,
        id: u64,
        class: Class,
        client: ClientId,
        admitted: Result<Vec<u8>, EtcdError>,
    ) -> Result<Answer, EtcdError> {
        let data = match admitted {
            Err(EtcdError::NoSpace) => {
                Box::pin(self.raise_no_space()).await;
                return Err(EtcdError::NoSpace);
            }
            admitted => admitted?,
        };
        if data.len() > self.config.max_request_bytes {
            return Err(EtcdError::RequestTooLarge);
        }
        let timeout = self.config.request_timeout();
        let mut permit = match class {
            Class::Lease => None,
            Class::Client => {
                Some(self.writes.admit(client, data.len(), Instant::now() + timeout).await?)
            }
        };
        // The timeout begins again. Otherwise a write that had waited long would be proposed, and then
        // fail with an unknown outcome.
        let data = Bytes::from(data);
        let began = Instant::now();
        let deadline = began + timeout;
        loop {
            match self.propose_once(id, class, data.clone(), &mut permit, deadline).await {
                Err(EtcdError::Timeout) => return Err(self.timeout_error(began)),
                // It did not enter the log, so it can be proposed again.
                Err(EtcdError::RequestTooManyRequests) => inbox::wait_for_room(deadline).await?,
                answer => return answer,
            }
        }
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
        let committed = self.status.committed.load(Ordering::Acquire);
        let applied = self.status.applied.load(Ordering::Acquire);
        if committed.saturating_sub(applied) > class.lag_max() {
            return Err(EtcdError::RequestTooManyRequests);
        }
        let (_guard, mut answer) = self.register_waiter(id);
        if let Some(proposal) = self.try_propose_directly(Input::Propose { id, data }) {
            inbox::offer(&self.inbox, class, proposal)?;
        }
        // A proposal that was lost with its leader must not hold up others until it times out.
        let mut until = deadline.min(Instant::now() + self.config.election_timeout());
        loop {
            match tokio::time::timeout_at(until, &mut answer).await {
                Ok(answer) => return answer.unwrap_or(Err(EtcdError::Stopped)),
                Err(_) if until == deadline => return Err(EtcdError::Timeout),
                Err(_) => (*permit, until) = (None, deadline),
            }
        }
    }

    /// Registers a waiter for the result of the proposal with this id, until the guard is dropped.
    pub(crate) fn register_waiter(
        &self,
        id: u64,
    ) -> (WaiterGuard<'_>, oneshot::Receiver<Result<Answer, EtcdError>>) {
        let (reply, answer) = oneshot::channel();
        self.waiters.insert(id, reply);
        (WaiterGuard { waiters: &self.waiters, id }, answer)
    }

    /// Sends the result of a proposal to its waiter, if there is one.
    pub(crate) fn answer(&self, id: u64, answer: Result<Answer, EtcdError>) {
        if let Some((_, waiter)) = self.waiters.remove(&id) {
            let _ = waiter.send(answer);
        }
    }

    /// Waits until everything that any member acknowledged before this call is applied here.
    pub(crate) async fn confirm_read(&self) -> Result<(), EtcdError> {
        self.confirm_read_as(Class::Client).await
    }

    /// [`Shared::confirm_read`] with the priority of a class.
    pub(crate) async fn confirm_read_as(&self, class: Class) -> Result<(), EtcdError> {
        let began = std::time::Instant::now();
        let outcome = self.confirm(class).await;
        self.metrics.requests.read_confirmed(outcome, began);
        outcome
    }

    /// [`Shared::confirm_read`] for a read of a batch.
    pub(crate) async fn confirm_read_in(&self, batch: &ReadBatch) -> Result<(), EtcdError> {
        let began = std::time::Instant::now();
        // Boxed, so that only the first read of a batch needs the memory.
        let outcome = batch.confirm(|| Box::pin(self.confirm(Class::Client))).await;
        self.metrics.requests.read_confirmed(outcome, began);
        outcome
    }

    async fn confirm(&self, class: Class) -> Result<(), EtcdError> {
        let deadline = Instant::now() + self.config.request_timeout();
        loop {
            match self.confirm_once(class, deadline).await {
                Err(EtcdError::RequestTooManyRequests) => inbox::wait_for_room(deadline).await?,
                outcome => return outcome,
            }
        }
    }

    async fn confirm_once(&self, class: Class, deadline: Instant) -> Result<(), EtcdError> {
        let (token, confirmed) = oneshot::channel();
        inbox::offer(&self.inbox, class, Input::Read(token))?;
        match tokio::time::timeout_at(deadline, confirmed).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(EtcdError::Stopped),
            Err(_) => Err(EtcdError::Timeout),
        }
    }

    /// Sends a request to the apply thread and waits for its reply.
    pub(crate) async fn ask<T>(
        &self,
        _: &Authority,
        question: impl FnOnce(oneshot::Sender<T>) -> ApplyInput,
    ) -> Result<T, EtcdError> {
        let (reply, answer) = oneshot::channel();
        self.apply.send(question(reply)).map_err(|_| EtcdError::Stopped)?;
        match tokio::time::timeout(self.config.request_timeout(), answer).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(_)) => Err(EtcdError::Stopped),
            Err(_) => Err(EtcdError::Timeout),
        }
    }

    /// Sends a client's input to the member's thread.
    pub(crate) fn send(&self, input: Input) -> Result<(), EtcdError> {
        inbox::offer(&self.inbox, Class::Client, input)
    }

    /// Refuses a command before it is proposed, if the member stops or the store is full.
    fn admit(&self, request: &InternalRaftRequest) -> Result<(), EtcdError> {
        if self.stopping.load(Ordering::Acquire) {
            return Err(EtcdError::Stopped);
        }
        if self.has_room(request) {
            return Ok(());
        }
        self.no_space.refused(quota::cost(request));
        Err(EtcdError::NoSpace)
    }

    /// Whether the quota allows what a command adds.
    pub(crate) fn has_room(&self, request: &InternalRaftRequest) -> bool {
        let live = self.status.live_bytes.load(Ordering::Acquire);
        self.config.quota().admits(live, quota::cost(request))
    }

    /// Raises the alarm that stops writes on every member, and waits until it is applied here: a
    /// client that was refused for lack of space then finds the alarm set.
    async fn raise_no_space(&self) {
        let propose = || {
            tracing::warn!(
                live_bytes = self.status.live_bytes.load(Ordering::Acquire),
                quota_bytes = self.config.quota_backend_bytes,
                "the store is at its quota: raising the NOSPACE alarm"
            );
            self.propose_own_alarm(AlarmAction::Activate, Alarm::NoSpace)
        };
        let (limit, changed) = (self.config.request_timeout(), &self.view_changed);
        self.no_space.raise(limit, changed, || self.raised_no_space(), propose).await;
    }

    fn raised_no_space(&self) -> bool {
        self.view.read().alarms.raised_by(self.member, Alarm::NoSpace).is_some()
    }

    /// Proposes a change of this member's own alarm without waiting for the result.
    pub(crate) fn propose_own_alarm(
        &self,
        action: AlarmAction,
        alarm: Alarm,
    ) -> Result<(), EtcdError> {
        let request = InternalRaftRequest {
            header: Some(header(0, Authority::of_this_member().who())),
            alarm: Some(AlarmRequest {
                action: action as i32,
                member_id: self.member.0,
                alarm: alarm.number(),
            }),
            ..InternalRaftRequest::default()
        };
        self.send(Input::Propose { id: 0, data: request.encode_to_vec().into() })
    }
}
