//! The stored form: key = the id, 8 bytes big-endian; value = `leasepb.Lease`.

use crate::Error;
use drystone_types::LeaseId;
use prost::Message;

/// `leasepb.Lease`
#[derive(Message)]
struct StoredLease {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl_seconds: i64,
    #[prost(int64, tag = "3")]
    remaining_seconds: i64,
}

/// The fields of a lease that survive a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) id: LeaseId,
    pub(crate) ttl_seconds: i64,
    pub(crate) remaining_seconds: i64,
}

pub(crate) fn key(id: LeaseId) -> Vec<u8> {
    id.0.to_be_bytes().to_vec()
}

impl Record {
    /// The bytes that etcd writes: fields ascending, zero fields left out.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let Self { id, ttl_seconds, remaining_seconds } = *self;
        StoredLease { id: id.0, ttl_seconds, remaining_seconds }.encode_to_vec()
    }

    /// Reads a stored pair. Unknown fields are skipped, as protobuf asks.
    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<Self, Error> {
        let corrupt = |reason| Error::Corrupt { key: key[..key.len().min(16)].to_vec(), reason };
        let id = key.try_into().map_err(|_| corrupt("the key is not eight bytes long"))?;
        let id = LeaseId(i64::from_be_bytes(id));

        let stored = StoredLease::decode(value)
            .map_err(|_| corrupt("the value is not a valid protobuf message"))?;
        if stored.id != id.0 || id.is_none() {
            return Err(corrupt("the lease ID does not match the key"));
        }

        Ok(Self {
            id,
            ttl_seconds: stored.ttl_seconds,
            remaining_seconds: stored.remaining_seconds,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn bytes_are_those_of_leasepb() {
        let record = Record { id: LeaseId(5), ttl_seconds: 300, remaining_seconds: 0 };
        assert_eq!(record.encode(), [0x08, 5, 0x10, 0xac, 0x02]);
        let record = Record { id: LeaseId(-1), ttl_seconds: 2, remaining_seconds: 1 };
        let mut expected = vec![0x08];
        expected.extend([0xff; 9]);
        expected.extend([0x01, 0x10, 2, 0x18, 1]);
        assert_eq!(record.encode(), expected);

        let record = Record { id: LeaseId(i64::MAX), ttl_seconds: 0, remaining_seconds: i64::MIN };
        let expected = [&[0x08][..], &[0xff; 8], &[0x7f, 0x18], &[0x80; 9], &[0x01]].concat();
        assert_eq!(record.encode(), expected);
    }

    #[test]
    fn unknown_fields_are_skipped_and_damage_is_named() {
        let id = key(LeaseId(5));
        let value = [0x08, 5, 0x10, 9, 0x22, 2, 1, 2, 0x29, 0, 0, 0, 0, 0, 0, 0, 0];
        let record = Record::decode(&id, &value).unwrap();
        assert_eq!(record, Record { id: LeaseId(5), ttl_seconds: 9, remaining_seconds: 0 });
        for cut in [1, 3, 5, 7, 12] {
            assert!(Record::decode(&id, &value[..cut]).is_err(), "{cut}");
        }
        assert!(Record::decode(b"short", &value).is_err());
        assert!(Record::decode(&key(LeaseId(6)), &value).is_err());
    }

    proptest! {
        #[test]
        fn records_read_back(id in any::<i64>(), ttl in any::<i64>(), left in any::<i64>()) {
            prop_assume!(id != 0);
            let record =
                Record { id: LeaseId(id), ttl_seconds: ttl, remaining_seconds: left };
            prop_assert_eq!(Record::decode(&key(record.id), &record.encode()), Ok(record));
        }

        #[test]
        fn any_bytes_are_safe(id in any::<[u8; 8]>(), value in any::<Vec<u8>>()) {
            let _ = Record::decode(&id, &value);
        }
    }
}
