//! `drystone help [COMMAND]...`.

use crate::manual::describe;
use drystone_config::{Invocation, write_text};
use std::ffi::OsString;
use std::process::ExitCode;

/// Commands that work, but are missing from the description that completion and man pages use.
const UNLISTED: [&[&str]; 3] =
    [&["ctl", "options"], &["ctl", "snapshot", "restore"], &["ctl", "snapshot", "status"]];

/// Prints the overview, or the help of the command that `args` name.
pub(crate) fn run(args: Vec<String>) -> ExitCode {
    let is_about_help = |arg: &&str| matches!(*arg, "help" | "-h" | "--help");
    let topic = Vec::from_iter(args.iter().map(String::as_str).filter(|arg| !is_about_help(arg)));
    if topic.is_empty() {
        return print(&overview());
    }
    if !UNLISTED.contains(&topic.as_slice()) {
        match find(&topic) {
            // `config --help` comes here.
            Ok(mut command) if topic == ["config"] => {
                return print(&command.render_help().to_string());
            }
            Ok(_) => {}
            Err(message) => {
                write_text(std::io::stderr(), &message);
                return ExitCode::from(2);
            }
        }
    }
    crate::dispatch(topic.into_iter().chain(["--help"]).map(OsString::from).collect())
}

/// A hint for a command line that starts with a word, which the server rejects as an invalid flag.
pub(crate) fn hint(word: &str) -> String {
    let group = ["ctl", "utl"].into_iter().find(|group| find(&[group, word]).is_ok());
    match group {
        Some(group) => format!("drystone: did you mean `drystone {group} {word}`?\n"),
        None => format!(
            "drystone: {word:?} is not a command; run `drystone help` to list the commands\n"
        ),
    }
}

/// The part of `drystone --help` that lists the commands.
fn overview() -> String {
    match drystone_config::parse_process(["--help".to_owned()], []) {
        Ok(Invocation::Print(help)) => help.stderr,
        _ => unreachable!("--help always prints the help"),
    }
}

/// The command that `topic` names, or an error message.
fn find(topic: &[&str]) -> Result<clap::Command, String> {
    let root = describe();
    let mut command = &root;
    let mut path = "drystone".to_owned();
    for name in topic {
        let Some(child) = command.find_subcommand(name) else {
            let visible = command.get_subcommands().filter(|child| !child.is_hide_set());
            let names = Vec::from_iter(visible.map(clap::Command::get_name));
            let hint = if names.is_empty() {
                format!("`{path}` has no subcommands.")
            } else {
                format!("The commands of `{path}` are: {}", names.join(", "))
            };
            return Err(format!("drystone: unknown help topic {:?}\n{hint}\n", topic.join(" ")));
        };
        command = child;
        path = format!("{path} {name}");
    }
    Ok(command.clone())
}

fn print(text: &str) -> ExitCode {
    write_text(std::io::stdout(), text);
    ExitCode::SUCCESS
}
