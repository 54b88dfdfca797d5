//! The flags of `drystone gateway start`.

use crate::discovery::Discovery;
use crate::usage::ENDPOINTS_HELP;
use clap::Args;
use drystone_go::flags::{Csv, duration};
use std::time::Duration;

/// etcd's flags and defaults.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// DNS domain whose SRV records list the endpoints.
    #[arg(long)]
    pub(crate) discovery_srv: String,
    /// Suffix of the SRV service name to query.
    #[arg(long)]
    pub(crate) discovery_srv_name: String,
    // Without a default for `clap`, so that discovery can tell whether the flag was given.
    #[arg(long, help = ENDPOINTS_HELP)]
    pub(crate) endpoints: Vec<Csv>,
    /// Use all servers in SRV records, including those without TLS or a valid certificate.
    #[arg(long)]
    pub(crate) insecure_discovery: bool,
    /// Listen address.
    #[arg(long, default_value = "127.0.0.1:23790")]
    pub(crate) listen_addr: String,
    /// How long to wait before retrying a failed endpoint.
    #[arg(long, default_value = "1m0s", value_parser = duration)]
    pub(crate) retry_delay: Duration,
    /// CA file used to verify the certificates of endpoints found in SRV records.
    #[arg(long)]
    pub(crate) trusted_ca_file: String,
}

impl Flags {
    pub(crate) fn discovery(&self) -> Discovery<'_> {
        Discovery {
            domain: &self.discovery_srv,
            suffix: &self.discovery_srv_name,
            accepts_plaintext: self.insecure_discovery,
            has_endpoints: !self.endpoints.is_empty(),
        }
    }
}
