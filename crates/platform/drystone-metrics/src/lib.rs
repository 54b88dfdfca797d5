//! Definitions of all Drystone metrics, and the registry that collects them.
//!
//! # What it is
//! [`TABLE`] lists all metric families: etcd's metrics, with etcd's names and meanings, and
//! Drystone's own metrics, which start with `drystone_`. A [`Registry`] holds one server's values
//! and hands out handles from the `metrics` crate. It accepts only names in the table, which
//! [`metric!`] checks at compile time. [`Registry::render`] writes the Prometheus text format,
//! [`Scrape`] parses that format, and [`page()`] generates `docs/reference/metrics.md`.
//!
//! # What it is not
//! This crate does not record anything by itself, and installs no recorder and starts no threads. Each
//! server in a process has its own registry, which can also forward to the program's recorder.
//!
//! # The model
//! A *family* is a row of the table. A *series* is a family with specific label values. Handles are
//! created once, at server startup. After that, updating a counter takes one atomic addition,
//! updating a histogram takes three, and memory use never grows.
//!
//! # Example
//! ```
//! use drystone_metrics::{Registry, metric};
//!
//! let registry = Registry::new();
//! let granted = registry.counter(metric!("etcd_debugging_lease_granted_total"), &[]);
//! granted.increment(2);
//! assert!(registry.render().contains("\netcd_debugging_lease_granted_total 2\n"));
//! ```
//!
//! # Invariants
//! * A family whose label values come from external input has a bounded number of series.
//!   Additional values are counted under `other`.
//! * The output is sorted by name and labels, so that two scrapes can be compared.

mod bounds;
mod family;
mod forward;
mod histogram;
mod number;
mod page;
mod registry;
mod scrape;
mod table;

pub use bounds::Bounds;
pub use family::{Family, Here, Kind, Section};
pub use metrics::{Counter, Gauge, Histogram};
pub use page::page;
pub use registry::{Registry, SERIES_MAX};
pub use scrape::{BrokenScrape, Sample, Scrape, Scraped};
pub use table::{TABLE, find};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
