//! Coordination between clients, with the keys of etcd's Go packages `concurrency` and `recipes`.
//!
//! Every `select!` in this crate is `biased`, so that a simulation repeats from its seed.

mod barrier;
mod claim;
mod election;
mod lock;
mod queue;
mod session;
mod stm;

pub use barrier::{Barrier, DoubleBarrier};
pub use election::{Leader, Leadership};
pub use lock::LockGuard;
pub use queue::Queue;
pub use session::Session;
pub use stm::{Isolation, Stm};

use crate::Kv;

impl Kv {
    /// The namespace `name/`.
    pub(crate) fn below(&self, name: impl AsRef<[u8]>) -> Kv {
        self.namespace(name).namespace("/")
    }
}
