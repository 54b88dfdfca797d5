//! A running member: its threads, and three handles for all other code.
//!
//! | handle | its holder may |
//! |---|---|
//! | [`cluster::Cluster`] | see leader, members and progress, and reach other members |
//! | [`reader::Reader`] | also confirm a linearizable read, and read the keys |
//! | [`proposer::Proposer`] | also propose, and send requests to the member's threads |

pub(crate) mod alarm;
mod authors;
pub(crate) mod auto_compact;
pub(crate) mod checkpoint;
pub(crate) mod cluster;
pub(crate) mod directory;
pub(crate) mod etcd_checks;
pub(crate) mod failure;
pub(crate) mod hub;
pub(crate) mod idle;
pub(crate) mod ids;
pub(crate) mod inbox;
mod inline_budget;
pub(crate) mod inputs;
pub(crate) mod paced;
pub(crate) mod proposer;
pub(crate) mod quarantine;
pub(crate) mod reader;
pub(crate) mod recent;
pub(crate) mod restart;
pub(crate) mod save_timers;
pub(crate) mod settings;
pub(crate) mod shrink;
pub(crate) mod snapshots;
pub(crate) mod threads;
pub(crate) mod timeout;
pub(crate) mod timers;
pub(crate) mod times;
pub(crate) mod transport;
pub(crate) mod view;
mod wait;
pub(crate) mod waiters;
pub(crate) mod writes;
