//! Answers to range reads: as a whole, page by page, or in chunks.

pub(crate) mod admit;
pub(crate) mod budget;
pub(crate) mod chunks;
pub(crate) mod layout;
pub(crate) mod paged;
pub(crate) mod pieces;
pub(crate) mod streamed;

use drystone_machine::convert;
use drystone_mvcc::OpError;
use tonic::Status;

/// The gRPC status for a refused or failed read.
pub(crate) fn read_error(error: OpError) -> Status {
    match convert::refusal(error) {
        Ok(refusal) => refusal.into(),
        Err(failure) => {
            tracing::error!(%failure, "failed to read keys from the store");
            Status::internal(failure.to_string())
        }
    }
}
