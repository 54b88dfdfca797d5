//! Help texts, manual pages and the common start of both commands.

use drystone_go::flags::{self, Flag, ParseError, Values};
use std::io::Write as _;
use std::process::ExitCode;

/// One of the two commands: a group that has only `start`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Program {
    /// The name of the group.
    pub(crate) name: &'static str,
    pub(crate) group_about: &'static str,
    pub(crate) about: &'static str,
    pub(crate) examples: &'static str,
    pub(crate) flags: &'static [Flag],
}

impl Program {
    /// The flags of `start`, or the exit code when there is nothing to start.
    pub(crate) fn parse(&self, args: &[String]) -> Result<Values, ExitCode> {
        let args: Vec<Vec<u8>> = args.iter().map(|arg| arg.clone().into_bytes()).collect();
        let group = self.describe();
        let found = flags::find(&group, &args);
        let is_start = !found.names().is_empty();
        match Values::read(if is_start { self.flags } else { &[] }, &found.args) {
            Ok(values) if is_start => Ok(values),
            Err(ParseError::Help) if is_start => {
                Err(print(&format!("{}\n\n{}\n{}\n", self.about, self.usage(), self.examples)))
            }
            Ok(_) if let Some(word) = found.unknown => Err(fail(&format!(
                "Error: unknown command {word:?} for \"drystone {}\": the only subcommand is start",
                self.name
            ))),
            Ok(_) | Err(ParseError::Help) => Err(print(&self.group_help())),
            Err(error) if is_start => {
                Err(fail(&format!("Error: {error}\n{}\n{error}", self.usage())))
            }
            Err(error) => Err(fail(&error.to_string())),
        }
    }

    /// The command for `clap`.
    pub(crate) fn describe(&self) -> clap::Command {
        let args = self.flags.iter().map(Flag::arg);
        let start =
            clap::Command::new("start").about(self.about).after_help(self.examples).args(args);
        clap::Command::new(self.name).about(self.group_about).subcommand(start)
    }

    fn group_help(&self) -> String {
        let Self { name, group_about, about, examples, .. } = *self;
        let commands = flags::help(&[("start", about)], &[]);
        format!("{group_about}\n\nUsage: drystone {name} <COMMAND>\n\n{commands}\n{examples}\n")
    }

    fn usage(&self) -> String {
        format!("Usage: drystone {} start [OPTIONS]\n\n{}", self.name, flags::help(&[], self.flags))
    }
}

/// The items of a list without the spaces and the empty ones that templates leave.
pub(crate) fn items(values: &Values, name: &str) -> Vec<String> {
    let items = values.list(name).iter().map(|item| item.trim());
    items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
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
