//! Command lines with the rules of cobra and pflag, for any [`clap::Command`].
//!
//! * Flags stand anywhere before `--`, also before the names of their command.
//! * A command may be named by a prefix that only it has; a flag may not.
//! * `--flag value`, `--flag=value`, `-f value`, `-fvalue` and `-f=value` are the same. The value may
//!   begin with a dash.
//! * A switch never takes the next argument, but may have `=true` or `=false`.
//! * Of a repeated flag the last counts, unless it collects its values.
//!
//! A program that is declared with `clap` calls [`matches()`]. One with a table of [`Flag`]s, which
//! has pflag's types and error texts, calls [`find`] and [`Values::read`].

mod command;
mod help;
mod matches;
mod split;
mod table;
mod values;

pub use command::{Found, find};
pub use help::help;
pub use matches::matches;
pub use split::ParseError;
pub use split::in_plain_words;
pub use table::{Flag, Kind};
pub use values::Values;
