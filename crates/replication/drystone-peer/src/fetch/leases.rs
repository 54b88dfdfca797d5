//! Lease calls that are forwarded to the leader. They reuse a bounded number of connections.

use super::batches::{Outcome, Waiting};
use super::pool::Pool;
use super::{Fetch, FetchError, OutgoingRequest, exchange};
use crate::call::Connection;
use crate::{CallError, LeaseRefused, PeerUrl, error, renewals};
use bytes::Bytes;
use drystone_api::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use drystone_api::leasepb::{LeaseInternalRequest, LeaseInternalResponse};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use http::StatusCode;
use http::response::Parts;
use prost::Message as _;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

/// Leases of one caller that are renewed at the same time on a leader that takes no batches.
const SINGLE_RENEWALS_MAX: usize = 16;
/// Pause before a refused renewal is sent again, as in etcd.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long a reused connection may be silent before a new one is tried beside it. A firewall may
/// have dropped it without notice.
const REUSED_SILENCE_MAX: Duration = Duration::from_millis(500);

impl Fetch {
    /// `POST /leases`: renews a lease on the leader.
    ///
    /// # Errors
    /// When the call failed, or the leader refused.
    pub async fn lease_keep_alive(
        &self,
        url: &PeerUrl,
        request: LeaseKeepAliveRequest,
    ) -> Result<LeaseKeepAliveResponse, FetchError<LeaseRefused>> {
        renewed(self.post_in_turn(url, "/leases", request.encode_to_vec()).await)
    }

    /// `POST /drystone/leases`: renews up to [`RENEWALS_MAX`](crate::RENEWALS_MAX) leases on the
    /// leader, together with those of other callers that wait. Returns the TTL of each, or 0 if it does not exist. etcd
    /// gets a request for each lease, and each of those has the timeout.
    ///
    /// # Errors
    /// When a call failed, or the leader refused. Some of the leases may have been renewed.
    pub async fn renew_leases(
        &self,
        url: &PeerUrl,
        ids: &[i64],
    ) -> Result<Vec<i64>, FetchError<LeaseRefused>> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let (pool, (reply, answer)) = (self.pools.of(url), oneshot::channel());
        if pool.batches.lock().add(Waiting { ids: ids.to_vec(), reply }) {
            self.tasks.spawn(self.clone().send_batches(pool.clone()));
        }
        let answer = async { answer.await.map_err(|_| CallError::Stopped)? };
        if let Some(ttls) = self.in_time(answer).await? {
            return Ok(ttls);
        }
        let renew = |id| self.in_time(self.renew_when_applied(url, id));
        stream::iter(ids.to_vec()).map(renew).buffered(SINGLE_RENEWALS_MAX).try_collect().await
    }

    /// etcd refuses a renewal that has waited a second for its apply loop. If that failed the batch,
    /// each attempt would begin with the same leases, and the last ones would expire.
    async fn renew_when_applied(&self, url: &PeerUrl, id: i64) -> Outcome<i64> {
        loop {
            match ttl(self.lease_keep_alive(url, LeaseKeepAliveRequest { id }).await) {
                Err(FetchError::Refused(LeaseRefused::ApplyTimeout)) => sleep(RETRY_PAUSE).await,
                outcome => return outcome,
            }
        }
    }

    /// `POST /leases/internal`: reads a lease on the leader.
    ///
    /// # Errors
    /// When the call failed, or the lease does not exist.
    pub async fn lease_time_to_live(
        &self,
        url: &PeerUrl,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, FetchError<LeaseRefused>> {
        let request = LeaseInternalRequest { lease_time_to_live_request: Some(request) };
        let body = self.post_in_turn(url, "/leases/internal", request.encode_to_vec()).await?;
        let answer = LeaseInternalResponse::decode(body).ok();
        let answer = answer.and_then(|answer| answer.lease_time_to_live_response);
        Ok(answer.ok_or(CallError::Malformed("expected a lease"))?)
    }

    async fn send_batches(self, pool: Arc<Pool>) {
        loop {
            let Some(batch) = pool.batches.lock().take() else { return };
            let ids: Vec<i64> = batch.iter().flat_map(|waiting| &waiting.ids).copied().collect();
            answer_all(batch, self.in_time(self.send_batch(&pool, &ids)).await);
        }
    }

    /// `None` if the leader takes no batches.
    async fn send_batch(&self, pool: &Pool, ids: &[i64]) -> Outcome<Option<Vec<i64>>> {
        // For one lease, the request that every leader knows is as good.
        if let &[id] = ids {
            let body = self.post(pool, "/leases", LeaseKeepAliveRequest { id }.encode_to_vec());
            return Ok(Some(vec![ttl(renewed(body.await))?]));
        }
        match self.post(pool, "/drystone/leases", renewals::encode(ids)).await {
            Ok(body) => {
                let ttls = renewals::decode(&body).filter(|ttls| ttls.len() == ids.len());
                Ok(Some(ttls.ok_or(CallError::Malformed("expected a TTL for each lease"))?))
            }
            // Here it is the path that was not found.
            Err(FetchError::Refused(LeaseRefused::NotFound)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn post_in_turn(&self, url: &PeerUrl, path: &str, body: Vec<u8>) -> Outcome<Bytes> {
        let pool = self.pools.of(url);
        self.in_time(async {
            // The semaphore is never closed.
            let _turn = pool.singles.acquire().await;
            self.post(&pool, path, body).await
        })
        .await
    }

    async fn post(&self, pool: &Pool, path: &str, body: Vec<u8>) -> Outcome<Bytes> {
        let outgoing = OutgoingRequest::post(path, "application/protobuf", body);
        let (connection, answer, body) = self.send_repeatable(pool, &outgoing).await?;
        pool.put(connection);
        let other = || LeaseRefused::Other(String::from_utf8_lossy(&body).trim_end().to_owned());
        match answer.status {
            StatusCode::OK => Ok(body),
            StatusCode::NOT_FOUND => Err(FetchError::Refused(LeaseRefused::NotFound)),
            StatusCode::REQUEST_TIMEOUT => Err(FetchError::Refused(LeaseRefused::ApplyTimeout)),
            _ => Err(FetchError::Refused(other())),
        }
    }

    /// Sends over an idle connection. If there is none, or it is closed or silent, over a new one.
    pub(super) async fn send_repeatable(
        &self,
        pool: &Pool,
        outgoing: &OutgoingRequest,
    ) -> Result<(Connection, Parts, Bytes), CallError> {
        let over = |mut connection| async move {
            let (answer, body) = exchange(&mut connection, outgoing.clone()).await?;
            Ok::<_, CallError>((connection, answer, body))
        };
        let new = async { over(self.connect(&pool.url).await?).await };
        let Some(idle) = pool.take() else { return new.await };
        let mut reused = pin!(over(idle));
        let is_silent = match timeout(REUSED_SILENCE_MAX, &mut reused).await {
            Ok(Err(CallError::Http(_))) => false,
            Ok(outcome) => return outcome,
            Err(_) => true,
        };
        // The others have been idle for longer.
        pool.clear();
        tokio::select! {
            biased;
            Ok(answer) = reused, if is_silent => Ok(answer),
            outcome = new => outcome,
        }
    }
}

fn renewed(body: Outcome<Bytes>) -> Outcome<LeaseKeepAliveResponse> {
    Ok(LeaseKeepAliveResponse::decode(body?)
        .map_err(|_| CallError::Malformed("expected a renewed lease"))?)
}

fn ttl(renewed: Outcome<LeaseKeepAliveResponse>) -> Outcome<i64> {
    match renewed {
        Ok(response) => Ok(response.ttl.max(0)),
        Err(FetchError::Refused(LeaseRefused::NotFound)) => Ok(0),
        Err(error) => Err(error),
    }
}

/// Gives each caller its part of the outcome. Sending fails for those that have given up.
fn answer_all(mut batch: Vec<Waiting>, outcome: Outcome<Option<Vec<i64>>>) {
    let failure = match outcome {
        Ok(ttls) => {
            let mut ttls = ttls.map(Vec::into_iter);
            for Waiting { ids, reply } in batch {
                let _ = reply.send(Ok(ttls.as_mut().map(|ttls| ttls.take(ids.len()).collect())));
            }
            return;
        }
        Err(failure) => failure,
    };
    let Some(last) = batch.pop() else { return };
    for waiting in batch {
        let _ = waiting.reply.send(Err(match &failure {
            FetchError::Refused(refused) => FetchError::Refused(refused.clone()),
            // Its sources cannot be cloned.
            FetchError::Call(failed) => CallError::http(error::chain(failed)).into(),
        }));
    }
    let _ = last.reply.send(Err(failure));
}
