//! Incoming messages, from a stream or a POST: their checks, and the call of the handler.

use super::Shared;
use crate::StepRefused;
use drystone_raft::Message;

/// Why a message was not delivered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NotDelivered {
    #[error("cannot process message from removed member")]
    Removed,
    #[error("cannot process message to mismatch member")]
    Misrouted,
    #[error("cannot process message from a member with another history")]
    OtherHistory,
    #[error(transparent)]
    Malformed(#[from] drystone_raft::MessageError),
    #[error(transparent)]
    Refused(#[from] StepRefused),
}

/// Checks the sender and the recipient of a message.
pub(crate) fn admit(shared: &Shared, message: &Message) -> Result<(), NotDelivered> {
    if shared.handler.inbox.is_removed(message.from) {
        return Err(NotDelivered::Removed);
    }
    if message.to != shared.config.member {
        return Err(NotDelivered::Misrouted);
    }
    // A stream may have been opened before one of the two knew its history.
    if shared.handler.lineage.refuses_history(message.from).is_some() {
        return Err(NotDelivered::OtherHistory);
    }
    Ok(message.check(shared.config.member)?)
}

/// Passes a message from the network to the member.
pub(crate) fn deliver(shared: &Shared, message: Message) -> Result<(), NotDelivered> {
    admit(shared, &message)?;
    Ok(shared.handler.inbox.step(message)?)
}
