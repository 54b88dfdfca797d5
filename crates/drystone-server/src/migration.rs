//! A cluster with members of etcd (`docs/migration.md`).

pub(crate) mod agreement;
pub(crate) mod convert;
mod decision;
pub(crate) mod programs;
mod progress;
pub(crate) mod snapshots;
