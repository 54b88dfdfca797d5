//! Scans a response for the needed numbers, without decoding its keys and values, so that the
//! benchmark does not measure its own decoding.

use bytes::Bytes;
use drystone_common::field::{self, Value};

/// A response that is only partly read.
pub(crate) trait Scan: Default + Send + Sync + 'static {
    /// Reads the next fields of the message; `None` if these are not whole fields.
    fn merge(&mut self, fields: &[u8]) -> Option<()>;

    /// Reads one message; `None` if it is not one.
    fn scan(message: &[u8]) -> Option<Self> {
        let mut scanned = Self::default();
        scanned.merge(message).map(|()| scanned)
    }
}

/// The length of the whole fields at the start of a part of a message.
pub(crate) fn whole_fields_len(part: &[u8]) -> usize {
    let mut rest = part;
    let mut len = 0;
    while field::take(&mut rest).is_ok() {
        len = part.len() - rest.len();
    }
    len
}

/// Any response: its header's revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Revision(pub(crate) i64);

/// A range response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Range {
    pub(crate) revision: i64,
    /// Pairs in the response.
    pub(crate) kvs: u64,
    pub(crate) more: bool,
    /// Pairs in the range.
    pub(crate) count: u64,
    /// Bytes of the whole message.
    pub(crate) bytes: u64,
    /// The last pair's key.
    pub(crate) last_key: Bytes,
    /// The last pair's modification revision.
    pub(crate) last_modified: i64,
    /// The last pair's version.
    pub(crate) last_version: u64,
}

/// A message of RangeStream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Chunk(pub(crate) Range);

/// A response without large values, which is decoded after all.
#[derive(Clone, Debug, Default)]
pub(crate) struct Decoded<M>(pub(crate) M);

/// A transaction's response: what the guarded update needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Txn {
    pub(crate) revision: i64,
    pub(crate) succeeded: bool,
    /// The modification revision in the result of the reading branch; 0 for no key.
    pub(crate) seen: i64,
    /// The version in that result.
    pub(crate) seen_version: u64,
}

/// A watch response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Watch {
    pub(crate) created: bool,
    pub(crate) canceled: bool,
    pub(crate) cancel_reason: String,
    /// The number at the beginning of each event's value, or 0.
    pub(crate) stamps: Vec<u64>,
}

impl Scan for Revision {
    fn merge(&mut self, fields: &[u8]) -> Option<()> {
        for field in field::iter(fields) {
            if let (1, Value::Bytes(header)) = field.ok()? {
                self.0 = header_revision(header)?;
            }
        }
        Some(())
    }
}

impl Scan for Range {
    fn merge(&mut self, fields: &[u8]) -> Option<()> {
        self.bytes += fields.len() as u64;
        let mut last = None;
        for field in field::iter(fields) {
            match field.ok()? {
                (1, Value::Bytes(header)) => self.revision = header_revision(header)?,
                (2, Value::Bytes(kv)) => {
                    self.kvs += 1;
                    last = Some(kv);
                }
                (3, Value::Number(more)) => self.more = more != 0,
                (4, Value::Number(count)) => self.count = count,
                _ => {}
            }
        }
        if let Some(kv) = last {
            for field in field::iter(kv) {
                match field.ok()? {
                    (1, Value::Bytes(key)) => self.last_key = Bytes::copy_from_slice(key),
                    (3, Value::Number(modified)) => self.last_modified = modified.cast_signed(),
                    (4, Value::Number(version)) => self.last_version = version,
                    _ => {}
                }
            }
        }
        Some(())
    }
}

impl Scan for Chunk {
    fn merge(&mut self, fields: &[u8]) -> Option<()> {
        for field in field::iter(fields) {
            if let (1, Value::Bytes(range)) = field.ok()? {
                self.0.merge(range)?;
            }
        }
        Some(())
    }
}

impl<M: prost::Message + Default + 'static> Scan for Decoded<M> {
    fn merge(&mut self, fields: &[u8]) -> Option<()> {
        self.0.merge(fields).ok()
    }
}

impl Scan for Txn {
    fn merge(&mut self, fields: &[u8]) -> Option<()> {
        for field in field::iter(fields) {
            match field.ok()? {
                (1, Value::Bytes(header)) => self.revision = header_revision(header)?,
                (2, Value::Number(succeeded)) => self.succeeded = succeeded != 0,
                (3, Value::Bytes(operation)) => {
                    for field in field::iter(operation) {
                        if let (1, Value::Bytes(range)) = field.ok()? {
                            let range = Range::scan(range)?;
                            self.seen = range.last_modified;
                            self.seen_version = range.last_version;
                        }
                    }
                }
                _ => {}
            }
        }
        Some(())
    }
}

impl Scan for Watch {
    fn merge(&mut self, fields: &[u8]) -> Option<()> {
        for field in field::iter(fields) {
            match field.ok()? {
                (3, Value::Number(created)) => self.created = created != 0,
                (4, Value::Number(canceled)) => self.canceled = canceled != 0,
                (6, Value::Bytes(reason)) => {
                    self.cancel_reason = String::from_utf8_lossy(reason).into()
                }
                (11, Value::Bytes(event)) => self.stamps.push(stamp(event)?),
                _ => {}
            }
        }
        Some(())
    }
}

/// The first eight bytes of an event's value.
fn stamp(event: &[u8]) -> Option<u64> {
    let mut stamp = 0;
    for field in field::iter(event) {
        if let (2, Value::Bytes(kv)) = field.ok()? {
            for field in field::iter(kv) {
                if let (5, Value::Bytes(value)) = field.ok()? {
                    stamp = value.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
                }
            }
        }
    }
    Some(stamp)
}

fn header_revision(header: &[u8]) -> Option<i64> {
    let mut revision = 0;
    for field in field::iter(header) {
        if let (3, Value::Number(number)) = field.ok()? {
            revision = number.cast_signed();
        }
    }
    Some(revision)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drystone_api::etcdserverpb::response_op::Response;
    use drystone_api::{etcdserverpb as pb, mvccpb};
    use proptest::prelude::*;
    use prost::Message as _;

    fn kv(key: &str, mod_revision: i64, value: Vec<u8>) -> mvccpb::KeyValue {
        mvccpb::KeyValue {
            key: key.to_owned().into(),
            mod_revision,
            value: value.into(),
            version: 2,
            lease: -1,
            ..Default::default()
        }
    }

    fn header(revision: i64) -> Option<pb::ResponseHeader> {
        Some(pb::ResponseHeader { cluster_id: u64::MAX, revision, ..Default::default() })
    }

    #[test]
    fn what_matters_is_found() {
        let range = pb::RangeResponse {
            header: header(7),
            kvs: vec![kv("a", 3, vec![1]), kv("b", 5, vec![2; 300])],
            more: true,
            count: 9,
        };
        let bytes = range.encode_to_vec();
        let scanned = Range::scan(&bytes).unwrap();
        assert_eq!((scanned.revision, scanned.kvs, scanned.count), (7, 2, 9));
        assert_eq!((scanned.more, scanned.bytes), (true, bytes.len() as u64));
        assert_eq!((&scanned.last_key[..], scanned.last_modified), (&b"b"[..], 5));
        assert_eq!(Revision::scan(&bytes), Some(Revision(7)));
        assert_eq!(Revision::scan(&bytes[..bytes.len() - 1]), None);

        let op = pb::ResponseOp { response: Some(Response::ResponseRange(range)) };
        let txn = pb::TxnResponse { header: header(8), succeeded: false, responses: vec![op] };
        let expected = Txn { revision: 8, succeeded: false, seen: 5, seen_version: 2 };
        assert_eq!(Txn::scan(&txn.encode_to_vec()), Some(expected));

        let event = |value| mvccpb::Event { kv: Some(kv("a", 1, value)), ..Default::default() };
        let stamped = 77_u64.to_be_bytes().to_vec();
        let watch = pb::WatchResponse {
            created: true,
            events: vec![event(stamped), event(vec![1])],
            ..Default::default()
        };
        let expected = Watch { created: true, stamps: vec![77, 0], ..Watch::default() };
        assert_eq!(Watch::scan(&watch.encode_to_vec()), Some(expected));
    }

    proptest! {
        #[test]
        fn any_bytes_end(bytes: Vec<u8>) {
            let _ = (Range::scan(&bytes), Txn::scan(&bytes), Watch::scan(&bytes));
            let _ = Chunk::scan(&bytes);
        }

        #[test]
        fn a_message_may_be_cut_anywhere(
            values in proptest::collection::vec(0..300_usize, 0..9),
            cut: prop::sample::Index,
        ) {
            let kvs = values.iter().map(|len| kv(&len.to_string(), 3, vec![1; *len])).collect();
            let message =
                pb::RangeResponse { header: header(7), kvs, more: true, count: 900 }.encode_to_vec();
            let cut = cut.index(message.len() + 1);
            let (first, rest) = message.split_at(whole_fields_len(&message[..cut]));
            prop_assert!(cut - first.len() < 400, "at most a part of one pair is left");
            let mut scanned = Range::scan(first).unwrap();
            scanned.merge(rest).unwrap();
            prop_assert_eq!(Some(scanned), Range::scan(&message));
        }

        #[test]
        fn agrees_with_the_decoder(
            keys in proptest::collection::vec("[a-z]{1,9}", 0..9),
            revision: i64,
            count: i64,
        ) {
            let response = pb::RangeResponse {
                header: header(revision),
                kvs: keys.iter().map(|key| kv(key, revision, Vec::new())).collect(),
                more: false,
                count,
            };
            let scanned = Range::scan(&response.encode_to_vec()).unwrap();
            prop_assert_eq!(scanned.revision, revision);
            prop_assert_eq!(scanned.kvs, keys.len() as u64);
            prop_assert_eq!(scanned.count.cast_signed(), count);
            prop_assert_eq!(scanned.last_key, keys.last().cloned().unwrap_or_default());
        }
    }
}
