//! What users of released versions rely on.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod ctl;
mod flags;
mod monitoring;
mod programs;
mod released_archive;
mod released_data;
mod released_examples;
mod server;
