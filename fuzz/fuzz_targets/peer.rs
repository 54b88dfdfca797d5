//! The two message streams between members. The first byte selects the stream, the second the size
//! of the pieces in which it arrives. The rest is also read as the body of `POST /drystone/leases`.

#![no_main]

use bytes::BytesMut;
use drystone_peer::RENEWALS_MAX;
use drystone_peer::codec::{
    CodecError, Item, MsgAppDecoder, StreamDecoder, decode_message, encode_message,
};
use drystone_peer::testing::read_renewals;
use drystone_types::MemberId;
use libfuzzer_sys::fuzz_target;

const ITEM_BYTES_MAX: usize = 64 << 10;

fuzz_target!(|data: &[u8]| {
    let [kind, step, stream @ ..] = data else { return };
    renewals(stream);
    let decode = |step: usize| {
        let appends = MsgAppDecoder::new(MemberId(1), MemberId(2), ITEM_BYTES_MAX);
        let mut decoder = StreamDecoder::new((kind % 2 == 1).then_some(appends), ITEM_BYTES_MAX);
        items(|buf| decoder.decode(buf), stream, step)
    };
    let whole = decode(stream.len().max(1));
    assert_eq!(whole, decode(usize::from(*step) + 1), "the result depends on the pieces");
    for item in whole.0 {
        if let Item::Message(message) = item {
            let mut bytes = BytesMut::new();
            encode_message(&message, &mut bytes);
            let again = decode_message(bytes.freeze()).expect("an encoded message is decoded");
            assert_eq!(again, message);
        }
    }
});

fn renewals(body: &[u8]) {
    let is_valid = body.len().is_multiple_of(8) && body.len() / 8 <= RENEWALS_MAX;
    let again = read_renewals(body)
        .map(|ids| ids.into_iter().flat_map(i64::to_be_bytes).collect::<Vec<_>>());
    assert_eq!(again.as_deref(), is_valid.then_some(body));
}

/// All items of a stream, and the error that ended it.
fn items(
    mut decode: impl FnMut(&mut BytesMut) -> Result<Option<Item>, CodecError>,
    stream: &[u8],
    step: usize,
) -> (Vec<Item>, Option<String>) {
    let (mut buf, mut items) = (BytesMut::new(), Vec::new());
    for piece in stream.chunks(step) {
        buf.extend_from_slice(piece);
        loop {
            match decode(&mut buf) {
                Ok(Some(item)) => items.push(item),
                Ok(None) => break,
                Err(error) => return (items, Some(error.to_string())),
            }
        }
    }
    (items, None)
}
