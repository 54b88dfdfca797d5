//! Finds all names of an address, as Go's resolver does. libc returns only the first, but a pod behind two
//! Kubernetes Services has two, in no fixed order.

use hickory_resolver::config::{NameServerConfig, ResolverOpts};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::xfer::FirstAnswer as _;
use hickory_resolver::net::{DnsHandle as _, NetError, RetryDnsHandle};
use hickory_resolver::proto::op::{DnsRequestOptions, Query};
use hickory_resolver::proto::rr::{RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use hickory_resolver::{NameServerPool, PoolContext, TlsConfig};
use std::net::IpAddr;
use std::sync::Arc;
use std::{fs, io, thread};

/// The names in the hosts file, or else those in DNS. Blocks.
pub(crate) fn names_of(address: IpAddr) -> io::Result<Vec<String>> {
    let hosts = fs::read("/etc/hosts").unwrap_or_default();
    let mut names = in_hosts(&String::from_utf8_lossy(&hosts), address);
    if names.is_empty()
        && let Ok((config, options)) = read_system_conf()
    {
        match in_dns(config.name_servers, options, address) {
            // libc would wait just as long for the same servers.
            Err(NetError::Timeout) => return Err(io::ErrorKind::TimedOut.into()),
            found => names = found.unwrap_or_default(),
        }
    }
    if names.is_empty() {
        // libc may have further sources, and otherwise supplies the error.
        names.push(dns_lookup::lookup_addr(&address)?);
    }
    Ok(names)
}

fn in_hosts(hosts: &str, address: IpAddr) -> Vec<String> {
    let lines = hosts.lines().filter_map(|line| {
        let mut words = line.split('#').next()?.split_whitespace();
        let listed: IpAddr = words.next()?.parse().ok()?;
        (listed.to_canonical() == address).then_some(words)
    });
    lines.flatten().map(str::to_owned).collect()
}

/// Asks the servers directly. hickory's resolver would answer for loopback addresses itself.
fn in_dns(
    servers: Vec<NameServerConfig>,
    options: ResolverOpts,
    address: IpAddr,
) -> Result<Vec<String>, NetError> {
    let ask = async move {
        let retries = options.attempts.saturating_sub(1);
        let context = Arc::new(PoolContext::new(options, TlsConfig::new()?));
        let pool = NameServerPool::from_config(servers, context, TokioRuntimeProvider::default());
        let query = Query::query(address.into(), RecordType::PTR);
        let responses =
            RetryDnsHandle::new(pool, retries).lookup(query, DnsRequestOptions::default());
        responses.first_answer().await
    };

    // The caller's thread may be running another runtime.
    let response = thread::scope(|scope| {
        let run =
            || tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(ask);
        let asking = thread::Builder::new().name("names".to_owned()).spawn_scoped(scope, run)?;
        asking.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;

    let names = response.answers.iter().filter_map(|record| match &record.data {
        RData::PTR(name) => Some(name.0.to_ascii()),
        _ => None,
    });
    Ok(names.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use hickory_resolver::config::ConnectionConfig;
    use hickory_resolver::proto::op::{Message, OpCode};
    use hickory_resolver::proto::rr::{Record, rdata::PTR};
    use std::net::{Ipv4Addr, UdpSocket};

    const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[test]
    fn every_line_and_alias_of_the_hosts_file_counts() {
        let hosts = "127.0.0.1 a\tb # c\n127.0.0.2 d\n#127.0.0.1 e\n\nx y\n ::ffff:127.0.0.1 f\r\n";
        assert_eq!(in_hosts(hosts, ADDRESS), ["a", "b", "f"]);
    }

    #[test]
    fn every_record_of_the_name_server_counts() {
        const NAMES: [&str; 2] = ["pod.clients.test.", "m0.peers.test."];
        let socket = UdpSocket::bind((ADDRESS, 0)).unwrap();
        let mut connection = ConnectionConfig::udp();
        connection.port = socket.local_addr().unwrap().port();
        thread::spawn(move || {
            let mut bytes = [0; 1500];
            let (length, from) = socket.recv_from(&mut bytes).unwrap();
            let request = Message::from_vec(&bytes[..length]).unwrap();
            let query = &request.queries[0];
            let mut response = Message::response(request.metadata.id, OpCode::Query);
            response.add_query(query.clone());
            for name in NAMES {
                let data = RData::PTR(PTR(name.parse().unwrap()));
                response.add_answer(Record::from_rdata(query.name().clone(), 1, data));
            }
            socket.send_to(&response.to_vec().unwrap(), from).unwrap();
        });

        let servers = vec![NameServerConfig::new(ADDRESS, true, vec![connection])];
        assert_eq!(in_dns(servers, ResolverOpts::default(), ADDRESS).unwrap(), NAMES);
    }

    proptest::proptest! {
        #[test]
        fn no_hosts_file_yields_a_comment(hosts in "(127\\.0\\.0\\.1 |[ #\n]|\\PC){0,40}") {
            proptest::prop_assert!(in_hosts(&hosts, ADDRESS).iter().all(|name| !name.contains('#')));
        }
    }
}
