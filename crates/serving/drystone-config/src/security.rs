//! Which settings concern security, and which protections they turn on.

use crate::flags::{CLIENT_ALLOWED_CN_KEY, Flag, is_own, is_security};
use crate::is_secure;
use crate::values::{Given, Source, Values};

/// Settings outside the help's security group that protect data or restrict clients.
const OTHERS: &[&str] = &[
    "cors",
    "host-whitelist",
    "config-file",
    "settings-dir",
    "backup-url",
    "backup-key-file",
    "join-user",
    "join-password",
    "join-cert-file",
    "join-key-file",
    "join-trusted-ca-file",
    "drystone-max-connections-per-address",
    "drystone-connections-per-second-per-address",
    "drystone-access-log",
    "audit-log-path",
    "audit-log-maxsize",
    "audit-log-maxbackup",
];

/// These count anywhere in a name, because `clientCrlFile` has no separators.
const FRAGMENTS: &[&str] = &[
    "allowed",
    "audit",
    "auth",
    "cert",
    "cipher",
    "crl",
    "crypt",
    "jwt",
    "passw",
    "revoc",
    "revok",
    "secur",
    "ssl",
    "tls",
    "token",
    "trust",
    "whitelist",
];

/// These are too short to count inside another word.
const WORDS: &[&str] = &["ca", "cafile", "cn", "cors", "key", "keyfile"];

/// A protection that etcd has too: the flags that ask for it, and whether some settings turn it on.
type Protection = (&'static [&'static str], fn(&Values) -> bool);

const PROTECTIONS: &[Protection] = &[
    (&["cert-file", "auto-tls"], |it| has(it, "cert-file") || it.bool("auto-tls")),
    (&["peer-cert-file", "peer-auto-tls"], |it| {
        has(it, "peer-cert-file") || it.bool("peer-auto-tls")
    }),
    (&["listen-client-urls"], |it| it.has_tls_url("listen-client-urls")),
    (&["listen-peer-urls"], |it| it.has_tls_url("listen-peer-urls")),
    // A trusted CA also makes certificates mandatory.
    (&["client-cert-auth"], |it| it.bool("client-cert-auth") || has(it, "trusted-ca-file")),
    (&["peer-client-cert-auth"], |it| {
        it.bool("peer-client-cert-auth") || has(it, "peer-trusted-ca-file")
    }),
    (&["trusted-ca-file"], |it| has(it, "trusted-ca-file")),
    (&["peer-trusted-ca-file"], |it| has(it, "peer-trusted-ca-file")),
    (&["client-cert-allowed-hostname"], restricts_client_names),
    (&["peer-cert-allowed-cn", "peer-cert-allowed-hostname"], |it| {
        has(it, "peer-cert-allowed-cn") || has(it, "peer-cert-allowed-hostname")
    }),
    (&["client-crl-file"], |it| has(it, "client-crl-file")),
    (&["peer-crl-file"], |it| has(it, "peer-crl-file")),
    (&["tls-min-version"], requires_tls_1_3),
    (&["cipher-suites"], |it| has(it, "cipher-suites") || requires_tls_1_3(it)),
    (&["cors"], |it| restricts(it, "cors")),
    (&["host-whitelist"], |it| restricts(it, "host-whitelist")),
    (&["discovery-insecure-transport"], |it| {
        !it.bool("discovery-insecure-transport")
            || !has(it, "discovery-endpoints")
            || it.list("discovery-endpoints").iter().all(|url| is_secure(url))
    }),
    (&["discovery-cacert"], |it| has(it, "discovery-cacert") || !has(it, "discovery-endpoints")),
];

fn has(values: &Values, name: &str) -> bool {
    !values.text(name).is_empty()
}

fn restricts_client_names(values: &Values) -> bool {
    has(values, "client-cert-allowed-hostname") || !values.client_allowed_cns.is_empty()
}

fn requires_tls_1_3(values: &Values) -> bool {
    values.text("tls-min-version").eq_ignore_ascii_case("TLS1.3")
}

fn restricts(values: &Values, name: &str) -> bool {
    let allowed = values.list(name);
    !allowed.is_empty() && !allowed.iter().any(|it| it == "*")
}

/// Whether `text` for `flag` asks for a protection that `values` leave off. Such a setting must not
/// be ignored.
pub(crate) fn is_left_off(flag: &Flag, text: &str, values: &Values) -> bool {
    if text.is_empty() || text == flag.default {
        return false;
    }
    if flag.name == CLIENT_ALLOWED_CN_KEY.name {
        return !restricts_client_names(values);
    }
    if is_own_security(flag) {
        let is_unlimited = flag.default == "0" && values.uint(flag.name) == 0;
        return !values.is_set(flag.name) || !has(values, flag.name) || is_unlimited;
    }

    let mut alone = Values::default();
    alone.set(flag, Given { text: text.to_owned(), source: Source::Flag, spelled: String::new() });
    match flag.name {
        "bcrypt-cost" => alone.uint(flag.name) > values.uint(flag.name),
        "auth-token-ttl" => (1..values.uint(flag.name)).contains(&alone.uint(flag.name)),
        name => PROTECTIONS
            .iter()
            .any(|(names, is_on)| names.contains(&name) && is_on(&alone) && !is_on(values)),
    }
}

pub(crate) fn concerns_security(flag: &Flag) -> bool {
    is_security(flag) || OTHERS.contains(&flag.name)
}

/// Whether it is a security setting that etcd does not have.
fn is_own_security(flag: &Flag) -> bool {
    concerns_security(flag)
        && (is_own(flag) || ["initial-auth-file", "settings-dir"].contains(&flag.name))
}

/// Whether an unknown name in lowercase was probably meant as a security setting.
pub(crate) fn sounds_like_security(name: &str) -> bool {
    name.split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !["author", "authors"].contains(word))
        .any(|word| WORDS.contains(&word) || FRAGMENTS.iter().any(|it| word.contains(it)))
}
