//! A cluster with members of etcd (`docs/migration.md`).

pub(crate) mod agreement;
mod census;
pub(crate) mod convert;
pub(crate) mod programs;
mod progress;
pub(crate) mod snapshots;
