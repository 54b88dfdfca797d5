//! Keeping a lease alive.

mod renewals;
mod shared;

pub(crate) use renewals::Renewals;

use std::sync::Arc;
use std::time::Duration;

use drystone_api::etcdserverpb as pb;
use futures::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::Code;

use crate::client::Backoff;
use crate::{Client, Error};

/// Renews one lease for as long as [`KeepAlive::next`] is awaited.
///
/// A renewal is sent after a third of the lease's TTL has passed (as in etcd's client/v3/lease.go).
/// A lost connection is reopened for as long as the lease could still be alive. All leases of a
/// client share one stream.
#[derive(Debug)]
pub struct KeepAlive {
    client: Client,
    id: i64,
    stream: Option<Arc<Renewals>>,
    /// Set after a refusal. It ends a stream for all its leases, and does not say which one it meant.
    alone: bool,
    /// When the next renewal is due.
    due: Instant,
    /// When the lease expires on the server if it receives no further renewal.
    dead: Option<Instant>,
    awaiting: Option<oneshot::Receiver<Result<pb::LeaseKeepAliveResponse, Error>>>,
    ended: bool,
    backoff: Backoff,
}

/// A renewal that the server has answered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Renewal {
    /// The server cannot have received the request before this time.
    pub(crate) sent: Instant,
    /// In seconds; 0 or less if the lease is gone.
    pub(crate) ttl: i64,
}

impl Client {
    /// Keeps a lease alive. The first renewal is sent at once.
    pub fn keep_alive(&self, id: i64) -> KeepAlive {
        KeepAlive {
            client: self.clone(),
            id,
            stream: None,
            due: Instant::now(),
            dead: None,
            awaiting: None,
            alone: false,
            ended: false,
            backoff: Backoff::new(self.config()),
        }
    }

    /// Renews a lease once. If the lease does not exist, the response's `ttl` is 0 or less.
    ///
    /// # Errors
    /// [`Error::Deadline`] after [`Timeouts::call`](crate::Timeouts::call), if that is set.
    pub async fn keep_alive_once(&self, id: i64) -> Result<pb::LeaseKeepAliveResponse, Error> {
        self.with_deadline(self.keep_alive(id).answer()).await
    }
}

impl KeepAlive {
    /// Waits for the next renewal and returns its response. Returns `None` once the lease has
    /// expired or been revoked.
    ///
    /// Safe to drop and call again, as in `select!`.
    pub async fn next(&mut self) -> Result<Option<pb::LeaseKeepAliveResponse>, Error> {
        if self.ended {
            return Ok(None);
        }
        let answer = match self.dead {
            None => Some(self.answer().await),
            Some(dead) => tokio::time::timeout_at(dead, self.answer()).await.ok(),
        };
        let renewed = answer.transpose().map(|response| response.filter(|it| it.ttl > 0));
        self.ended = !matches!(renewed, Ok(Some(_)));
        renewed
    }

    /// One renewal, now. If it takes longer than `limit`, the next one goes to another member.
    pub(crate) async fn renew_within(&mut self, limit: Duration) -> Result<Renewal, Error> {
        (self.due, self.backoff) = (Instant::now(), Backoff::new(self.client.config()));
        let sent = self.due;
        // The answer to an earlier renewal says nothing about the time of this one.
        self.awaiting = None;
        let Ok(answer) = tokio::time::timeout(limit, self.answer()).await else {
            if let Some(stream) = &self.stream {
                stream.end_if_silent(sent);
            }
            return Err(Error::Deadline);
        };
        Ok(Renewal { sent, ttl: answer?.ttl })
    }

    /// One renewal within the `ttl`. Another request is sent after each tenth of that time without a response. A
    /// slow link and a member that hangs look the same until a response arrives, so earlier requests stay open.
    pub(crate) async fn renew_anywhere(&mut self, ttl: Duration) -> Result<Renewal, Error> {
        let stream = self.stream.clone();
        let client = self.client.clone();
        let id = self.id;
        let spare = || {
            let mut spare = KeepAlive { alone: true, ..client.keep_alive(id) };
            async move { spare.renew_within(ttl / 4).await }
        };
        let elsewhere = async {
            let mut turns = tokio::time::interval_at(Instant::now() + ttl / 10, ttl / 10);
            turns.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            let mut spares = FuturesUnordered::new();
            loop {
                tokio::select! {
                    biased;
                    Some(answer) = spares.next() => if let Ok(renewal) = answer {
                        return renewal;
                    },
                    _ = turns.tick() => {
                        stream.iter().for_each(|it| it.suspect_member());
                        // The usual delay before a reconnect could outlast the lease.
                        client.transport().allow_reconnects();
                        spares.push(spare());
                    }
                }
            }
        };

        let sent = Instant::now();
        let renewal = tokio::select! {
            biased;
            answer = self.renew_within(ttl) => return answer,
            renewal = elsewhere => renewal,
        };
        self.stream.iter().for_each(|it| it.end_if_silent(sent));
        Ok(renewal)
    }

    /// One renewal, over new streams if necessary.
    async fn answer(&mut self) -> Result<pb::LeaseKeepAliveResponse, Error> {
        tokio::time::sleep_until(self.due).await;
        let mut has_new_token = false;
        loop {
            let login = self.client.logins();
            match self.exchange().await {
                Ok(response) => {
                    if std::mem::take(&mut self.alone) {
                        self.stream = None;
                    }
                    self.backoff = Backoff::new(self.client.config());
                    let ttl = Duration::from_secs(u64::try_from(response.ttl).unwrap_or(0));
                    let now = Instant::now();
                    self.due = now + ttl / 3;
                    self.dead = now.checked_add(ttl);
                    return Ok(response);
                }
                Err(error) => {
                    self.stream = None;
                    if self.client.wants_new_token(&error)
                        && !std::mem::replace(&mut has_new_token, true)
                    {
                        self.client.authenticate(login).await?;
                        continue;
                    }
                    let again = matches!(error.code(), Code::Unavailable | Code::Internal)
                        || self.client.may_ask_another(&error);
                    if !again && !std::mem::replace(&mut self.alone, true) {
                        has_new_token = false;
                        continue;
                    }
                    if !again || !self.backoff.another(&error).await {
                        return Err(error);
                    }
                }
            }
        }
    }

    async fn exchange(&mut self) -> Result<pb::LeaseKeepAliveResponse, Error> {
        let Self { client, id, stream, alone, awaiting, .. } = self;
        let answer = awaiting.get_or_insert_with(|| {
            stream.take_if(|stream| !stream.is_usable());
            let open = if *alone { Renewals::new } else { Renewals::shared };
            stream.get_or_insert_with(|| open(client)).renew(*id)
        });
        let answer = answer.await;
        *awaiting = None;
        answer.unwrap_or_else(|_| Err(renewals::lost()))
    }
}
