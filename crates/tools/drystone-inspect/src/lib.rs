#![doc = include_str!("../README.md")]
//!
//! # Invariants
//! * Memory use does not grow with the number of keys. Data that must be sorted goes into unnamed
//!   temporary files.
//! * A revert changes a key only if its modification revision is the one that the plan saw.
//! * A recorded revert syncs a key's old value to disk before it writes that key. Undoing the
//!   revert writes no other keys.
//! * A time never resolves to a revision that was written after that time, according to the clocks
//!   of most members.
//! * When a cluster is connected, a backup shows only the keys that the user can read in that
//!   cluster.

mod audit;
mod authors;
mod backup;
mod backup_log;
mod cluster;
mod deletions;
mod diff;
mod error;
mod events;
mod file;
mod history;
mod http;
mod identity;
mod index;
mod inspector;
mod lines;
mod load;
mod members;
mod point;
mod private_dir;
mod progress;
mod recent;
pub mod revert;
mod roots;
mod survey;
mod temp_table;
pub mod tenancy;
pub mod text;
mod time;
mod times;
mod usage;
mod view;

pub use backup::ExportReport;
pub use backup::{Backup, set_program};
pub use cluster::Cluster;
pub use diff::{Change, Diff};
pub use drystone_common::KeySelection;
pub use drystone_mvcc::{Space, Usage};
pub use drystone_values::Secrets;
pub use error::{Error, Result};
pub use history::History;
pub use http::http_get;
pub use inspector::Inspector;
pub use lines::ValueDiff;
pub use load::{Grouping, Load, Measure, Rate};
pub use members::{Member, Reached};
pub use point::Point;
pub use private_dir::PrivateDir;
pub use progress::Progress;
pub use time::{format_time, now_ms};
pub use times::Times;
pub use view::{Page, View};

// For `drystone ctl` and the console.
pub use {
    audit::{AuditLine, AuditSearch},
    authors::{DiffAuthors, by_whom, client_of},
    backup::snapshot_records,
    deletions::{Deleted, Deletions, Revisions},
    drystone_api::activitypb::Authorship,
    identity::Identity,
    load::{LoadWindow, Scope},
    recent::{Mark, Moment, Recent},
    roots::may_be_namespace,
    time::{Zone, format_age},
};
