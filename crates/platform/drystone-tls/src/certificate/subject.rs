//! The text in a subject or an issuer.

use x509_parser::asn1_rs::{Any, Class, FromDer, Tag};
use x509_parser::oid_registry::OID_X509_COMMON_NAME;
use x509_parser::x509::AttributeTypeAndValue;

const MALFORMED: &str = "a malformed attribute";

/// The last common name in a distinguished name.
///
/// x509-parser's own list of attributes ends silently before one that it cannot read, which would
/// make an earlier common name the user. So they are read one by one, and all must be valid.
pub(super) fn common_name(name: &[u8]) -> Result<Option<String>, &'static str> {
    let (_, sets) = Vec::<Any<'_>>::from_der(name).map_err(|_| MALFORMED)?;
    let mut last = None;
    for set in sets {
        let mut rest = set.data;
        while !rest.is_empty() {
            let (after, attribute) =
                AttributeTypeAndValue::from_der(rest).map_err(|_| MALFORMED)?;
            let text = text(attribute.attr_value()).ok_or(
                "an attribute that is not a valid UTF8String, PrintableString, IA5String, T61String, \
                 BMPString or NumericString",
            )?;
            if *attribute.attr_type() == OID_X509_COMMON_NAME {
                last = Some(text);
            }
            rest = after;
        }
    }
    Ok(last)
}

/// Decodes the kinds of strings that Go decodes, to the same text.
fn text(value: &Any<'_>) -> Option<String> {
    if value.class() != Class::Universal || value.header.is_constructed() {
        return None;
    }
    let bytes = value.data;
    let latin_1 = || bytes.iter().copied().map(char::from).collect();
    // `*` and `&` are outside of the standard's alphabet, but CAs have issued them.
    let printable = |byte: &u8| byte.is_ascii_alphanumeric() || b" '()+,-./:=?*&".contains(byte);
    let numeric = |byte: &u8| byte.is_ascii_digit() || *byte == b' ';
    match value.tag() {
        Tag::Utf8String => String::from_utf8(bytes.to_vec()).ok(),
        Tag::T61String => Some(latin_1()),
        Tag::Ia5String => bytes.is_ascii().then(latin_1),
        Tag::PrintableString => bytes.iter().all(printable).then(latin_1),
        Tag::NumericString => bytes.iter().all(numeric).then(latin_1),
        Tag::BmpString => {
            let (units, []) = bytes.strip_suffix(&[0, 0]).unwrap_or(bytes).as_chunks() else {
                return None;
            };
            let letter = |unit: &[u8; 2]| match u16::from_be_bytes(*unit) {
                // Unicode's noncharacters.
                0xfdd0..=0xfdef | 0xfffe.. => None,
                unit => char::from_u32(unit.into()),
            };
            units.iter().map(letter).collect()
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn der(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
        let content = parts.concat();
        [&[tag, u8::try_from(content.len()).unwrap()], &content[..]].concat()
    }

    /// The common name of two subjects that have `root`, and then this value: in a set of its own,
    /// and in the same set.
    fn after_root(value: &[u8]) -> Result<Option<String>, &'static str> {
        let named = |value: &[u8]| der(0x30, &[&[6, 3, 0x55, 4, 3], value]);
        let root = named(&der(12, &[b"root"]));
        let last = named(value);
        let apart = common_name(&der(0x30, &[&der(0x31, &[&root]), &der(0x31, &[&last])]));
        assert_eq!(apart, common_name(&der(0x30, &[&der(0x31, &[&root, &last])])));
        apart
    }

    #[test]
    fn the_last_common_name_counts_in_every_encoding() {
        let cases: [(u8, &[u8], &str); 8] = [
            (12, "jürg".as_bytes(), "jürg"),
            (12, b"", ""),
            (18, b"4 2", "4 2"),
            (19, b"*.a&b", "*.a&b"),
            (20, b"j\xfcrg_1", "jürg_1"),
            (22, b"a@b", "a@b"),
            (30, b"\0a\0_\x04\x16", "a_Ж"),
            (30, b"\0a\0\0", "a"),
        ];
        for (tag, bytes, name) in cases {
            assert_eq!(after_root(&der(tag, &[bytes])), Ok(Some(name.to_owned())));
        }
    }

    #[test]
    fn an_unreadable_common_name_does_not_make_an_earlier_one_the_user() {
        let values: [&[u8]; 11] = [
            b"\x0c\x01\xff",
            b"\x12\x01a",
            b"\x13\x01_",
            b"\x16\x01\x80",
            b"\x1c\x04\0\0\0a",
            b"\x1e\x01a",
            b"\x1e\x04\xd8\x3d\xdd\xdd",
            b"\x8c\x01a",
            b"\x2c\x03\x0c\x01a",
            b"\x0c\x09a",
            b"",
        ];
        for value in values {
            assert!(after_root(value).is_err(), "{value:?}");
        }
    }
}
