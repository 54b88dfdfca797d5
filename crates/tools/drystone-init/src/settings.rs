//! The texts of the settings files.

use crate::address::{Member, Port, is_loopback};
use crate::files::read;
use crate::record::Side;
use anyhow::{Context as _, bail};
use drystone_yaml::Node;
use std::path::Path;

/// A member that joins later gets everything below this line from another member. Existing files
/// are searched for this text, so it must never change.
const SHARED_HEADING: &str =
    "# Settings that all members share. Add your own below, such as backup-url.";

const CLUSTER: &str = "initial-cluster";
const STATE: &str = "initial-cluster-state";

const AUTH_FILE: &str = "initial-auth-file";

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
    pub(crate) fn new(member: &Member, models: &[Existing]) -> Self {
        let shared = models.iter().find_map(|model| model.text.split_once(SHARED_HEADING));
        let metrics_urls = match models.first() {
            Some(model) => metrics_urls_like(model, member),
            None => format!("http://{}", member.local_address(Port::Metrics)),
        };
        Self { metrics_urls, shared: shared.map_or(SHARED_DEFAULTS, |(_, it)| it).to_owned() }
    }
}

/// An existing settings file, which the operator may have edited.
pub(crate) struct Existing {
    text: String,
    root: Option<Node>,
}

impl Existing {
    pub(crate) fn read(path: &Path) -> anyhow::Result<Self> {
        Self::parse(read(path)?).with_context(|| format!("{} is not valid YAML", path.display()))
    }

    fn parse(text: String) -> Result<Self, drystone_yaml::Error> {
        let root = drystone_yaml::documents(&text).next().transpose()?;
        Ok(Self { text, root })
    }

    fn entries(&self, key: &str) -> impl Iterator<Item = &(Node, Node)> {
        let all = self.root.iter().flat_map(Node::entries);
        all.filter(move |(name, _)| name.text().is_some_and(|it| it.eq_ignore_ascii_case(key)))
    }

    pub(crate) fn has_auth_file(&self) -> bool {
        self.value_of(AUTH_FILE).is_some_and(|file| !file.is_empty())
    }

    /// The value of a top-level key. As for the server, the last one counts.
    fn value_of(&self, key: &str) -> Option<&str> {
        self.entries(key).last().map(|(_, value)| value.text().unwrap_or_default())
    }

    /// The scheme and the host of each URL in a key's value.
    fn urls_of(&self, key: &str) -> impl Iterator<Item = (&str, &str)> {
        self.value_of(key).unwrap_or_default().split(',').filter_map(|url| {
            let (scheme, address) = url.trim().split_once("://")?;
            Some((scheme, address.rsplit_once(':')?.0))
        })
    }

    /// Whether a member with these settings and no data bootstraps a cluster without any other member.
    pub(crate) fn bootstraps_alone(&self, member: &Member) -> bool {
        let mut listed = self.value_of(CLUSTER).unwrap_or_default().split(',');
        let is_other = |(name, _): (&str, &str)| name.trim() != member.name;
        !listed.any(|it| it.split_once('=').is_some_and(is_other))
            && self.value_of(STATE) != Some("existing")
    }

    /// The same settings for a member of the running cluster of `all`.
    pub(crate) fn with_members(&self, all: &[Member]) -> anyhow::Result<String> {
        let cluster = initial_cluster(all);
        let mut added = format!("{CLUSTER}: {cluster}\n{STATE}: existing\n");
        let replaced = self.entries(CLUSTER).chain(self.entries(STATE));
        let replaced = Vec::from_iter(replaced.map(|(key, _)| key.line));

        let mut text = String::new();
        for (number, line) in (1..).zip(self.text.split_inclusive('\n')) {
            if replaced.contains(&number) {
                text += &std::mem::take(&mut added);
            } else {
                text += line;
            }
        }
        if !added.is_empty() {
            text = with_own_lines(&text, &added);
        }

        // A value that spans several lines cannot be replaced in this way.
        let is_right = |edited: &Self| {
            edited.value_of(CLUSTER) == Some(&cluster) && edited.value_of(STATE) == Some("existing")
        };
        let edited = Self::parse(text).ok().filter(is_right);
        edited.map(|it| it.text).with_context(|| {
            format!("set {CLUSTER} to {cluster} and {STATE} to existing, and try again")
        })
    }
}

/// Opens the metrics port as widely as `model` does, and never more widely.
fn metrics_urls_like(model: &Existing, member: &Member) -> String {
    let mut urls = Vec::from_iter(model.urls_of("listen-metrics-urls").map(|(scheme, host)| {
        let is_for_clients = model.urls_of("listen-client-urls").any(|(_, it)| it == host);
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

/// Makes settings from Drystone 0.3.0 name the revocation lists. `None` if they already do.
pub(crate) fn with_lists(settings: &Existing) -> anyhow::Result<Option<String>> {
    let mut added = String::new();
    for side in Side::BOTH {
        let key = format!("{}-crl-file", side.name());
        let file = list_file(side);
        match settings.value_of(&key) {
            None => added += &format!("{key}: {file}\n"),
            Some(named) if named.trim_start_matches("./") == file => {}
            Some(_) => bail!(
                "{key} is not set to {file}. Remove the key, and save your own list as {file} in \
                 the member's directory. Its entries will be kept"
            ),
        }
    }

    Ok((!added.is_empty()).then(|| with_own_lines(&settings.text, &added)))
}

/// Adds lines that members which join later do not inherit.
fn with_own_lines(settings: &str, added: &str) -> String {
    match settings.split_once(SHARED_HEADING) {
        Some((own, shared)) => format!("{own}{added}\n{SHARED_HEADING}{shared}"),
        None => format!("{}\n{added}", settings.trim_end()),
    }
}

fn initial_cluster(all: &[Member]) -> String {
    Vec::from_iter(all.iter().map(|it| format!("{}={}", it.name, it.url(Port::Peer)))).join(",")
}

fn client_urls<'a>(members: impl Iterator<Item = &'a Member>) -> String {
    Vec::from_iter(members.map(|member| member.url(Port::Client))).join(",")
}

pub(crate) fn bootstrapping(token: &str) -> String {
    format!("initial-cluster-token: {token}")
}

/// The lines that follow those for the first startup.
pub(crate) fn with_auth_file(first_start: &str, file: &str) -> String {
    format!(
        "{first_start}\n\n# The first users. With this setting, the member serves without authentication only after \
         `auth disable`.\n{AUTH_FILE}: {file}"
    )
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
    let cluster = initial_cluster(all);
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
pub(crate) fn of_client(dir: &Path, all: &[Member]) -> Vec<u8> {
    let path = |name: &str| dir.join(name).into_os_string().into_encoded_bytes();
    [
        export("ETCDCTL_ENDPOINTS", client_urls(all.iter()).as_bytes()),
        export("ETCDCTL_CACERT", &path("client-ca.crt")),
        export("ETCDCTL_CERT", &path("client.crt")),
        export("ETCDCTL_KEY", &path("client.key")),
    ]
    .concat()
}

/// Every shell takes any byte literally in plain single quotes. dash does not know `$'...'`.
fn export(name: &str, value: &[u8]) -> Vec<u8> {
    let parts = Vec::from_iter(value.split(|byte| *byte == b'\''));
    let mut line = format!("export {name}='").into_bytes();
    line.extend(parts.join(br"'\''".as_slice()));
    line.extend_from_slice(b"'\n");
    line
}
