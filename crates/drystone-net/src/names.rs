//! Resolves host names with the system's resolver: `/etc/hosts`, then the name servers in order.
//!
//! The system's function blocks its thread, for about ten seconds if a name server does not
//! respond, and cannot be cancelled. So each look-up runs on a thread of its own, not on the
//! blocking threads that TLS, range reads and logins need. Concurrent look-ups of the same name
//! share one thread.

use crate::timeout::StoppedClocks;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// Maximum number of concurrent look-ups.
const LOOKUPS_MAX: usize = 256;
/// Timeout for one look-up. A dead name server costs 5 s for each search domain.
pub(crate) const LOOKUP_MAX: Duration = Duration::from_secs(60);
/// Maximum number of names whose last addresses are kept.
const KNOWN_NAMES_MAX: usize = 256;
/// How long [`look_up_or_recall`] waits if it has earlier addresses.
const RECALL_DELAY: Duration = Duration::from_millis(250);
/// glibc's text for `EAI_AGAIN`, which the standard library reports in no other way.
const NO_ANSWER: &str = "Temporary failure in name resolution";

/// The result of a look-up, once it is complete.
type Answer = Option<Result<Vec<SocketAddr>, (io::ErrorKind, String)>>;

static NAMES: Names = Names::new();

struct Names {
    under_way: Mutex<BTreeMap<String, watch::Receiver<Answer>>>,
    /// The last addresses of each name, until a name server denies that it exists.
    known: Mutex<BTreeMap<String, Vec<SocketAddr>>>,
}

/// The addresses of `host`, each with `port`.
///
/// # Errors
/// An error of the system, a timeout, or too many concurrent look-ups.
pub async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    match host.parse::<IpAddr>() {
        Ok(address) => Ok(vec![(address, port).into()]),
        Err(_) => Ok(with_port(NAMES.look_up(host, |host| look_up_blocking(host, 0)).await?, port)),
    }
}

/// [`look_up`], but returns the name's last addresses while the name servers are slow or down (RFC 8767).
/// Use it only for calls that cannot wait, and whose receiver is expected to stay at its address.
///
/// # Errors
/// Those of [`look_up`].
pub async fn look_up_or_recall(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    match NAMES.recall(host, |host| look_up_blocking(host, 0)).await {
        Some(found) => Ok(with_port(found?, port)),
        None => look_up(host, port).await,
    }
}

/// [`look_up`] on the caller's thread.
///
/// # Errors
/// An error of the system.
pub fn look_up_blocking(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok((host, port).to_socket_addrs()?.collect())
}

fn with_port(mut addresses: Vec<SocketAddr>, port: u16) -> Vec<SocketAddr> {
    addresses.iter_mut().for_each(|address| address.set_port(port));
    addresses
}

pub(crate) fn no_address() -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, "the host name did not resolve to any address")
}

impl Names {
    const fn new() -> Self {
        Self { under_way: Mutex::new(BTreeMap::new()), known: Mutex::new(BTreeMap::new()) }
    }

    /// A prompt answer from `ask`, or else the last addresses. `None` if `host` has none.
    async fn recall(
        &'static self,
        host: &str,
        ask: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
    ) -> Option<io::Result<Vec<SocketAddr>>> {
        let last = self.known.lock().get(host).cloned()?;
        Some(match timeout(RECALL_DELAY, self.look_up(host, ask)).await {
            Ok(Ok(found)) => Ok(found),
            Ok(Err(error)) if !self.known.lock().contains_key(host) => Err(error),
            Ok(Err(_)) | Err(_) => Ok(last),
        })
    }

    fn remember(&self, host: &str, found: &io::Result<Vec<SocketAddr>>) {
        let mut known = self.known.lock();
        match found {
            Ok(addresses) => {
                if known.len() >= KNOWN_NAMES_MAX && !known.contains_key(host) {
                    known.pop_first();
                }
                known.insert(host.to_owned(), addresses.clone());
            }
            Err(error) if error.to_string().contains(NO_ANSWER) => {}
            Err(_) => drop(known.remove(host)),
        }
    }

    /// Resolves `host` with `ask`, unless a look-up of it is in progress.
    async fn look_up(
        &'static self,
        host: &str,
        ask: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        let mut answer = self.begin(host, ask)?;
        let _stopped = StoppedClocks::new();
        let late = |_| io::Error::new(io::ErrorKind::TimedOut, "the DNS lookup timed out");
        let answer = timeout(LOOKUP_MAX, answer.wait_for(Option::is_some)).await.map_err(late)?;
        let answer = answer.map_err(|_| io::Error::other("the DNS lookup was aborted"))?.clone();
        let found = answer.unwrap_or_else(|| Ok(Vec::new()));
        found.map_err(|(kind, text)| io::Error::new(kind, text))
    }

    fn begin(
        &'static self,
        host: &str,
        ask: impl FnOnce(&str) -> io::Result<Vec<SocketAddr>> + Send + 'static,
    ) -> io::Result<watch::Receiver<Answer>> {
        let mut under_way = self.under_way.lock();
        if let Some(answer) = under_way.get(host) {
            return Ok(answer.clone());
        }
        if under_way.len() >= LOOKUPS_MAX {
            return Err(io::Error::other("too many DNS lookups are in progress"));
        }
        let (sender, answer) = watch::channel(None);
        let name = host.to_owned();
        std::thread::Builder::new().name("names".to_owned()).spawn(move || {
            let found = ask(&name);
            self.remember(&name, &found);
            let found = found.map_err(|error| (error.kind(), error.to_string()));
            // Remove the entry first, so that later calls start a new look-up.
            self.under_way.lock().remove(&name);
            sender.send_replace(Some(found));
        })?;
        under_way.insert(host.to_owned(), answer.clone());
        Ok(answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    /// Regression: while a name server did not respond, every call to a member blocked a thread,
    /// until none was left.
    #[tokio::test]
    async fn a_silent_name_server_holds_one_thread_a_name_and_no_other_name() {
        static NAMES: Names = Names::new();
        let (answer, answers) = mpsc::channel::<SocketAddr>();
        let silent = async {
            let first = NAMES.look_up("gone", move |_| Ok(vec![answers.recv().unwrap()]));
            let more = (0..100).map(|_| NAMES.look_up("gone", |_| panic!("asked a second time")));
            futures::future::join(first, futures::future::join_all(more)).await
        };
        let there = SocketAddr::from(([127, 0, 0, 1], 7));
        let other = async {
            let found = NAMES.look_up("there", move |_| Ok(vec![there])).await.unwrap();
            assert_eq!(found, [there]);
            answer.send(there).unwrap();
        };
        let ((first, more), ()) = futures::future::join(silent, other).await;
        assert_eq!(first.unwrap(), [there]);
        assert!(more.into_iter().all(|found| found.unwrap() == [there]));
        assert!(NAMES.under_way.lock().is_empty());
        let failed = NAMES.look_up("gone", |_| Err(io::Error::other("unknown"))).await;
        assert_eq!(failed.unwrap_err().to_string(), "unknown");
    }

    #[tokio::test]
    async fn a_lookup_stops_the_clock_of_a_timeout() {
        static NAMES: Names = Names::new();
        let (answer, answers) = mpsc::channel();
        let lookup = NAMES.look_up("slow", move |_| Ok(answers.recv().unwrap()));
        let slow_server = async {
            tokio::time::sleep(Duration::from_millis(50)).await;
            answer.send(Vec::new()).unwrap();
        };
        let (found, ()) = tokio::join!(crate::timeout(Duration::ZERO, lookup), slow_server);
        assert_eq!(found.unwrap().unwrap(), []);
    }

    #[tokio::test]
    async fn the_last_addresses_outlast_a_name_server_but_not_a_denial() {
        static NAMES: Names = Names::new();
        let [old, new] = [1, 2].map(|host| SocketAddr::from(([127, 0, 0, host], 0)));
        let unreachable = |_: &str| Err(io::Error::other(NO_ANSWER));
        assert!(NAMES.recall("m", unreachable).await.is_none());
        NAMES.look_up("m", move |_| Ok(vec![old])).await.unwrap();

        let (answer, answers) = mpsc::channel();
        let silent = NAMES.recall("m", move |_| Ok(vec![answers.recv().unwrap()])).await;
        assert_eq!(silent.unwrap().unwrap(), [old]);
        let mut late = NAMES.begin("m", unreachable).unwrap();
        answer.send(new).unwrap();
        late.wait_for(Option::is_some).await.unwrap();

        NAMES.look_up("m", unreachable).await.unwrap_err();
        assert_eq!(NAMES.recall("m", unreachable).await.unwrap().unwrap(), [new]);

        NAMES.look_up("m", |_| Err(io::Error::other("unknown"))).await.unwrap_err();
        assert!(NAMES.recall("m", unreachable).await.is_none());
    }

    #[tokio::test]
    async fn the_systems_names_are_found() {
        let found = look_up("localhost", 7).await.unwrap();
        assert!(!found.is_empty());
        assert!(found.iter().all(|address| address.ip().is_loopback() && address.port() == 7));
        assert_eq!(look_up("::1", 7).await.unwrap(), ["[::1]:7".parse().unwrap()]);
    }
}
