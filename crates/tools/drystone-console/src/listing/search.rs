//! Decides whether a key matches a search.

use bytes::Bytes;
use drystone_api::mvccpb::KeyValue;
use drystone_inspect::text::unescape;
use drystone_inspect::{KeySelection, Secrets};
use drystone_values::{Format, decode};
use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Found {
    Yes,
    No,
    /// The rest of the value is secret or encrypted.
    NotInVisiblePart,
}

/// What a key or its value must contain, whatever its case. `*` is any text.
pub(crate) struct Search {
    /// Patterns for text in one case, and for that text without white space.
    folded: KeySelection,
    unspaced: KeySelection,
    /// A pattern that is not UTF-8 can be part of a character, which folding would change.
    exact: Option<KeySelection>,
    pub(super) is_in_values: bool,
}

impl Search {
    /// `typed` is looked for as it is, and also with its escapes interpreted, if they are valid.
    pub(crate) fn new(typed: &[u8], is_in_values: bool) -> Self {
        let unescaped = str::from_utf8(typed).ok().and_then(|text| unescape(text).ok());
        let texts = BTreeSet::from_iter([typed.to_vec()].into_iter().chain(unescaped));
        let mut as_shown = texts.clone();
        as_shown.extend(str::from_utf8(typed).ok().map(without_json_escapes));
        let containing = |texts: &BTreeSet<Vec<u8>>, change: fn(&[u8]) -> Vec<u8>| {
            let patterns = texts.iter().map(|text| [b"*", &change(text)[..], b"*"].concat());
            KeySelection::new("", patterns.map(Bytes::from).collect())
        };

        let is_binary = texts.iter().any(|text| str::from_utf8(text).is_err());
        Self {
            folded: containing(&texts, fold_case),
            unspaced: containing(&as_shown, fold_case_and_space),
            exact: is_binary.then(|| containing(&texts, <[u8]>::to_vec)),
            is_in_values,
        }
    }

    /// Looks at a value as it is stored and as it is shown.
    pub(super) fn look_at(&self, pair: &KeyValue) -> Found {
        if self.is_in(&pair.key) {
            return Found::Yes;
        }
        if !self.is_in_values {
            return Found::No;
        }

        let shown = decode(&pair.key, &pair.value, Secrets::Hidden);
        let is_found = if shown.has_hidden_secrets {
            // No result may depend on a secret. The visible part differs from its stored form in
            // white space and in JSON's escapes.
            self.unspaced.contains(&fold_case_and_space(shown.text.as_bytes()))
        } else {
            self.is_in(&pair.value) || self.is_in(shown.text.as_bytes())
        };
        if is_found {
            Found::Yes
        } else if shown.has_hidden_secrets || shown.format == Format::Encrypted {
            Found::NotInVisiblePart
        } else {
            Found::No
        }
    }

    fn is_in(&self, bytes: &[u8]) -> bool {
        self.folded.contains(&fold_case(bytes))
            || self.exact.as_ref().is_some_and(|exact| exact.contains(bytes))
    }
}

/// A part of a stored JSON document, with escapes such as `\/` and `\u00e9` interpreted.
fn without_json_escapes(text: &str) -> Vec<u8> {
    let parts = text.split('"').map(|part| {
        serde_json::from_str::<String>(&format!("\"{part}\"")).unwrap_or_else(|_| part.to_owned())
    });
    Vec::from_iter(parts).join("\"").into_bytes()
}

/// Going through upper case also unites `ß` with `ss`, and `ς` with `σ`. Other bytes stay.
fn fold_case(bytes: &[u8]) -> Vec<u8> {
    if bytes.is_ascii() {
        return bytes.to_ascii_lowercase();
    }

    let mut folded = Vec::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        let upper = chunk.valid().chars().flat_map(char::to_lowercase).flat_map(char::to_uppercase);
        folded.extend(String::from_iter(upper.flat_map(char::to_lowercase)).bytes());
        folded.extend(chunk.invalid());
    }
    folded
}

fn fold_case_and_space(bytes: &[u8]) -> Vec<u8> {
    let mut folded = fold_case(bytes);
    folded.retain(|byte| !byte.is_ascii_whitespace());
    folded
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_inspect::text::hex;
    use proptest::prelude::*;

    fn finds(typed: &str, value: &[u8]) -> bool {
        let pair =
            KeyValue { key: "/k".into(), value: value.to_vec().into(), ..KeyValue::default() };
        Search::new(typed.as_bytes(), true).look_at(&pair) == Found::Yes
    }

    #[test]
    fn a_value_matches_as_stored_and_as_shown_but_not_by_its_secrets() {
        let with_secret = r#"{"id":4987, "on":true,"password":"hunter2"}"#;
        for (typed, value, expected) in [
            (r#""id":4987"#, r#"{"id":4987}"#, true),
            (r#""id": 4987"#, r#"{"id":4987}"#, true),
            (r#""id":4987, "on""#, with_secret, true),
            (r#""url":"\/caf\u00e9"#, r#"{"url":"\/caf\u00e9","password":"x"}"#, true),
            (r"\u0068unter", with_secret, false),
            ("hunter", with_secret, false),
            ("4987*hunter", with_secret, false),
            (r"C:\data", r"path=c:\DATA", true),
            (r"C:\\data", r"path=c:\DATA", true),
            (r"\x41", r"\x41", true),
            ("GRÖSSE", "größe", true),
            ("ΟΔΟΣ", "οδοσήμανση", true),
            ("größe", "grosse", false),
        ] {
            assert_eq!(finds(typed, value.as_bytes()), expected, "{typed} in {value}");
        }
    }

    proptest! {
        #[test]
        fn any_part_of_a_value_finds_it(text in "\\PC{1,20}", tail: Vec<u8>, start: usize, length in 1..30usize) {
            let value = [text.as_bytes(), &tail].concat();
            prop_assume!(!decode(b"/k", &value, Secrets::Hidden).has_hidden_secrets);
            let rest = &value[start % value.len()..];
            prop_assert!(finds(&hex(&rest[..length.min(rest.len())]), &value));
        }
    }
}
