//! The gRPC services, and the layers around them.

pub(crate) mod auth;
pub(crate) mod checkpoint_archive;
pub(crate) mod checks;
pub(crate) mod cluster;
pub(crate) mod downgrade;
pub(crate) mod election;
pub(crate) mod framing;
pub(crate) mod gzip;
pub(crate) mod health;
pub(crate) mod kv;
pub(crate) mod lease;
pub(crate) mod lock;
pub(crate) mod maintenance;
pub(crate) mod recipe;
pub(crate) mod shutdown;
pub(crate) mod snapshot;
pub(crate) mod stack;
pub(crate) mod texts;
pub(crate) mod unary;
pub(crate) mod watch;
