use super::*;
use proptest::prelude::*;

fn encode(files: &[(&str, Vec<Vec<u8>>)]) -> BytesMut {
    let mut out = BytesMut::new();
    let mut total = 0;
    for (name, pieces) in files {
        let bytes = pieces.iter().map(Vec::len).sum::<usize>() as u64;
        total += bytes;
        put_file(&mut out, name, bytes);
        let mut crc = 0;
        for piece in pieces {
            put_data(&mut out, piece);
            crc = crc32c::crc32c_append(crc, piece);
        }
        put_file_end(&mut out, crc);
    }
    put_end(&mut out, u32::try_from(files.len()).unwrap(), total);
    out
}

/// Decodes bytes that arrive in pieces of `step`.
fn decode(bytes: &[u8], step: usize) -> Result<Vec<(String, Vec<u8>)>, FrameError> {
    let empty: Box<dyn Read> = Box::new(io::empty());
    let input = bytes.chunks(step).fold(empty, |input, piece| Box::new(input.chain(piece)));
    let mut decoder = Decoder::new(input, 100, 1 << 20);
    let mut files = Vec::new();
    while let Some((name, bytes)) = decoder.next_file()? {
        let mut content = Vec::new();
        decoder.copy_file(bytes, &mut content)?;
        files.push((name, content));
    }
    Ok(files)
}

#[test]
fn names() {
    for name in ["CURRENT", "000012.sst", "a/b-c/d_e.f", "...a"] {
        assert!(is_name(name), "{name}");
    }
    let long = "a".repeat(256);
    for name in [
        "",
        ".",
        "..",
        "...",
        "/etc/x",
        "a/../b",
        "a//b",
        "a/",
        "a\\b",
        "a b",
        "ä",
        "a\0",
        long.as_str(),
        "1/2/3/4/5/6/7/8/9",
    ] {
        assert!(!is_name(name), "{name}");
    }
}

#[test]
fn frames_out_of_place_are_refused() {
    let refuse = |make: &dyn Fn(&mut BytesMut), expected: FrameError| {
        let mut out = BytesMut::new();
        make(&mut out);
        assert_eq!(decode(&out, 1 << 20).unwrap_err().to_string(), expected.to_string());
    };
    refuse(&|out| put_data(out, b"x"), FrameError::OutOfPlace);
    refuse(&|out| put_file_end(out, 0), FrameError::OutOfPlace);
    refuse(&|out| put_end(out, 1, 0), FrameError::Totals);
    refuse(&|out| out.put_u8(9), FrameError::Unknown(9));
    refuse(&|out| put_file(out, "../x", 0), FrameError::Name);
    let long_file = |out: &mut BytesMut| {
        put_file(out, "a", 1);
        put_data(out, b"xy");
    };
    refuse(&long_file, FrameError::FileBytes);
    let short_file = |out: &mut BytesMut| {
        put_file(out, "a", 2);
        put_data(out, b"x");
        put_file_end(out, crc32c::crc32c(b"x"));
    };
    refuse(&short_file, FrameError::FileBytes);
    refuse(&|out| put_file(out, "a", 2 << 20), FrameError::TooManyBytes(1 << 20));
    let after_end = |out: &mut BytesMut| {
        put_end(out, 0, 0);
        put_file(out, "a", 0);
    };
    refuse(&after_end, FrameError::Trailing);
    let huge_piece = |out: &mut BytesMut| {
        put_file(out, "a", 1);
        out.put_slice(&[DATA, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0]);
    };
    refuse(&huge_piece, FrameError::Piece(0xffff_ffff));
}

fn pieces() -> impl Strategy<Value = Vec<Vec<u8>>> {
    prop::collection::vec(prop::collection::vec(any::<u8>(), 1..50), 0..5)
}

proptest! {
    #[test]
    fn round_trip(a in pieces(), b in pieces(), step in 1usize..40) {
        let files = decode(&encode(&[("a", a.clone()), ("d/b", b.clone())]), step).unwrap();
        prop_assert_eq!(files, [("a".to_owned(), a.concat()), ("d/b".to_owned(), b.concat())]);
    }

    #[test]
    fn a_truncated_stream_never_passes(a in pieces(), at in any::<prop::sample::Index>()) {
        let bytes = encode(&[("a", a)]);
        let outcome = decode(&bytes[..at.index(bytes.len())], 7);
        prop_assert!(matches!(outcome, Err(FrameError::Truncated)));
    }

    #[test]
    fn a_flipped_bit_never_passes(a in pieces(), at in any::<prop::sample::Index>(), bit in 0u8..8) {
        let mut bytes = encode(&[("a", a)]);
        let at = at.index(bytes.len());
        bytes[at] ^= 1 << bit;
        prop_assert!(decode(&bytes, 1 << 20).is_err());
    }

    #[test]
    fn any_bytes_are_survived(bytes in prop::collection::vec(0u8..6, 0..200), step in 1usize..20) {
        let _ = decode(&bytes, step);
    }
}
