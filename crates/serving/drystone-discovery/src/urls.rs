//! Compares lists of URLs by their texts and resolved addresses (etcd's `netutil.URLStringsEqual`).

use drystone_config::split_host_port;
use drystone_net::look_up;
use std::net::IpAddr;
use std::time::Duration;

/// Timeout for resolving names (etcd: 30 s).
const RESOLVE_MAX: Duration = Duration::from_secs(30);
/// Pause between two tries (etcd: 1 s).
const RESOLVE_PAUSE: Duration = Duration::from_secs(1);

/// Checks that both lists have the same addresses.
///
/// # Errors
/// How they differ, or which name cannot be resolved.
pub async fn same_urls(a: &[String], b: &[String]) -> Result<(), String> {
    if a.len() != b.len() {
        return Err(format!("len({}) != len({})", quoted(a), quoted(b)));
    }
    if same_text(a, b) {
        return Ok(());
    }
    let both = async { Ok::<_, String>((resolved(a).await?, resolved(b).await?)) };
    let both = tokio::time::timeout(RESOLVE_MAX, both).await;
    let (here, there) =
        both.map_err(|_| format!("resolving the host names took longer than {RESOLVE_MAX:?}"))??;
    match here.iter().zip(&there).find(|(here, there)| here != there) {
        Some((here, there)) => Err(format!("resolved urls: {here:?} != {there:?}")),
        None => Ok(()),
    }
}

/// Whether both lists have the same texts in any order.
pub fn same_text(a: &[String], b: &[String]) -> bool {
    let sorted = |urls: &[String]| {
        let mut urls = urls.to_vec();
        urls.sort();
        urls
    };
    sorted(a) == sorted(b)
}

fn quoted(urls: &[String]) -> String {
    let urls: Vec<String> = urls.iter().map(|url| format!("{url:?}")).collect();
    format!("[{}]", urls.join(" "))
}

/// The URLs with resolved hosts, sorted. The caller sets a timeout.
async fn resolved(urls: &[String]) -> Result<Vec<String>, String> {
    let mut all = Vec::with_capacity(urls.len());
    for url in urls {
        all.push(resolve(url).await?);
    }
    all.sort();
    Ok(all)
}

async fn resolve(url: &str) -> Result<String, String> {
    let Some((scheme, authority)) = url.split_once("://") else { return Ok(url.to_owned()) };
    let Some((host, port)) = split_host_port(authority) else { return Ok(url.to_owned()) };
    // Local addresses are not resolved.
    if host == "localhost" || scheme.starts_with("unix") {
        return Ok(url.to_owned());
    }
    match host.parse() {
        Ok(IpAddr::V4(_)) => return Ok(url.to_owned()),
        // There are several ways to write one.
        Ok(IpAddr::V6(address)) => return Ok(format!("{scheme}://[{address}]:{port}")),
        Err(_) => {}
    }
    loop {
        match look_up(host, port).await {
            Ok(found) => {
                let first = found.first().ok_or_else(|| format!("{host} has no address"))?;
                return Ok(format!("{scheme}://{first}"));
            }
            Err(error) => tracing::warn!(host, %error, "failed to resolve a member's host name"),
        }
        tokio::time::sleep(RESOLVE_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(urls: &[&str]) -> Vec<String> {
        urls.iter().map(|url| (*url).to_owned()).collect()
    }

    #[tokio::test]
    async fn texts_are_enough_and_their_order_does_not_matter() {
        let a = list(&["http://x:1", "http://y:2"]);
        let b = list(&["http://y:2", "http://x:1"]);
        assert_eq!(same_urls(&a, &b).await, Ok(()));
    }

    #[tokio::test]
    async fn one_address_may_be_written_in_several_ways() {
        let a = list(&["http://[::1]:1"]);
        let b = list(&["http://[0:0:0:0:0:0:0:1]:1"]);
        assert_eq!(same_urls(&a, &b).await, Ok(()));
    }

    #[tokio::test]
    async fn what_differs_is_named_as_etcd_names_it() {
        let a = list(&["http://127.0.0.1:1"]);
        let b = list(&["http://127.0.0.1:2"]);
        let text = same_urls(&a, &b).await.unwrap_err();
        assert_eq!(text, r#"resolved urls: "http://127.0.0.1:1" != "http://127.0.0.1:2""#);
        let text = same_urls(&a, &[]).await.unwrap_err();
        assert_eq!(text, r#"len(["http://127.0.0.1:1"]) != len([])"#);
    }
}
