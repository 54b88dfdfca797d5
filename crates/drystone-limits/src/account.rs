//! What one tenant uses on a member, over all its connections. Callers without valid credentials count as one.

use crate::fair::{ClientId, FairQueue, Permit};
use drystone_api::errors::EtcdError;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use tonic::Code;

/// Requests and responses above this are large.
pub(crate) const SMALL_BYTES_MAX: usize = 128 << 10;
/// The most passwords of one tenant that are checked at a time.
pub const LOGINS_MAX: usize = 4;
/// The codes of requests that a limit, a permission or a state has refused.
const REFUSALS: [Code; 4] =
    [Code::PermissionDenied, Code::ResourceExhausted, Code::FailedPrecondition, Code::Unavailable];

/// See the module.
#[derive(Debug)]
pub struct Account {
    pub(crate) requests: Usage,
    pub(crate) responses: Usage,
    pub(crate) charged: AtomicUsize,
    /// Set if it is for anonymous callers: the error for a request body that has no room.
    pub(crate) anonymous: Option<EtcdError>,
    is_alone: AtomicBool,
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
            is_alone: AtomicBool::new(false),
            requests: Usage::default(),
            responses: Usage::default(),
            charged: AtomicUsize::new(0),
            anonymous: None,
            logins: FairQueue::new(logins),
            login_client: ClientId::anonymous(),
            started: AtomicU64::new(0),
            refused: Default::default(),
        }
    }
}

impl Account {
    /// An account for callers without valid credentials. A request that exceeds its memory fails with `refusal`.
    pub fn anonymous(refusal: EtcdError) -> Self {
        // It has a fixed limit instead of a tenant's share.
        Self { anonymous: Some(refusal), is_alone: AtomicBool::new(true), ..Self::default() }
    }

    /// The memory of its requests and responses.
    pub fn bytes(&self) -> usize {
        self.held() + self.responses.total()
    }

    /// The same without responses.
    pub(crate) fn held(&self) -> usize {
        self.requests.total() + self.charged.load(Ordering::Acquire)
    }

    /// Waits for a login's turn, and returns the client that all logins of the tenant count as. Anyone can
    /// claim the tenant's name, so its logins first take turns by connection.
    pub async fn login_turn(&self, connection: ClientId) -> (ClientId, Permit) {
        (self.login_client, self.logins.acquire(connection, 1, 1).await)
    }

    /// The only tenant of a cluster has no neighbor to protect, so its requests are not refused for exceeding a share.
    pub fn set_alone(&self, is_alone: bool) {
        self.is_alone.store(is_alone, Ordering::Relaxed);
    }

    pub(crate) fn is_alone(&self) -> bool {
        self.is_alone.load(Ordering::Relaxed)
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

/// The memory of messages. Small ones have their own share, so a tenant's unread lists do not block its locks.
#[derive(Debug, Default)]
pub(crate) struct Usage {
    small: AtomicUsize,
    large: AtomicUsize,
}

impl Usage {
    fn class(&self, bytes: usize) -> &AtomicUsize {
        if bytes <= SMALL_BYTES_MAX { &self.small } else { &self.large }
    }

    fn total(&self) -> usize {
        self.small.load(Ordering::Acquire) + self.large.load(Ordering::Acquire)
    }

    /// The memory of all messages in the size class of `bytes`.
    pub(crate) fn in_class_of(&self, bytes: usize) -> usize {
        self.class(bytes).load(Ordering::Acquire)
    }

    pub(crate) fn resize(&self, before: usize, after: usize) {
        self.class(after).fetch_add(after, Ordering::AcqRel);
        self.class(before).fetch_sub(before, Ordering::AcqRel);
    }
}
