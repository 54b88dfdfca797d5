//! Records which keys a run has written, so that `--clean` deletes those keys and no others.

use std::collections::BTreeMap;

use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use drystone_api::etcdserverpb::request_op::Request;
use parking_lot::Mutex;

use crate::Error;
use crate::scan::Revision;
use crate::wire::{Call, Wire};

/// The maximum number of operations per transaction. etcd's default limit is 128.
pub(crate) const TXN_OPS_MAX: u64 = 100;
/// The approximate maximum size of a transaction: a third of etcd's default limit.
pub(crate) const TXN_BYTES_MAX: u64 = 512 << 10;

/// The indexes of the keys whose writes the server has acknowledged.
///
/// This is a sparse bitmap, so its size is bounded by the key space, however long the run lasts.
#[derive(Debug)]
pub(crate) struct Written {
    /// Maps `index / 64` to the bits of those 64 keys. `None` without `--clean`.
    words: Option<Mutex<BTreeMap<u64, u64>>>,
}

impl Written {
    pub(crate) fn new(is_enabled: bool) -> Written {
        Written { words: is_enabled.then(Mutex::default) }
    }

    pub(crate) fn insert(&self, index: u64) {
        if let Some(words) = &self.words {
            *words.lock().entry(index / 64).or_default() |= 1 << (index % 64);
        }
    }

    /// Removes and returns the lowest index.
    fn pop(&self) -> Option<u64> {
        let mut words = self.words.as_ref()?.lock();
        let mut word = words.first_entry()?;
        let bits = *word.get();
        let index = *word.key() * 64 + u64::from(bits.trailing_zeros());
        match bits & (bits - 1) {
            0 => word.remove(),
            rest => word.insert(rest),
        };
        Some(index)
    }

    /// Deletes the recorded keys in batches. `key_of` returns the key for an index.
    pub(crate) async fn delete(
        &self,
        wire: &Wire,
        key_of: impl Fn(u64) -> Bytes,
    ) -> Result<(), Error> {
        loop {
            let mut txn = pb::TxnRequest::default();
            let mut bytes = 0;
            while (txn.success.len() as u64) < TXN_OPS_MAX && bytes < TXN_BYTES_MAX {
                let Some(index) = self.pop() else { break };
                let key = key_of(index);
                bytes += key.len() as u64;
                // Never a range: another program's keys can sort between any two of ours.
                let delete = pb::DeleteRangeRequest { key, ..Default::default() };
                let request = Some(Request::RequestDeleteRange(delete));
                txn.success.push(pb::RequestOp { request });
            }
            if txn.success.is_empty() {
                return Ok(());
            }
            wire.call::<Revision>(Call::Txn, &txn).await.map_err(Error::step("deleting keys"))?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_index_is_returned_once_and_only_if_enabled() {
        for (is_enabled, expected) in [(true, vec![0, 63, 64, u64::MAX]), (false, Vec::new())] {
            let written = Written::new(is_enabled);
            for index in [64, 0, u64::MAX, 63, 0] {
                written.insert(index);
            }
            assert_eq!(Vec::from_iter(std::iter::from_fn(|| written.pop())), expected);
        }
    }
}
