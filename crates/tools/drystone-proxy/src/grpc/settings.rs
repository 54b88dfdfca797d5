//! Settings from the flags, with etcd's texts for invalid ones.

use super::Flags;
use super::listener::Http2;
use super::members::Advertised;
use crate::discovery::{Servers, discover};
use crate::usage::{endpoints, items};
use anyhow::{bail, ensure};
use drystone_client::{Config, Resolver, SrvTarget};
use drystone_net::address::Address;
use drystone_tls::{Connector, Pair, Settings, Version, self_signed};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// What gRPC's Go library takes for a keep-alive timeout of zero.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(20);

/// Checks flags that depend on each other, and returns how the proxy presents itself.
pub(crate) fn advertised(flags: &Flags) -> anyhow::Result<Advertised> {
    let prefix = &flags.resolver_prefix;
    let ttl = flags.resolver_ttl;
    let url = flags.advertise_client_url.clone();
    if !prefix.is_empty() && ttl < 1 {
        bail!("invalid resolver-ttl {ttl}");
    }
    if prefix.is_empty() && ttl > 0 {
        bail!("invalid resolver-prefix {prefix:?}");
    }
    if !prefix.is_empty() && url.is_empty() {
        bail!("invalid advertise-client-url {url:?}");
    }
    let resolver = (!prefix.is_empty()).then(|| (prefix.trim_end_matches('/').to_owned(), ttl));
    Ok(Advertised { url, resolver })
}

/// TLS for clients, if a certificate is set or to be generated.
pub(crate) fn serving(flags: &Flags) -> anyhow::Result<Option<Settings>> {
    let years = flags.self_signed_cert_validity;
    let auto = flags.auto_tls;
    if auto && years == 0 {
        bail!("selfSignedCertValidity is invalid,it should be greater than 0");
    }
    let version = |name: &str, text: &str| -> anyhow::Result<Option<Version>> {
        let parsed = (!text.is_empty()).then(|| text.parse()).transpose();
        parsed.map_err(|error| anyhow::anyhow!("{name} is invalid: {error}"))
    };
    let min = version("tls-min-version", &flags.tls_min_version)?;
    let max = version("tls-max-version", &flags.tls_max_version)?;
    let mut pair = Pair::of(&flags.cert_file, &flags.key_file)?;
    if pair.is_none() && auto {
        let dir = Path::new(&flags.data_dir).join("fixtures").join("proxy");
        let host = Address::parse(&flags.listen_addr)?.or_loopback().without_zone().host();
        pair = Some(self_signed(&dir, &[host.to_owned()], years)?.pair);
    }
    let settings = Settings {
        pair,
        trusted_ca: file(&flags.trusted_ca_file),
        crl: file(&flags.client_crl_file),
        version_min: min.unwrap_or(Version::Tls12),
        version_max: max,
        suites: items(&flags.listen_cipher_suites),
        ..Settings::default()
    };
    settings.check()?;
    ensure!(
        settings.crl.is_none() || settings.trusted_ca.is_some(),
        "--client-crl-file requires --trusted-ca-file, because the proxy otherwise accepts clients \
         without a certificate"
    );

    // With a CA but no certificate, opening the listener fails and says so.
    if settings.pair.is_some() || settings.trusted_ca.is_some() {
        return Ok(Some(settings));
    }

    for (flag, is_set) in [
        ("tls-min-version", settings.version_min != Version::Tls12),
        ("tls-max-version", settings.version_max.is_some()),
        ("listen-cipher-suites", !settings.suites.is_empty()),
    ] {
        ensure!(
            !is_set,
            "--{flag} is set, but the proxy has no certificate and would listen without TLS. Set \
             --cert-file and --key-file, or remove --{flag}"
        );
    }
    Ok(None)
}

/// HTTP/2 for clients. Zero is no limit for the streams.
pub(crate) fn http2(flags: &Flags) -> Http2 {
    Http2 {
        streams_max: Some(flags.max_concurrent_streams)
            .filter(|&streams| streams > 0)
            .unwrap_or(u32::MAX),
        keepalive_interval: flags.grpc_keepalive_interval,
        keepalive_timeout: keepalive_timeout(flags.grpc_keepalive_timeout),
    }
}

fn file(flag: &str) -> Option<PathBuf> {
    (!flag.is_empty()).then(|| flag.into())
}

fn keepalive_timeout(flag: Duration) -> Duration {
    Some(flag).filter(|time| !time.is_zero()).unwrap_or(KEEPALIVE_TIMEOUT)
}

/// The connections to the servers. A limit of zero is the client's default.
pub(crate) async fn connecting(flags: &Flags) -> anyhow::Result<Config> {
    let urls = |scheme: &str, targets: &[SrvTarget]| {
        Vec::from_iter(targets.iter().map(|target| format!("{scheme}://{}", target.authority())))
    };
    let endpoints = match discover(flags.discovery(), Resolver::System).await? {
        Some(Servers { tls, plaintext }) => {
            [urls("https", &tls), urls("http", &plaintext)].concat()
        }
        None => endpoints(&flags.endpoints),
    };
    let mut config = Config::parse(endpoints)?;
    let bytes = |flag: i64| usize::try_from(flag).ok().filter(|&bytes| bytes > 0);
    config.request_bytes_max = bytes(flags.max_send_bytes).unwrap_or(config.request_bytes_max);
    config.response_bytes_max = bytes(flags.max_recv_bytes).unwrap_or(config.response_bytes_max);
    config.timeouts.keepalive_interval = flags.dial_keepalive_time;
    config.timeouts.keepalive_answer = keepalive_timeout(flags.dial_keepalive_timeout);
    let client_pair = Pair::for_dialling(&flags.cert, &flags.key)?;
    let trusted_ca = file(&flags.cacert);
    let skip_verify = flags.insecure_skip_tls_verify;
    if client_pair.is_some() || trusted_ca.is_some() || skip_verify {
        let settings = Settings { client_pair, trusted_ca, skip_verify, ..Settings::default() };
        config.tls = Some(settings);
    }
    Ok(config)
}

/// TLS for the servers. It never presents a certificate with a common name, also after the file was
/// replaced: every client without a token would become that user.
pub(crate) fn connector(config: &Config) -> anyhow::Result<Connector> {
    let settings = config.tls.clone().unwrap_or_default();
    let file = settings.client_pair.as_ref().map(|pair| pair.cert.display().to_string());
    let check = move |der: &[u8]| {
        let file = file.as_deref().unwrap_or_default();
        let (_, cert) = x509_parser::parse_x509_certificate(der)
            .map_err(|error| format!("{file} is not a certificate: {error}"))?;
        // Of several names, servers take the last one.
        let names = cert.subject().iter_common_name();
        let Some(name) = names.filter(|name| !name.as_slice().is_empty()).last() else {
            return Ok(());
        };
        let name = name.as_str().unwrap_or("not text");
        tracing::error!(
            file,
            "the proxy will not connect to the cluster until --cert is replaced with a \
             certificate that has no common name"
        );
        Err(format!("cert has non empty Common Name ({name}): {file}"))
    };
    Ok(Connector::new(&settings, &["h2"])?.checking_own_certificate(check)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grpc::PROGRAM;

    fn parse(line: &str) -> Flags {
        PROGRAM.parse(&line.split(' ').map(String::from).collect::<Vec<_>>()).unwrap()
    }

    #[test]
    fn flags_may_stand_before_start() {
        let flags = parse("--endpoints a:1, --debug --namespace start start --endpoints=b:1");
        assert_eq!(endpoints(&flags.endpoints), ["a:1", "b:1"]);
        assert_eq!((flags.debug, flags.namespace.as_str()), (true, "start"));
    }

    #[test]
    fn a_tls_setting_that_would_have_no_effect_is_refused() {
        let certificate = "--cert-file=a.crt --key-file=a.key";
        let serves_tls =
            |flags: &str| serving(&parse(&format!("start {flags}"))).map(|it| it.is_some());

        for flag in [
            "--tls-min-version=TLS1.3",
            "--tls-max-version=TLS1.2",
            "--listen-cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
            "--client-crl-file=a.crl",
        ] {
            let error = serves_tls(flag).unwrap_err().to_string();
            assert!(error.starts_with(flag.split_once('=').unwrap().0), "{error}");
            assert!(serves_tls(&format!("{flag} {certificate} --trusted-ca-file=ca.crt")).unwrap());
        }
        serves_tls(&format!("{certificate} --client-crl-file=a.crl")).unwrap_err();

        // Templates spell out the defaults.
        assert!(
            !serves_tls("--tls-min-version=TLS1.2 --tls-max-version= --client-crl-file=").unwrap()
        );
    }

    #[tokio::test]
    async fn a_limit_of_zero_is_the_default() {
        let flags = parse(
            "start --max-send-bytes=0 --max-recv-bytes=0 --max-concurrent-streams=0 \
             --dial-keepalive-timeout=0 --grpc-keepalive-timeout=0",
        );
        let config = connecting(&flags).await.unwrap();
        let http2 = http2(&flags);
        assert_eq!((config.request_bytes_max, config.response_bytes_max), (2 << 20, (1 << 31) - 1));
        assert_eq!(config.timeouts.keepalive_answer, Duration::from_secs(20));
        assert_eq!((http2.streams_max, http2.keepalive_timeout.as_secs()), (u32::MAX, 20));
    }
}
