//! Keys that are chosen by a prefix, by patterns, by name, or by their namespace in Kubernetes.

use crate::kubernetes::{ObjectKey, root_of_prefix};
use bytes::Bytes;
use drystone_types::KeyRange;
use std::collections::BTreeSet;

/// The keys with a prefix that match any of the patterns, or all keys with the prefix if there are
/// no patterns.
///
/// A pattern must match the whole key. `*` matches any bytes, including slashes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeySelection {
    prefix: Bytes,
    patterns: Vec<Bytes>,
    /// They count like patterns without a wildcard.
    keys: BTreeSet<Bytes>,
    excluded: BTreeSet<Bytes>,
    namespace: Option<Namespace>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Namespace {
    root: Bytes,
    name: Bytes,
}

impl KeySelection {
    /// An empty prefix matches all keys.
    pub fn new(prefix: impl Into<Bytes>, patterns: Vec<Bytes>) -> Self {
        Self { prefix: prefix.into(), patterns, ..Self::default() }
    }

    /// Selects these keys, and those that a pattern matches. No byte of them is a wildcard.
    #[must_use]
    pub fn with_keys(self, keys: impl IntoIterator<Item = Bytes>) -> Self {
        Self { keys: keys.into_iter().collect(), ..self }
    }

    /// Leaves these keys out.
    #[must_use]
    pub fn without_keys(self, keys: impl IntoIterator<Item = Bytes>) -> Self {
        Self { excluded: keys.into_iter().collect(), ..self }
    }

    /// Keeps only a namespace of Kubernetes and its objects. The prefix says where its keys are.
    #[must_use]
    pub fn in_namespace(mut self, name: Bytes) -> Self {
        let root = Bytes::from(root_of_prefix(&self.prefix));
        if root.starts_with(&self.prefix) {
            self.prefix = root.clone();
        }
        Self { namespace: Some(Namespace { root, name }), ..self }
    }

    /// Those of [`KeySelection::with_keys`].
    #[must_use]
    pub fn keys(&self) -> &BTreeSet<Bytes> {
        &self.keys
    }

    /// Those of [`KeySelection::without_keys`].
    #[must_use]
    pub fn excluded(&self) -> &BTreeSet<Bytes> {
        &self.excluded
    }

    /// That of [`KeySelection::in_namespace`].
    #[must_use]
    pub fn namespace(&self) -> Option<&Bytes> {
        self.namespace.as_ref().map(|namespace| &namespace.name)
    }

    /// The prefix.
    #[must_use]
    pub fn prefix(&self) -> &Bytes {
        &self.prefix
    }

    /// The patterns.
    #[must_use]
    pub fn patterns(&self) -> &[Bytes] {
        &self.patterns
    }

    /// The keys with the prefix.
    #[must_use]
    pub fn range(&self) -> KeyRange {
        KeyRange::prefix(&self.prefix)
    }

    /// Whether a key is selected.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        let is_named = (self.patterns.is_empty() && self.keys.is_empty())
            || self.keys.contains(key)
            || self.patterns.iter().any(|pattern| matches(pattern, key));
        let is_in_namespace = self.namespace.as_ref().is_none_or(|Namespace { root, name }| {
            ObjectKey::below(root, key).is_some_and(|object| object.belongs_to(name))
        });
        key.starts_with(&self.prefix) && is_named && is_in_namespace && !self.excluded.contains(key)
    }
}

fn matches(pattern: &[u8], key: &[u8]) -> bool {
    let mut parts = pattern.split(|byte| *byte == b'*');
    let (Some(first), Some(last)) = (parts.next(), parts.next_back()) else {
        return pattern == key;
    };
    let Some(middle) = key.strip_prefix(first).and_then(|rest| rest.strip_suffix(last)) else {
        return false;
    };
    let rest = parts.filter(|part| !part.is_empty()).try_fold(middle, |rest, part| {
        let at = rest.windows(part.len()).position(|window| window == part)?;
        Some(&rest[at + part.len()..])
    });
    rest.is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn by_definition(pattern: &[u8], key: &[u8]) -> bool {
        match pattern {
            [] => key.is_empty(),
            [b'*', rest @ ..] => (0..=key.len()).any(|at| by_definition(rest, &key[at..])),
            [byte, rest @ ..] => key.first() == Some(byte) && by_definition(rest, &key[1..]),
        }
    }

    #[test]
    fn a_star_in_a_named_key_is_no_wildcard() {
        let selection = KeySelection::new("/dns/", Vec::new()).with_keys(["/dns/*".into()]);
        assert!(selection.contains(b"/dns/*") && !selection.contains(b"/dns/a"));
    }

    proptest! {
        #[test]
        fn a_star_stands_for_any_bytes(pattern in "[a/*]{0,6}", key in "[a/]{0,6}") {
            let pattern = pattern.as_bytes();
            let key = key.as_bytes();
            prop_assert_eq!(matches(pattern, key), by_definition(pattern, key));
        }
    }
}
