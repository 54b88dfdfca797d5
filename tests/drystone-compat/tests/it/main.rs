//! What users of released versions rely on.

mod ctl;
mod flags;
mod monitoring;
mod released_archive;
mod released_cluster;
mod released_data;
mod server;
