//! The stored form: key = the id, 8 bytes big-endian; value = `leasepb.Lease`.

use crate::Error;
use drystone_common::field::{self, Value};
use drystone_types::LeaseId;

const ID: u64 = 1;
const TTL: u64 = 2;
const REMAINING_TTL: u64 = 3;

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
        let mut out = Vec::with_capacity(24);
        field::put_number(&mut out, ID, self.id.0.cast_unsigned());
        field::put_number(&mut out, TTL, self.ttl_seconds.cast_unsigned());
        field::put_number(&mut out, REMAINING_TTL, self.remaining_seconds.cast_unsigned());
        out
    }

    /// Reads a stored pair. Unknown fields are skipped, as protobuf asks.
    pub(crate) fn decode(key: &[u8], value: &[u8]) -> Result<Self, Error> {
        let corrupt = |reason| Error::Corrupt { key: key[..key.len().min(16)].to_vec(), reason };
        let id = key.try_into().map_err(|_| corrupt("the key is not eight bytes long"))?;
        let id = LeaseId(i64::from_be_bytes(id));

        let mut record = Self { id: LeaseId(0), ttl_seconds: 0, remaining_seconds: 0 };
        for field in field::iter(value) {
            match field.map_err(corrupt)? {
                (ID, Value::Number(id)) => record.id = LeaseId(id.cast_signed()),
                (TTL, Value::Number(ttl)) => record.ttl_seconds = ttl.cast_signed(),
                (REMAINING_TTL, Value::Number(ttl)) => record.remaining_seconds = ttl.cast_signed(),
                _ => {}
            }
        }

        if record.id != id || id.is_none() {
            return Err(corrupt("the lease ID does not match the key"));
        }
        Ok(record)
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
