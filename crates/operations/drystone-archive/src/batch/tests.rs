use super::*;
use proptest::prelude::*;

fn applied() -> impl Strategy<Value = Vec<LoggedEntry>> {
    let entry = (any::<u64>(), any::<u64>(), 0_u8..3, prop::collection::vec(any::<u8>(), 0..50));
    (1_u64..1 << 60, prop::collection::vec(entry, 0..20)).prop_map(|(first, entries)| {
        let entry =
            |(at, (term, time_ms, kind, data)): (usize, (u64, u64, u8, Vec<u8>))| LoggedEntry {
                entry: Entry {
                    term: Term(term),
                    index: LogIndex(first + at as u64),
                    kind: EntryKind::from_number(kind).unwrap(),
                    data: data.into(),
                },
                time_ms,
            };
        entries.into_iter().enumerate().map(entry).collect()
    })
}

/// Reads everything; an error is fine, a panic is not.
fn read_all(bytes: &Bytes) -> Result<Vec<LoggedEntry>, Invalid> {
    Batch::decode(bytes)?.entries().collect()
}

proptest! {
    #[test]
    fn a_batch_is_read_back(entries in applied(), ttl: i64, learners: u64) {
        let settings = Settings { lease_ttl_seconds_min: ttl, learners_max: learners };
        let bytes = Bytes::from(encode(settings, &entries).unwrap());
        prop_assert_eq!(Batch::decode(&bytes).unwrap().settings, settings);
        prop_assert_eq!(read_all(&bytes), Ok(entries));
    }

    #[test]
    fn every_changed_bit_and_every_cut_is_found(entries in applied(), at: prop::sample::Index, bit in 0..8) {
        let whole = encode(Settings::default(), &entries).unwrap();
        let at = at.index(whole.len());
        let mut changed = whole.clone();
        changed[at] ^= 1_u8 << bit;
        prop_assert!(read_all(&changed.into()).is_err());
        prop_assert!(read_all(&whole[..at].to_vec().into()).is_err());
    }

    /// The checksum is made correct, so that the parts behind it meet the bytes too.
    #[test]
    fn any_bytes_give_an_error_or_entries(rest in prop::collection::vec(any::<u8>(), 0..400), compress: bool) {
        let mut bytes = MAGIC.to_vec();
        bytes.extend_from_slice(&rest);
        bytes.resize(bytes.len().max(HEAD_BYTES), 0);
        if compress {
            let mut out = DeflateEncoder::new(bytes[..HEAD_BYTES].to_vec(), Compression::fast());
            out.write_all(&bytes[HEAD_BYTES..]).unwrap();
            bytes = out.finish().unwrap();
        }
        let sum = sum_of(&bytes);
        bytes[SUM_AT..HEAD_BYTES].copy_from_slice(&sum.to_le_bytes());
        if let Ok(entries) = read_all(&bytes.into()) {
            // What was read was there.
            let read: usize = entries.iter().map(|applied| applied.entry.data.len() + 21).sum();
            prop_assert!(!compress || read <= rest.len());
        }
    }
}

#[test]
fn a_long_length_takes_no_memory() {
    let entry = Entry { data: vec![1; 10].into(), index: LogIndex(1), ..Entry::default() };
    let bytes = encode(Settings::default(), &[LoggedEntry { entry, time_ms: 0 }]).unwrap();
    let mut raw = Vec::new();
    DeflateDecoder::new(&bytes[HEAD_BYTES..]).read_to_end(&mut raw).unwrap();
    raw[17..21].copy_from_slice(&(1_u32 << 30).to_le_bytes());
    let read = read_entry(&mut &raw[..], LogIndex(1));
    assert_eq!(read, Err(Invalid("an entry is truncated")));
}
