//! Help texts for the tree of commands. `drystone_go::flags` reads the command line.

mod command;
mod examples;
mod help;

pub(crate) use command::{suggestions, with_examples};
pub(crate) use help::{help, usage};
