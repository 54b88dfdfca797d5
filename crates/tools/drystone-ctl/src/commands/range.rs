//! Keys, ranges and consistency, from the flags that several commands share.

use bytes::Bytes;

use crate::exit::Failure;
use crate::tree::{Consistency, RangeFlags};

/// The range end that means "up to the last key".
const OPEN_END: &[u8] = b"\0";

/// Key and range end from the arguments `key [range_end]` and the flags `--prefix`, `--from-key`.
/// An empty range end selects the key alone.
pub(crate) fn range(
    RangeFlags { prefix, from_key }: RangeFlags,
    key: &[u8],
    end: Option<&[u8]>,
) -> Result<(Bytes, Bytes), Failure> {
    if prefix && from_key {
        return Err(Failure::arguments(
            "`--prefix` and `--from-key` cannot be set at the same time, choose one",
        ));
    }
    if end.is_some() && (prefix || from_key) {
        return Err(Failure::arguments(
            "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
        ));
    }
    Ok(bounds(key, end, prefix, from_key))
}

/// The same for checked arguments.
pub(crate) fn bounds(
    key: &[u8],
    end: Option<&[u8]>,
    prefix: bool,
    from_key: bool,
) -> (Bytes, Bytes) {
    let copy = Bytes::copy_from_slice;
    match end {
        Some(end) => (copy(key), copy(end)),
        // All keys: from the smallest one on.
        None if (prefix || from_key) && key.is_empty() => (copy(OPEN_END), copy(OPEN_END)),
        None if prefix => (copy(key), prefix_end(key)),
        None if from_key => (copy(key), copy(OPEN_END)),
        None => (copy(key), Bytes::new()),
    }
}

/// The first key after all keys with this prefix.
pub(crate) fn prefix_end(prefix: &[u8]) -> Bytes {
    drystone_types::prefix_end(prefix).map_or(Bytes::from_static(OPEN_END), Bytes::from)
}

/// `--consistency`: whether a single member may answer a read.
pub(crate) fn serializable(flag: &Consistency) -> Result<bool, Failure> {
    match flag.consistency.as_str() {
        "l" => Ok(false),
        "s" => Ok(true),
        other => Err(Failure::feature(format!("unknown consistency flag {other:?}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends() {
        let range = |key: &[u8], prefix, from| {
            let (key, end) = bounds(key, None, prefix, from);
            (key.to_vec(), end.to_vec())
        };
        assert_eq!(range(b"a", true, false), (b"a".to_vec(), b"b".to_vec()));
        assert_eq!(range(b"a\xff\xff", true, false), (b"a\xff\xff".to_vec(), b"b".to_vec()));
        assert_eq!(range(b"\xff", true, false), (b"\xff".to_vec(), b"\0".to_vec()));
        assert_eq!(range(b"", true, false), (b"\0".to_vec(), b"\0".to_vec()));
        assert_eq!(range(b"", false, true), (b"\0".to_vec(), b"\0".to_vec()));
        assert_eq!(range(b"a", false, true), (b"a".to_vec(), b"\0".to_vec()));
        assert_eq!(range(b"a", false, false), (b"a".to_vec(), b"".to_vec()));
    }
}
