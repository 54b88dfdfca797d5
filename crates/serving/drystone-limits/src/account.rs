//! The logins and the request counts of one tenant on a member, over all its connections.

use crate::fair::{ClientId, FairQueue, Permit};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tonic::Code;

/// The most passwords of one tenant that are checked at a time.
pub const LOGINS_MAX: usize = 4;
/// The codes of requests that a limit, a permission or a state has refused.
const REFUSALS: [Code; 4] =
    [Code::PermissionDenied, Code::ResourceExhausted, Code::FailedPrecondition, Code::Unavailable];

/// See the module.
#[derive(Debug)]
pub struct Account {
    logins: Arc<FairQueue>,
    login_client: ClientId,
    started: AtomicU64,
    refused: [AtomicU64; REFUSALS.len()],
}

impl Default for Account {
    fn default() -> Self {
        // Each login occupies a CPU, so half of them stay free for other tenants.
        let logins = (drystone_go::process::processors() / 2).clamp(1, LOGINS_MAX);
        Self {
            logins: FairQueue::new(logins),
            login_client: ClientId::anonymous(),
            started: AtomicU64::new(0),
            refused: Default::default(),
        }
    }
}

impl Account {
    /// Waits for a login's turn, and returns the client that all logins of the tenant count as. Anyone can
    /// claim the tenant's name, so its logins first take turns by connection.
    pub async fn login_turn(&self, connection: ClientId) -> (ClientId, Permit) {
        (self.login_client, self.logins.acquire(connection, 1, 1).await)
    }

    pub fn count_start(&self) {
        self.started.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a request that has ended with this gRPC code.
    pub fn count_end(&self, code: usize) {
        if let Some(index) = REFUSALS.iter().position(|refusal| *refusal as usize == code) {
            self.refused[index].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The number of its requests.
    pub fn started(&self) -> u64 {
        self.started.load(Ordering::Relaxed)
    }

    /// The number of its refused requests, by code.
    pub fn refused(&self) -> impl Iterator<Item = (Code, u64)> {
        REFUSALS.into_iter().zip(self.refused.iter().map(|count| count.load(Ordering::Relaxed)))
    }
}
