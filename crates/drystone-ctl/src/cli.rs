//! The tree of commands and its help texts. `drystone_go::flags` reads the command line.

mod command;
mod help;

pub(crate) use command::{Action, Command, Resolved, resolve};
pub(crate) use drystone_go::flags::{Flag, Kind, ParseError, Values};
pub(crate) use help::{help, usage};
