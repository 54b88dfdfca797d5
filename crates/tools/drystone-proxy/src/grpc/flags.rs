//! The flags of `drystone grpc-proxy start`.

use crate::discovery::Discovery;
use crate::usage::ENDPOINTS_HELP;
use clap::Args;
use drystone_go::flags::{Csv, duration, int, size, uint, uint32};
use std::time::Duration;

/// etcd's flags and defaults.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// Address to return to clients in the member list.
    #[arg(long, default_value = "127.0.0.1:23790")]
    pub(crate) advertise_client_url: String,
    /// Serve client TLS with an automatically generated certificate.
    #[arg(long)]
    pub(crate) auto_tls: bool,
    /// CA file used to verify server certificates.
    #[arg(long)]
    pub(crate) cacert: String,
    /// Client certificate to present to the servers.
    #[arg(long)]
    pub(crate) cert: String,
    /// TLS certificate to present to clients.
    #[arg(long)]
    pub(crate) cert_file: String,
    /// Revocation list for client certificates.
    #[arg(long)]
    pub(crate) client_crl_file: String,
    /// Directory for generated certificates.
    #[arg(long, default_value = "default.proxy")]
    pub(crate) data_dir: String,
    /// Enable debug logging.
    #[arg(long)]
    pub(crate) debug: bool,
    /// Idle time before sending a keepalive ping to a server (minimum 10s).
    #[arg(long, value_parser = duration)]
    pub(crate) dial_keepalive_time: Duration,
    /// How long to wait for a server to respond to a keepalive ping.
    #[arg(long, default_value = "20s", value_parser = duration)]
    pub(crate) dial_keepalive_timeout: Duration,
    /// DNS domain whose SRV records list the endpoints.
    #[arg(long)]
    pub(crate) discovery_srv: String,
    /// Suffix of the SRV service name to query.
    #[arg(long)]
    pub(crate) discovery_srv_name: String,
    /// Ignored: the proxy has no Go profiles.
    #[arg(long)]
    pub(crate) enable_pprof: bool,
    // Without a default for `clap`, so that discovery can tell whether the flag was given.
    #[arg(long, help = ENDPOINTS_HELP)]
    pub(crate) endpoints: Vec<Csv>,
    /// How often to refresh the endpoints from the member list (0 disables).
    #[arg(long, value_parser = duration)]
    pub(crate) endpoints_auto_sync_interval: Duration,
    /// Ignored: use --debug instead.
    #[arg(long)]
    pub(crate) experimental_enable_grpc_logging: bool,
    /// Ignored: the proxy does not support etcd's leasing cache.
    #[arg(long)]
    pub(crate) experimental_leasing_prefix: String,
    /// Ensure that serializable reads never return an older revision than an earlier read did.
    #[arg(long)]
    pub(crate) experimental_serializable_ordering: bool,
    /// Idle time before sending a keepalive ping to a client (0 disables).
    #[arg(long, default_value = "2h0m0s", value_parser = duration)]
    pub(crate) grpc_keepalive_interval: Duration,
    /// Ignored: clients may send keepalive pings at any rate.
    #[arg(long, default_value = "5s", value_parser = duration)]
    pub(crate) grpc_keepalive_min_time: Duration,
    /// How long to wait for a client to respond to a keepalive ping.
    #[arg(long, default_value = "20s", value_parser = duration)]
    pub(crate) grpc_keepalive_timeout: Duration,
    /// Also use servers in SRV records that have no TLS.
    #[arg(long)]
    pub(crate) insecure_discovery: bool,
    /// Skip server certificate verification (for testing only).
    #[arg(long)]
    pub(crate) insecure_skip_tls_verify: bool,
    /// Private key for --cert.
    #[arg(long)]
    pub(crate) key: String,
    /// Private key for --cert-file.
    #[arg(long)]
    pub(crate) key_file: String,
    /// Listen address.
    #[arg(long, default_value = "127.0.0.1:23790")]
    pub(crate) listen_addr: String,
    /// TLS 1.2 cipher suites allowed for client connections.
    #[arg(long)]
    pub(crate) listen_cipher_suites: Vec<Csv>,
    /// Maximum concurrent streams per client connection.
    #[arg(long, default_value = "4294967295", value_parser = uint32)]
    pub(crate) max_concurrent_streams: u32,
    /// Maximum size of a response from a server, in bytes.
    #[arg(long, default_value = "2147483647", value_parser = size)]
    pub(crate) max_recv_bytes: i64,
    /// Maximum size of a request to a server, in bytes.
    #[arg(long, default_value = "1572864", value_parser = size)]
    pub(crate) max_send_bytes: i64,
    /// Additional URL to listen on for metrics and health checks.
    #[arg(long)]
    pub(crate) metrics_addr: String,
    /// Prefix to add to all keys, hidden from clients.
    #[arg(long)]
    pub(crate) namespace: String,
    /// Ignored: keepalive pings are sent only on connections with active streams.
    #[arg(long)]
    pub(crate) permit_without_stream: bool,
    /// Key prefix under which the proxies register themselves.
    #[arg(long)]
    pub(crate) resolver_prefix: String,
    /// TTL of the proxy's registration, in seconds.
    #[arg(long, value_parser = int)]
    pub(crate) resolver_ttl: i64,
    /// Validity period of a generated certificate, in years.
    #[arg(long, default_value = "1", value_parser = uint)]
    pub(crate) self_signed_cert_validity: u64,
    /// Maximum TLS version for client connections: TLS1.2 or TLS1.3.
    #[arg(long)]
    pub(crate) tls_max_version: String,
    /// Minimum TLS version for client connections: TLS1.2 or TLS1.3.
    #[arg(long, default_value = "TLS1.2")]
    pub(crate) tls_min_version: String,
    /// CA file used to verify client certificates; makes client certificates mandatory.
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
