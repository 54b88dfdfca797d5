//! The store that a tenant would have for itself.

use super::cluster::{Outcome, apply, attributes, entry};
use drystone_api::etcdserverpb::{CompactionRequest, InternalRaftRequest, PutRequest};
use drystone_backend::MemBackend;
use drystone_machine::{FeatureLevel, Machine, MachineConfig};
use drystone_mvcc::Snapshot;
use prost::Message as _;
use std::sync::Arc;

pub(super) struct PrivateStore {
    pub(super) machine: Machine,
}

impl PrivateStore {
    pub(super) fn new() -> Self {
        let machine = Machine::open(Arc::new(MemBackend::new()), MachineConfig::default());
        let mut store = Self { machine: machine.expect("an empty store opens") };
        let raise = [attributes().encode_to_vec(), FeatureLevel::ETCD_RULES.raise([])].concat();
        store.apply_data(raise).expect("the level is known");
        store
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        self.machine.reader().snapshot()
    }

    pub(super) fn apply(&mut self, request: &InternalRaftRequest) -> Outcome {
        self.apply_data(request.encode_to_vec())
    }

    fn apply_data(&mut self, data: Vec<u8>) -> Outcome {
        let entry = entry(self.machine.applied().index.0 + 1, data);
        apply(&mut self.machine, &entry).expect("a store in memory does not fail")
    }

    /// Takes up revisions with puts of the empty key, which no read and no watcher sees.
    pub(super) fn fill_up_to(&mut self, revision: i64) {
        let put = InternalRaftRequest { put: Some(PutRequest::default()), ..Default::default() };
        while self.snapshot().revision() < revision {
            self.apply(&put).expect("nothing refuses a put");
        }
    }

    pub(super) fn compact(&mut self, revision: i64) -> Outcome {
        let compaction = Some(CompactionRequest { revision, physical: false });
        self.apply(&InternalRaftRequest { compaction, ..Default::default() })
    }
}
