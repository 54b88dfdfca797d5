//! The objects of one kind in the store, and the transactions that write them.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use bytes::Bytes;
use drystone_api::etcdserverpb as pb;
use tokio::sync::Mutex;
use tonic::Status;

use super::objects::Objects;
use super::trailer;
use crate::Error;
use crate::keys::under;
use crate::load::Recorder;
use crate::scan::{Decoded, Txn};
use crate::wire::Call;
use crate::work::{Env, compare_and_swap};
use crate::written::Written;

const PAGE_KEYS: i64 = 10_000;
/// A comparison fails after a lost response, or if another program writes the key.
const ATTEMPTS_MAX: usize = 3;

/// The last known state of a key; zeros if it does not exist.
#[derive(Debug, Default)]
struct Known {
    revision: i64,
    version: u64,
}

#[derive(Debug)]
pub(super) struct Resource {
    env: Arc<Env>,
    objects: Objects,
    /// Of all its keys.
    pub(super) prefix: Vec<u8>,
    /// Each is locked during a write: as in Kubernetes, writers of one object rarely meet.
    known: Vec<Mutex<Known>>,
    /// The highest revision of an acknowledged write.
    pub(super) acknowledged: AtomicI64,
    pub(super) conflicts: AtomicU64,
    written: Written,
}

impl Resource {
    pub(super) fn new(env: &Arc<Env>, folder: &str, objects: Objects, number: u64) -> Resource {
        Resource {
            env: env.clone(),
            objects,
            prefix: format!("{}{folder}", env.common.prefix).into_bytes(),
            known: (0..number).map(|_| Mutex::default()).collect(),
            acknowledged: AtomicI64::new(0),
            conflicts: AtomicU64::new(0),
            written: Written::new(env.common.clean),
        }
    }

    /// Learns which objects exist, and their revisions.
    pub(super) async fn read_revisions(&self) -> Result<(), Status> {
        // Hashes take a tenth of the memory of the keys.
        let hasher = RandomState::new();
        let by_hash: HashMap<u64, &Mutex<Known>> = (0..)
            .zip(&self.known)
            .map(|(index, known)| (hasher.hash_one(&self.objects.key(index)[..]), known))
            .collect();
        let (key, range_end) = under(&self.prefix);
        let mut request = pb::RangeRequest {
            key,
            range_end,
            limit: PAGE_KEYS,
            keys_only: true,
            ..Default::default()
        };
        loop {
            let Decoded::<pb::RangeResponse>(page) =
                self.env.wire(0).call(Call::Range, &request).await?;
            for kv in &page.kvs {
                let name = kv.key.get(self.env.common.prefix.len()..).unwrap_or_default();
                if let Some(known) = by_hash.get(&hasher.hash_one(name)) {
                    let version = kv.version.cast_unsigned();
                    *known.lock().await = Known { revision: kv.mod_revision, version };
                }
            }
            match page.kvs.last() {
                Some(last) if page.more => request.key = [&last.key[..], b"\0"].concat().into(),
                _ => return Ok(()),
            }
        }
    }

    /// The indexes of the objects that do not exist.
    pub(super) async fn missing(&self) -> Vec<u64> {
        let mut missing = Vec::new();
        for (index, known) in (0..).zip(&self.known) {
            if known.lock().await.version == 0 {
                missing.push(index);
            }
        }
        missing
    }

    /// Writes the next version of an object, as kube-apiserver's `GuaranteedUpdate` does.
    pub(super) async fn write(
        &self,
        worker: usize,
        index: u64,
        recorder: &Recorder,
    ) -> Result<(), Status> {
        let mut known = self.known[usize::try_from(index).expect("it is an index")].lock().await;
        for _ in 0..ATTEMPTS_MAX {
            let version = known.version + 1;
            let (key, value) = self.pair(index, version);
            let bytes = value.len() as u64;
            let request = compare_and_swap(key, value, known.revision);
            let txn: Txn = self.env.wire(worker).call(Call::Txn, &request).await?;
            if txn.succeeded {
                self.written.insert(index);
                *known = Known { revision: txn.revision, version };
                self.acknowledged.fetch_max(txn.revision, Ordering::Relaxed);
                recorder.items.fetch_add(1, Ordering::Relaxed);
                recorder.bytes.fetch_add(bytes, Ordering::Relaxed);
                return Ok(());
            }
            *known = Known { revision: txn.seen, version: txn.seen_version };
            self.conflicts.fetch_add(1, Ordering::Relaxed);
        }
        Err(Status::aborted("another program is writing to the same keys"))
    }

    /// Deletes the objects that this run has written.
    pub(super) async fn clean(&self) -> Result<(), Error> {
        let prefix = self.env.common.prefix.as_bytes();
        let key_of = |index| Bytes::from([prefix, &self.objects.key(index)[..]].concat());
        self.written.delete(self.env.wire(0), key_of).await
    }

    fn pair(&self, index: u64, version: u64) -> (Bytes, Bytes) {
        let (mut text, key_len) = self.objects.text(index, version, trailer::BYTES);
        trailer::append(&mut text, version);
        let key = [self.env.common.prefix.as_bytes(), &text[..key_len]].concat();
        (key.into(), Bytes::from(text).slice(key_len..))
    }
}
