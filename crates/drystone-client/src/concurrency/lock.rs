//! Locks, shared with Go's `concurrency.Mutex` and `etcdctl lock`.

use drystone_api::etcdserverpb::Compare;

use super::claim::Claim;
use crate::{Error, Keys, Session};

/// A lock that is held. Dropping it unlocks in the background: a [`Session::try_lock`] right after
/// that may still find it held, and a program that exits then keeps it until the session's TTL is over.
/// [`LockGuard::unlock`] avoids both.
///
/// A process can lose a lock at any time, for example while it is paused. So guard writes to the store
/// with [`LockGuard::is_owner`], and give other systems [`LockGuard::fencing_token`].
#[derive(Debug)]
#[must_use = "the lock is released when this is dropped"]
pub struct LockGuard(Claim);

impl Session {
    /// Waits for a lock. Sessions get it in the order of their requests. It is not reentrant: tasks of
    /// one session exclude each other too. Dropping the future gives up the place in the line.
    ///
    /// The lock uses all keys below `name/`, so no other lock's name may begin with that.
    pub async fn lock(&self, name: impl AsRef<[u8]>) -> Result<LockGuard, Error> {
        let claim = Claim::join(self, name.as_ref(), b"").await?;
        claim.reach_front().await?;
        Ok(LockGuard(claim))
    }

    /// Takes a lock if nobody holds it or waits for it.
    pub async fn try_lock(&self, name: impl AsRef<[u8]>) -> Result<Option<LockGuard>, Error> {
        let Ok(turn) = self.lease.turn(name.as_ref()).try_lock_owned() else { return Ok(None) };
        let claim = Claim::create(self, name.as_ref(), b"", turn).await?;
        if claim.in_front(1).await?.0.is_empty() {
            return Ok(Some(LockGuard(claim)));
        }
        claim.release().await.map(|()| None)
    }

    /// Waits for a read-write lock as one of its readers, until all writers that came before are done. It has
    /// the keys of Go's `recipes.RWMutex`. Do not use its name for [`Session::lock`].
    pub async fn read_lock(&self, name: impl AsRef<[u8]>) -> Result<LockGuard, Error> {
        let claim = Claim::join_as(self, name.as_ref(), "read", Keys::prefix("write")).await?;
        claim.reach_front().await?;
        Ok(LockGuard(claim))
    }

    /// Waits for a read-write lock as its only holder, until all that came before are done: also readers
    /// of this session.
    pub async fn write_lock(&self, name: impl AsRef<[u8]>) -> Result<LockGuard, Error> {
        let claim = Claim::join_as(self, name.as_ref(), "write", Keys::all()).await?;
        claim.reach_front().await?;
        Ok(LockGuard(claim))
    }
}

impl LockGuard {
    /// The condition, for a transaction, that the lock is still held.
    pub fn is_owner(&self) -> Compare {
        self.0.exists()
    }

    /// A number that is higher for each later holder.
    pub fn fencing_token(&self) -> i64 {
        self.0.revision
    }

    /// Returns when the lock is lost: its session ended, or its key was deleted.
    pub async fn lost(&self) {
        self.0.lost().await;
    }

    /// Releases the lock, and waits until others can take it.
    pub async fn unlock(self) -> Result<(), Error> {
        self.0.release().await
    }
}
