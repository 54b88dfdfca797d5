//! Handshakes over in-memory pipes, with certificates created for each test.

mod auto;
mod certificates;
mod dialling;
mod files;
mod generated;
mod letting_in;
mod revocation;
mod rig;
mod rotation;
