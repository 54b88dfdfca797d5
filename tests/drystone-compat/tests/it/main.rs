//! What users of released versions rely on.

mod ctl;
mod flags;
mod monitoring;
mod programs;
mod released_archive;
mod released_cluster;
mod released_data;
mod released_examples;
mod server;
