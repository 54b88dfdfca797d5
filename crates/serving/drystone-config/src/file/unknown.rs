//! Keys that set nothing: ignored with a warning, or refused if they concern security.
//!
//! A typing mistake can turn a password into a key, so messages show only names that Drystone knows.

use super::{BLOCKS, Origin, REVOCATION_LISTS, key_of};
use crate::flags::{Flag, all, find};
use crate::note::Note;
use crate::security::{concerns_security, sounds_like_security};
use crate::usage::UsageError;
use crate::yaml::Node;

/// A name may have one mistake for this many characters.
const CHARS_PER_MISTAKE: usize = 6;
const MISTAKES_MAX: usize = 2;

/// Warns about the key at `path`.
///
/// # Errors
/// Ignoring the key could weaken security.
pub(super) fn ignore(
    path: &str,
    line: usize,
    node: &Node,
    origin: Origin,
    notes: &mut Vec<Note>,
) -> Result<(), UsageError> {
    // In braces, `key:value` without a space is a key that has no value.
    if *node == Node::Null && !path.contains([':', '=', ' ']) {
        return Ok(());
    }

    let is_known = is_known(path);
    let note = Note::warn("ignored an unknown key in the configuration file");
    let note = if is_known { note.with("key", path) } else { note.with("line", line.to_string()) };
    if !is_security(path, node) {
        notes.push(note);
        // The advice names only a key of ours, which cannot be a password.
        if !is_known && intended(path).is_some() {
            notes.push(Note::warn(format!("line {line} has no effect; {}", advice(path, origin))));
        }
        return Ok(());
    }

    let key = if is_known { path } else { "the unknown key" };
    let advice = advice(path, origin);
    match origin {
        Origin::SettingsDir => Err(UsageError::config(format!(
            "{key} in line {line} of drystone.yaml looks like a security setting, but would be \
             ignored; {advice}"
        ))),
        Origin::ConfigFile => {
            let warning = format!("{key} in line {line} has no effect, as in etcd; {advice}");
            notes.extend([note, Note::warn(warning)]);
            Ok(())
        }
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

fn advice(path: &str, origin: Origin) -> String {
    let Some(flag) = intended(path) else { return "correct or remove the key".to_owned() };
    let name = flag.name;

    match (key_of(flag), origin) {
        (Some(key), _) => match key.rsplit_once('.') {
            Some((block, key)) => format!("use the key {key} in the block {block}"),
            None => format!("use the top-level key {key}"),
        },
        (None, Origin::SettingsDir) if REVOCATION_LISTS.contains(&name) => {
            format!("use the top-level key {name}")
        }
        (None, Origin::ConfigFile) if REVOCATION_LISTS.contains(&name) => format!(
            "revoked certificates are still accepted. To reject them, replace --config-file with \
             --settings-dir or with flags, and set {name} there"
        ),
        (None, _) => format!("a file cannot set --{name}"),
    }
}

/// The flag that a misplaced or misspelled key was probably meant for.
fn intended(path: &str) -> Option<&'static Flag> {
    let path = path.split([':', '=', ' ']).next()?.replace('_', "-");
    let (block, key) = split(&path);
    let side = block.split('-').next()?;
    // Its name in etcd 2.
    let key = if key == "ca-file" { "trusted-ca-file" } else { key };

    // On a tie the first spelling wins, because it keeps the most of the context.
    let spellings = [path.clone(), format!("{side}-{key}"), key.to_owned()];
    let candidates = spellings.iter().flat_map(|spelling| {
        all().filter_map(move |flag| {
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
