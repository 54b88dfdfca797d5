//! Keys that set nothing: ignored with a warning, or refused if they concern security.
//!
//! A typing mistake can turn a password into a key, so messages show only names that Drystone knows.

use super::{BLOCKS, Origin, key_of};
use crate::flags::{CLIENT_ALLOWED_CN_KEY, Flag, all, find};
use crate::note::Note;
use crate::security::{concerns_security, is_left_off, sounds_like_security};
use crate::usage::UsageError;
use crate::values::Values;
use crate::yaml::Node;

/// A name may have one mistake for this many characters.
const CHARS_PER_MISTAKE: usize = 6;
const MISTAKES_MAX: usize = 2;
/// What people write between a key and its value, instead of a colon and a space.
const SEPARATORS: [char; 3] = [':', '=', ' '];

/// A key that sets nothing.
pub(super) struct Unknown {
    pub(super) path: String,
    pub(super) line: usize,
    pub(super) node: Node,
    /// Whether the key only provides a value for aliases.
    pub(super) is_template: bool,
}

impl Unknown {
    /// Warns about the key. `values` are the settings of the whole file.
    ///
    /// # Errors
    /// Ignoring the key could weaken security.
    pub(super) fn ignore(
        &self,
        origin: Origin,
        values: &Values,
        notes: &mut Vec<Note>,
    ) -> Result<(), UsageError> {
        let Self { path, line, node, is_template } = self;
        // In braces, `key:value` without a space is a key that has no value.
        if *node == Node::Null && !path.contains(SEPARATORS) {
            return Ok(());
        }

        let is_known = is_known(path);
        let key = if is_known { path } else { "the unknown key" };
        let meant = intended(path);
        // A template counts where an alias uses it, unless its name claims a side.
        let is_setting = !is_template || meant.is_some() || !block_for(path).is_empty();
        if is_setting && origin == Origin::SettingsDir && is_security(path, node) {
            return Err(UsageError::config(format!(
                "{key} in line {line} of drystone.yaml looks like a security setting, but would be \
                 ignored; {}",
                advice(meant)
            )));
        }
        if is_setting && let Some(flag) = left_off(path, node, values) {
            return Err(UsageError::config(format!(
                "{key} in line {line} of the configuration file would be ignored, which leaves \
                 this protection off; {}",
                advice(Some(flag))
            )));
        }

        let note = Note::warn("ignored an unknown key in the configuration file");
        notes.push(if is_known {
            note.with("key", path)
        } else {
            note.with("line", line.to_string())
        });
        // The advice names only a key of ours, which cannot be a password.
        if meant.and_then(key_of).is_some() {
            notes.push(Note::warn(format!("line {line} has no effect; {}", advice(meant))));
        }
        Ok(())
    }
}

/// The keys with which a security block restricts who may connect.
const PEER_RESTRICTIONS: [&str; 5] =
    ["trusted-ca-file", "client-cert-auth", "allowed-cn", "allowed-hostname", "crl-file"];

/// The flag that an ignored key, or a key below it, was meant for, if `values` leave its protection off.
fn left_off(path: &str, node: &Node, values: &Values) -> Option<&'static Flag> {
    let text = match node {
        Node::Map(_) => return left_off_in(path, node, values),
        Node::Null => path.split_once(SEPARATORS)?.1.trim().to_owned(),
        Node::Bool(value) => value.to_string(),
        Node::Number(text) | Node::Text(text) => text.clone(),
        Node::List(items) => super::texts(path, items.clone()).ok()?.join(","),
    };

    // A key that has lost its indentation may come from either block.
    let may_be_for_peers =
        PEER_RESTRICTIONS.contains(&path) && values.has_tls_url("listen-peer-urls");
    let for_peers = may_be_for_peers.then(|| format!("peer-transport-security.{path}"));
    let paths = [Some(path), for_peers.as_deref()].into_iter().flatten();
    paths.filter_map(intended).find(|flag| is_left_off(flag, &text, values))
}

/// [`left_off`] for the keys of an ignored block or document.
pub(super) fn left_off_in(path: &str, block: &Node, values: &Values) -> Option<&'static Flag> {
    let Node::Map(items) = block else { return None };
    let prefix = block_for(path);
    items.iter().filter(|(key, _)| !key.is_template).find_map(|(key, node)| {
        let key = key.text.to_lowercase();
        left_off(&format!("{prefix}{key}"), node, values).or_else(|| {
            // The block may be the first part of a name, as in `backup: {key-file: a}`.
            let name = path.rsplit('.').next().filter(|name| !name.is_empty())?;
            if matches!(node, Node::Map(_)) {
                return None;
            }
            left_off(&format!("{name}-{key}"), node, values)
        })
    })
}

/// The name of an unknown block may still tell the side, as `peer-tls` does.
fn block_for(path: &str) -> &'static str {
    match path.rsplit('.').next().unwrap_or_default() {
        name if name.starts_with("peer") => "peer-transport-security.",
        name if name.starts_with("client") => "client-transport-security.",
        _ => "",
    }
}

/// The block and the key of a path.
fn split(path: &str) -> (&str, &str) {
    let blocks = BLOCKS.iter().rev().map(|(block, ..)| *block);
    blocks
        .filter_map(|block| Some((block, path.strip_prefix(block)?.strip_prefix('.')?)))
        .next()
        .unwrap_or(("", path))
}

fn is_known(path: &str) -> bool {
    let (_, key) = split(path);
    find(key).is_some() || BLOCKS.iter().any(|(.., keys)| keys.iter().any(|(it, _)| *it == key))
}

/// The paths of the security blocks contain "secur" or "auth", so all their keys count.
fn is_security(path: &str, node: &Node) -> bool {
    let has_security_key = |node: &Node| match node {
        Node::Map(items) => items.iter().any(|(key, it)| is_security(&key.text.to_lowercase(), it)),
        _ => false,
    };
    let children = if let Node::List(items) = node { items } else { std::slice::from_ref(node) };
    sounds_like_security(path)
        || intended(path).is_some_and(concerns_security)
        || children.iter().any(has_security_key)
}

fn advice(meant: Option<&Flag>) -> String {
    let Some(flag) = meant else { return "correct or remove the key".to_owned() };
    let Some(key) = key_of(flag) else { return format!("a file cannot set --{}", flag.name) };

    match key.rsplit_once('.') {
        Some((block, key)) => format!("use the key {key} in the block {block}"),
        None => format!("use the top-level key {key}"),
    }
}

/// The flag that a misplaced or misspelled key was probably meant for.
fn intended(path: &str) -> Option<&'static Flag> {
    // Invisible characters take the place of the indentation in text that was copied from a web page.
    let mut path = path.split(SEPARATORS).next()?.replace('_', "-");
    path.retain(|c| c.is_ascii());
    let (block, key) = split(&path);
    // As with flags, a name without a side is for clients.
    let (side, key_in_block) = match (block, key.split_once('-')) {
        ("", Some((side @ ("client" | "peer"), rest))) => (side, rest),
        ("", _) => ("client", key),
        _ => (block.split('-').next()?, key),
    };
    // Their names in etcd 2, and the like.
    let key = match key {
        "ca-file" | "client-ca-file" => "trusted-ca-file",
        "peer-ca-file" => "peer-trusted-ca-file",
        "backup-key" => "backup-key-file",
        "auth-file" => "initial-auth-file",
        "audit-log" | "audit-log-file" => "audit-log-path",
        _ => key,
    };

    // On a tie the first spelling wins, because it keeps the most of the context.
    let with_side = format!("{side}-{key}");
    let in_block = format!("{side}-transport-security.{key_in_block}");
    let spellings = if block.is_empty() {
        vec![key.to_owned(), in_block, with_side]
    } else {
        vec![path.clone(), with_side, key.to_owned()]
    };
    let candidates = spellings.iter().flat_map(|spelling| {
        all().chain([&CLIENT_ALLOWED_CN_KEY]).filter_map(move |flag| {
            let names = [Some(flag.name.to_owned()), key_of(flag)].into_iter().flatten();
            Some((names.filter_map(|name| mistakes(spelling, &name)).min()?, flag))
        })
    });
    candidates.min_by_key(|(mistakes, _)| *mistakes).map(|(_, flag)| flag)
}

/// The Levenshtein distance, if it is small enough for a typing mistake, and then the difference
/// in length, which favors swapped letters.
fn mistakes(typed: &str, name: &str) -> Option<(usize, usize)> {
    let allowed = MISTAKES_MAX.min(name.len() / CHARS_PER_MISTAKE);
    let length_difference = typed.len().abs_diff(name.len());
    // A key may be very long.
    let distance = (length_difference <= allowed).then(|| strsim::levenshtein(typed, name))?;
    (distance <= allowed).then_some((distance, length_difference))
}
