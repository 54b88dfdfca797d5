//! `--discovery-srv` of both proxies (etcd: `discoverEndpoints` in `server/etcdmain/util.go`).

use anyhow::ensure;
use drystone_client::{Resolver, SrvError, SrvTarget, lookup_srv};

/// The flags that concern discovery.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Discovery<'a> {
    /// Empty if discovery is off.
    pub(crate) domain: &'a str,
    pub(crate) suffix: &'a str,
    pub(crate) accepts_plaintext: bool,
    /// Whether `--endpoints` is given.
    pub(crate) has_endpoints: bool,
}

/// The servers in a domain's SRV records.
#[derive(Debug)]
pub(crate) struct Servers {
    pub(crate) tls: Vec<SrvTarget>,
    /// Empty without `--insecure-discovery`: one stale or forged record would receive the clients' passwords.
    pub(crate) plaintext: Vec<SrvTarget>,
}

/// `None` if `--endpoints` applies.
pub(crate) async fn discover(
    discovery: Discovery<'_>,
    resolver: Resolver,
) -> anyhow::Result<Option<Servers>> {
    let Discovery { domain, suffix, accepts_plaintext, has_endpoints } = discovery;
    if domain.is_empty() {
        return Ok(None);
    }

    let named = |service: &str| match suffix {
        "" => service.to_owned(),
        suffix => format!("{service}-{suffix}"),
    };
    let tls = lookup_srv(&named("etcd-client-ssl"), domain, resolver).await;
    let plaintext = lookup_srv(&named("etcd-client"), domain, resolver).await;

    match (tls, plaintext) {
        (Err(secure), Err(clear)) => {
            Err(SrvError::Neither { secure: secure.into(), clear: clear.into() }.into())
        }
        (tls, Ok(plaintext)) if accepts_plaintext => {
            Ok(Some(Servers { tls: tls.unwrap_or_default(), plaintext }))
        }
        (Ok(tls), _) => Ok(Some(Servers { tls, plaintext: Vec::new() })),
        (Err(error), Ok(_)) => {
            ensure!(
                has_endpoints,
                "no endpoints found: the SRV records of {domain} list only servers without TLS \
                 ({error}). To use those servers, pass --insecure-discovery"
            );
            tracing::warn!(
                domain,
                "using --endpoints, because no SRV record lists a server with TLS"
            );
            Ok(None)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_client::testing::{NameServer, SrvRecord};

    /// The ports of the servers with and without TLS.
    async fn ports(flags: &str) -> Result<Option<[Vec<u16>; 2]>, String> {
        let records = [
            ("_etcd-client-ssl._tcp.both.test", 1),
            ("_etcd-client._tcp.both.test", 2),
            ("_etcd-client._tcp.plain.test", 3),
            ("_etcd-client-ssl-blue._tcp.plain.test", 4),
        ];
        let records = records.map(|(name, port)| SrvRecord::new(name, "localhost", port));
        let dns = NameServer::start(records.into()).await.unwrap();

        let args = Vec::from_iter(format!("start {flags}").split(' ').map(String::from));
        let flags: crate::gateway::Flags = crate::gateway::PROGRAM.parse(&args).unwrap();
        let found = discover(flags.discovery(), Resolver::At(dns.address())).await;

        let of = |targets: Vec<SrvTarget>| Vec::from_iter(targets.iter().map(|it| it.port));
        Ok(found
            .map_err(|error| error.to_string())?
            .map(|servers| [servers.tls, servers.plaintext].map(of)))
    }

    #[tokio::test]
    async fn servers_without_tls_are_used_only_on_request() {
        for (flags, tls, plaintext) in [
            ("both.test", vec![1], vec![]),
            ("both.test --endpoints=localhost:5", vec![1], vec![]),
            ("both.test --insecure-discovery", vec![1], vec![2]),
            ("plain.test --insecure-discovery", vec![], vec![3]),
            ("plain.test --discovery-srv-name=blue", vec![4], vec![]),
        ] {
            let found = ports(&format!("--discovery-srv={flags}")).await;
            assert_eq!(found, Ok(Some([tls, plaintext])), "{flags}");
        }
    }

    #[tokio::test]
    async fn without_a_usable_record_only_explicit_endpoints_are_used() {
        assert_eq!(ports("--discovery-srv=plain.test --endpoints=localhost:5").await, Ok(None));
        for (domain, text) in
            [("plain", "pass --insecure-discovery"), ("none", "dns lookup errors")]
        {
            let error = ports(&format!("--discovery-srv={domain}.test")).await.unwrap_err();
            assert!(error.contains(text), "{error}");
        }
    }
}
