//! Which endpoint the next connection goes to.

use super::own::OwnAddress;
use super::sources::{Source, look_up};
use drystone_net::{connect_any, race, timeout};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::TcpStream;

/// Timeout for connecting to one endpoint, after the lookup of its name.
const CONNECT_MAX: Duration = Duration::from_secs(5);
/// When the next endpoint is tried beside one whose lookup is slow. A silent host has been deactivated by then.
const NEXT_ENDPOINT_DELAY: Duration = Duration::from_secs(6);

/// The endpoints, and which of them failed.
#[derive(Debug)]
pub(crate) struct Backends {
    all: Vec<Backend>,
    own: OwnAddress,
    next: AtomicUsize,
    retry_delay: Duration,
}

#[derive(Debug)]
struct Backend {
    source: Source,
    failed: AtomicBool,
}

impl Backends {
    pub(crate) fn new(sources: Vec<Source>, own: OwnAddress, retry_delay: Duration) -> Self {
        let backend = |source| Backend { source, failed: AtomicBool::new(false) };
        // A delay of zero would retry without a pause.
        let retry_delay = retry_delay.max(Duration::from_millis(10));
        let all = sources.into_iter().map(backend).collect();
        Self { all, own, next: AtomicUsize::new(0), retry_delay }
    }

    pub(crate) fn addresses(&self) -> Vec<&str> {
        self.all.iter().map(|backend| backend.source.address.as_str()).collect()
    }

    /// The order in which a connection tries the endpoints: working ones by priority, those of
    /// equal priority in turn. Failed ones are last, because a client without any other endpoint
    /// loses nothing by trying them.
    fn order(&self) -> Vec<&Backend> {
        let turn = self.next.fetch_add(1, Ordering::Relaxed);
        let count = self.all.len();
        let mut order: Vec<&Backend> =
            (0..count).map(|i| &self.all[(turn % count + i) % count]).collect();
        order.sort_by_key(|backend| {
            (backend.failed.load(Ordering::Relaxed), backend.source.priority)
        });
        order
    }

    /// A connection to the first endpoint that can be reached, if there is one.
    pub(crate) async fn connect(&self) -> Option<TcpStream> {
        let attempts = self.order().into_iter().map(|backend| self.try_backend(backend)).collect();
        race(attempts, NEXT_ENDPOINT_DELAY).await?.ok()
    }

    async fn try_backend(&self, backend: &Backend) -> io::Result<TcpStream> {
        let dialed = self.dial(&backend.source.address).await;
        let had_failed = backend.failed.swap(dialed.is_err(), Ordering::Relaxed);
        if let Err(error) = &dialed
            && !had_failed
        {
            tracing::warn!(
                address = backend.source.address,
                %error,
                interval = ?self.retry_delay,
                "deactivated endpoint"
            );
        }
        dialed
    }

    async fn dial(&self, address: &str) -> io::Result<TcpStream> {
        let mut found = look_up(address).await?;
        // Names may have changed since the start.
        found.retain(|to| !self.own.is(*to));
        if found.is_empty() {
            let reason = format!("{address} resolves to the gateway itself");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        }
        timeout(CONNECT_MAX, connect_any(found)).await?
    }

    /// Tries failed endpoints again after each delay. Never returns.
    pub(crate) async fn retry_failed(&self) {
        loop {
            tokio::time::sleep(self.retry_delay).await;
            for backend in self.all.iter().filter(|backend| backend.failed.load(Ordering::Relaxed))
            {
                let address = &backend.source.address;
                match self.dial(address).await {
                    Ok(_) => {
                        backend.failed.store(false, Ordering::Relaxed);
                        tracing::info!(address, "activated endpoint");
                    }
                    Err(error) => tracing::debug!(address, %error, "endpoint is still down"),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn working_endpoints_by_priority_and_in_turn() {
        let source = |priority, address: &str| Source { priority, address: address.to_owned() };
        let sources = vec![source(1, "a:1"), source(0, "b:1"), source(0, "c:1")];
        let own = OwnAddress::resolve("127.0.0.1:7").unwrap();
        let backends = Backends::new(sources, own, Duration::ZERO);
        let order = || {
            let order = backends.order();
            order.iter().map(|b| b.source.address.as_str()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!([order(), order(), order()], ["b:1 c:1 a:1", "b:1 c:1 a:1", "c:1 b:1 a:1"]);
        backends.all[1].failed.store(true, Ordering::Relaxed);
        assert_eq!(order(), "c:1 a:1 b:1");
    }
}
