//! A running member: the state that its parts share, its threads, and who may do what.

pub(crate) mod access;
pub(crate) mod alarm;
pub(crate) mod auto_compact;
pub(crate) mod backup;
pub(crate) mod checkpoint;
pub(crate) mod handles;
pub(crate) mod hub;
pub(crate) mod ids;
pub(crate) mod inbox;
pub(crate) mod inputs;
pub(crate) mod paced;
pub(crate) mod passwords;
pub(crate) mod quarantine;
pub(crate) mod read_batch;
pub(crate) mod requests;
pub(crate) mod shared;
pub(crate) mod snapshots;
pub(crate) mod threads;
pub(crate) mod timeout;
pub(crate) mod tokens;
pub(crate) mod transport;
pub(crate) mod view;
pub(crate) mod writes;
