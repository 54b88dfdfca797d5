//! Checks that a client connects from an address that belongs to its certificate.

use crate::Rejected;
use crate::names::AltNames;
use drystone_net::Lookups;
use std::fmt;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// How long a match is remembered.
const MATCH_AGE_MAX: Duration = Duration::from_secs(300);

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
        let names = drystone_net::dns::names_of(address)?;
        if !names.is_empty() {
            return Ok(names);
        }

        // A dynamically linked build may have other sources in nsswitch.conf.
        let name = dns_lookup::lookup_addr(&address).or(Err(io::Error::other("no such host")))?;
        Ok(vec![name])
    }

    fn addresses_of(&self, name: &str) -> io::Result<Vec<IpAddr>> {
        Ok(drystone_net::look_up_blocking(name, 0)?.iter().map(|address| address.ip()).collect())
    }
}

/// Compares addresses with names, and remembers recent matches.
///
/// While the first name server is down, a comparison takes longer than a peer waits for its response.
/// Its result then admits the peer's next attempt. Any failure rejects the peer and erases the match.
#[derive(Debug)]
pub(crate) struct Matcher {
    resolver: Arc<dyn Resolver>,
    lookups: Arc<Lookups<(IpAddr, Vec<String>), ()>>,
}

impl Matcher {
    pub(crate) fn new(resolver: Arc<dyn Resolver>) -> Self {
        Self { resolver, lookups: Lookups::new(MATCH_AGE_MAX, |_| false) }
    }

    async fn compare(&self, remote: IpAddr, dns_names: Vec<String>) -> io::Result<()> {
        let resolver = self.resolver.clone();
        let ask = move |key: &(IpAddr, Vec<String>)| is_known(key.0, &key.1, &*resolver);
        self.lookups.run_or_recall((remote, dns_names), ask).await
    }
}

/// Accepts a certificate without addresses and names, one with this address, and one with a name
/// that resolves to this address or is a name of it.
pub(crate) async fn check(own: &AltNames, remote: IpAddr, names: &Matcher) -> Result<(), Rejected> {
    let remote = remote.to_canonical();
    if own.has_address(remote) || (own.addresses.is_empty() && own.dns.is_empty()) {
        return Ok(());
    }
    let reason = if own.dns.is_empty() {
        format!("tls: \"{remote}\" does not match any of IPAddresses {:?}", own.addresses)
    } else {
        let Err(error) = names.compare(remote, own.dns.clone()).await else { return Ok(()) };
        error.to_string()
    };
    Err(Rejected::Address {
        reason,
        ip_addresses: own.addresses.clone(),
        dns_names: own.dns.clone(),
    })
}

/// Looks up the address's names, then the addresses of the names without a wildcard.
fn is_known(remote: IpAddr, dns_names: &[String], names: &dyn Resolver) -> io::Result<()> {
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
    let mut reason = format!("tls: \"{remote}\" does not match any of DNSNames {dns_names:?}");
    if !errors.is_empty() {
        reason += &format!(" (lookup errors {errors:?})");
    }
    Err(io::Error::other(reason))
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;
    use std::sync::mpsc;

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

    /// Blocks until the test supplies the name of the address, or an error.
    #[derive(Debug)]
    struct Slow(Mutex<mpsc::Receiver<io::Result<&'static str>>>);

    impl Resolver for Slow {
        fn names_of(&self, _: IpAddr) -> io::Result<Vec<String>> {
            let name = self.0.lock().recv().map_err(io::Error::other)??;
            Ok(vec![name.to_owned()])
        }

        fn addresses_of(&self, _: &str) -> io::Result<Vec<IpAddr>> {
            Ok(Vec::new())
        }
    }

    #[tokio::test]
    async fn a_match_outlasts_a_slow_name_server_but_no_denial_or_failure() {
        let outcomes: [fn() -> io::Result<&'static str>; 3] = [
            || Ok("m2"),
            || Err(io::ErrorKind::TimedOut.into()),
            || Err(io::Error::other("Temporary failure in name resolution")),
        ];
        for outcome in outcomes {
            let (answer, answers) = mpsc::channel();
            let matcher = Matcher::new(Arc::new(Slow(Mutex::new(answers))));
            let compare = || matcher.compare([10, 0, 0, 1].into(), vec!["m1".to_owned()]);
            answer.send(Ok("m1")).unwrap();
            compare().await.unwrap();
            compare().await.expect("the lookup is still running");

            answer.send(outcome()).unwrap();
            // From now on, every lookup fails at once.
            drop(answer);
            let rejected = async { while compare().await.is_ok() {} };
            tokio::time::timeout(Duration::from_secs(30), rejected).await.unwrap();
            let reason = compare().await.unwrap_err().to_string();
            assert!(reason.starts_with(r#"tls: "10.0.0.1" does not match any of DNSNames ["m1"]"#));
        }
    }

    #[test]
    fn an_address_is_known_by_its_name_or_by_the_names_address() {
        let known = |remote: &str, names: &[&str]| {
            let names: Vec<String> = names.iter().map(|&name| name.to_owned()).collect();
            is_known(remote.parse().unwrap(), &names, &Fixed).map_err(|error| error.to_string())
        };
        assert_eq!(known("10.0.0.1", &["m1.example"]), Ok(()));
        assert_eq!(known("10.0.0.1", &["*.example"]), Ok(()));
        assert_eq!(known("10.0.0.2", &["*.example", "m2.example"]), Ok(()));
        assert_eq!(
            known("10.0.0.1", &["m2.example"]).unwrap_err(),
            r#"tls: "10.0.0.1" does not match any of DNSNames ["m2.example"]"#
        );
        let failed = known("10.0.0.3", &["*.example", "m3.example"]).unwrap_err();
        assert!(failed.ends_with(r#" (lookup errors ["no such name", "no m3.example"])"#));
    }
}
