//! Discovery by DNS: SRV records name the members of a new cluster.

use anyhow::{anyhow, bail};
use drystone_client::{SrvTarget, lookup_srv};
use drystone_config::{Config, SrvConfig, check_urls, split_host_port};
use drystone_net::look_up;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// One of this member's URLs.
struct OwnUrl<'a> {
    url: &'a str,
    scheme: &'a str,
    host: &'a str,
    port: u16,
    addresses: Vec<IpAddr>,
    is_found: bool,
}

/// The cluster in the records of a domain: a member for each record, those for TLS first. The
/// record with one of this member's URLs is this member. The others get consecutive numbers as
/// names. (etcd starts again at 0 for each service, so that two members may get the same name.)
///
/// A host that cannot be resolved is still a member: the initial cluster must not depend on which
/// hosts are available (etcd leaves such members out).
///
/// # Errors
/// There are no records, or none for this member. The texts are etcd's.
pub(crate) async fn members(
    srv: &SrvConfig,
    config: &Config,
) -> anyhow::Result<Vec<(String, Vec<String>)>> {
    let mut own = Vec::new();
    for url in &config.initial_advertise_peer_urls {
        let Some((scheme, authority)) = url.split_once("://") else { continue };
        let Some((host, port)) = split_host_port(authority) else { continue };
        let addresses = addresses(host).await;
        own.push(OwnUrl { url, scheme, host, port, addresses, is_found: false });
    }
    let suffix = if srv.service.is_empty() { String::new() } else { format!("-{}", srv.service) };
    let mut members: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut failures = Vec::new();
    let mut number = 0..;
    for (scheme, service) in [("https", "etcd-server-ssl"), ("http", "etcd-server")] {
        let service = format!("{service}{suffix}");
        let mut failed = |why: String| {
            failures.push(format!("error querying DNS SRV records for _{service} {why}"));
        };
        let targets = match lookup_srv(&service, &srv.domain, srv.resolver).await {
            Ok(targets) => targets,
            Err(error) => {
                failed(error.to_string());
                continue;
            }
        };
        for target in targets {
            let url = format!("{scheme}://{}", target.authority());
            let name = match find(&mut own, &target).await {
                Some(own) if own.scheme != scheme => {
                    failed(format!(
                        "bootstrap at {url} from DNS for {service} has scheme mismatch with \
                         expected peer {}",
                        own.url
                    ));
                    continue;
                }
                Some(own) => {
                    own.is_found = true;
                    config.name.clone()
                }
                None => {
                    let mut names = number.by_ref().map(|number: usize| number.to_string());
                    names.find(|name| *name != config.name).expect("numbers do not end")
                }
            };
            let mut checked = check_urls(&[url]).map_err(|reason| anyhow!(reason))?;
            tracing::info!(node = format!("{name}={}", checked[0]), "got bootstrap from DNS");
            members.entry(name).or_default().append(&mut checked);
        }
    }
    whole(members, &own, config, &failures)
}

/// Checks that the records contain all URLs of this member.
fn whole(
    mut members: BTreeMap<String, Vec<String>>,
    own: &[OwnUrl<'_>],
    config: &Config,
    failures: &[String],
) -> anyhow::Result<Vec<(String, Vec<String>)>> {
    let failures = failures.join("; ");
    if members.is_empty() {
        bail!("{failures}");
    }
    if !failures.is_empty() {
        tracing::warn!(error = failures, "failed to resolve during SRV discovery");
    }
    let Some(urls) = members.get_mut(&config.name) else {
        bail!("cannot find local etcd member {:?} in SRV records", config.name);
    };
    urls.sort();
    let missing: Vec<&str> = own.iter().filter(|own| !own.is_found).map(|own| own.url).collect();
    if !missing.is_empty() {
        let listed: Vec<String> = urls.iter().map(|url| format!("{}={url}", config.name)).collect();
        bail!(
            "--initial-advertise-peer-urls has {} but missing from --initial-cluster={}",
            missing.join(","),
            listed.join(",")
        );
    }
    Ok(members.into_iter().collect())
}

/// The URL of this member that a record refers to, by its text or by the host's address.
async fn find<'a, 'b>(own: &'b mut [OwnUrl<'a>], target: &SrvTarget) -> Option<&'b mut OwnUrl<'a>> {
    let mut at_port: Vec<&mut OwnUrl<'a>> =
        own.iter_mut().filter(|own| own.port == target.port).collect();
    if at_port.is_empty() {
        return None;
    }
    let place = match at_port.iter().position(|own| own.host == target.host) {
        Some(place) => Some(place),
        None => {
            let there = addresses(&target.host).await;
            at_port.iter().position(|own| own.addresses.iter().any(|own| there.contains(own)))
        }
    };
    place.map(|place| at_port.swap_remove(place))
}

/// The addresses of a host. If it cannot be resolved, a warning is logged and the list is empty.
async fn addresses(host: &str) -> Vec<IpAddr> {
    match look_up(host, 0).await {
        Ok(found) => found.iter().map(|address| address.ip()).collect(),
        Err(error) => {
            tracing::warn!(host, %error, "failed to resolve a host during SRV discovery");
            Vec::new()
        }
    }
}
