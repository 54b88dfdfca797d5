//! A security setting is honored or refused, unless etcd ignores it in the same place.

use crate::check;

const LISTS: &str = "client-crl-file: a.crl\npeer-crl-file: /b.crl\n";

#[test]
fn revocation_lists_in_a_settings_directory_are_honored() {
    let (text, code) = check("--settings-dir", LISTS, &[], &[]);
    assert_eq!(code, 0, "{text}");
    assert!(text.contains("/a.crl  (file, key client-crl-file)"), "{text}");
    assert!(text.contains("peer-crl-file = /b.crl  (file, key peer-crl-file)"), "{text}");
}

#[test]
fn revocation_lists_in_a_configuration_file_are_ignored_with_a_clear_warning() {
    let (text, code) = check("--config-file", LISTS, &[], &[]);
    assert_eq!(code, 0, "{text}");
    assert!(text.contains("client-crl-file = ''  (default)"), "{text}");
    assert_eq!(text.matches("revoked certificates are still accepted").count(), 2, "{text}");
}

#[test]
fn only_a_settings_directory_refuses_security_keys_that_would_be_ignored() {
    for (yaml, advice) in [
        ("client-cert-auth: true", "key client-cert-auth in the block client-transport-security"),
        ("peer-trusted-ca-file: a", "key trusted-ca-file in the block peer-transport-security"),
        ("client-transport-security: {crl-file: a}", "top-level key client-crl-file"),
        ("peer-transport-security: {crl-file: a}", "top-level key peer-crl-file"),
        ("peer-transport-security: {cert-fil: a}", "key cert-file in the block peer-transport"),
        ("peer-transport-security: {client-cert-auth:true}", "auth in the block peer-transport"),
        ("peer-transport-security: {tls-min-version: TLS1.3}", "top-level key tls-min-version"),
        ("peer-transport-security: {frob: a}", "correct or remove"),
        ("discovery-config: {client: {secure: {frob: a}}}", "correct or remove"),
        ("client-clr-file: a", "top-level key client-crl-file"),
        ("initial_auth_file: a", "top-level key initial-auth-file"),
        ("clientCrlFile: a", "top-level key client-crl-file"),
        ("adit-log-path: a", "top-level key audit-log-path"),
        ("require-tls: true", "correct or remove"),
        ("etcd: {cipher-suites: [a]}", "correct or remove"),
        ("config-file: a", "a file cannot set --config-file"),
        ("name: a\n---\nclient-crl-file: a", "remove the `---`"),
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
    let (text, _) = check("--settings-dir", "backup_url: file:///b", &[], &[]);
    assert!(text.contains("use the top-level key backup-url"), "{text}");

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
    std::fs::write(&file, "client-transport-security: {allowed-cn: [a, b]}").unwrap();

    for (flag, path) in [("--settings-dir", dir.path()), ("--config-file", &file)] {
        let parsed = drystone_config::parse([format!("{flag}={}", path.display())], []).unwrap();
        let drystone_config::Parsed::Run { config, .. } = parsed else { panic!("{parsed:?}") };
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

    let args = ["--audit-log-path=a", "--client-cert-auth"];
    let (text, code) = check("--config-file", "audit-log-path: b", &args, &[("ETCD_NAME", "a")]);
    let names = "ignored because of --config-file: ETCD_NAME, --client-cert-auth, --audit-log-path";
    assert!(code == 0 && text.contains(names), "{text}");
}
