//! Help and usage texts.

use drystone_go::flags;

use super::examples::examples;
use super::{Command, Flag, names};

/// The output of `--help` for a command.
pub(crate) fn help(program: &str, path: &[&'static Command]) -> String {
    let Some(Command { about, children, .. }) = path.last() else { return String::new() };
    let section = match children {
        [] => format!("\n{}", examples(program, &names(path))),
        _ => String::new(),
    };
    let more = match path {
        [only] if only.children.is_empty() => String::new(),
        _ => format!("\nRun \"{program} options\" to list the global flags.\n"),
    };
    format!("{about}\n\n{}{section}{more}", usage(program, path))
}

/// The text after an error about an invalid flag.
pub(crate) fn usage(program: &str, path: &[&'static Command]) -> String {
    let Some(command) = path.last() else { return String::new() };
    let mut words = vec![program];
    words.extend(names(path));
    words.push(command.arguments);
    words.push(if command.children.is_empty() { "[OPTIONS]" } else { "<COMMAND>" });
    words.retain(|word| !word.is_empty());

    // `options` lists the global flags, but `drystone ui` has no such subcommand.
    let shown = if path[0].children.is_empty() { path } else { &path[1..] };
    let shared = shown.iter().flat_map(|command| command.shared);
    let all: Vec<Flag> = command.flags.iter().chain(shared).copied().collect();
    let children =
        Vec::from_iter(command.children.iter().map(|child| (child.name, child.summary())));
    format!("Usage: {}\n\n{}", words.join(" "), flags::help(&children, &all))
}
