//! Whether the cluster still accepts the password of a session.

use drystone_api::etcdserverpb::RangeRequest;
use drystone_client::EtcdError;
use drystone_inspect::{Cluster, Error, Result};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tokio::time::timeout;

/// Some pages are needed most when the cluster does not respond. The cluster still checks each of their calls.
const WAIT_MAX: Duration = Duration::from_secs(3);
/// Each attempt with a rejected password is a line in the members' audit log.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// Whose password it is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owner {
    /// A login belongs to one account, and ends for good with it.
    Visitor,
    /// The password from the command line serves whenever the cluster accepts it.
    Console,
}

pub(crate) struct Password {
    cluster: Cluster,
    owner: Owner,
    is_rejected: AtomicBool,
    /// Locked during a check.
    last_check: Arc<Mutex<Check>>,
}

#[derive(Default)]
struct Check {
    began: Option<Instant>,
    /// Tells this password from the same text that was set again, perhaps for a new user of the same name.
    tag: Option<String>,
}

impl Password {
    pub(crate) fn new(cluster: Cluster, owner: Owner) -> Arc<Self> {
        let is_rejected = AtomicBool::new(false);
        Arc::new(Self { cluster, owner, is_rejected, last_check: Arc::default() })
    }

    /// Asks the cluster. Requests that wait for the same check share it.
    pub(crate) async fn holds(self: &Arc<Self>) -> bool {
        let asked = Instant::now();
        let checking = async {
            let mut check = self.last_check.clone().lock_owned().await;
            if check.began.is_some_and(|began| !self.is_due(began, asked)) {
                return;
            }

            // A browser that leaves the page must not cancel the check, or the password would be tried again.
            let password = self.clone();
            let task = tokio::spawn(async move { password.check(&mut check).await });
            drop(task.await);
        };

        // Without a response, the last result stands.
        timeout(WAIT_MAX, checking).await.unwrap_or_default();
        !self.is_rejected.load(Ordering::Relaxed)
    }

    fn is_due(&self, last_began: Instant, asked: Instant) -> bool {
        if self.is_rejected.load(Ordering::Relaxed) {
            self.owner == Owner::Console && last_began.elapsed() >= RETRY_PAUSE
        } else {
            last_began < asked
        }
    }

    async fn check(&self, check: &mut Check) {
        check.began = Some(Instant::now());
        let is_rejected = match self.is_same(&mut check.tag).await {
            Ok(is_same) => !is_same,
            Err(error) if is_wrong_password(&error) => true,
            Err(_) => return,
        };
        self.is_rejected.store(is_rejected, Ordering::Relaxed);
    }

    async fn is_same(&self, known_tag: &mut Option<String>) -> Result<bool> {
        let caller = unless_forbidden(self.cluster.introduce().await)?;
        let tag = caller.and_then(|caller| caller.password_tag);
        match (&tag, &*known_tag) {
            (Some(tag), Some(known)) if tag == known => return Ok(true),
            (Some(_), Some(_)) if self.owner == Owner::Visitor => return Ok(false),
            _ => {}
        }

        // A signed token outlives its password, except for reading and writing keys. So a read makes the client
        // log in again, also with etcd, which has no tags. It needs no quorum.
        let key = vec![0].into();
        let read = RangeRequest { key, serializable: true, count_only: true, ..Default::default() };
        unless_forbidden(self.cluster.range(read).await)?;
        if tag.is_some() {
            *known_tag = tag;
        }
        Ok(true)
    }
}

/// A user who lacks a permission still has a valid password.
fn unless_forbidden<T: Default>(result: Result<T>) -> Result<T> {
    match result {
        Err(Error::Call(error)) if error.is(EtcdError::PermissionDenied) => Ok(T::default()),
        result => result,
    }
}

/// Also for a user who does not exist, or has no password.
pub(crate) fn is_wrong_password(error: &Error) -> bool {
    let refusals = [EtcdError::AuthFailed, EtcdError::PasswordForNoPasswordUser];
    matches!(error, Error::Call(error) if refusals.into_iter().any(|it| error.is(it)))
}
