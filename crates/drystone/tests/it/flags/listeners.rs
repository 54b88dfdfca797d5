//! The effects of the flags for HTTP, TLS and tokens, tested on a running server.

use super::WAYS;
use super::server::{Running, free};
use super::wire::{ask, get, post};
use drystone_tls::testing::{Authority, Order};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The status of a response.
fn code(answer: &str) -> &str {
    answer.split(' ').nth(1).unwrap_or_default()
}

#[test]
fn ports_of_http_and_their_rules_are_as_given_in_every_way() {
    for way in WAYS {
        let (http, metrics) = (free("http"), free("http"));
        let server = Running::start(
            way,
            &[
                ("listen-client-http-urls", http.as_str()),
                ("listen-metrics-urls", &metrics),
                ("cors", "http://a.b:7"),
                ("host-whitelist", "a.b"),
                ("enable-grpc-gateway", "false"),
            ],
        );
        assert_eq!(code(&get(&metrics, "/health")), "200", "{way:?}");
        assert_eq!(code(&get(&metrics, "/version")), "404", "{way:?}");
        assert!(server.ctl(&["endpoint", "health"]).0, "{way:?}");
        assert_ne!(code(&get(&server.client, "/health")), "200", "gRPC alone, {way:?}");
        let from = |host: &str| ask(&http, "GET", "/version", &format!("Host: {host}\r\n"), "");
        assert_eq!(code(&from("a.b")), "200", "{way:?}");
        assert_eq!(code(&from("c.d")), "421", "{way:?}");
        let range = r#"{"key":"YQ=="}"#;
        let answer = ask(&http, "POST", "/v3/kv/range", "Host: a.b\r\n", range);
        assert_eq!(code(&answer), "404", "{way:?}: {answer}");
        for (origin, is_allowed) in [("http://a.b:7", true), ("http://c.d:7", false)] {
            let headers = format!("Host: a.b\r\nOrigin: {origin}\r\n");
            let answer = ask(&http, "GET", "/version", &headers, "").to_lowercase();
            let allows = answer.contains(&format!("access-control-allow-origin: {origin}\r"));
            assert_eq!(allows, is_allowed, "{origin} by {way:?}: {answer}");
        }
    }
}

#[test]
fn certificates_are_presented_and_required_in_every_way() {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::new("authority");
    std::fs::write(folder.path().join("ca.crt"), &authority.pem).unwrap();
    let _ = authority.issue(&Order::default()).write(folder.path(), "own");
    let path = |name: &str| folder.path().join(name).display().to_string();
    let [ca, cert, key] = ["ca.crt", "own.crt", "own.key"].map(path);
    for way in WAYS {
        let (client, peer) = (free("https"), free("https"));
        let cluster = format!("default={peer}");
        let server = Running::start(
            way,
            &[
                ("listen-client-urls", client.as_str()),
                ("listen-peer-urls", &peer),
                ("initial-cluster", &cluster),
                ("cert-file", &cert),
                ("key-file", &key),
                ("trusted-ca-file", &ca),
                ("client-cert-auth", "true"),
                ("client-cert-allowed-hostname", "127.0.0.1"),
                ("tls-min-version", "TLS1.3"),
                ("tls-max-version", "TLS1.3"),
                ("peer-cert-file", &cert),
                ("peer-key-file", &key),
                ("peer-trusted-ca-file", &ca),
                ("peer-client-cert-auth", "true"),
            ],
        );
        let health = |limit: &str, more: &[String]| {
            let mut args = vec![format!("--cacert={ca}"), format!("--command-timeout={limit}")];
            args.extend_from_slice(more);
            args.extend(["endpoint".to_owned(), "health".to_owned()]);
            server.ctl(&args.iter().map(String::as_str).collect::<Vec<_>>())
        };
        let (went_well, text) = health("30s", &[format!("--cert={cert}"), format!("--key={key}")]);
        assert!(went_well, "{way:?}: {text}\n{}", server.output());
        assert!(!health("1s", &[]).0, "a client without a certificate, {way:?}");
    }
}

#[test]
fn certificates_are_made_for_as_long_as_given_in_every_way() {
    const YEARS: u64 = 7;
    for way in WAYS {
        let (client, peer, metrics) = (free("https"), free("https"), free("http"));
        let cluster = format!("default={peer}");
        let server = Running::start(
            way,
            &[
                ("listen-client-urls", client.as_str()),
                ("listen-peer-urls", &peer),
                ("listen-metrics-urls", &metrics),
                ("initial-cluster", &cluster),
                ("auto-tls", "true"),
                ("peer-auto-tls", "true"),
                ("self-signed-cert-validity", &YEARS.to_string()),
            ],
        );
        assert!(server.ctl(&["--insecure-skip-tls-verify", "endpoint", "health"]).0, "{way:?}");
        let text = get(&metrics, "/metrics");
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let year = Duration::from_secs(365 * 24 * 3600);
        for side in ["client", "peer"] {
            let name =
                format!("drystone_certificate_expiry_seconds{{use=\"{side}_certificate\"}} ");
            let end = text.lines().find_map(|line| line.strip_prefix(&name)).unwrap();
            let left = end.parse::<f64>().unwrap() - now.as_secs_f64();
            let years = left / year.as_secs_f64();
            assert!((6.5..7.5).contains(&years), "{side} by {way:?}: {years}");
        }
    }
}

#[test]
fn tokens_are_made_as_given_in_every_way() {
    let folder = tempfile::tempdir().unwrap();
    let key = folder.path().join("key");
    std::fs::write(&key, "a secret key of sufficient length").unwrap();
    let spec = format!("jwt,sign-method=HS256,priv-key={}", key.display());
    for way in WAYS {
        let server = Running::start(way, &[("auth-token", spec.as_str()), ("bcrypt-cost", "4")]);
        for args in [
            &["user", "add", "root:password"][..],
            &["role", "add", "root"],
            &["user", "grant-role", "root", "root"],
            &["auth", "enable"],
        ] {
            let (went_well, text) = server.ctl(args);
            assert!(went_well, "{args:?} by {way:?}: {text}");
        }
        let login = r#"{"name":"root","password":"password"}"#;
        let answer = post(&server.client, "/v3/auth/authenticate", login);
        // The header of a JSON web token, in base64.
        assert!(answer.contains(r#""token":"eyJ"#), "{way:?}: {answer}");
    }
}
