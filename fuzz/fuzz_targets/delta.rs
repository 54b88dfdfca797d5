//! The decoder of deltas, and the round trip of any value against any base.

#![no_main]

use drystone_delta::codec::{Differ, apply};
use drystone_delta::format::{Record, client_key, parse_key};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|input: (&[u8], &[u8])| {
    let (base, bytes) = input;
    let _ = (client_key(bytes), parse_key(bytes));

    let mut value = Vec::new();
    if let Some(Record::Delta(delta)) = Record::parse(bytes) {
        assert!(!delta.decode(base, &mut value) || value.len() == delta.length);
        assert!(value.capacity() <= 2 * base.len());
    }

    let mut delta = Vec::new();
    assert!(Differ::default().diff(base, bytes, usize::MAX, &mut delta));
    assert_eq!(apply(base, &delta, bytes.len(), &mut value), Some(()));
    assert_eq!(value, bytes);
});
