//! The tables, run against the binary that cargo built and the etcd of this machine.

mod alone;
mod clients;
mod gateway;
mod h2spec;
mod habits;
mod metrics;
mod rust_client;
mod secure;
mod tables;
mod turns;
