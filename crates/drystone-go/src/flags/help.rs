//! Help for tables of flags, laid out by `clap`.

use super::{Flag, Kind};
use clap::{Arg, ArgAction, Command};

/// Lists subcommands, each a name with a description, and flags.
#[must_use]
pub fn help(commands: &[(&'static str, &'static str)], flags: &[Flag]) -> String {
    Command::new("help")
        .help_template("{all-args}")
        .disable_help_subcommand(true)
        .subcommands(commands.iter().map(|&(name, about)| Command::new(name).about(about)))
        .args(flags.iter().map(shown))
        .render_help()
        .to_string()
}

fn shown(flag: &Flag) -> Arg {
    let arg = Arg::new(flag.name).long(flag.name).short(flag.short).help(flag.about);
    match (flag.kind, flag.shown_default()) {
        (Kind::Bool, None) => arg.action(ArgAction::SetTrue),
        // Only `=false` changes a switch that is on by default, so show that it takes a value.
        (Kind::Bool, Some(_)) => flag.arg().value_name("bool").hide_possible_values(true),
        (kind, default) => arg.value_name(kind.name()).default_value(default),
    }
}
