//! Keys that are chosen by a prefix and by patterns.

use crate::KeyRange;
use bytes::Bytes;

/// The keys with a prefix that match one of some patterns, or all of them if there is no pattern.
///
/// A pattern describes the whole key. `*` stands for any bytes, slashes too.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeySelection {
    prefix: Bytes,
    patterns: Vec<Bytes>,
}

impl KeySelection {
    /// An empty prefix is that of all keys.
    pub fn new(prefix: impl Into<Bytes>, patterns: Vec<Bytes>) -> Self {
        Self { prefix: prefix.into(), patterns }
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
        key.starts_with(&self.prefix)
            && (self.patterns.is_empty() || self.patterns.iter().any(|it| matches(it, key)))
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

    proptest! {
        #[test]
        fn a_star_stands_for_any_bytes(pattern in "[a/*]{0,6}", key in "[a/]{0,6}") {
            let (pattern, key) = (pattern.as_bytes(), key.as_bytes());
            prop_assert_eq!(matches(pattern, key), by_definition(pattern, key));
        }
    }
}
