//! Command lines with the rules of cobra and pflag, for any [`clap::Command`].
//!
//! * Flags stand anywhere before `--`, also before the names of their command.
//! * A command may be named by a prefix that only it has; a flag may not.
//! * `--flag value`, `--flag=value`, `-f value`, `-fvalue` and `-f=value` are the same. The value may
//!   begin with a dash.
//! * A switch never takes the next argument, but may have `=true` or `=false`.
//! * Of a repeated flag the last counts, unless it collects its values.
//!
//! A program that wants `clap`'s messages calls [`matches()`]. One that needs pflag's types and messages
//! passes its command through [`declare()`], and calls [`find`] and [`Found::read`].

mod command;
mod declare;
mod help;
mod line;
mod matches;
mod split;
mod values;

pub use command::{Found, find};
pub use declare::{command_of, declare, long_name};
pub use help::help;
pub use line::{Line, check, read};
pub use matches::matches;
pub use split::{ParseError, Reason};
pub use values::{Csv, Suggested, duration, int, items, size, uint, uint32};
