//! The texts of the settings files.

use crate::address::{Member, Port, is_loopback};
use crate::record::Side;
use anyhow::bail;
use std::path::Path;

/// A member that joins later gets everything below this line from another member. Existing files
/// are searched for this text, so it must never change.
const SHARED_HEADING: &str =
    "# Settings that all members share. Add your own below, such as backup-url.";

const SHARED_DEFAULTS: &str = "\nauto-compaction-retention: 1h\n";

pub(crate) const INITIAL_AUTH: &str = "\
# The cluster's initial users, roles and tenants. Changing this file after the first startup has no effect.
# A user without a password logs in with a certificate from `drystone init --client NAME`.
users:
  root:
";

/// What a member takes over from its earlier settings, or from those of another member.
pub(crate) struct Inherited {
    /// Empty if the operator has closed the port.
    metrics_urls: String,
    shared: String,
}

impl Inherited {
    /// `models` are existing settings files, with the best one first.
    pub(crate) fn new(member: &Member, models: &[String]) -> Self {
        let shared = models.iter().find_map(|model| model.split_once(SHARED_HEADING));
        let metrics_urls = match models.first() {
            Some(model) => metrics_urls_like(model, member),
            None => format!("http://{}", member.local_address(Port::Metrics)),
        };
        Self { metrics_urls, shared: shared.map_or(SHARED_DEFAULTS, |(_, it)| it).to_owned() }
    }
}

/// The value of a top-level key. As for the server, the last one counts.
fn value_of<'a>(settings: &'a str, key: &str) -> Option<&'a str> {
    let unquoted = |text: &'a str| text.trim().trim_matches(['"', '\'']);
    settings.lines().rev().find_map(|line| {
        let (name, rest) = line.split_once(':')?;
        let is_match = !name.starts_with([' ', '\t']) && unquoted(name).eq_ignore_ascii_case(key);
        is_match.then(|| unquoted(rest.split(" #").next().unwrap_or(rest)))
    })
}

/// The scheme and the host of each URL in a key's value.
fn urls_of<'a>(settings: &'a str, key: &str) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
    value_of(settings, key).unwrap_or_default().split(',').filter_map(|url| {
        let (scheme, address) = url.trim().split_once("://")?;
        Some((scheme, address.rsplit_once(':')?.0))
    })
}

/// Opens the metrics port as widely as `model` does, and never more widely.
fn metrics_urls_like(model: &str, member: &Member) -> String {
    let mut urls = Vec::from_iter(urls_of(model, "listen-metrics-urls").map(|(scheme, host)| {
        let is_for_clients = urls_of(model, "listen-client-urls").any(|(_, it)| it == host);
        let address = if is_for_clients && !is_loopback(host) {
            member.listen_address(Port::Metrics)
        } else if ["0.0.0.0", "[::]"].contains(&host) {
            member.authority(host.trim_matches(['[', ']']), Port::Metrics)
        } else {
            member.local_address(Port::Metrics)
        };
        format!("{scheme}://{address}")
    }));
    urls.sort();
    urls.dedup();
    urls.join(",")
}

pub(crate) fn list_file(side: Side) -> String {
    format!("{}.crl", side.name())
}

/// Makes settings from Drystone 0.3.0 name the revocation lists.
pub(crate) fn with_lists(settings: &str) -> anyhow::Result<String> {
    let mut added = String::new();
    for side in Side::BOTH {
        let key = format!("{}-crl-file", side.name());
        let file = list_file(side);
        match value_of(settings, &key) {
            None => added += &format!("{key}: {file}\n"),
            Some(named) if named.trim_start_matches("./") == file => {}
            Some(_) => bail!(
                "{key} is not set to {file}. Remove the key, and save your own list as {file} in \
                 the member's directory. Its entries will be kept"
            ),
        }
    }

    Ok(match settings.split_once(SHARED_HEADING) {
        _ if added.is_empty() => settings.to_owned(),
        Some((own, shared)) => format!("{own}{added}\n{SHARED_HEADING}{shared}"),
        None => format!("{}\n{added}", settings.trim_end()),
    })
}

fn client_urls<'a>(members: impl Iterator<Item = &'a Member>) -> String {
    Vec::from_iter(members.map(|member| member.url(Port::Client))).join(",")
}

pub(crate) fn bootstrapping(token: &str) -> String {
    format!("initial-cluster-token: {token}\ninitial-auth-file: auth.yaml")
}

pub(crate) fn joining(member: &Member, all: &[Member]) -> String {
    let urls = client_urls(all.iter().filter(|other| *other != member));
    format!(
        "initial-cluster-state: existing\njoin: {urls}\njoin-cert-file: join.crt\njoin-key-file: join.key"
    )
}

pub(crate) fn of_member(
    member: &Member,
    all: &[Member],
    first_start: &str,
    inherited: &Inherited,
) -> String {
    let Inherited { metrics_urls, shared } = inherited;
    let cluster =
        Vec::from_iter(all.iter().map(|it| format!("{}={}", it.name, it.url(Port::Peer))))
            .join(",");
    format!(
        "\
# For `drystone --settings-dir`. File names are relative to this directory.
name: \"{}\"
listen-client-urls: https://{}
advertise-client-urls: {}
listen-peer-urls: https://{}
initial-advertise-peer-urls: {}
# Serves health checks and metrics to anyone who can connect. The metrics name all tenants.
listen-metrics-urls: {metrics_urls}

client-transport-security:
  cert-file: server.crt
  key-file: server.key
  trusted-ca-file: client-ca.crt
  client-cert-auth: true
peer-transport-security:
  cert-file: peer.crt
  key-file: peer.key
  trusted-ca-file: peer-ca.crt
  client-cert-auth: true
# `drystone init --revoke` updates these lists.
client-crl-file: client.crl
peer-crl-file: peer.crl

# These settings are used only at first startup, when the member has no data.
initial-cluster: {cluster}
{first_start}

{SHARED_HEADING}{shared}",
        member.name,
        member.listen_address(Port::Client),
        member.url(Port::Client),
        member.listen_address(Port::Peer),
        member.url(Port::Peer),
    )
}

/// A shell script that sets the variables of `drystone ctl` and etcdctl.
pub(crate) fn of_client(dir: &Path, all: &[Member]) -> String {
    let [ca, cert, key] =
        ["client-ca.crt", "client.crt", "client.key"].map(|name| quote(&dir.join(name)));
    let urls = client_urls(all.iter());
    format!(
        "export ETCDCTL_ENDPOINTS='{urls}'\nexport ETCDCTL_CACERT={ca}\nexport ETCDCTL_CERT={cert}\nexport ETCDCTL_KEY={key}\n"
    )
}

/// A path as one word for a shell.
pub(crate) fn quote(path: &Path) -> String {
    let text = path.display().to_string();
    let is_plain =
        text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-_.@".contains(&byte));
    if is_plain { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
