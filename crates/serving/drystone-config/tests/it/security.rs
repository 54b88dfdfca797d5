//! A security setting is honored or refused. `--config-file` ignores one only if the file turns its protection on.

use crate::check;

const CLIENT_TLS: &str = "listen-client-urls: https://127.0.0.1:1\n\
                          client-transport-security: {cert-file: a, key-file: a, trusted-ca-file: a}\n";
const PEER_TLS: &str = "listen-peer-urls: https://127.0.0.1:2\n\
                        peer-transport-security: {cert-file: a, key-file: a, trusted-ca-file: a}\n";

/// A flag, a value that asks for a protection, and lines that turn it on in a file with TLS.
const PROTECTIONS: [(&str, &str, &str); 21] = [
    ("cert-file", "b", ""),
    ("auto-tls", "true", ""),
    ("listen-client-urls", "https://127.0.0.1:3", ""),
    ("client-cert-auth", "true", ""),
    ("trusted-ca-file", "b", ""),
    ("peer-cert-file", "b", ""),
    ("peer-auto-tls", "true", ""),
    ("listen-peer-urls", "https://127.0.0.1:3", ""),
    ("peer-client-cert-auth", "true", ""),
    ("peer-trusted-ca-file", "b", ""),
    ("client-cert-allowed-hostname", "b", "client-transport-security: {allowed-cn: [c]}"),
    ("peer-cert-allowed-cn", "b", "peer-transport-security: {allowed-hostname: [c]}"),
    ("peer-cert-allowed-hostname", "b", "peer-transport-security: {allowed-cn: [c]}"),
    ("client-crl-file", "b", "client-crl-file: c"),
    ("peer-crl-file", "b", "peer-crl-file: c"),
    ("tls-min-version", "TLS1.3", "tls-min-version: TLS1.3"),
    ("cipher-suites", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "tls-min-version: TLS1.3"),
    ("cors", "http://b:1", "cors: http://c:1"),
    ("host-whitelist", "b", "host-whitelist: c"),
    ("bcrypt-cost", "12", "bcrypt-cost: 13"),
    ("backup-url", "file:///b", "backup-url: file:///c"),
];

#[test]
fn a_dropped_setting_is_refused_only_if_the_file_leaves_its_protection_off() {
    for (name, value, lines) in PROTECTIONS {
        let flag = format!("--{name}={value}");
        let variable = format!("ETCD_{}", name.to_uppercase().replace('-', "_"));
        let protected = format!("{CLIENT_TLS}{PEER_TLS}{lines}\n");

        for (file, expected) in [("name: a\n", 1), (&protected, 0)] {
            for (text, code) in [
                check("--config-file", file, &[&flag], &[]),
                check("--config-file", file, &[], &[(&variable, value)]),
                check("--config-file", &format!("etcd:\n  {name}: '{value}'\n{file}"), &[], &[]),
                check("--config-file", &format!("{file}---\n{name}: '{value}'"), &[], &[]),
            ] {
                assert!(code == expected && text.contains("ignore"), "{flag}: {text}");
            }
        }
    }
}

#[test]
fn a_dropped_setting_that_asks_for_no_protection_causes_only_a_warning() {
    for flag in [
        "--client-cert-auth=false",
        "--peer-auto-tls=0",
        "--cert-file=",
        "--cors=*",
        "--tls-min-version=TLS1.2",
        "--auth-token=simple",
        "--auth-token=jwt,sign-method=HS256",
        "--bcrypt-cost=4",
        "--auth-token-ttl=3600",
        "--listen-client-urls=http://127.0.0.1:1",
        "--peer-skip-client-san-verification",
        "--discovery-insecure-transport=false",
    ] {
        let (text, code) = check("--config-file", "name: a", &[flag], &[]);
        assert!(code == 0 && text.contains("ignored because of"), "{flag}: {text}");
    }
}

#[test]
fn revocation_lists_in_a_file_are_honored() {
    let yaml = format!("{CLIENT_TLS}{PEER_TLS}client-crl-file: a.crl\npeer-crl-file: /b.crl\n");
    for flag in ["--settings-dir", "--config-file"] {
        let (text, code) = check(flag, &yaml, &[], &[]);
        assert_eq!(code, 0, "{text}");
        assert!(text.contains("a.crl  (file, key client-crl-file)"), "{text}");
        assert!(text.contains("peer-crl-file = /b.crl  (file, key peer-crl-file)"), "{text}");
    }
}

#[test]
fn a_restriction_that_no_listener_would_enforce_is_refused() {
    let run = |args: String| {
        drystone_config::report(args.split_whitespace().map(String::from), [], |_| Ok(()))
    };
    for (prefix, side, filters) in [
        ("", "client", "--client-crl-file=a --client-cert-allowed-hostname=a"),
        (
            "peer-",
            "peer",
            "--peer-crl-file=a --peer-cert-allowed-hostname=a --peer-cert-allowed-cn=a",
        ),
    ] {
        let demand = format!("--{prefix}client-cert-auth");
        let tls = format!(
            "--{prefix}auto-tls --advertise-client-urls=http://a:1 \
             --listen-{side}-urls=http://127.0.0.1:1,https://127.0.0.1:2"
        );
        let clear =
            format!("--advertise-client-urls=http://a:1 --listen-{side}-urls=http://0.0.0.0:1");
        assert!(run(format!("{demand} {clear}")).0.contains("uses TLS. Listen on an https URL"));
        for local in ["http://127.0.0.1", "http://[::1]", "http://localhost", "unix://a"] {
            let args = format!("{demand} {}", clear.replace("http://0.0.0.0", local));
            assert_eq!(run(args).1, 0, "{local}");
        }

        for filter in filters.split(' ') {
            for (args, reason) in [(&clear, "uses TLS"), (&tls, "connections need no certificate")]
            {
                let (text, code) = run(format!("{filter} {args}"));
                assert!(code == 1 && text.contains(reason), "{filter}: {text}");
            }
            assert_eq!(run(format!("{filter} {demand} {tls}")).1, 0, "{filter}");
        }
    }

    let clear = "--advertise-client-urls=http://a:1 --listen-client-urls=http://0.0.0.0:1 \
                 --listen-peer-urls=http://0.0.0.0:2";
    for (args, code) in [
        ("--trusted-ca-file=a", 1),
        ("--client-cert-auth --auto-tls --listen-metrics-urls=https://127.0.0.1:3", 1),
        ("--auto-tls --listen-metrics-urls=https://127.0.0.1:3", 0),
        ("--bcrypt-cost=32", 1),
        // A member uses these to connect to others, for example while a cluster switches to TLS.
        ("--trusted-ca-file=a --join=https://a:1", 0),
        ("--peer-trusted-ca-file=a --peer-cert-file=a --peer-key-file=a", 0),
    ] {
        assert_eq!(run(format!("{args} {clear}")).1, code, "{args}");
    }
}

#[test]
fn a_misspelled_variable_for_one_of_drystones_own_protections_is_refused() {
    let backup = "backup-url: file:///b\n";
    for (variable, file, expected) in [
        ("ETCD_BACKUP_KEYFILE", backup, 1),
        ("ETCD_INITIAL_AUTH_FIL", "", 1),
        ("ETCD_AUDIT_LOGS_PATH", "", 1),
        ("ETCD_AUDIT_LOGS_PATH", "audit-log-path: a", 0),
        // Scripts and images use such names.
        ("ETCD_BACKUP_KEYFILE", "", 0),
        ("ETCD_ROOT_PASSWORD", backup, 0),
        ("ETCD_CA_CERT_FILE", backup, 0),
    ] {
        for flag in ["--settings-dir", "--config-file"] {
            let (text, code) = check(flag, file, &[], &[(variable, "a")]);
            assert_eq!(code, expected, "{variable}: {text}");
        }
    }
}

#[test]
fn a_key_that_has_slipped_out_of_the_peer_block_is_refused() {
    let open_peers = "listen-peer-urls: https://127.0.0.1:2\n\
                      peer-transport-security: {cert-file: a, key-file: a}\n";
    for key in ["trusted-ca-file: a", "client-cert-auth: true"] {
        let (text, code) =
            check("--config-file", &format!("{CLIENT_TLS}{open_peers}{key}"), &[], &[]);
        assert!(
            code == 1 && text.contains("in the block peer-transport-security"),
            "{key}: {text}"
        );

        let (text, code) =
            check("--config-file", &format!("{CLIENT_TLS}{PEER_TLS}{key}"), &[], &[]);
        assert_eq!(code, 0, "{key}: {text}");
    }
}

#[test]
fn a_template_counts_only_where_it_is_used() {
    let yaml = "x-tls: &tls {cert-file: a, key-file: b}\n\
                peer-transport-security: {<<: *tls, key-file: c}";
    for flag in ["--settings-dir", "--config-file"] {
        let (text, code) = check(flag, yaml, &[], &[]);
        assert!(code == 0 && text.contains("c  (file, key peer-transport-security.key-"), "{text}");
    }
}

#[test]
fn misplaced_and_misspelled_security_keys_are_refused() {
    for (yaml, advice) in [
        ("client-cert-auth: true", "key client-cert-auth in the block client-transport-security"),
        ("peer-trusted-ca-file: a", "key trusted-ca-file in the block peer-transport-security"),
        ("client-transport-security: {crl-file: a}", "top-level key client-crl-file"),
        ("peer-transport-security: {crl-file: a}", "top-level key peer-crl-file"),
        ("peer-transport-security: {cert-fil: a}", "key cert-file in the block peer-transport"),
        ("peer-transport-security: {client-cert-auth:true}", "auth in the block peer-transport"),
        ("peer-transport-security: {tls-min-version: TLS1.3}", "top-level key tls-min-version"),
        ("peer-transport-securty: {cert-file: a}", "would be ignored"),
        ("client-transport-security:\n\u{a0}\u{a0}client-cert-auth: true", "would be ignored"),
        ("client-transport-security: {allowed_cn: [a]}", "allowed-cn in the block client-"),
        ("client-transport-security: {allowed-cns: [a]}", "allowed-cn in the block client-"),
        ("name: a\n---\nclient-transport-security: {allowed-cn: [a]}", "remove the `---`"),
        ("allowed-cn: [a]", "allowed-cn in the block client-"),
        ("client-cert-allowed-cn: a", "allowed-cn in the block client-"),
        ("peer-allowed-cn: [a]", "allowed-cn in the block peer-"),
        ("allowed-hostname: [a]", "allowed-hostname in the block client-"),
        ("crl-file: a", "top-level key client-crl-file"),
        ("backup-key: a", "top-level key backup-key-file"),
        ("backup: {key-file: a}", "would be ignored"),
        ("backup: {url: 'file:///b'}", "top-level key backup-url"),
        ("auth-file: a", "top-level key initial-auth-file"),
        ("backup_url: file:///b", "top-level key backup-url"),
        ("client-clr-file: a", "top-level key client-crl-file"),
        ("initial_auth_file: a", "top-level key initial-auth-file"),
        ("clientCrlFile: a", "top-level key client-crl-file"),
        ("adit-log-path: a", "top-level key audit-log-path"),
        ("etcd: {cipher-suites: [a]}", "would be ignored"),
        ("name: a\n---\nclient-crl-file: a", "remove the `---`"),
    ] {
        for flag in ["--settings-dir", "--config-file"] {
            let (text, code) = check(flag, yaml, &[], &[]);
            assert!(code == 1 && text.contains(advice), "{yaml}: {text}");
        }
    }
}

#[test]
fn only_a_settings_directory_refuses_keys_that_merely_sound_like_security() {
    for (yaml, advice) in [
        ("peer-transport-security: {frob: a}", "correct or remove"),
        ("discovery-config: {client: {secure: {frob: a}}}", "correct or remove"),
        ("require-tls: true", "correct or remove"),
        ("config-file: a", "a file cannot set --config-file"),
    ] {
        let (text, code) = check("--settings-dir", yaml, &[], &[]);
        assert!(code == 1 && text.contains(advice), "{yaml}: {text}");
        let (text, code) = check("--config-file", yaml, &[], &[]);
        assert!(code == 0 && text.contains("ignored "), "{yaml}: {text}");
    }
}

#[test]
fn harmless_unknown_keys_cause_only_a_warning() {
    for yaml in ["frob: 1", "author: me", "cores: 2", "max-keys: 1", "raft-read-timeout: 7s"] {
        let (text, code) = check("--settings-dir", yaml, &[], &[]);
        assert!(code == 0 && text.contains("ignored an unknown key"), "{yaml}: {text}");
    }
    let (text, _) = check("--settings-dir", "max_txn_ops: 5", &[], &[]);
    assert!(text.contains("use the top-level key max-txn-ops"), "{text}");

    for yaml in ["cert-file:", "---\nname: a\n---\n", include_str!("../../testdata/etcd.conf.yml")]
    {
        let (text, code) = check("--settings-dir", yaml, &[], &[]);
        assert_eq!(code, 0, "{yaml}: {text}");
    }
}

#[test]
fn the_old_key_for_the_trusted_authority_is_refused_with_its_new_name() {
    let (text, code) = check("--settings-dir", "client-transport-security: {ca-file: a}", &[], &[]);
    assert!(code == 1 && text.contains("use the key trusted-ca-file"), "{text}");
}

#[test]
fn allowed_common_names_of_clients_are_honored_as_in_etcd() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("drystone.yaml");
    std::fs::write(&file, CLIENT_TLS.replace('}', ", allowed-cn: [a, b]}")).unwrap();

    for (flag, path) in [("--settings-dir", dir.path()), ("--config-file", &file)] {
        let config = drystone_config::Settings::parse([format!("{flag}={}", path.display())], [])
            .unwrap()
            .into_config();
        assert_eq!(config.tls.client.allowed_cns, ["a", "b"]);
    }
}

#[test]
fn a_configuration_file_does_not_displace_the_flags_for_joining() {
    let flags = ["--join=http://a:2379", "--join-user=root:pw", "--name=other"];
    let (text, code) = check("--config-file", "name: a", &flags, &[]);
    assert_eq!(code, 0, "{text}");
    assert!(text.contains("join = http://a:2379"), "{text}");
    assert!(text.contains("ignored because of --config-file: --name\n"), "{text}");

    let (text, _) =
        check("--config-file", "name: a", &["--join="], &[("ETCD_JOIN", "http://a:2379")]);
    assert!(text.contains("join = http://a:2379"), "{text}");
}

#[test]
fn a_configuration_file_does_not_displace_drystones_own_security_settings() {
    for name in ["initial-auth-file", "settings-dir", "audit-log-path", "backup-key-file"] {
        let flag = format!("--{name}");
        let variable = format!("ETCD_{}", name.to_uppercase().replace('-', "_"));

        let (text, code) = check("--config-file", "", &[&flag, "a"], &[]);
        assert!(code == 1 && text.contains(&format!("cannot use {flag} with")), "{text}");
        let (text, code) = check("--config-file", "", &[], &[(&variable, "a")]);
        assert!(code == 1 && text.contains(&format!("cannot use {variable} with")), "{text}");
        assert_eq!(check("--config-file", "", &[&flag, ""], &[(&variable, "")]).1, 0);
    }

    let args = ["--audit-log-path=a", "--client-cert-auth=false"];
    let (text, code) = check("--config-file", "audit-log-path: b", &args, &[("ETCD_NAME", "a")]);
    let names = "ignored because of --config-file: ETCD_NAME, --client-cert-auth, --audit-log-path";
    assert!(code == 0 && text.contains(names), "{text}");
}

#[test]
fn a_misplaced_list_of_client_names_is_ignored_if_the_file_has_one() {
    let yaml = CLIENT_TLS.replace('}', ", allowed-cn: [a]}") + "allowed-cn: [a]\n";
    let (text, code) = check("--config-file", &yaml, &[], &[]);
    assert!(code == 0 && text.contains("ignored an unknown key"), "{text}");
}

#[test]
fn a_limit_of_zero_in_the_file_does_not_displace_a_limit() {
    for name in
        ["drystone-connections-per-second-per-address", "drystone-max-connections-per-address"]
    {
        for (in_file, expected) in [(0, 1), (7, 0)] {
            let flag = format!("--{name}=5");
            let (text, code) = check("--config-file", &format!("{name}: {in_file}"), &[&flag], &[]);
            assert_eq!(code, expected, "{text}");
        }
    }
}

#[test]
fn a_new_cluster_refuses_a_peer_ca_that_nothing_would_use() {
    let own = "--name=a --peer-auto-tls --initial-advertise-peer-urls=http://a:2 --initial-cluster=a=http://a:2";
    for (rest, is_accepted) in [
        (" --peer-trusted-ca-file=a --listen-peer-urls=http://0.0.0.0:2", false),
        (" --listen-peer-urls=http://0.0.0.0:2", true),
        (" --peer-trusted-ca-file=a --listen-peer-urls=http://127.0.0.1:2", true),
        (" --peer-trusted-ca-file=a --listen-peer-urls=http://0.0.0.0:2,https://0.0.0.0:3", true),
        (",b=https://b:2 --peer-trusted-ca-file=a --listen-peer-urls=http://0.0.0.0:2", true),
    ] {
        let args = format!("{own}{rest}");
        let config = drystone_config::Settings::parse(args.split(' ').map(String::from), [])
            .unwrap()
            .into_config();
        assert_eq!(config.check_peer_ca_of_new_cluster().is_ok(), is_accepted, "{rest}");
    }
}
