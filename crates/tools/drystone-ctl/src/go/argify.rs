//! The splitting of a line into arguments.

use drystone_go::unquote;

/// Splits a line of `txn` or `watch -i` into arguments: `"…"` with escapes, `'…'` without, or
/// unquoted text up to the next space (etcdctl's `Argify`). `None` for a double-quoted argument
/// with an invalid escape.
pub(crate) fn split_args(line: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut args = Vec::new();
    let mut rest = line;
    while let [first, after @ ..] = rest {
        match first {
            b'"' => match close_quote(after) {
                Some(end) => {
                    args.push(unquote(&rest[..end + 2])?);
                    rest = &after[end + 1..];
                }
                // A single quote without an end is skipped.
                None => rest = after,
            },
            b'\'' => match after.iter().position(|&b| b == b'\'') {
                Some(end) => {
                    args.push(after[..end].to_vec());
                    rest = &after[end + 1..];
                }
                None => rest = after,
            },
            b if b.is_ascii_whitespace() => rest = after,
            _ => {
                let end = rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len());
                args.push(rest[..end].to_vec());
                rest = &rest[end..];
            }
        }
    }
    Some(args)
}

fn close_quote(body: &[u8]) -> Option<usize> {
    let mut at = 0;
    while at < body.len() {
        match body[at] {
            b'"' => return Some(at),
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_line_is_split_into_arguments() {
        let args = |line: &str| -> Vec<String> {
            split_args(line.as_bytes())
                .unwrap()
                .into_iter()
                .map(|arg| String::from_utf8(arg).unwrap())
                .collect()
        };
        assert_eq!(args(r#"put "a b" 'c\n' d"#), ["put", "a b", "c\\n", "d"]);
        assert_eq!(args(r#"put k a"b"c"#), ["put", "k", "a\"b\"c"]);
        assert_eq!(args(r#"put k "x\ty""#), ["put", "k", "x\ty"]);
        assert!(split_args(br#"put "\q""#).is_none());
    }

    proptest! {
        #[test]
        fn splitting_never_panics(bytes: Vec<u8>) {
            let _ = split_args(&bytes);
        }
    }
}
