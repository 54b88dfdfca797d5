//! The decision logic behind the operator commands, shared by the server, the command line and the simulator.
//!
//! Membership decisions are functions of a [`ClusterSurvey`](drystone_api::adminpb::ClusterSurvey), so an interrupted
//! command resumes from the current state. Errors are messages for the operator. Only [`local`] uses sockets.
//!
//! # Invariants
//!
//! * A member that does not respond never counts as healthy.
//! * A member with no data never starts under an ID that has been used before.
//! * A restore switches only to a complete copy, which every running member has read back.

pub mod findings;
pub mod join;
pub mod local;
pub mod quorum;
pub mod recover;
pub mod replace;
pub mod restore;
pub mod revisions;
pub mod source;
pub mod survey;

/// The response header in which `Defragment` says what it could not erase.
pub const WARNING_HEADER: &str = "drystone-warning";

#[cfg(test)]
mod tests;
