//! Locks, shared with Go's `concurrency.Mutex` and `etcdctl lock`.

use drystone_api::etcdserverpb::Compare;

use super::claim::Claim;
use crate::{Error, Keys, Session};

/// A held lock. Dropping it unlocks in the background, so an immediate [`Session::try_lock`] may
/// still find the lock held. If the program exits right after the drop, the lock stays held until
/// the session's TTL expires. Call [`LockGuard::unlock`] to avoid both problems.
///
/// A process can lose a lock at any time, for example while it is paused. Guard writes to the store
/// with [`LockGuard::is_owner`], and pass [`LockGuard::fencing_token`] to other systems.
#[derive(Debug)]
#[must_use = "the lock is released when this is dropped"]
pub struct LockGuard(Claim);

impl Session {
    /// Waits for a lock. Sessions acquire it in the order in which they requested it. The lock is
    /// not reentrant, so tasks that share a session also exclude each other. Dropping the future
    /// gives up its place in the queue.
    ///
    /// The lock uses all keys under `name/`, so no other lock's name may begin with `name/`.
    pub async fn lock(&self, name: impl AsRef<[u8]>) -> Result<LockGuard, Error> {
        let claim = Claim::join(self, name.as_ref(), b"").await?;
        claim.reach_front().await?;
        Ok(LockGuard(claim))
    }

    /// Acquires a lock only if nobody holds it or is waiting for it.
    pub async fn try_lock(&self, name: impl AsRef<[u8]>) -> Result<Option<LockGuard>, Error> {
        let Ok(turn) = self.lease.turn(name.as_ref()).try_lock_owned() else { return Ok(None) };
        let claim = Claim::create(self, name.as_ref(), b"", turn).await?;
        if claim.in_front(1).await?.0.is_empty() {
            self.lease.end_patience().await?;
            return Ok(Some(LockGuard(claim)));
        }
        claim.release().await.map(|()| None)
    }

    /// Acquires a read-write lock for reading, after all earlier writers have finished. Uses the
    /// same keys as Go's `recipes.RWMutex`. Do not use the same name with [`Session::lock`].
    pub async fn read_lock(&self, name: impl AsRef<[u8]>) -> Result<LockGuard, Error> {
        let claim = Claim::join_as(self, name.as_ref(), "read", Keys::prefix("write")).await?;
        claim.reach_front().await?;
        Ok(LockGuard(claim))
    }

    /// Acquires a read-write lock exclusively, after all earlier readers and writers have finished.
    /// This includes readers from the same session.
    pub async fn write_lock(&self, name: impl AsRef<[u8]>) -> Result<LockGuard, Error> {
        let claim = Claim::join_as(self, name.as_ref(), "write", Keys::all()).await?;
        claim.reach_front().await?;
        Ok(LockGuard(claim))
    }
}

impl LockGuard {
    /// A transaction condition that is true while the lock is held.
    pub fn is_owner(&self) -> Compare {
        self.0.exists()
    }

    /// A number that increases with each new lock holder.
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
