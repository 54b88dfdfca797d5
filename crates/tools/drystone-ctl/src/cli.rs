//! The tree of commands and its help texts. `drystone_go::flags` reads the command line.

mod command;
mod examples;
mod help;

pub(crate) use command::{Command, Resolved, names, resolve};
pub(crate) use drystone_go::flags::{Flag, Kind, ParseError, Values};
pub(crate) use help::{help, usage};
