//! The proposals whose clients wait for a result.

use crate::member::inputs::Reply;
use dashmap::DashMap;
use drystone_common::splitmix;
use std::hash::{BuildHasherDefault, Hasher};

/// By request ID. This member chooses the IDs, so the map needs no protection against crafted collisions.
pub(crate) type Waiters = DashMap<u64, Reply, BuildHasherDefault<IdHasher>>;

#[derive(Debug, Default)]
pub(crate) struct IdHasher(u64);

impl Hasher for IdHasher {
    fn write(&mut self, _: &[u8]) {
        unreachable!("a request ID is a u64");
    }

    fn write_u64(&mut self, id: u64) {
        self.0 = id;
    }

    fn finish(&self) -> u64 {
        splitmix::finalize(self.0)
    }
}
