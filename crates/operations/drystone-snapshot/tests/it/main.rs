//! Snapshots of random stores: written, read, restored and damaged.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod damage;
mod resume;
mod round_trip;
mod stores;
