//! The configuration file: YAML with etcd's keys.
//!
//! A key is the name of its flag, except in the blocks of [`BLOCKS`]. Null means the default, keys
//! are case-insensitive, and the last of repeated keys counts. Durations are texts such as `30s`, or
//! integers in nanoseconds. [`unknown`] decides what happens to any other key.

mod durations;
mod unknown;

use super::flags::{CLIENT_ALLOWED_CN_KEY, Fate, Flag, OLD_NAMES, find, is_old};
use super::kind::Kind;
use super::note::Note;
use super::secrets::contains_secret_key;
use super::usage::UsageError;
use super::values::{Given, Source, Values};
use super::yaml::{self, Key, Node};
use drystone_common::text::io_error;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use unknown::Unknown;

/// Maximum size of a configuration file. etcd's sample with every key and comment is 1 % of it.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The flag that names a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// The file may have been written for etcd, which ignores keys that it does not know.
    ConfigFile,
    /// Only Drystone reads the file, so no security setting in it is ignored.
    SettingsDir,
}

/// The keys of a block, and the flag of each.
type Keys = &'static [(&'static str, &'static str)];

/// The blocks of the file: path, name of etcd's Go type (for error messages), and keys.
const BLOCKS: &[(&str, &str, Keys)] = &[
    (
        "client-transport-security",
        "embed.securityConfig",
        &[
            ("cert-file", "cert-file"),
            ("key-file", "key-file"),
            ("client-cert-file", "client-cert-file"),
            ("client-key-file", "client-key-file"),
            ("client-cert-auth", "client-cert-auth"),
            ("trusted-ca-file", "trusted-ca-file"),
            ("allowed-hostname", "client-cert-allowed-hostname"),
            ("auto-tls", "auto-tls"),
        ],
    ),
    (
        "peer-transport-security",
        "embed.securityConfig",
        &[
            ("cert-file", "peer-cert-file"),
            ("key-file", "peer-key-file"),
            ("client-cert-file", "peer-client-cert-file"),
            ("client-key-file", "peer-client-key-file"),
            ("client-cert-auth", "peer-client-cert-auth"),
            ("trusted-ca-file", "peer-trusted-ca-file"),
            ("allowed-cn", "peer-cert-allowed-cn"),
            ("allowed-hostname", "peer-cert-allowed-hostname"),
            ("auto-tls", "peer-auto-tls"),
            ("skip-client-san-verification", "peer-skip-client-san-verification"),
        ],
    ),
    (
        "socket-options",
        "transport.SocketOpts",
        &[("reuse-port", "socket-reuse-port"), ("reuse-address", "socket-reuse-address")],
    ),
    ("discovery-config", "v3discovery.DiscoveryConfig", &[("token", "discovery-token")]),
    (
        "discovery-config.client",
        "clientv3.ConfigSpec",
        &[
            ("endpoints", "discovery-endpoints"),
            ("request-timeout", "discovery-request-timeout"),
            ("dial-timeout", "discovery-dial-timeout"),
            ("keepalive-time", "discovery-keepalive-time"),
            ("keepalive-timeout", "discovery-keepalive-timeout"),
        ],
    ),
    (
        "discovery-config.client.secure",
        "clientv3.SecureConfig",
        &[
            ("cert", "discovery-cert"),
            ("key", "discovery-key"),
            ("cacert", "discovery-cacert"),
            ("insecure-transport", "discovery-insecure-transport"),
            ("insecure-skip-tls-verify", "discovery-insecure-skip-tls-verify"),
        ],
    ),
    (
        "discovery-config.client.auth",
        "clientv3.AuthConfig",
        &[("username", "discovery-user"), ("password", "discovery-password")],
    ),
];

/// etcd's Go type of the whole file.
const ROOT: &str = "embed.configYAML";

/// Top-level keys of the struct `configJSON`, which etcd embeds in the type of the file. All others
/// are in `Config`. Go names the embedded struct in its errors.
const IN_CONFIG_JSON: &[&str] = &[
    "listen-peer-urls",
    "listen-client-urls",
    "listen-client-http-urls",
    "initial-advertise-peer-urls",
    "advertise-client-urls",
    "cors",
    "host-whitelist",
    "client-transport-security",
    "peer-transport-security",
    "feature-gates",
];

/// Flags that work but cannot be set in a file, as in etcd.
const NOT_IN_A_FILE: &[&str] = &[
    "settings-dir",
    "config-file",
    "raft-read-timeout",
    "raft-write-timeout",
    "discovery-fallback",
];

/// The only key that has no flag, as in etcd.
pub(super) const CLIENT_ALLOWED_CN: &str = "client-transport-security.allowed-cn";

/// Flags whose value in the file is a list of strings.
const LISTS: &[&str] = &[
    "log-outputs",
    "cipher-suites",
    "client-cert-allowed-hostname",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
    "discovery-endpoints",
];

/// A key of etcd 3.5 whose name differs from its flag.
const SNAPSHOT_CATCH_UP: (&str, &str) =
    ("experimental-snapshot-catch-up-entries", "snapshot-catchup-entries");

/// The path of a flag's key in the file, as `block.key`; `None` if a file cannot set it.
pub(super) fn key_of(flag: &Flag) -> Option<String> {
    if flag.name == CLIENT_ALLOWED_CN_KEY.name {
        return Some(CLIENT_ALLOWED_CN.to_owned());
    }
    for (block, _, keys) in BLOCKS {
        if let Some((key, _)) = keys.iter().find(|(_, name)| *name == flag.name) {
            return Some(format!("{block}.{key}"));
        }
    }
    let is_root = is_root_key(flag);
    is_root.then(|| flag.name.to_owned())
}

/// Whether the flag's name is a key at the top level of the file. Flags in blocks are not, nor are
/// those that etcd has removed although its sample file still has them.
fn is_root_key(flag: &Flag) -> bool {
    let in_a_block =
        || BLOCKS.iter().any(|(_, _, keys)| keys.iter().any(|(_, name)| *name == flag.name));
    let dropped = super::flags::is_retired(flag) && !matches!(flag.fate, Fate::Used);
    !dropped && !NOT_IN_A_FILE.contains(&flag.name) && !in_a_block()
}

/// Reads a configuration file.
///
/// # Errors
/// Why it cannot be read or is invalid, with etcd's text.
pub(super) fn read(
    path: &str,
    origin: Origin,
    notes: &mut Vec<Note>,
) -> Result<Values, UsageError> {
    let text = load(path).map_err(UsageError::config)?;
    let false_space = yaml::false_space(&text).map(|(line, found)| {
        let code = u32::from(found);
        format!("line {line} of {path} contains U+{code:04X}, which YAML does not treat as a space")
    });
    let values = take_all(path, &text, origin, notes);
    let Some(false_space) = false_space else { return values };
    // It may be meant so in a value, but it can also hide a key.
    let message = "the configuration file contains an invisible character";
    notes.push(Note::warn(message).with("place", false_space.clone()));
    values
        .map_err(|error| error.with_hint(format!("{false_space}; replace it with a regular space")))
}

fn take_all(
    path: &str,
    text: &str,
    origin: Origin,
    notes: &mut Vec<Note>,
) -> Result<Values, UsageError> {
    let mut documents = yaml::documents(text);
    let first = documents.next().transpose().map_err(|reason| {
        UsageError::config(format!("error converting YAML to JSON: yaml: {reason}"))
            .with_hint(format!("the configuration file is {path}"))
    })?;

    let mut values = Values::default();
    let mut unknown = Vec::new();
    take_block("", first.map_or(Node::Null, |(_, root)| root), &mut values, &mut unknown, notes)?;

    // Only now, because a later key may turn on the protection that an ignored key asks for.
    for key in unknown {
        key.ignore(origin, &values, notes)?;
    }
    for document in documents {
        let (line, root) = match document {
            Ok((_, Node::Null)) => continue,
            Ok(document) => document,
            Err(error) => (error.line, Node::Null),
        };

        let place = format!("line {line} of {path} is after the end of the first YAML document");
        if origin == Origin::SettingsDir || unknown::left_off_in("", &root, &values).is_some() {
            return Err(UsageError::config(format!(
                "{place}, so it would be ignored; remove the `---` or `...` above it"
            )));
        }
        notes.push(Note::warn(format!("ignored the rest of the configuration file: {place}")));
    }
    Ok(values)
}

pub(super) fn load(path: &str) -> Result<String, String> {
    load_as(Path::new(path), path)
}

/// Errors call the file `shown`.
pub(super) fn load_as(path: &Path, shown: &str) -> Result<String, String> {
    let failed =
        |verb: &str, error: &std::io::Error| format!("{verb} {shown}: {}", io_error(error));
    let file = File::open(path).map_err(|error| failed("open", &error))?;
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| failed("read", &error))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(format!(
            "{shown} is larger than {FILE_BYTES_MAX} bytes; check that this path points to the \
             configuration file"
        ));
    }
    drystone_common::text::decode(&bytes)
        .map_err(|error| format!("error converting YAML to JSON: yaml: {error} ({shown})"))
}

fn take_block(
    path: &str,
    node: Node,
    values: &mut Values,
    unknown: &mut Vec<Unknown>,
    notes: &mut Vec<Note>,
) -> Result<(), UsageError> {
    let items = match node {
        Node::Null => return Ok(()),
        Node::Map(items) => items,
        other => return Err(mismatch(path, &other, type_of_block(path))),
    };
    let items = items.into_iter().map(|(key, node)| (key.text.to_lowercase(), key, node));
    // Old names after all others, so that the current name of a flag takes precedence.
    let (old, today): (Vec<_>, Vec<_>) = items.partition(|(key, ..)| is_old_key(key));
    for (key, Key { line, is_template, .. }, node) in today.into_iter().chain(old) {
        let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
        if BLOCKS.iter().any(|(block, _, _)| *block == path) {
            take_block(&path, node, values, unknown, notes)?;
        } else if path == CLIENT_ALLOWED_CN {
            values.client_allowed_cns = match node {
                Node::Null => Vec::new(),
                Node::List(items) => texts(&path, items)?,
                other => return Err(mismatch(&path, &other, "[]string")),
            };
        } else if let Some(flag) = flag_at(&path) {
            check_for_secret_key(&path, line, flag, &node)?;
            if !is_old_key(&path) {
                take_value(&path, flag, node, values, notes)?;
                continue;
            }
            let taken = match values.given(flag.name) {
                Some(given) => Err(format!("{} is also set", given.spelled)),
                None => take_value(&path, flag, node, values, notes)
                    .map_err(|error| error.hint.unwrap_or(error.message)),
            };
            if let Err(reason) = taken {
                let message =
                    format!("ignored a deprecated key in the configuration file: {reason}");
                notes.push(Note::warn(message).with("key", path));
            }
        } else {
            unknown.push(Unknown { path, line, node, is_template });
        }
    }
    Ok(())
}

/// A wrong indent or a missing comma makes a password part of the value before it, which errors and
/// logs would show.
fn check_for_secret_key(
    path: &str,
    line: usize,
    flag: &Flag,
    node: &Node,
) -> Result<(), UsageError> {
    let nodes = if let Node::List(items) = node { items } else { std::slice::from_ref(node) };
    if nodes.iter().any(|it| matches!(it, Node::Text(text) if contains_secret_key(flag.name, text)))
    {
        return Err(UsageError::config(format!(
            "the value of {path} in line {line} of the configuration file runs into a password \
             or token; check the indentation, commas and quotes"
        )));
    }
    Ok(())
}

/// Whether etcd 3.7 no longer knows this key, and therefore ignores it.
fn is_old_key(path: &str) -> bool {
    is_old(path) || path == SNAPSHOT_CATCH_UP.0
}

fn flag_at(path: &str) -> Option<&'static Flag> {
    if let Some((block, key)) = path.rsplit_once('.') {
        let (_, _, keys) = BLOCKS.iter().find(|(name, _, _)| *name == block)?;
        return keys.iter().find(|(name, _)| *name == key).and_then(|(_, name)| find(name));
    }
    if path == SNAPSHOT_CATCH_UP.0 {
        return find(SNAPSHOT_CATCH_UP.1);
    }
    let flag = find(path)?;
    // An old key is at the top level even if its flag is in a block today.
    let is_old_name = OLD_NAMES.iter().any(|(old, _)| *old == path);
    (is_root_key(flag) || is_old_name).then_some(flag)
}

fn take_value(
    path: &str,
    flag: &'static Flag,
    node: Node,
    values: &mut Values,
    notes: &mut Vec<Note>,
) -> Result<(), UsageError> {
    if flag.kind == Kind::Duration
        && let Node::Number(number) = &node
        && let Ok(nanoseconds) = number.parse()
    {
        durations::check_number(path, flag, nanoseconds, notes)?;
    }
    let Some(text) = text_of(path, flag, node)? else { return Ok(()) };
    let is_choice = matches!(flag.kind, Kind::OneOf(_) | Kind::SomeOf(_));
    if is_choice && text.is_empty() {
        return Ok(());
    }
    match flag.kind {
        Kind::Urls if !text.is_empty() => {
            super::parse_urls(&text).map_err(|reason| {
                UsageError::plain(format!("unexpected error setting up {path}: {reason}"))
            })?;
        }
        Kind::OneOf(_) if flag.name == "initial-cluster-state" => {
            flag.kind.check(&text).map_err(|_| {
                UsageError::config(format!("unexpected clusterState {text:?}"))
                    .with_hint(format!("{path} takes {}", flag.kind.expects()))
            })?;
        }
        _ => flag.kind.check(&text).map_err(|reason| {
            UsageError::config(format!("invalid value {text:?} for {path}: {reason}"))
                .with_hint(format!("{path} takes {}", flag.kind.expects()))
        })?,
    }
    let given = Given { text, source: Source::File, spelled: path.to_owned() };
    values.set(flag, given);
    Ok(())
}

/// The value as the flag would take it; `None` for null.
fn text_of(path: &str, flag: &Flag, node: Node) -> Result<Option<String>, UsageError> {
    let wrong_type = |node: &Node, kind: &'static str| Err(mismatch(path, node, kind));
    if LISTS.contains(&flag.name) {
        return match node {
            Node::Null => Ok(None),
            Node::List(items) => texts(path, items).map(|texts| Some(texts.join(","))),
            other => wrong_type(&other, "[]string"),
        };
    }
    match (flag.kind, node) {
        (_, Node::Null) => Ok(None),
        (Kind::Bool, Node::Bool(value)) => Ok(Some(value.to_string())),
        (Kind::Bool, other) => wrong_type(&other, "bool"),
        (Kind::Uint | Kind::Uint32 | Kind::Int, Node::Number(number))
            if drystone_go::read::with_exponent(&number).is_some() =>
        {
            Ok(Some(number))
        }
        (Kind::Size | Kind::SignedSize, Node::Number(text) | Node::Text(text))
            if flag.kind.check(&text).is_ok() =>
        {
            Ok(Some(text))
        }
        (Kind::Size, other) => wrong_type(&other, "uint"),
        (Kind::SignedSize, other) => wrong_type(&other, "int64"),
        (Kind::Uint, Node::Number(number)) if number.parse::<u64>().is_ok() => Ok(Some(number)),
        (Kind::Uint, other) if flag.name == "snapshot-count" => wrong_type(&other, "uint64"),
        (Kind::Uint, other) => wrong_type(&other, "uint"),
        (Kind::Uint32, Node::Number(number)) if number.parse::<u32>().is_ok() => Ok(Some(number)),
        (Kind::Uint32, other) => wrong_type(&other, "uint32"),
        (Kind::Int, Node::Number(number)) if number.parse::<i64>().is_ok() => Ok(Some(number)),
        (Kind::Int, other) => wrong_type(&other, "int"),
        (Kind::Duration, Node::Number(number)) if number.parse::<i64>().is_ok() => {
            Ok(Some(format!("{number}ns")))
        }
        (Kind::Duration, Node::Text(text)) if flag.kind.check(&text).is_ok() => Ok(Some(text)),
        (Kind::Duration, other) => {
            wrong_type(&other, "time.Duration").map_err(|error: UsageError| {
                error.with_hint(format!("{path} takes a duration such as 30s, 720h or 30d"))
            })
        }
        // It is a text only so that any bad value gets the error with the valid range.
        (_, Node::Number(number)) if flag.name == "leader-priority" => Ok(Some(number)),
        (_, Node::Text(text)) => Ok(Some(text)),
        (_, other) => wrong_type(&other, "string").map_err(|error: UsageError| {
            error.with_hint(format!("{path} takes a string; put the value in quotes"))
        }),
    }
}

fn texts(path: &str, items: Vec<Node>) -> Result<Vec<String>, UsageError> {
    let text = |item| match item {
        Node::Text(text) => Ok(text),
        other => Err(mismatch(path, &other, "string")),
    };
    items.into_iter().map(text).collect()
}

fn type_of_block(path: &str) -> &'static str {
    BLOCKS.iter().find(|(block, _, _)| *block == path).map_or(ROOT, |(_, name, _)| name)
}

/// etcd's message for a value of the wrong type.
fn mismatch(path: &str, node: &Node, wanted: &str) -> UsageError {
    let is_number =
        wanted.starts_with("uint") || wanted.starts_with("int") || wanted.ends_with("Duration");
    let found = match node {
        Node::Null => "null".to_owned(),
        Node::Bool(_) => "bool".to_owned(),
        Node::Number(number) if is_number => format!("number {number}"),
        Node::Number(_) => "number".to_owned(),
        Node::Text(_) => "string".to_owned(),
        Node::List(_) => "array".to_owned(),
        Node::Map(_) => "object".to_owned(),
    };
    let place = if path.is_empty() {
        "value".to_owned()
    } else {
        let block = path.rsplit_once('.').map_or("", |(block, _)| block);
        let name = type_of_block(block).rsplit('.').next().unwrap_or_default();
        let key = path.split('.').next().unwrap_or_default();
        let embedded = if IN_CONFIG_JSON.contains(&key) { "configJSON" } else { "Config" };
        format!("struct field {name}.{embedded}.{path}")
    };
    UsageError::config(format!(
        "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal {found} into Go \
         {place} of type {wanted}"
    ))
}

#[cfg(test)]
mod tests;
