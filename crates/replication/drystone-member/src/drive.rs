//! The loops that drive a member: what its threads do between two waits.
//!
//! Each loop takes inputs and the time and returns what is to happen next. None of them has a
//! thread, a channel, a lock or a clock: the server runs each on a thread of its own, and the
//! simulator runs the same code as an actor under simulated time.
//!
//! ```text
//!   clients, peers --Input--> consensus --LogInput--> log
//!                                 |  ^                 |
//!                        ApplyInput  +---- progress ---+
//!                                 v  |
//!                               apply --events--> watch --> streams
//! ```

mod apply;
mod consensus;
mod inbox;
mod log;
mod pause;
mod watch;

pub use apply::{
    AppliedBatch, ApplyAnswer, ApplyDriver, ApplyInput, ApplyLoop, ApplyLoopConfig, ApplyStep,
    Swept,
};
pub use consensus::{
    ConsensusAnswer, ConsensusDriver, ConsensusLoop, ConsensusLoopConfig, Input, Progress, Round,
};
pub use inbox::Inbox;
pub use log::{LogInput, LogLoop, LogLoopConfig};
pub use pause::HubPause;
pub use watch::{Ending, Room, WATCH_TICK, WatchDriver, WatchLoop};

use drystone_api::errors::EtcdError;
use std::fmt::Debug;

/// How a program answers those who wait for a member: the server through channels, the simulator
/// by the number of a request.
pub trait Replies: Debug + 'static {
    /// The way of one answer.
    type Reply<T: Debug>: Debug;
}

/// A linearizable read that waits until it may look at the store.
pub type Read<C> = <C as Replies>::Reply<Result<(), EtcdError>>;
