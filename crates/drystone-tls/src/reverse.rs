//! Finds all names of an address, as Go's resolver does. libc returns only the first, but a pod behind two
//! Kubernetes Services has two, in no fixed order.

use drystone_net::dns::NameServers;
use std::net::IpAddr;
use std::{fs, io, thread};

/// The names in the hosts file, or else those in DNS. Blocks.
pub(crate) fn names_of(address: IpAddr) -> io::Result<Vec<String>> {
    let hosts = fs::read("/etc/hosts").unwrap_or_default();
    let mut names = in_hosts(&String::from_utf8_lossy(&hosts), address);
    if names.is_empty() {
        match in_dns(address) {
            // libc would wait just as long for the same servers.
            Err(error) if error.kind() == io::ErrorKind::TimedOut => return Err(error),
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

/// Uses a thread of its own, because the caller's may be running another runtime.
fn in_dns(address: IpAddr) -> io::Result<Vec<String>> {
    let ask = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(NameServers::of_system().names_of(address))
    };
    let asking = thread::Builder::new().name("names".to_owned()).spawn(ask)?;
    asking.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[test]
    fn every_line_and_alias_of_the_hosts_file_counts() {
        let hosts = "127.0.0.1 a\tb # c\n127.0.0.2 d\n#127.0.0.1 e\n\nx y\n ::ffff:127.0.0.1 f\r\n";
        assert_eq!(in_hosts(hosts, ADDRESS), ["a", "b", "f"]);
    }

    proptest::proptest! {
        #[test]
        fn no_hosts_file_yields_a_comment(hosts in "(127\\.0\\.0\\.1 |[ #\n]|\\PC){0,40}") {
            proptest::prop_assert!(in_hosts(&hosts, ADDRESS).iter().all(|name| !name.contains('#')));
        }
    }
}
