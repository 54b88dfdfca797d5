//! Help and usage texts. A `path` leads from the root to a command.

use clap::{Arg, Command};
use drystone_go::flags;

use super::examples::examples;

/// The output of `--help` for a command.
pub(crate) fn help(program: &str, path: &[&Command]) -> String {
    let Some(command) = path.last() else { return String::new() };
    let about = command
        .get_long_about()
        .or(command.get_about())
        .map(ToString::to_string)
        .unwrap_or_default();
    let section = match command.has_subcommands() {
        true => String::new(),
        false => format!("\n{}", examples(program, &names(path))),
    };
    let more = match path {
        [only] if !only.has_subcommands() => String::new(),
        _ => format!("\nRun \"{program} options\" to list the global flags.\n"),
    };
    format!("{about}\n\n{}{section}{more}", usage(program, path))
}

/// The text after an error about an invalid flag.
pub(crate) fn usage(program: &str, path: &[&Command]) -> String {
    let Some((command, above)) = path.split_last() else { return String::new() };
    let arguments = command.get_positionals().filter_map(Arg::get_value_names).flatten();
    let mut words = vec![program];
    words.extend(names(path));
    words.extend(arguments.map(|name| name.as_str()));
    words.push(if command.has_subcommands() { "<COMMAND>" } else { "[OPTIONS]" });
    words.retain(|word| !word.is_empty());

    // `options` lists the root's flags, but `drystone ui` has no such subcommand.
    let is_shown = !above.is_empty() || !command.has_subcommands();
    let own = command.get_arguments().filter(|arg| is_shown && !arg.is_positional());
    let shared = above.iter().skip(1).flat_map(|group| group.get_arguments());
    let listed = flags::help(command.get_subcommands(), own.chain(shared));
    format!("Usage: {}\n\n{listed}", words.join(" "))
}

/// The names below the root, such as `["lease", "grant"]`.
pub(super) fn names<'a>(path: &[&'a Command]) -> Vec<&'a str> {
    path.iter().skip(1).map(|&command| command.get_name()).collect()
}
