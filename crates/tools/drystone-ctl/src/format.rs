//! How etcd's command-line tools print tables and sizes.

use crate::print::{table as draw, units};

/// A table with box characters. Each row has a cell for each title.
#[must_use]
pub fn table(titles: &[String], rows: &[Vec<String>]) -> String {
    draw::draw(titles, rows)
}

/// A number of bytes in units of 1000, such as `20 kB`.
#[must_use]
pub fn size(bytes: i64) -> String {
    units::bytes(bytes)
}
