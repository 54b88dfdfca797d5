//! Any bytes give safe text of bounded size. Tests have a stack of 2 MiB.

use crate::support::{STORED, field, object, pair, stored};
use drystone_values::{Secrets, decode};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

const PIECES: &[&str] = &[
    "token",
    "token:",
    "token=",
    "name:",
    "value: ",
    "kind: Secret\n",
    "data:",
    "- ",
    " ",
    "\n",
    "\r",
    ":",
    "=",
    "\"",
    "'",
    "\\",
    "{",
    "}",
    "[",
    "]",
    ",",
    "ä",
    "\u{a0}",
    "\u{202e}",
    "://",
    "://a:",
    "@",
    "/",
    "-----BEGIN ",
    "PRIVATE KEY-----",
    "token='\n",
    "token: a\n",
];

fn check(value: &[u8]) {
    let [hidden, shown] =
        [Secrets::Hidden, Secrets::Shown].map(|secrets| decode(b"", value, secrets));
    assert!(hidden.has_hidden_secrets || hidden == shown);
    for decoded in [hidden, shown] {
        let is_unsafe = |c: char| c.is_control() || c == '\u{202e}';
        assert!(!decoded.label.contains(is_unsafe));
        assert!(!decoded.text.contains(|c| is_unsafe(c) && c != '\n' && c != '\t'));
        assert!(decoded.text.len() <= 10 * value.len() + (1 << 16));
    }
}

fn nested(depth: usize, inner: &str) -> String {
    "[".repeat(depth) + inner + &"]".repeat(depth)
}

#[test]
fn depth_does_not_multiply_the_size() {
    check(nested(99, &("0,".repeat(50_000) + "0")).as_bytes());
    let lines = "a\n".repeat(50_000).into_bytes();
    check(&object("Future", (0..22).fold(lines, |inner, _| field(2, inner))));
}

#[test]
fn nesting_does_not_overflow_the_stack() {
    check(nested(100_000, "").as_bytes());
    check(&object("Future", (0..5000).fold(Vec::new(), |inner, _| field(2, inner))));
    // JSON in a string in the `default` of a schema, within `not` after `not`.
    let json = (0..5).fold("token=a".to_owned(), |inner, _| nested(99, &format!("{inner:?}")));
    for depth in [90, 5000] {
        let schema = (0..depth).fold(field(8, field(1, &json)), |inner, _| field(28, inner));
        let kind = pair("apiextensions.k8s.io/v1", "JSONSchemaProps");
        check(&[b"k8s\0".to_vec(), pair(kind, schema)].concat());
    }
}

/// In quadratic time, this would take minutes.
#[test]
fn repetition_takes_linear_time() {
    for piece in PIECES {
        check((piece.repeat(100_000 / piece.len()) + ":").as_bytes());
    }
}

proptest! {
    #[test]
    fn random_bytes(bytes in vec(any::<u8>(), 0..64)) {
        for prefix in ["", "k8s\0", "k8s:enc:"] {
            check(&[prefix.as_bytes(), &bytes].concat());
        }
        check(&object("Pod", bytes));
    }

    #[test]
    fn random_syntax(pieces in vec(select(PIECES), 0..24)) {
        check(pieces.concat().as_bytes());
    }

    #[test]
    fn mutated_objects(name in select(&STORED[..]), changes in vec(any::<(Index, u8)>(), 1..4)) {
        let mut value = stored(name);
        for (at, byte) in changes {
            *at.get_mut(&mut value) = byte;
        }
        check(&value);
    }
}
