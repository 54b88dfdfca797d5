//! A server's memory, from its metrics.

use std::time::Duration;

use drystone_client::Client;
use drystone_inspect::http_get;

/// The metric.
pub(super) const RESIDENT: &str = "process_resident_memory_bytes";

const TIMEOUT: Duration = Duration::from_secs(30);

/// The resident memory of the client's only server. The error is a line for the user.
pub(super) async fn resident_bytes(client: &Client) -> Result<f64, String> {
    let page = tokio::time::timeout(TIMEOUT, http_get(client, "/metrics")).await;
    let page = page.unwrap_or_else(|_| Err("context deadline exceeded".into()));
    let page = page.map_err(|error| format!("fetch error: {error}"))?;
    value(&String::from_utf8_lossy(&page)).ok_or_else(|| format!("could not find: {RESIDENT}"))
}

fn value(page: &str) -> Option<f64> {
    let value = page.lines().find_map(|line| line.strip_prefix(RESIDENT)?.strip_prefix(' '))?;
    value.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_value_among_others() {
        let page = "# TYPE process_resident_memory_bytes gauge\n\
                    process_resident_memory_bytes_max 1\nprocess_resident_memory_bytes 2.5e+07\n";
        assert_eq!(value(page), Some(25_000_000.0));
        assert_eq!(value("process_resident_memory_bytes\nprocess_resident_memory_bytes x"), None);
    }
}
