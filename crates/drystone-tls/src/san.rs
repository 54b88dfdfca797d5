//! Checks that a client connects from an address that belongs to its certificate.

use crate::Rejected;
use crate::names::AltNames;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::timeout;

/// How long a handshake waits for DNS if the same address has matched the same names before.
const RECALL_DELAY: Duration = Duration::from_millis(250);
/// How long such a match is remembered, and how many are.
const MATCH_AGE_MAX: Duration = Duration::from_secs(300);
const MATCHES_MAX: usize = 256;

/// A resolver. Both methods block.
pub trait Resolver: fmt::Debug + Send + Sync + 'static {
    /// The names of an address, with or without a trailing dot.
    ///
    /// # Errors
    /// Why the look-up failed.
    fn names_of(&self, address: IpAddr) -> io::Result<Vec<String>>;

    /// The addresses of a name.
    ///
    /// # Errors
    /// Why the look-up failed.
    fn addresses_of(&self, name: &str) -> io::Result<Vec<IpAddr>>;
}

/// The system's resolver.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemResolver;

impl Resolver for SystemResolver {
    fn names_of(&self, address: IpAddr) -> io::Result<Vec<String>> {
        crate::reverse::names_of(address)
    }

    fn addresses_of(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        Ok(drystone_net::look_up_blocking(name, 0)?.iter().map(|address| address.ip()).collect())
    }
}

/// Compares addresses with names, and remembers recent matches.
///
/// While the first name server is down, a comparison takes longer than a peer waits for its response.
/// Its result then admits the peer's next attempt. A prompt answer always takes precedence.
#[derive(Debug)]
pub(crate) struct Matcher {
    resolver: Arc<dyn Resolver>,
    matched_at: Mutex<BTreeMap<(IpAddr, Vec<String>), Instant>>,
}

impl Matcher {
    pub(crate) fn new(resolver: Arc<dyn Resolver>) -> Arc<Self> {
        Arc::new(Self { resolver, matched_at: Mutex::default() })
    }

    async fn compare(
        self: Arc<Self>,
        remote: IpAddr,
        dns_names: Vec<String>,
    ) -> Result<Result<(), Vec<String>>, JoinError> {
        let key = (remote, dns_names);
        let is_recent = |at: &Instant| at.elapsed() < MATCH_AGE_MAX;
        let has_matched = self.matched_at.lock().get(&key).is_some_and(is_recent);

        let asking = spawn_blocking(move || {
            let outcome = is_known(remote, &key.1, &*self.resolver);
            let mut matched_at = self.matched_at.lock();
            matched_at.retain(|other, at| *other != key && is_recent(at));
            if outcome.is_ok() && matched_at.len() < MATCHES_MAX {
                matched_at.insert(key, Instant::now());
            }
            outcome
        });
        match has_matched {
            true => timeout(RECALL_DELAY, asking).await.unwrap_or(Ok(Ok(()))),
            false => asking.await,
        }
    }
}

/// Accepts a certificate without addresses and names, one with this address, and one with a name
/// that resolves to this address or is a name of it.
pub(crate) async fn check(
    own: &AltNames,
    remote: IpAddr,
    names: &Arc<Matcher>,
) -> Result<(), Rejected> {
    let remote = remote.to_canonical();
    if own.has_address(remote) || (own.addresses.is_empty() && own.dns.is_empty()) {
        return Ok(());
    }
    let reason = if own.dns.is_empty() {
        format!(
            "tls: {:?} does not match any of IPAddresses {:?}",
            remote.to_string(),
            own.addresses
        )
    } else {
        match names.clone().compare(remote, own.dns.clone()).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(errors)) => {
                let shown = remote.to_string();
                let errors = if errors.is_empty() {
                    String::new()
                } else {
                    format!(" (lookup errors {errors:?})")
                };
                let dns_names = &own.dns;
                format!("tls: {shown:?} does not match any of DNSNames {dns_names:?}{errors}")
            }
            Err(error) => error.to_string(),
        }
    };
    Err(Rejected::Address {
        reason,
        ip_addresses: own.addresses.clone(),
        dns_names: own.dns.clone(),
    })
}

/// Looks up the address's names, then the addresses of the names without a wildcard.
fn is_known(remote: IpAddr, dns_names: &[String], names: &dyn Resolver) -> Result<(), Vec<String>> {
    let mut errors = Vec::new();
    let of_remote = names.names_of(remote).unwrap_or_else(|error| {
        errors.push(error.to_string());
        Vec::new()
    });
    for name in &of_remote {
        let name = name.strip_suffix('.').unwrap_or(name);
        let is_it = |pattern: &String| match pattern.strip_prefix('*') {
            Some(suffix) if suffix.starts_with('.') => name.ends_with(suffix),
            _ => pattern == name,
        };
        if dns_names.iter().any(is_it) {
            return Ok(());
        }
    }
    for name in dns_names.iter().filter(|name| !name.starts_with("*.")) {
        match names.addresses_of(name) {
            Ok(found) if found.iter().any(|found| found.to_canonical() == remote) => return Ok(()),
            Ok(_) => {}
            Err(error) => errors.push(error.to_string()),
        }
    }
    Err(errors)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Fixed;

    impl Resolver for Fixed {
        fn names_of(&self, address: IpAddr) -> io::Result<Vec<String>> {
            match address.to_string().as_str() {
                "10.0.0.1" => Ok(vec!["m1.example.".into()]),
                _ => Err(io::Error::other("no such name")),
            }
        }

        fn addresses_of(&self, name: &str) -> io::Result<Vec<IpAddr>> {
            match name {
                "m2.example" => Ok(vec!["10.0.0.2".parse().unwrap()]),
                _ => Err(io::Error::other(format!("no {name}"))),
            }
        }
    }

    /// Blocks until the test supplies the name of the address.
    #[derive(Debug)]
    struct Slow(Mutex<std::sync::mpsc::Receiver<&'static str>>);

    impl Resolver for Slow {
        fn names_of(&self, _: IpAddr) -> io::Result<Vec<String>> {
            Ok(vec![self.0.lock().recv().unwrap().to_owned()])
        }

        fn addresses_of(&self, _: &str) -> io::Result<Vec<IpAddr>> {
            Ok(Vec::new())
        }
    }

    #[tokio::test]
    async fn a_match_outlasts_a_slow_name_server_but_not_a_denial() {
        let (answer, answers) = std::sync::mpsc::channel();
        let matcher = Matcher::new(Arc::new(Slow(Mutex::new(answers))));
        let compare = || matcher.clone().compare([10, 0, 0, 1].into(), vec!["m1".to_owned()]);
        answer.send("m1").unwrap();
        assert_eq!(compare().await.unwrap(), Ok(()));
        assert_eq!(compare().await.unwrap(), Ok(()), "without an answer");

        answer.send("m2").unwrap();
        while !matcher.matched_at.lock().is_empty() {
            tokio::task::yield_now().await;
        }
        answer.send("m2").unwrap();
        assert_eq!(compare().await.unwrap(), Err(Vec::new()));
    }

    #[test]
    fn an_address_is_known_by_its_name_or_by_the_names_address() {
        let known = |remote: &str, names: &[&str]| {
            let names: Vec<String> = names.iter().map(|&name| name.to_owned()).collect();
            is_known(remote.parse().unwrap(), &names, &Fixed)
        };
        assert_eq!(known("10.0.0.1", &["m1.example"]), Ok(()));
        assert_eq!(known("10.0.0.1", &["*.example"]), Ok(()));
        assert_eq!(known("10.0.0.2", &["*.example", "m2.example"]), Ok(()));
        assert_eq!(known("10.0.0.1", &["m2.example"]), Err(vec![]));
        assert_eq!(known("10.0.0.3", &["*.example"]), Err(vec!["no such name".into()]));
    }
}
