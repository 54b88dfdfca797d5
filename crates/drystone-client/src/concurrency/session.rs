//! A lease that is renewed in the background.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use drystone_api::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::lease::Renewal;
use crate::{Error, ErrorKind, Kv};

/// The pause after a renewal has failed.
const RENEW_PAUSE: Duration = Duration::from_millis(50);

/// A lease that is renewed in the background. When the session ends, so do the keys, locks and
/// leaderships that use it.
///
/// Clones share the lease, which is revoked once all clones and their locks are dropped. If
/// renewals fail for a full TTL, the session is permanently lost. The TTL is measured from when the
/// last successful renewal was sent. The client therefore considers the session lost before the
/// server does, provided that both clocks run at the same rate.
#[derive(Clone, Debug)]
pub struct Session {
    pub(super) lease: Arc<Lease>,
    _end_on_drop: Arc<DropGuard>,
}

#[derive(Debug)]
pub(super) struct Lease {
    pub(super) kv: Kv,
    pub(super) id: i64,
    ttl: Duration,
    /// One TTL after the last confirmed renewal was sent.
    expires: watch::Sender<Instant>,
    /// Whether it is a [patient session](Kv::patient_session) that has acquired nothing yet.
    outlasts_outages: AtomicBool,
    ended: CancellationToken,
    revoked: tokio::sync::OnceCell<()>,
    /// A session has one key for each name of a lock, so its own tasks take turns by these.
    turns: Mutex<BTreeMap<Vec<u8>, Weak<tokio::sync::Mutex<()>>>>,
}

impl Kv {
    /// Starts a session. `ttl` is rounded up to whole seconds, and to the server's minimum TTL. It
    /// should be long enough to cover an election and a failover: at least 10 s with the server's
    /// defaults.
    pub async fn session(&self, ttl: Duration) -> Result<Session, Error> {
        self.start_session(ttl, false).await
    }

    /// Like [`Kv::session`], for a program that waits for one lock or election, as `etcdctl lock` does.
    ///
    /// While it waits, the session outlasts an outage of any length, if the cluster still has its lease afterwards. Once
    /// it has acquired something, it is lost after a TTL without a renewal, like any other session.
    ///
    /// Dropping it lets the lease expire; only [`Session::close`] revokes it.
    pub async fn patient_session(&self, ttl: Duration) -> Result<Session, Error> {
        self.start_session(ttl, true).await
    }

    async fn start_session(&self, ttl: Duration, is_patient: bool) -> Result<Session, Error> {
        let ttl = i64::try_from(ttl.as_millis().div_ceil(1_000)).unwrap_or(i64::MAX);
        let mut sent = Instant::now();
        let granted = self.client.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await?;
        let ttl = seconds(granted.ttl);
        if ttl.is_zero() {
            return Err(Error::SessionLost);
        }

        // After an outage or a slow sync, little of the TTL is certain to be left. A renewal restarts it.
        if sent.elapsed() > ttl / 2
            && let Ok(renewal @ Renewal { ttl: 1.., .. }) =
                self.client.keep_alive(granted.id).renew_within(ttl).await
        {
            sent = renewal.sent;
        }

        let lease = Arc::new(Lease {
            kv: self.clone(),
            id: granted.id,
            ttl,
            expires: watch::Sender::new(sent + ttl),
            outlasts_outages: is_patient.into(),
            ended: CancellationToken::new(),
            revoked: tokio::sync::OnceCell::new(),
            turns: Mutex::default(),
        });
        tokio::spawn(lease.clone().run(is_patient));
        Ok(Session { _end_on_drop: Arc::new(lease.ended.clone().drop_guard()), lease })
    }
}

impl Session {
    /// The lease ID. Use it to attach keys to the session.
    pub fn lease(&self) -> i64 {
        self.lease.id
    }

    /// The TTL that the server has granted.
    pub fn ttl(&self) -> Duration {
        self.lease.ttl
    }

    /// The earliest time at which the lease can expire on the server: one TTL after the last
    /// confirmed renewal was sent. Work that must not outlast a lock has to end before this time.
    pub fn expires_at(&self) -> Instant {
        self.lease.expires_at()
    }

    /// Returns when a renewal has moved [`Session::expires_at`] beyond `time`.
    pub async fn renewed_beyond(&self, time: Instant) {
        let mut expires = self.lease.expires.subscribe();
        expires.wait_for(|expires| *expires > time).await.expect("the session has the sender");
    }

    /// Returns `false` once the session is lost or closed. If another client revokes the lease,
    /// this is detected at the next renewal.
    pub fn is_alive(&self) -> bool {
        self.lease.is_alive()
    }

    /// Returns when the session is lost or closed.
    pub async fn lost(&self) {
        self.lease.ended.cancelled().await;
    }

    /// Ends the session for all its clones, and waits until its keys are deleted.
    pub async fn close(self) -> Result<(), Error> {
        self.lease.ended.cancel();
        self.lease.revoke().await
    }
}

impl Lease {
    fn expires_at(&self) -> Instant {
        *self.expires.borrow()
    }

    pub(super) fn is_alive(&self) -> bool {
        !self.ended.is_cancelled() && !self.time_left().is_zero()
    }

    /// How long the session can do without a renewal.
    fn time_left(&self) -> Duration {
        if self.outlasts_outages.load(Ordering::SeqCst) {
            return Duration::MAX;
        }
        self.expires_at() - Instant::now()
    }

    /// Whether a renewal is overdue, so that even a short outage would cost a new holder its lock.
    fn is_stale(&self) -> bool {
        self.expires_at() - Instant::now() < self.ttl * 2 / 3
    }

    /// Call before a lock is handed out. A holder must give up when its renewals fail.
    pub(super) async fn end_patience(&self) -> Result<(), Error> {
        // After an outage, the turn can come before the next renewal. On a slow link, even a new one leaves it stale.
        let freshly_renewed = Instant::now() + self.ttl;
        while self.outlasts_outages.load(Ordering::SeqCst)
            && self.is_stale()
            && self.expires_at() < freshly_renewed
        {
            self.ended.run_until_cancelled(sleep(RENEW_PAUSE)).await.ok_or(Error::SessionLost)?;
        }
        // Through the channel, so that `expired` notices.
        self.expires.send_modify(|_| self.outlasts_outages.store(false, Ordering::SeqCst));
        Ok(())
    }

    /// Returns when no time is left.
    async fn expired(&self) {
        let mut changes = self.expires.subscribe();
        while timeout(self.time_left(), changes.changed()).await.is_ok() {}
    }

    /// Runs `work` until it is done or the session ends.
    pub(super) async fn while_alive<T>(
        &self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let done = self.ended.run_until_cancelled(work).await;
        match done {
            Some(done) if self.is_alive() => done,
            _ => Err(Error::SessionLost),
        }
    }

    pub(super) fn turn(&self, name: &[u8]) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = self.turns.lock();
        turns.get(name).and_then(Weak::upgrade).unwrap_or_else(|| {
            if turns.len().is_power_of_two() {
                turns.retain(|_, turn| turn.strong_count() > 0);
            }
            let turn = Arc::default();
            turns.insert(name.to_vec(), Arc::downgrade(&turn));
            turn
        })
    }

    async fn run(self: Arc<Self>, is_patient: bool) {
        let lost = async {
            tokio::select! {
                biased;
                error = self.renew(is_patient) => error,
                () = self.expired() => Error::Deadline,
            }
        };
        match self.ended.run_until_cancelled(lost).await {
            Some(error) => {
                self.ended.cancel();
                tracing::warn!(lease = self.id, %error, "lost a session");
                metrics::counter!("drystone_client_sessions_lost_total").increment(1);
            }
            // If this fails, the lease expires.
            None if !is_patient => drop(self.revoke().await),
            None => {}
        }
    }

    /// Renews the lease until that fails for good.
    async fn renew(&self, is_patient: bool) -> Error {
        let ttl = self.ttl;
        // `ctl lock` stops its command well before the TTL has passed, and must still outlast an outage of a third of it.
        let pause = if is_patient { ttl / 4 } else { ttl / 3 };
        let mut keeper = self.kv.client.keep_alive(self.id);
        loop {
            sleep_until(self.expires_at() - ttl + pause).await;

            let answer = if is_patient {
                keeper.renew_anywhere(ttl).await
            } else {
                // The time that is left allows tries at three members.
                keeper.renew_within((ttl / 4).min(self.time_left())).await
            };
            match answer {
                answer if !self.is_alive() => return answer.err().unwrap_or(Error::Deadline),
                Ok(Renewal { sent, ttl: 1.. }) => _ = self.expires.send_replace(sent + ttl),
                Ok(_) => return Error::SessionLost,
                Err(_) => sleep(RENEW_PAUSE.min(self.time_left())).await,
            }
        }
    }

    /// Revokes once, so that [`Session::close`] returns only when the caches know the revision.
    async fn revoke(&self) -> Result<(), Error> {
        let client = &self.kv.client;
        let revoke = async || {
            match client.lease_revoke(LeaseRevokeRequest { id: self.id }).await {
                Ok(revoked) => client.own_writes().record_anywhere(revoked.revision()),
                Err(error) if error.kind() == ErrorKind::Expired => {}
                Err(error) => return Err(error),
            }
            Ok(())
        };
        self.revoked.get_or_try_init(revoke).await.copied()
    }
}

/// A TTL of the server, limited so that it can be added to a time.
fn seconds(ttl: i64) -> Duration {
    Duration::from_secs(ttl.clamp(0, u32::MAX.into()).unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Client, Config};

    /// Regression: a renewal that began during the wait kept the holder going for a third of a TTL too long.
    #[tokio::test(start_paused = true)]
    async fn a_waiter_that_gets_its_turn_while_a_renewal_hangs_is_lost_with_its_lease() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let config = Config::parse([silent.local_addr().unwrap().to_string()]).unwrap();
        let ttl = Duration::from_secs(9);
        let expires = Instant::now() + ttl;
        let lease = Arc::new(Lease {
            kv: Client::new(config.with_connect_timeout(10 * ttl)).unwrap().kv(),
            id: 7,
            ttl,
            expires: watch::Sender::new(expires),
            outlasts_outages: true.into(),
            ended: CancellationToken::new(),
            revoked: tokio::sync::OnceCell::new(),
            turns: Mutex::default(),
        });
        tokio::spawn(lease.clone().run(true));

        sleep(ttl * 3 / 10).await;
        lease.end_patience().await.unwrap();
        lease.ended.cancelled().await;
        assert!(
            expires.elapsed() <= RENEW_PAUSE && Instant::now() >= expires,
            "{:?}",
            expires.elapsed()
        );
    }
}
