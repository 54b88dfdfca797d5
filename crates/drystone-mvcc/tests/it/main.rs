//! Tests of the store's public interface.
#![expect(clippy::unwrap_used, reason = "tests fail by panicking")]

mod compaction;
mod deferred;
mod estimate;
mod hashes;
mod history;
mod large_delete;
mod ledger;
mod model;
mod quotas;
mod raises;
mod reference;
mod rig;
mod summaries;
mod threads;
mod vectors;
