//! Leases of the destination, one for each lease of the source. They are renewed when the source's
//! are, so that both expire at about the same time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use drystone_api::etcdserverpb as pb;
use drystone_client::Error;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::Clients;

/// The most leases that are checked at once.
const CHECKS_MAX: usize = 64;

/// The shortest time between two checks of a lease.
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(500);

/// Servers report whole seconds, so that smaller differences mean nothing.
const PRECISION: Duration = Duration::from_secs(1);

/// The leases of one mirror.
#[derive(Debug)]
pub(super) struct Leases {
    clients: Clients,
    /// By the id at the source.
    known: BTreeMap<i64, Lease>,
    /// Leases of the source whose counterparts have expired, with keys that must be written again.
    lost: BTreeSet<i64>,
}

/// A lease at the destination.
#[derive(Clone, Copy, Debug)]
struct Lease {
    id: i64,
    expires: Instant,
    /// When the source's lease is looked at again.
    check: Instant,
}

/// What a check has found.
#[derive(Debug)]
enum Checked {
    Alive(Lease),
    /// The source's lease has expired or was revoked. The deletion of its keys is a change like any
    /// other.
    Ended,
    /// Only the destination's has expired.
    Lost,
}

impl Leases {
    pub(super) fn new(clients: Clients) -> Leases {
        Leases { clients, known: BTreeMap::new(), lost: BTreeSet::new() }
    }

    /// The lease for a key that has the lease `source` at the source; 0 for none.
    pub(super) async fn at_destination(&mut self, source: i64) -> Result<i64, Error> {
        if source == 0 {
            return Ok(0);
        }
        if let Some(lease) = self.known.get(&source) {
            return Ok(lease.id);
        }
        let Some(left) = remaining(&self.clients, source).await? else {
            // The deletion of the key follows.
            return Ok(0);
        };
        let ttl = i64::try_from(left.as_secs()).unwrap_or(i64::MAX).max(1);
        let request = pb::LeaseGrantRequest { ttl, id: 0 };
        let granted = self.clients.destination.lease_grant(request).await?;
        self.known.insert(source, Lease::new(granted.id, granted.ttl));
        Ok(granted.id)
    }

    /// Waits until [`Leases::renew`] has something to do.
    pub(super) async fn due(&self) {
        if !self.lost.is_empty() {
            return;
        }
        match self.known.values().map(|lease| lease.check).min() {
            Some(check) => sleep_until(check).await,
            None => std::future::pending().await,
        }
    }

    /// Makes all leases due.
    pub(super) fn check_all(&mut self) {
        let now = Instant::now();
        self.known.values_mut().for_each(|lease| lease.check = now);
    }

    /// Checks the leases that are due. Returns those of the source whose keys must be written again.
    pub(super) async fn renew(&mut self) -> Result<Vec<i64>, Error> {
        loop {
            let now = Instant::now();
            let due = self.known.iter().filter(|(_, lease)| lease.check <= now).take(CHECKS_MAX);
            let mut checks = JoinSet::new();
            for (&source, &lease) in due {
                let clients = self.clients.clone();
                checks.spawn(async move { (source, lease.checked(&clients, source).await) });
            }
            if checks.is_empty() {
                return Ok(self.lost.iter().copied().collect());
            }
            for (source, checked) in checks.join_all().await {
                match checked? {
                    Checked::Alive(lease) => {
                        self.known.insert(source, lease);
                    }
                    Checked::Ended => {
                        self.known.remove(&source);
                    }
                    Checked::Lost => {
                        self.known.remove(&source);
                        self.lost.insert(source);
                    }
                }
            }
        }
    }

    /// The keys of a lost lease have been written again.
    pub(super) fn restored(&mut self, source: i64) {
        self.lost.remove(&source);
    }
}

impl Lease {
    /// A lease that was granted or renewed now.
    fn new(id: i64, ttl: i64) -> Lease {
        let now = Instant::now();
        let ttl = Duration::from_secs(u64::try_from(ttl).unwrap_or(0));
        // A server's longest TTL is some centuries.
        let expires = now.checked_add(ttl).unwrap_or(now);
        Lease { id, expires, check: now }.at_next_check()
    }

    /// Half of the time is left then, so that a renewal at the source is noticed in time.
    fn at_next_check(mut self) -> Lease {
        let now = Instant::now();
        let half = self.expires.saturating_duration_since(now) / 2;
        self.check = now + half.max(CHECK_INTERVAL_MIN);
        self
    }

    async fn checked(self, clients: &Clients, source: i64) -> Result<Checked, Error> {
        let Some(left) = remaining(clients, source).await? else { return Ok(Checked::Ended) };
        let here = self.expires.saturating_duration_since(Instant::now());
        if left <= here + PRECISION {
            return Ok(Checked::Alive(self.at_next_check()));
        }
        let renewed = clients.destination.keep_alive_once(self.id).await?;
        Ok(match renewed.ttl {
            ..=0 => Checked::Lost,
            ttl => Checked::Alive(Lease::new(self.id, ttl)),
        })
    }
}

/// How long a lease of the source lives if it is not renewed; `None` if it has ended.
async fn remaining(clients: &Clients, source: i64) -> Result<Option<Duration>, Error> {
    let request = pb::LeaseTimeToLiveRequest { id: source, keys: false };
    let left = clients.source.lease_time_to_live(request).await?.ttl;
    Ok(u64::try_from(left).ok().map(Duration::from_secs))
}
