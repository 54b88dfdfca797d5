//! The flags of `drystone grpc-proxy start`.

use drystone_go::flags::{Flag, Kind};

/// etcd's flags and defaults.
pub(crate) const FLAGS: &[Flag] = &[
    Flag::text(
        "advertise-client-url",
        "127.0.0.1:23790",
        "address that clients get as the member list",
    ),
    Flag::bool("auto-tls", "serve clients with a generated certificate"),
    Flag::text("cacert", "", "CA file for the certificates of the servers"),
    Flag::text("cert", "", "client certificate for the servers"),
    Flag::text("cert-file", "", "certificate for serving clients"),
    Flag::text("client-crl-file", "", "revocation list for certificates of clients"),
    Flag::text("data-dir", "default.proxy", "directory for generated certificates"),
    Flag::bool("debug", "log details"),
    Flag::duration(
        "dial-keepalive-time",
        "0",
        "time without data until a connection to a server is probed, at least 10s",
    ),
    Flag::duration("dial-keepalive-timeout", "20s", "time to wait for the answer to a probe"),
    Flag::text("discovery-srv", "", "DNS domain whose SRV records name the endpoints"),
    Flag::text("discovery-srv-name", "", "suffix of the service name to query in DNS"),
    Flag::bool("enable-pprof", "accepted, has no effect: the proxy has no profiles of Go"),
    Flag::new(
        "endpoints",
        Kind::List,
        "127.0.0.1:2379",
        "comma-separated endpoints of the cluster",
    ),
    Flag::duration(
        "endpoints-auto-sync-interval",
        "0",
        "interval for reading the endpoints from the member list, 0 for never",
    ),
    Flag::bool("experimental-enable-grpc-logging", "accepted, has no effect: use --debug"),
    Flag::text("experimental-leasing-prefix", "", "accepted, has no effect: reads are not leased"),
    Flag::bool(
        "experimental-serializable-ordering",
        "serializable reads never go back to an older revision",
    ),
    Flag::duration(
        "grpc-keepalive-interval",
        "2h0m0s",
        "time without data until a client's connection is probed, 0 for never",
    ),
    Flag::duration(
        "grpc-keepalive-min-time",
        "5s",
        "accepted, has no effect: clients may probe at any time",
    ),
    Flag::duration(
        "grpc-keepalive-timeout",
        "20s",
        "time to wait for a client's answer to a probe",
    ),
    Flag::bool(
        "insecure-discovery",
        "accepted, has no effect: the scheme of the SRV service decides about TLS",
    ),
    Flag::bool(
        "insecure-skip-tls-verify",
        "do not check the certificates of the servers (for tests only)",
    ),
    Flag::text("key", "", "key of the client certificate for the servers"),
    Flag::text("key-file", "", "key of the certificate for serving clients"),
    Flag::text("listen-addr", "127.0.0.1:23790", "listen address"),
    Flag::new("listen-cipher-suites", Kind::List, "", "cipher suites of TLS 1.2 for clients"),
    Flag::new(
        "max-concurrent-streams",
        Kind::Uint32,
        "4294967295",
        "open calls of one client connection",
    ),
    Flag::new("max-recv-bytes", Kind::Int, "2147483647", "largest answer of a server"),
    Flag::new("max-send-bytes", Kind::Int, "1572864", "largest request to a server"),
    Flag::text("metrics-addr", "", "URL of one more listener for metrics and health checks"),
    Flag::text("namespace", "", "prefix for all keys, which clients do not see"),
    Flag::bool(
        "permit-without-stream",
        "accepted, has no effect: only connections with open calls are probed",
    ),
    Flag::text("resolver-prefix", "", "prefix under which all proxies register"),
    Flag::new(
        "resolver-ttl",
        Kind::Int,
        "0",
        "seconds until the registration of a stopped proxy ends",
    ),
    Flag::new(
        "self-signed-cert-validity",
        Kind::Uint,
        "1",
        "years that a generated certificate is valid",
    ),
    Flag::text("tls-max-version", "", "newest version of TLS for clients: TLS1.2 or TLS1.3"),
    Flag::text("tls-min-version", "TLS1.2", "oldest version of TLS for clients: TLS1.2 or TLS1.3"),
    Flag::text(
        "trusted-ca-file",
        "",
        "CA file for certificates of clients, which then are required",
    ),
];
