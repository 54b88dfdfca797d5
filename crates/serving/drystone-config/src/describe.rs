//! The server's flags as a `clap::Command`, for manual pages and shell completion only:
//! [`Settings::parse`](crate::Settings::parse) reads the command line, by Go's rules.

use super::flags::{Fate, Flag, all};
use super::kind::Kind;

/// Describes the server's flags. Flags without effect and old names are hidden in manual pages and
/// completions.
#[must_use]
pub fn describe(name: &'static str) -> clap::Command {
    let command = clap::Command::new(name)
        .about("A distributed, strongly consistent key-value store, API-compatible with etcd v3")
        .disable_help_flag(true)
        .disable_version_flag(true)
        .arg(switch("help", "Show help"))
        .arg(switch("version", "Show the version"));
    command.args(all().map(argument))
}

fn switch(name: &'static str, help: &'static str) -> clap::Arg {
    clap::Arg::new(name).long(name).help(help).action(clap::ArgAction::SetTrue)
}

fn argument(flag: &Flag) -> clap::Arg {
    let argument = clap::Arg::new(flag.name)
        .long(flag.name)
        .help(flag.help)
        .hide(flag.fate != Fate::Used || flag.name.starts_with("experimental-"))
        .require_equals(flag.kind == Kind::Bool)
        .num_args(if flag.kind == Kind::Bool { 0..=1 } else { 1..=1 });
    let argument = match flag.kind {
        Kind::OneOf(values) => argument.value_parser(values.to_vec()),
        Kind::Bool => argument.value_parser(["true", "false"]),
        _ if is_path(flag.name) => argument.value_hint(clap::ValueHint::AnyPath),
        _ => argument,
    };
    if flag.default.is_empty() { argument } else { argument.default_value(flag.default) }
}

/// Whether a flag's value names a file or a directory.
fn is_path(name: &str) -> bool {
    ["-dir", "-file"].iter().any(|end| name.ends_with(end))
}

#[cfg(test)]
mod tests {
    use super::describe;

    #[test]
    fn the_description_is_one_that_clap_accepts() {
        describe("drystone").debug_assert();
    }
}
