//! The flags of `drystone grpc-proxy start`.

use drystone_go::flags::{Flag, Kind};

/// etcd's flags and defaults.
pub(crate) const FLAGS: &[Flag] = &[
    Flag::text(
        "advertise-client-url",
        "127.0.0.1:23790",
        "address to return to clients in the member list",
    ),
    Flag::bool("auto-tls", "serve client TLS with an automatically generated certificate"),
    Flag::text("cacert", "", "CA file used to verify server certificates"),
    Flag::text("cert", "", "client certificate to present to the servers"),
    Flag::text("cert-file", "", "TLS certificate to present to clients"),
    Flag::text("client-crl-file", "", "revocation list for client certificates"),
    Flag::text("data-dir", "default.proxy", "directory for generated certificates"),
    Flag::bool("debug", "enable debug logging"),
    Flag::duration(
        "dial-keepalive-time",
        "0",
        "idle time before sending a keepalive ping to a server (minimum 10s)",
    ),
    Flag::duration(
        "dial-keepalive-timeout",
        "20s",
        "how long to wait for a server to respond to a keepalive ping",
    ),
    Flag::text("discovery-srv", "", "DNS domain whose SRV records list the endpoints"),
    Flag::text("discovery-srv-name", "", "suffix of the SRV service name to query"),
    Flag::bool("enable-pprof", "ignored: the proxy has no Go profiles"),
    Flag::new("endpoints", Kind::List, "127.0.0.1:2379", "comma-separated cluster endpoints"),
    Flag::duration(
        "endpoints-auto-sync-interval",
        "0",
        "how often to refresh the endpoints from the member list (0 disables)",
    ),
    Flag::bool("experimental-enable-grpc-logging", "ignored: use --debug instead"),
    Flag::text(
        "experimental-leasing-prefix",
        "",
        "ignored: the proxy does not support etcd's leasing cache",
    ),
    Flag::bool(
        "experimental-serializable-ordering",
        "ensure that serializable reads never return an older revision than an earlier read did",
    ),
    Flag::duration(
        "grpc-keepalive-interval",
        "2h0m0s",
        "idle time before sending a keepalive ping to a client (0 disables)",
    ),
    Flag::duration(
        "grpc-keepalive-min-time",
        "5s",
        "ignored: clients may send keepalive pings at any rate",
    ),
    Flag::duration(
        "grpc-keepalive-timeout",
        "20s",
        "how long to wait for a client to respond to a keepalive ping",
    ),
    Flag::bool("insecure-discovery", "also use servers in SRV records that have no TLS"),
    Flag::bool(
        "insecure-skip-tls-verify",
        "skip server certificate verification (for testing only)",
    ),
    Flag::text("key", "", "private key for --cert"),
    Flag::text("key-file", "", "private key for --cert-file"),
    Flag::text("listen-addr", "127.0.0.1:23790", "listen address"),
    Flag::new(
        "listen-cipher-suites",
        Kind::List,
        "",
        "TLS 1.2 cipher suites allowed for client connections",
    ),
    Flag::new(
        "max-concurrent-streams",
        Kind::Uint32,
        "4294967295",
        "maximum concurrent streams per client connection",
    ),
    Flag::new(
        "max-recv-bytes",
        Kind::Int,
        "2147483647",
        "maximum size of a response from a server, in bytes",
    ),
    Flag::new(
        "max-send-bytes",
        Kind::Int,
        "1572864",
        "maximum size of a request to a server, in bytes",
    ),
    Flag::text("metrics-addr", "", "additional URL to listen on for metrics and health checks"),
    Flag::text("namespace", "", "prefix to add to all keys, hidden from clients"),
    Flag::bool(
        "permit-without-stream",
        "ignored: keepalive pings are sent only on connections with active streams",
    ),
    Flag::text("resolver-prefix", "", "key prefix under which the proxies register themselves"),
    Flag::new("resolver-ttl", Kind::Int, "0", "TTL of the proxy's registration, in seconds"),
    Flag::new(
        "self-signed-cert-validity",
        Kind::Uint,
        "1",
        "validity period of a generated certificate, in years",
    ),
    Flag::text(
        "tls-max-version",
        "",
        "maximum TLS version for client connections: TLS1.2 or TLS1.3",
    ),
    Flag::text(
        "tls-min-version",
        "TLS1.2",
        "minimum TLS version for client connections: TLS1.2 or TLS1.3",
    ),
    Flag::text(
        "trusted-ca-file",
        "",
        "CA file used to verify client certificates; makes client certificates mandatory",
    ),
];
