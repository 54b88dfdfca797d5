//! The rules that etcd's programs inherit from Go and its libraries.
//!
//! # What it is
//! [`flags`] reads command lines as cobra and pflag do, [`net`] opens listeners as `net.Listen`
//! does, and the functions here read and write values as `strconv` and `time` do, with their error
//! texts. The module `read` takes those and more: it is the one reader of times, durations, sizes and ids.
//!
//! # What it is not
//! It knows no command and no flag of etcd. The server's command line follows Go's package `flag`,
//! which has other rules than pflag: `drystone-config` reads it, with the values' syntax from here.
//!
//! # Example
//! ```
//! assert_eq!(drystone_go::parse_i64_any_base("0x1_0"), Ok(16));
//! assert_eq!(drystone_go::parse_nanoseconds("1.5s"), Ok(1_500_000_000));
//! ```
//!
//! # Invariants
//! * No input panics.

#[cfg(feature = "io")]
#[doc(hidden)]
pub mod dial;
mod duration;
pub mod flags;
#[doc(hidden)]
pub mod grpc;
#[cfg(feature = "io")]
#[doc(hidden)]
pub mod half_close;
pub mod net;
mod number;
#[doc(hidden)]
pub mod origin;
#[doc(hidden)]
pub mod process;
#[doc(hidden)]
pub mod proxy;
mod quote;
#[doc(hidden)]
pub mod read;
#[doc(hidden)]
pub mod rotation;

pub use duration::{format_duration, format_nanoseconds, parse_duration, parse_nanoseconds};
pub use number::{
    format_bytes, parse_bool, parse_hex_i64, parse_hex_u64, parse_i64, parse_i64_any_base,
    parse_u64_any_base,
};
pub use quote::{quote, scan_quoted, unquote};
