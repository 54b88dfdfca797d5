#![doc = include_str!("../README.md")]

mod config;
mod error;
mod machine;
mod replica;
mod storage;
mod transfer;

pub use config::Config;
pub use error::Error;
pub use machine::{DiskState, Pieces, StateMachine};
pub use replica::DurableReplica;

pub use bytes::Bytes;
pub use drystone_raft::{self as raft, Message};
pub use drystone_types::{self as types, Applied, Entry, MemberId};
pub use drystone_wal as wal;
