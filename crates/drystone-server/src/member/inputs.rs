//! Messages to the member's thread and to the apply thread.

use drystone_api::errors::EtcdError;
use drystone_machine::{Answer, Machine};
use drystone_member::drive::{self, Replies};
use std::fmt::{self, Debug};
use tokio::sync::oneshot;

/// Requests of this server wait at a channel for their one reply.
#[derive(Debug)]
pub(crate) struct Oneshot;

impl Replies for Oneshot {
    type Reply<T: Debug> = oneshot::Sender<T>;
}

/// Carries the result of one proposal to the request that waits for it.
pub(crate) type Reply = oneshot::Sender<Result<Answer, EtcdError>>;
/// Lets a linearizable read continue.
pub(crate) type ReadToken = oneshot::Sender<Result<(), EtcdError>>;
/// Inputs of the member's thread.
pub(crate) type Input = drive::Input<Oneshot>;
pub(crate) type Inbox = drive::Inbox<Oneshot>;
/// Inputs of the apply thread.
pub(crate) type ApplyInput = drive::ApplyInput<Oneshot>;

/// A short read of the state machine, which sends its own reply.
pub(crate) struct Inspect(pub(crate) Box<dyn FnOnce(&Machine) + Send>);

impl Debug for Inspect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Inspect")
    }
}
