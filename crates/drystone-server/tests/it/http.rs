//! HTTP/1 endpoints, tested over real sockets.

pub(crate) mod ask;
mod etcd;
mod paths;
mod ports;
mod probes;
mod profiles;
mod socket;
mod web;
