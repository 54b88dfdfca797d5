//! Manual pages and shell completion, generated from the tables that also parse the command lines.

use anyhow::{Context, bail};
use clap::{Args, Command, CommandFactory, Parser};
use clap_complete::Shell;
use std::ffi::OsString;
use std::path::PathBuf;

/// Prints a shell completion script for drystone.
#[derive(Debug, Parser)]
#[command(name = "drystone completion", disable_help_subcommand = true)]
struct Completion {
    /// The shell.
    shell: Shell,
}

/// Writes the manual pages, one per command, into an existing directory.
#[derive(Debug, Parser)]
#[command(name = "drystone man", disable_help_subcommand = true)]
struct Man {
    /// The directory.
    directory: PathBuf,
}

/// The command line of the whole binary for `clap`: the server, and the subcommands.
fn describe() -> Command {
    let completion = Completion::augment_args(
        Command::new("completion").about("Print a shell completion script"),
    );
    let man = Man::augment_args(Command::new("man").about("Write the manual pages"));
    let bench = drystone_bench::Bench::command().name("bench");
    let check = Command::new("check").about("Check a server's flags, variables and file");
    let config =
        Command::new("config").about("Work with a server's configuration").subcommand(check);
    drystone_config::describe("drystone").version(env!("CARGO_PKG_VERSION")).subcommands([
        drystone_ctl::describe("ctl"),
        drystone_ctl::describe_ui(),
        drystone_utl::describe("utl"),
        drystone_proxy::describe_gateway(),
        drystone_proxy::describe_grpc_proxy(),
        bench,
        drystone_init::Init::command(),
        config,
        completion,
        man,
    ])
}

/// `drystone completion SHELL`.
pub(crate) fn completion(args: Vec<OsString>) -> anyhow::Result<()> {
    let wanted = Completion::parse_from(args);
    clap_complete::generate(wanted.shell, &mut describe(), "drystone", &mut std::io::stdout());
    Ok(())
}

/// `drystone man DIRECTORY`.
pub(crate) fn man(args: Vec<OsString>) -> anyhow::Result<()> {
    let Man { directory } = Man::parse_from(args);
    if !directory.is_dir() {
        bail!("{} is not a directory; create it first", directory.display());
    }
    clap_mangen::generate_to(describe(), &directory)
        .with_context(|| format!("cannot write the pages into {}", directory.display()))
}

#[cfg(test)]
mod tests {
    use super::describe;

    #[test]
    fn the_description_of_the_whole_binary_is_one_that_clap_accepts() {
        describe().debug_assert();
    }

    #[test]
    fn the_help_names_every_command() {
        let parsed = drystone_config::parse(["--help".to_owned()], []);
        let Ok(drystone_config::Parsed::Print(help)) = parsed else { panic!("no help") };
        let help = help.stdout + &help.stderr;
        for command in describe().get_subcommands() {
            let name = command.get_name();
            assert!(help.contains(&format!("drystone {name} ")), "{name}");
        }
    }
}
