//! Limits on connections: in total, for each address, and by rate.

use super::pace::AcceptRate;
use drystone_config::Config;
use parking_lot::Mutex;
use rustix::process::{Resource, Rlimit};
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// File descriptors reserved for the log and the other members (etcd: 150, including its store).
const RESERVED_DESCRIPTORS: u64 = 150;
/// Files that the store keeps open if there are enough descriptors.
const STORE_FILES_MAX: u16 = 1024;
/// The fewest open files that the store works with.
const STORE_FILES_MIN: u16 = 20;
/// Up to this number of descriptors, connections need them more than the store does.
const SCARCE_DESCRIPTORS: u64 = 640;
/// The store gets the number of further descriptors divided by this.
const STORE_SHARE: u64 = 8;
/// Stores that are open at once, while a snapshot is installed.
const STORES: u64 = 2;
/// Connections for health checks and metrics. They use the reserved descriptors.
const PROBE_CONNECTIONS_MAX: usize = 64;
/// Up to this number, one address may have all connections but a sixteenth.
const FEW_CONNECTIONS: usize = 4096;
/// An IPv6 network counts as one address, since one client can use all of its addresses.
const NETWORK_BITS: u32 = 64;

/// Raises the soft limit of open files to the hard limit, as Go's runtime does.
pub fn raise_descriptors() {
    let limit = rustix::process::getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, ..limit };
    if let Err(error) = rustix::process::setrlimit(Resource::Nofile, raised) {
        tracing::warn!(%error, "cannot raise the open file limit");
    }
}

/// The limit of open files of this process; `u64::MAX` if there is none.
pub fn descriptors() -> u64 {
    rustix::process::getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Files that a store may keep open if the process may open `descriptors` files.
pub fn store_files(descriptors: u64) -> u16 {
    let share = descriptors.saturating_sub(SCARCE_DESCRIPTORS) / STORE_SHARE;
    u16::try_from(share).unwrap_or(u16::MAX).clamp(STORE_FILES_MIN, STORE_FILES_MAX)
}

/// Admits connections up to the limits. All client listeners share one.
#[derive(Debug)]
pub struct Admission {
    room: Arc<Semaphore>,
    connections_max: usize,
    per_address_max: usize,
    /// Number of open connections by address. There are no more entries than connections.
    addresses: Mutex<HashMap<IpAddr, usize>>,
    pace: Mutex<AcceptRate>,
}

/// Counts one open connection until it is dropped.
#[derive(Debug)]
pub struct ConnectionSlot {
    admission: Arc<Admission>,
    address: Option<IpAddr>,
    _room: OwnedSemaphorePermit,
}

impl Admission {
    /// The limits from the configuration and the process's limit of open files.
    ///
    /// # Errors
    /// There are too few descriptors for any connection.
    pub fn open(config: &Config) -> anyhow::Result<Arc<Self>> {
        let pace = AcceptRate::new(config.connections_per_second_per_address);
        Self::new(descriptors(), config.connections_per_address_max, pace)
    }

    /// As many connections as `descriptors` allow, and `per_address_max` from one address, where 0
    /// means half of all, or more of few.
    fn new(
        descriptors: u64,
        per_address_max: usize,
        pace: AcceptRate,
    ) -> anyhow::Result<Arc<Self>> {
        let reserved = RESERVED_DESCRIPTORS + STORES * u64::from(store_files(descriptors));
        if descriptors <= reserved {
            anyhow::bail!(
                "file descriptor limit of etcd process is too low; please set higher \
                 (the limit is {descriptors}, of which {reserved} are reserved for files and other \
                 members)"
            );
        }
        let all = usize::try_from(descriptors - reserved).unwrap_or(usize::MAX);
        let all = all.min(Semaphore::MAX_PERMITS);
        // With few descriptors, half would be too little for the one address of a proxy.
        let most = (all - all.div_ceil(16)).min(FEW_CONNECTIONS);
        let usual = all.div_ceil(2).max(if all >= 16 { most } else { 0 });
        let per_address_max = if per_address_max == 0 { usual } else { per_address_max };
        Ok(Self::of(all, per_address_max, pace))
    }

    /// Separate limits for health checks and metrics, which so work even if clients use up all
    /// connections.
    pub fn for_probes() -> Arc<Self> {
        Self::of(PROBE_CONNECTIONS_MAX, PROBE_CONNECTIONS_MAX, AcceptRate::new(0))
    }

    fn of(all: usize, per_address_max: usize, pace: AcceptRate) -> Arc<Self> {
        let room = Arc::new(Semaphore::new(all));
        let addresses = Mutex::default();
        let pace = Mutex::new(pace);
        Arc::new(Self { room, connections_max: all, per_address_max, addresses, pace })
    }

    /// Waits until one more connection is allowed. Others wait in the listener's backlog meanwhile.
    pub async fn room(self: &Arc<Self>) -> OwnedSemaphorePermit {
        self.room.clone().acquire_owned().await.expect("the semaphore is never closed")
    }

    pub fn is_full(&self) -> bool {
        self.room.available_permits() == 0
    }

    /// How many connections a tenant may have and still add one. There is no limit until the last sixteenth
    /// is in use, which is for tenants with few connections.
    pub fn tenant_share(&self) -> Option<usize> {
        let free = self.room.available_permits();
        (free < self.connections_max / 16).then_some(free)
    }

    /// When a connection from this address may start; `None` if too many from there wait already.
    pub fn begin(&self, address: Option<SocketAddr>) -> Option<Instant> {
        let now = Instant::now();
        match address {
            Some(address) => self.pace.lock().begin(network(address.ip()), now),
            None => Some(now),
        }
    }

    /// Counts a new connection; `None` if its address has too many already.
    pub fn slot(
        self: &Arc<Self>,
        room: OwnedSemaphorePermit,
        address: Option<SocketAddr>,
    ) -> Option<ConnectionSlot> {
        let address = address.map(|address| network(address.ip()));
        if let Some(address) = address {
            let mut addresses = self.addresses.lock();
            let count = addresses.entry(address).or_default();
            if *count >= self.per_address_max {
                return None;
            }
            *count += 1;
        }
        Some(ConnectionSlot { admission: self.clone(), address, _room: room })
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let Some(address) = self.address else { return };
        let mut addresses = self.admission.addresses.lock();
        if let Some(count) = addresses.get_mut(&address) {
            *count -= 1;
            if *count == 0 {
                addresses.remove(&address);
            }
        }
    }
}

/// The address by which connections are counted.
pub(crate) fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let kept = u128::MAX << (Ipv6Addr::BITS - NETWORK_BITS);
            IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & kept))
        }
        IpAddr::V4(address) => IpAddr::V4(address),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;

    /// The largest limit of descriptors that leaves none for clients.
    const LEAST: u64 = 190;

    #[test]
    fn with_few_descriptors_one_address_may_have_most_connections() {
        for (descriptors, expected) in [(1_024, 729), (8_192, 4_096), (65_536, 31_669)] {
            let admission = Admission::new(descriptors, 0, AcceptRate::new(0)).unwrap();
            assert_eq!(admission.per_address_max, expected);
        }
    }

    fn of(clients: u64, per_address_max: usize) -> Arc<Admission> {
        Admission::new(LEAST + clients, per_address_max, AcceptRate::new(100)).unwrap()
    }

    async fn slot(admission: &Arc<Admission>, address: &str) -> Option<ConnectionSlot> {
        let room = admission.room().await;
        admission.slot(room, Some(SocketAddr::new(address.parse().unwrap(), 1)))
    }

    #[tokio::test]
    async fn an_address_has_its_share_and_gets_it_back() {
        let admission = of(4, 0);
        let first = slot(&admission, "10.0.0.1").await.unwrap();
        let second = slot(&admission, "::ffff:10.0.0.1").await.unwrap();
        assert!(slot(&admission, "10.0.0.1").await.is_none(), "half of four");
        let other = slot(&admission, "10.0.0.2").await.unwrap();
        drop(first);
        let again = slot(&admission, "10.0.0.1").await.unwrap();
        drop((second, other, again));
        assert!(admission.addresses.lock().is_empty());
    }

    #[test]
    fn tenants_have_a_share_only_when_connections_are_scarce() {
        let admission = Admission::of(160, 160, AcceptRate::new(0));
        let _most = admission.room.try_acquire_many(150).unwrap();
        assert_eq!(admission.tenant_share(), None);
        let _next = admission.room.try_acquire().unwrap();
        assert_eq!(admission.tenant_share(), Some(9));
    }

    #[tokio::test]
    async fn a_network_of_ipv6_is_one_address() {
        let admission = of(4, 1);
        let _first = slot(&admission, "2001:db8::1").await.unwrap();
        assert!(slot(&admission, "2001:db8::ffff:2").await.is_none());
        assert!(slot(&admission, "2001:db8:0:1::1").await.is_some());
    }

    #[tokio::test]
    async fn a_connection_waits_until_another_one_ends() {
        let admission = of(1, 0);
        let only = slot(&admission, "10.0.0.1").await.unwrap();
        assert!(admission.room().now_or_never().is_none());
        drop(only);
        assert!(admission.room().now_or_never().is_some());
    }

    #[test]
    fn too_few_descriptors_are_refused_with_etcds_error() {
        let text = "file descriptor limit of etcd process is too low; please set higher";
        for descriptors in [0, RESERVED_DESCRIPTORS, LEAST] {
            let error = Admission::new(descriptors, 0, AcceptRate::new(0)).unwrap_err().to_string();
            assert!(error.starts_with(text), "{error}");
        }
    }

    /// If the store cannot open a file, the member ends.
    #[test]
    fn clients_leave_the_store_its_files_also_while_a_snapshot_is_installed() {
        for limit in [LEAST + 1, 1_024, 4_096, 65_536, 1 << 20, u64::MAX] {
            let admission = Admission::new(limit, 0, AcceptRate::new(0)).unwrap();
            let clients = u64::try_from(admission.room.available_permits()).unwrap();
            let stores = 2 * u64::from(store_files(limit));
            assert!(clients >= 1 && clients + stores + 150 <= limit, "{limit}: {clients}");
            assert!(limit < 1_024 || clients >= limit.min(65_536) / 4 * 3, "{limit}: {clients}");
        }
        assert_eq!((store_files(1_024), store_files(65_536)), (48, 1_024));
    }
}
