#![doc = include_str!("../README.md")]

mod config;
mod error;
mod replica;
mod storage;

pub use config::Config;
pub use error::Error;
pub use replica::{DurableReplica, StateMachine};

pub use bytes::Bytes;
pub use drystone_raft::{self as raft, Message};
pub use drystone_types::{self as types, Entry, MemberId};
pub use drystone_wal as wal;
