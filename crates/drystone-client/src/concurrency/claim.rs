//! A session's place in a line: the key `NAME/LEASE`, with the lease in hexadecimal. The key that was
//! created first is at the front.
//!
//! A task creates and deletes the key, so that a cancelled caller leaves none behind.

use std::sync::Arc;
use std::time::Duration;

use drystone_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use drystone_api::etcdserverpb::response_op::Response;
use drystone_api::etcdserverpb::{Compare, RangeResponse, TxnResponse};
use drystone_api::mvccpb::KeyValue;
use tokio::sync::{OwnedMutexGuard, oneshot};
use tokio::task::JoinHandle;

use super::session::Lease;
use crate::client::Backoff;
use crate::{Error, ErrorKind, Keys, Kv, Session};

/// A request that timed out may still create the key after its release, which would block all others
/// for as long as the session lives. So the key is looked for: after this pause, then ever more rarely.
const LATE_KEY_PAUSE: Duration = Duration::from_secs(1);
/// The number of those looks, which cover about three hours.
const LATE_KEY_CHECKS: u32 = 150;
/// The pause after a holder has failed to read its own key.
const FAILED_CHECK_PAUSE: Duration = Duration::from_secs(1);

/// Dropping it deletes the key.
#[derive(Debug)]
pub(super) struct Claim {
    pub(super) key: OwnKey,
    pub(super) revision: i64,
    /// The keys of the line that it waits for.
    rivals: Keys,
    release: oneshot::Sender<()>,
    task: JoinHandle<Result<(), Error>>,
}

#[derive(Clone, Debug)]
pub(super) struct OwnKey {
    pub(super) lease: Arc<Lease>,
    /// The namespace of the line, and the key in it.
    pub(super) line: Kv,
    pub(super) name: String,
}

impl Claim {
    /// Joins the line, after other tasks of the session have left it.
    pub(super) async fn join(session: &Session, name: &[u8], value: &[u8]) -> Result<Claim, Error> {
        let turn = async { Ok(session.lease.turn(name).lock_owned().await) };
        Claim::create(session, name, value, session.lease.while_alive(turn).await?).await
    }

    pub(super) async fn create(
        session: &Session,
        name: &[u8],
        value: &[u8],
        turn: OwnedMutexGuard<()>,
    ) -> Result<Claim, Error> {
        Claim::create_key(session, name, format!("{:x}", session.lease.id), value, turn).await
    }

    /// Joins with a new key below `NAME/KIND/`, so that a session can have several places.
    pub(super) async fn join_as(
        session: &Session,
        name: &[u8],
        kind: &str,
        rivals: Keys,
    ) -> Result<Claim, Error> {
        let key = format!("{kind}/{:x}-{}", session.lease.id, session.lease.kv.client.serial());
        let turn = tokio::sync::Mutex::lock_owned(Arc::default()).await;
        Ok(Claim { rivals, ..Claim::create_key(session, name, key, b"", turn).await? })
    }

    async fn create_key(
        session: &Session,
        name: &[u8],
        key: String,
        value: &[u8],
        turn: OwnedMutexGuard<()>,
    ) -> Result<Claim, Error> {
        let lease = session.lease.clone();
        let key = OwnKey { line: lease.kv.below(name), name: key, lease };
        let ((report, created), (release, released)) = (oneshot::channel(), oneshot::channel());
        let session = session.clone();
        let own = key.clone();
        let first_value = value.to_vec();
        let task = tokio::spawn(async move {
            let mut may_come_late = false;
            let created = own.lease.while_alive(own.create(&first_value, &mut may_come_late)).await;
            let _ = report.send(created.clone());
            let _ = released.await;
            let deleted = async { own.delete(created?.create_revision).await }.await;
            if may_come_late {
                tokio::spawn(own.delete_late_key(OwnedMutexGuard::mutex(&turn).clone()));
            }
            drop((turn, session));
            deleted
        });
        let pair = created.await.map_err(|_| Error::SessionLost)??;
        let claim =
            Claim { key, revision: pair.create_revision, rivals: Keys::all(), release, task };
        if pair.value != value {
            // The key came late from an earlier claim.
            claim.set_value(value).await?;
        }
        Ok(claim)
    }

    /// The condition that the key still exists.
    pub(super) fn exists(&self) -> Compare {
        self.key.line.compare(&self.key.name).create_revision().eq(self.revision)
    }

    pub(super) async fn set_value(&self, value: &[u8]) -> Result<(), Error> {
        let OwnKey { lease, line, name } = &self.key;
        let put = line.txn().when(self.exists()).then(line.put(name, value).lease(lease.id));
        if put.await?.succeeded { Ok(()) } else { Err(Error::LockLost) }
    }

    /// Up to `limit` keys in front of this one, the nearest first, and the revision of that read.
    pub(super) async fn in_front(&self, limit: u32) -> Result<(Vec<KeyValue>, i64), Error> {
        let OwnKey { lease, line, .. } = &self.key;
        let older =
            line.range(self.rivals.clone()).with(|it| it.max_create_revision = self.revision - 1);
        let older = older.sort(SortTarget::Create, SortOrder::Descend).limit(limit).keys_only();
        let read = line.txn().when(self.exists()).then(older);
        let response = lease.while_alive(line.retry(|| read.clone())).await?;
        let revision = response.revision();
        Ok((last_range(response).ok_or(Error::LockLost)?.kvs, revision))
    }

    /// Waits until no key is in front of this one.
    pub(super) async fn reach_front(&self) -> Result<(), Error> {
        loop {
            let (in_front, revision) = self.in_front(1).await?;
            let Some(nearest) = in_front.first() else {
                return self.key.lease.end_patience().await;
            };
            self.key
                .lease
                .while_alive(self.key.line.wait_for_change(&nearest.key, revision))
                .await?;
        }
    }

    /// Returns when the session has ended, or the key is deleted.
    pub(super) async fn lost(&self) {
        let deleted = async {
            // An error, such as a rejected login after a password change, does not show that the key is gone.
            while self.deleted().await.is_err() {
                tokio::time::sleep(FAILED_CHECK_PAUSE).await;
            }
            Ok(())
        };
        let _ = self.key.lease.while_alive(deleted).await;
    }

    async fn deleted(&self) -> Result<(), Error> {
        let OwnKey { line, name, .. } = &self.key;
        loop {
            let found = line.retry(|| line.range(name)).await?;
            if found.kvs.first().is_none_or(|pair| pair.create_revision != self.revision) {
                return Ok(());
            }
            line.wait_for_change(name, found.revision()).await?;
        }
    }

    /// Deletes the key, and waits for that.
    pub(super) async fn release(self) -> Result<(), Error> {
        drop(self.release);
        self.task.await.map_err(|_| Error::SessionLost)?
    }
}

impl OwnKey {
    async fn create(&self, value: &[u8], may_come_late: &mut bool) -> Result<KeyValue, Error> {
        let OwnKey { lease, line, name } = self;
        let create = line
            .txn()
            .when(line.compare(name).missing())
            .then(line.put(name, value).lease(lease.id));
        let create = create.then(line.range(name)).otherwise(line.range(name));
        let mut backoff = Backoff::new(line.client.config());
        loop {
            match create.clone().await {
                Err(error) if error.is_transient() => {
                    *may_come_late |= error.kind() == ErrorKind::Indeterminate;
                    backoff.wait(&error).await;
                }
                answer => {
                    return last_range(answer?)
                        .and_then(|mut it| it.kvs.pop())
                        .ok_or(Error::LockLost);
                }
            }
        }
    }

    /// The comparison keeps a late request from deleting the key of a later claim.
    async fn delete(&self, created: i64) -> Result<(), Error> {
        let OwnKey { lease, line, name } = self;
        let delete = line
            .txn()
            .when(line.compare(name).create_revision().eq(created))
            .then(line.delete(name));
        lease.while_alive(line.retry(|| delete.clone())).await.map(drop)
    }

    async fn delete_late_key(self, turn: Arc<tokio::sync::Mutex<()>>) -> Result<(), Error> {
        let checks = async {
            for check in 1..=LATE_KEY_CHECKS {
                tokio::time::sleep(LATE_KEY_PAUSE * check).await;
                // A claim that has the turn takes the key over.
                if let Ok(Some(pair)) = self.line.get(&self.name).await
                    && let Ok(_turn) = turn.try_lock()
                {
                    self.delete(pair.create_revision).await?;
                }
            }
            Ok(())
        };
        self.lease.while_alive(checks).await
    }
}

fn last_range(mut response: TxnResponse) -> Option<RangeResponse> {
    match response.responses.pop()?.response? {
        Response::ResponseRange(range) => Some(range),
        _ => None,
    }
}
