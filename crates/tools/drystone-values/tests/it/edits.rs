//! Which edits keep a value readable, and what a revert asks about objects of Kubernetes.

use crate::support::{field, object, path, stored};
use drystone_values::{
    Reading, Secrets, check_edit, compact_json, decode_as, indent_json, is_being_deleted, stored_as,
};

#[test]
fn an_edit_must_keep_the_format() {
    let resource = br#"{"apiVersion":"example.com/v1","metadata":{},"spec":1}"#;
    for (old, new, is_fine) in [
        (&b"text"[..], &b"{"[..], true),
        (b"", b"{", true),
        (br#"{"id":"1"}"#, b"[2]\r\n", true),
        (br#"{"id":"1"}"#, br#"{"id":"1","#, false),
        (br#"{"id":"1"}"#, b"", false),
        (br#"{"id":"1"}"#, b"1", false),
        (b"a: 1\nb: 2\n", b"a: [1]\n", true),
        (b"a: 1\nb: 2\n", b"a: [1\nb: 2\n", false),
        (b"\x0a\x02ab\x10\x01", b"\x0a\x02cd\x10\x01", true),
        (b"\x0a\x02ab\x10\x01", b"\x0a\x09ab\x10\x01", false),
        (resource, br#"{"apiVersion":"example.com/v1","metadata":{},"spec":2}"#, false),
        (b"", resource, false),
        (resource, br#"{"spec":2}"#, false),
        (&stored("pod"), &stored("pod"), true),
        (&stored("pod"), b"kind: Pod\n", false),
        (b"", b"k8s\0typed", false),
        (b"k8s:enc:aescbc:v1:a:AAAA", b"k8s:enc:aescbc:v1:a:AAAB", false),
    ] {
        assert_eq!(check_edit(old, new).is_ok(), is_fine, "{}", new.escape_ascii());
    }
}

#[test]
fn formatting_json_changes_only_white_space() {
    let compact = r#"{"b":1.50,"a":[{},[],"x\\\" ,:{","\\"],"b":12345678901234567890123}"#;
    let indented = indent_json(compact).unwrap();
    let lines = [
        "{",
        r#"  "b": 1.50,"#,
        r#"  "a": ["#,
        "    {},",
        "    [],",
        r#"    "x\\\" ,:{","#,
        r#"    "\\""#,
        "  ],",
        r#"  "b": 12345678901234567890123"#,
        "}",
    ];
    assert_eq!(indented, lines.join("\n"));
    assert_eq!(compact_json(&indented).unwrap(), compact);
    assert_eq!(["{", "1", "a: 1"].map(indent_json), [None, None, None]);
}

#[test]
fn an_object_says_how_it_is_stored_and_whether_it_is_being_deleted() {
    assert_eq!(stored_as(&stored("deployment")).unwrap(), "the API version apps/v1");
    assert_eq!(stored_as(b"k8s:enc:kms:v2:vault:a:b").unwrap(), "the encryption key kms:vault");
    assert_eq!(
        stored_as(br#"{"apiVersion":"a.io/v2","metadata":{}}"#).unwrap(),
        "the API version a.io/v2"
    );
    assert_eq!([&b"v"[..], b"{}", b"k8s\0", b"k8s:enc:"].map(stored_as), [None, None, None, None]);
    assert!(is_being_deleted(&object("Namespace", field(1, field(9, "\x08\x01")))));
    assert!(is_being_deleted(
        br#"{"apiVersion":"v1","metadata":{"deletionTimestamp":"2026-01-01T00:00:00Z"}}"#
    ));
    assert!(!is_being_deleted(&stored("pod")));
}

#[test]
fn a_compressed_object_says_the_same_as_a_plain_one() {
    for (name, version, is_marked) in [
        ("deployment", "apps/v1", false),
        ("marked-long", "a.io/v2", true),
        // Kubernetes frames an object that does not shrink, too.
        ("marked-short", "a.io/v2", true),
    ] {
        let frame = std::fs::read(path(name, "frame")).unwrap();
        assert_eq!(stored_as(&frame).unwrap(), format!("the API version {version}"));
        assert_eq!(is_being_deleted(&frame), is_marked, "{name}");
        assert!(check_edit(&frame, b"text").is_err(), "{name}");

        // A frame that cannot be read must not pass for an ordinary value.
        let unknown_algorithm = [&frame[..4], &[2], &frame[5..]].concat();
        for unreadable in [&frame[..4], &frame[..8], &unknown_algorithm] {
            assert_eq!(
                stored_as(unreadable).unwrap(),
                "an unknown or corrupted compression format"
            );
        }
    }
}

#[test]
fn any_message_of_protobuf_is_shown_by_its_numbers() {
    let read = |value| decode_as(b"", value, Secrets::Hidden, Reading::Protobuf).map(|it| it.text);
    assert_eq!(read(b"\x0a\x02ab\x10\x07").unwrap(), "\"#1\": ab\n\"#2\": 7\n");
    assert_eq!(read(b"\x0a\x09ab"), None);
}
