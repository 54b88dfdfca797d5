//! Gives the flags of a derived `clap` command the properties of pflag's.

use super::values::Csv;
use clap::{Arg, ArgAction, Args, Command};
use std::any::TypeId;
use std::ffi::OsString;
use std::time::Duration;

/// Adapts a command and all below it:
///
/// * No flag is required. One that is not given has its default, or else the zero of its type, which the help omits.
/// * A switch accepts `=true` and `=false`.
/// * The help names a value after its type.
/// * No subcommand is required, and `clap` adds none for help.
///
/// Every flag must have a long name.
#[must_use]
pub fn declare(command: Command) -> Command {
    command
        .subcommand_required(false)
        .arg_required_else_help(false)
        .disable_help_subcommand(true)
        .mut_args(|arg| if arg.is_positional() { arg } else { declare_flag(arg) })
        .mut_subcommands(declare)
}

/// A [declared](declare) command that has only these flags.
#[must_use]
pub fn command_of<Flags: Args>() -> Command {
    declare(Flags::augment_args(Command::new("flags")))
}

/// A flag's name without dashes.
#[must_use]
pub fn long_name(flag: &Arg) -> &str {
    flag.get_long().unwrap_or_default()
}

/// Whether the flag's values have this type.
pub(super) fn has_type<T: 'static>(flag: &Arg) -> bool {
    flag.get_value_parser().type_id() == TypeId::of::<T>()
}

/// pflag's name for the type of a flag's values.
pub(super) fn type_name(flag: &Arg) -> &'static str {
    let names = [
        (has_type::<bool>(flag), "BOOL"),
        (has_type::<i64>(flag), "INT"),
        (has_type::<u64>(flag), "UINT"),
        (has_type::<u32>(flag), "UINT32"),
        (has_type::<Duration>(flag), "DURATION"),
        (has_type::<Csv>(flag), "STRINGS"),
        (has_type::<OsString>(flag), "STRINGARRAY"),
    ];
    names.into_iter().find_map(|(is_its, name)| is_its.then_some(name)).unwrap_or("STRING")
}

fn declare_flag(mut flag: Arg) -> Arg {
    let is_switch = has_type::<bool>(&flag);
    if is_switch {
        flag = flag.action(ArgAction::Set).num_args(0..=1).require_equals(true);
        flag = flag.default_missing_value("true");
    }

    // A field that is neither an `Option` nor a `Vec` needs a value.
    if flag.get_default_values().is_empty() && (is_switch || flag.is_required_set()) {
        let zero = match type_name(&flag) {
            "BOOL" => "false",
            "STRING" => "",
            _ => "0",
        };
        flag = flag.required(false).default_value(zero);
    }
    let is_zero = |value: &clap::builder::OsStr| matches!(value.to_str(), Some("" | "false" | "0"));
    let hides_default = flag.get_default_values().iter().any(is_zero);

    let has_suggestions = !is_switch && flag.get_value_parser().possible_values().is_some();
    let value_name = if has_suggestions { long_name(&flag) } else { type_name(&flag) }.to_owned();
    flag.hide_default_value(hides_default).value_name(value_name)
}
