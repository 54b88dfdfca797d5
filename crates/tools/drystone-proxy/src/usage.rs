//! Help texts, manual pages and the common start of both commands.

use clap::{Args, Command, Subcommand};
use drystone_go::flags::{self, Csv, ParseError};
use std::io::Write as _;
use std::process::ExitCode;

pub(crate) const ENDPOINTS_HELP: &str =
    "Comma-separated cluster endpoints [default: 127.0.0.1:2379]";
const DEFAULT_ENDPOINT: &str = "127.0.0.1:2379";

/// One of the two commands: a group that has only `start`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Program {
    /// The name of the group.
    pub(crate) name: &'static str,
    pub(crate) group_about: &'static str,
    pub(crate) about: &'static str,
    pub(crate) examples: &'static str,
}

#[derive(Subcommand)]
enum Action<Flags: Args> {
    Start(Flags),
}

impl Program {
    /// The flags of `start`, or the exit code when there is nothing to start.
    pub(crate) fn parse<Flags: Args>(&self, args: &[String]) -> Result<Flags, ExitCode> {
        let args: Vec<Vec<u8>> = args.iter().map(|arg| arg.clone().into_bytes()).collect();
        let group = self.describe::<Flags>();
        let found = flags::find(&group, &args);
        let is_start = !found.names().is_empty();
        match found.read() {
            Ok(line) if is_start => {
                let Action::Start(flags) = line.parse::<Action<Flags>>();
                Ok(flags)
            }
            Err(ParseError::Help) if is_start => Err(print(&format!(
                "{}\n\n{}\n{}\n",
                self.about,
                self.usage(found.command()),
                self.examples
            ))),
            Ok(_) if let Some(word) = &found.unknown => Err(fail(&format!(
                "Error: unknown command {word:?} for \"drystone {}\": the only subcommand is start",
                self.name
            ))),
            Ok(_) | Err(ParseError::Help) => Err(print(&self.group_help(&group))),
            Err(error) if is_start => {
                Err(fail(&format!("Error: {error}\n{}\n{error}", self.usage(found.command()))))
            }
            Err(error) => Err(fail(&error.to_string())),
        }
    }

    /// The command for `clap`.
    pub(crate) fn describe<Flags: Args>(&self) -> Command {
        let start =
            flags::command_of::<Flags>().name("start").about(self.about).after_help(self.examples);
        Command::new(self.name).about(self.group_about).subcommand(start)
    }

    fn group_help(&self, group: &Command) -> String {
        let Self { name, group_about, examples, .. } = *self;
        let commands = flags::help(group.get_subcommands(), []);
        format!("{group_about}\n\nUsage: drystone {name} <COMMAND>\n\n{commands}\n{examples}\n")
    }

    fn usage(&self, start: &Command) -> String {
        let listed = flags::help([], start.get_arguments());
        format!("Usage: drystone {} start [OPTIONS]\n\n{listed}", self.name)
    }
}

/// The items of a list without the spaces and the empty ones that templates leave.
pub(crate) fn items(flag: &[Csv]) -> Vec<String> {
    let all = flags::items(flag);
    all.iter().map(|item| item.trim()).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

/// The items of `--endpoints`, or its default.
pub(crate) fn endpoints(flag: &[Csv]) -> Vec<String> {
    if flag.is_empty() { vec![DEFAULT_ENDPOINT.to_owned()] } else { items(flag) }
}

fn print(text: &str) -> ExitCode {
    let _ = std::io::stdout().write_all(text.as_bytes());
    ExitCode::SUCCESS
}

/// Prints an error. The code is etcd's for every error of these commands.
pub(crate) fn fail(text: &str) -> ExitCode {
    eprintln!("{text}");
    ExitCode::FAILURE
}
