//! The decisions behind the operator commands. The server, the command line and the simulator share them.
//!
//! Membership decisions are functions of a [`ClusterSurvey`](drystone_api::adminpb::ClusterSurvey), so an interrupted
//! command continues from whatever it finds. Errors are texts for the operator. Only [`local`] uses sockets.
//!
//! # Invariants
//!
//! * A member that does not respond never counts as healthy.
//! * A member never starts without data under an ID that has run before.
//! * A restore switches only to a complete copy, which every running member has read back.
#![doc(hidden)]

pub mod findings;
pub mod join;
pub mod local;
pub mod quorum;
pub mod recover;
pub mod replace;
pub mod restore;
pub mod source;
pub mod survey;

#[cfg(test)]
mod tests;
