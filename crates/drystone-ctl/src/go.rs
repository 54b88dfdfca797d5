//! Go's text formats that the command line needs. Scripts depend on these texts, so they are
//! reproduced exactly.

mod argify;
mod errno;

pub(crate) use argify::{is_space, split_args};
pub(crate) use drystone_go::{
    format_duration, parse_duration, parse_hex_i64, parse_hex_u64, parse_i64, quote, scan_quoted,
};
pub(crate) use errno::io_error;
