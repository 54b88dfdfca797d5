//! Go's text formats that the command line needs. Scripts depend on these texts, so they are
//! reproduced exactly.

mod argify;

pub(crate) use argify::split_args;
pub(crate) use drystone_common::text::io_error;
pub(crate) use drystone_go::{format_duration, parse_i64, quote, read, scan_quoted};
