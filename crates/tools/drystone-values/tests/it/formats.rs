//! Formats other than Kubernetes' protobuf.

use crate::support::hidden;

#[track_caller]
fn check(value: impl AsRef<[u8]>, label: &str, text: &str) {
    let decoded = hidden(value);
    assert_eq!((&*decoded.label, &*decoded.text), (label, text));
}

#[test]
fn text_and_yaml_are_shown_as_stored() {
    for text in ["", "42", "error: full", "{broken", "größe\tÜ\n", "one: 1\nand prose\n"] {
        check(text, "text", text);
    }
    check("\u{feff}# a\r\nb:\r\n-   c\r\n", "YAML", "# a\nb:\n-   c\n");
}

#[test]
fn controls_are_escaped() {
    check("\x1b[2J\r\u{9b}\u{202e}", "text", r"\u001b[2J\u000d\u009b\u202e");
}

#[test]
fn json_keeps_order_duplicates_and_literals() {
    check(
        r#" {"z":1.10, "a" :[1e999,{},null],"z":"\u00e4\""}"#,
        "JSON",
        "{\n  \"z\": 1.10,\n  \"a\": [\n    1e999,\n    {},\n    null\n  ],\n  \"z\": \"ä\\\"\"\n}\n",
    );
}

#[test]
fn encrypted_values_name_their_key() {
    check(b"k8s:enc:aescbc:v1:key1:\xff:", "encrypted (aescbc, key key1)", "<encrypted, 25 bytes>");
    check(b"k8s:enc:\x1b:v1:k:", "encrypted", "<encrypted, 15 bytes>");
}

#[test]
fn binary_is_a_hex_dump() {
    check(b"a\0\xff", "binary", &format!("00000000  {:47}  |a..|\n", "61 00 ff"));
}
