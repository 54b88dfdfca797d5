//! The behavior that etcd's programs inherit from Go and its libraries.
//!
//! # What it is
//! [`flags`] parses command lines like cobra and pflag, and [`net`] opens listeners like `net.Listen`.
//! The top-level functions parse and format values like `strconv` and `time`, with the same error
//! messages. The `read` module parses all of Drystone's times, durations, sizes and IDs, and accepts
//! more formats than Go does.
//!
//! # What it is not
//! This crate does not define any etcd command or flag. The server's command line follows Go's `flag`
//! package, whose rules differ from pflag's. `drystone-config` parses that command line, and uses this
//! crate only for the values.
//!
//! # Example
//! ```
//! assert_eq!(drystone_go::parse_i64_any_base("0x1_0"), Ok(16));
//! assert_eq!(drystone_go::parse_nanoseconds("1.5s"), Ok(1_500_000_000));
//! ```
//!
//! # Invariants
//! * No input causes a panic.

#[cfg(feature = "io")]
pub mod dial;
mod duration;
pub mod flags;
pub mod grpc;
#[cfg(feature = "io")]
pub mod half_close;
pub mod net;
mod number;
pub mod origin;
pub mod process;
pub mod proxy;
mod quote;
pub mod read;
pub mod rotation;
#[cfg(feature = "io")]
pub mod signals;

pub use duration::{DurationError, format_duration, format_nanoseconds, parse_nanoseconds};
pub use number::{
    NumberError, NumberErrorKind, format_bytes, parse_bool, parse_hex_i64, parse_hex_u64,
    parse_i64, parse_i64_any_base, parse_u64_any_base,
};
pub use quote::{quote, scan_quoted, unquote};
