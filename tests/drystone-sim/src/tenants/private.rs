//! The store that a tenant would have for itself.

use crate::world::script::{Outcome, encode};
use drystone_api::etcdserverpb::{CompactionRequest, InternalRaftRequest, PutRequest};
use drystone_backend::MemBackend;
use drystone_machine::command::Command;
use drystone_machine::{FeatureLevel, Machine, MachineConfig};
use drystone_mvcc::Snapshot;
use drystone_types::{Entry, Term};
use prost::Message as _;
use std::sync::Arc;
use std::time::Duration;

pub(super) struct PrivateStore {
    pub(super) machine: Machine,
}

impl PrivateStore {
    pub(super) fn new() -> Self {
        let machine = Machine::open(Arc::new(MemBackend::new()), MachineConfig::default());
        let mut store = Self { machine: machine.expect("an empty store opens") };
        let publish = InternalRaftRequest {
            cluster_member_attr_set: Some(Default::default()),
            ..Default::default()
        };
        let raise = [publish.encode_to_vec(), FeatureLevel::ETCD_RULES.raise([])].concat();
        store.apply_data(raise).expect("the level is known");
        store
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        self.machine.reader().snapshot()
    }

    pub(super) fn apply(&mut self, command: Command) -> Outcome {
        self.apply_data(encode(0, "", command).into())
    }

    fn apply_data(&mut self, data: Vec<u8>) -> Outcome {
        let index = self.machine.applied().index.next();
        let entry = Entry { index, term: Term(1), data: data.into(), ..Entry::default() };
        let output = self.machine.apply(&[entry], Duration::ZERO);
        output.expect("a store in memory does not fail").outcomes.remove(0).answer
    }

    /// Takes up revisions with puts of the empty key, which no read and no watcher sees.
    pub(super) fn fill_up_to(&mut self, revision: i64) {
        while self.snapshot().revision() < revision {
            self.apply(Command::Put(PutRequest::default())).expect("nothing refuses a put");
        }
    }

    pub(super) fn compact(&mut self, revision: i64) -> Outcome {
        self.apply(Command::Compact(CompactionRequest { revision, physical: false }))
    }
}
