//! Clients that take turns at a lock as etcd's clients do: the oldest key below its name holds it.

use super::{Clients, RETRY_PAUSE, below};
use anyhow::Context as _;
use drystone_api::etcdserverpb as pb;
use drystone_client::Client;
use drystone_judge::promises::Promise;
use std::time::Duration;
use tokio::time::sleep;

const TTL_SECONDS: i64 = 10;
const PAUSE: Duration = Duration::from_millis(300);
/// One holder in so many dies, and leaves its lease to expire.
const DEATH_ODDS: u32 = 20;

#[derive(Default)]
struct Session {
    /// 0 if it has none.
    lease: i64,
    /// The create revision of its key, while it holds the lock.
    token: Option<i64>,
    /// Counted in renewals instead of time, so that it keeps the lock through an outage.
    work_left: u32,
}

impl Clients {
    pub(super) async fn contend(self, number: usize, reuses_id: bool) {
        // With 0, the cluster chooses the ID.
        let id = if reuses_id { number as i64 + 1 } else { 0 };
        let mut session = Session::default();
        for member in self.turns(number) {
            let client = self.of(member);
            while self.advance(&mut session, id, member, &client).await.is_ok() {
                sleep(PAUSE).await;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn advance(
        &self,
        session: &mut Session,
        id: i64,
        member: usize,
        client: &Client,
    ) -> anyhow::Result<()> {
        self.ensure_current(member)?;
        if session.lease == 0 {
            // This fails while an earlier lease with that ID still exists.
            let grant = pb::LeaseGrantRequest { ttl: TTL_SECONDS, id };
            session.lease = client.lease_grant(grant).await?.id;
            self.state().lock.release(session.lease);
        }
        let lease = session.lease;
        if !self.renew(lease, member, client).await? {
            *session = Session::default();
            return Ok(());
        }

        let kv = client.kv();
        let name = format!("{}-lock", self.user);
        let key = format!("{name}/{lease:x}");
        match session.token {
            None => {
                let queue = client.range(below(&name)).await?.kvs;
                if queue.iter().all(|it| it.key != key) {
                    let put = pb::PutRequest { key: key.into(), lease, ..Default::default() };
                    return Ok(client.put(put).await.map(drop)?);
                }
                let first = queue.iter().min_by_key(|it| it.create_revision).context("no keys")?;
                if first.key == key {
                    session.token = Some(first.create_revision);
                    session.work_left = rand::random_range(4..12);
                    self.state().lock.acquire(lease, self.epoch.elapsed());
                    self.judge("locks", |_| Ok(()))?;
                }
            }
            Some(token) if session.work_left > 0 => {
                let queue = client.range(below(&name)).await?.kvs;
                let first = queue.iter().map(|it| (it.create_revision, it.lease)).min();
                if first != Some((token, lease)) && self.renew(lease, member, client).await? {
                    let text =
                        format!("{key} with token {token} is renewed, but the lock is {queue:?}");
                    *session = Session::default();
                    self.state().lock.release(lease);
                    return self.judge("locks", |_| Err(Promise::OneLockHolder.violation(text)));
                }
                session.work_left -= 1;
            }
            Some(_) if rand::random_ratio(1, DEATH_ODDS) => *session = Session::default(),
            Some(token) => {
                // Guarded, because an attempt that timed out may be applied during its next turn.
                self.state().lock.release(lease);
                kv.txn()
                    .when(kv.compare(&key).create_revision().eq(token))
                    .then(kv.delete(&key))
                    .await?;
                session.token = None;
            }
        }
        Ok(())
    }

    /// Returns whether the lease still exists.
    async fn renew(&self, lease: i64, member: usize, client: &Client) -> anyhow::Result<bool> {
        let called_at = self.epoch.elapsed();
        let ttl = match client.keep_alive_once(lease).await {
            Err(error) if error.is_server("etcdserver: requested lease not found") => 0,
            response => response?.ttl.max(0).unsigned_abs(),
        };
        self.ensure_current(member)?;

        let call = called_at..self.epoch.elapsed();
        self.judge("renewals", |state| state.lock.renew(lease, Duration::from_secs(ttl), call))?;
        Ok(ttl > 0)
    }
}
