//! Header blocks of one connection, decoded by Drystone and by `loona-hpack`.
#![no_main]

/// The decoder is private to its crate.
#[expect(dead_code, reason = "only decoding is used")]
#[path = "../../crates/drystone-http2/src/hpack"]
mod hpack {
    pub mod decode;
    mod huffman;
    mod static_table;
    const FIELD_OVERHEAD_BYTES: usize = 32;
}

libfuzzer_sys::fuzz_target!(|blocks: Vec<&[u8]>| {
    let (mut ours, mut theirs) = (hpack::decode::Decoder::new(), loona_hpack::Decoder::new());
    theirs.set_max_allowed_table_size(4096);
    for block in blocks {
        // A last field, `:method: GET`, because the other decoder refuses a block without one.
        let (block, mut fields) = ([block, &[0x82]].concat(), Vec::new());
        let decoded = ours.decode(&block, |name, value| fields.push((name.into(), value.into())));
        let expected = theirs.decode(&block).ok();
        if decoded.is_none() {
            // The other one accepts a change of the table's size behind a field (RFC 7541, 4.2).
            let may_resize = !fields.is_empty() && block.iter().any(|byte| byte >> 5 == 1);
            assert!(expected.is_none() || may_resize);
            return;
        }
        assert_eq!(Some(fields), expected);
    }
});
