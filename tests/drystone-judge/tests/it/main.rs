//! The checkers must accept correct histories and find all violations.

mod leases;
mod liveness;
mod promises;
mod random;
mod rebuild;
mod revisions;
mod rig;
mod search;
mod segment;
mod watches;
mod witness;
mod world;
