//! Runs a command line.

use crate::args::{Command, Snapshot, Utl, describe};
use crate::examples::with_examples;
use crate::failure::Failure;
use crate::print::Format;
use crate::{hashkv, restore, status};
use clap::{CommandFactory, FromArgMatches};
use drystone_go::flags;
use std::ffi::OsString;
use std::io;
use std::process::ExitCode;

/// Runs the command in `args`, which begin behind the program's name. `program` is what the program
/// is called in usage texts.
pub fn run_process(program: &str, args: impl IntoIterator<Item = OsString>) -> ExitCode {
    execute(program, Utl::command(), args)
}

/// [`run_process`] with a `command` that may have more flags than [`Utl`].
pub(crate) fn execute(
    program: &str,
    command: clap::Command,
    args: impl IntoIterator<Item = OsString>,
) -> ExitCode {
    let command = with_examples(command, program);
    let parsed = flags::matches(command.bin_name(program).disable_version_flag(true), args);
    let utl = match parsed.and_then(|matches| Utl::from_arg_matches(&matches)) {
        Ok(utl) => utl,
        Err(error) => {
            // Help goes to standard output, everything else is an error of exit code 1 as in etcdutl.
            match error.to_string().strip_prefix("error: ") {
                Some(message) => {
                    let reason =
                        flags::Reason::of(std::error::Error::source(&error).unwrap_or(&error));
                    eprint!("Error: {}", reason.in_plain_words(program, message));
                }
                None => drop(error.print()),
            }
            return ExitCode::from(u8::from(error.use_stderr()));
        }
    };
    let result = run(program, utl);
    crate::cancel::finish();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Error: {error:#}");
            ExitCode::from(error.downcast_ref::<Failure>().map_or(1, |failure| failure.code))
        }
    }
}

fn run(program: &str, utl: Utl) -> anyhow::Result<()> {
    // As in etcdutl, commands without output do not look at the format.
    let format = Format::parse(&utl.write_out);
    match utl.command {
        Command::Snapshot(Snapshot::Status(args)) => status::run(&args, format?),
        Command::Snapshot(Snapshot::Restore(args)) => restore::run(&args),
        Command::Backup(command) => crate::backup::run(*command, format?),
        Command::Recover(args) => crate::recover::run(&args),
        Command::Import(args) => crate::import::run(&args),
        Command::Export(args) => crate::export::run(&args),
        Command::Verify(args) => crate::verify::run(&args, format?),
        Command::Dump(command) => crate::dump::run(&command, format?),
        Command::Doctor(args) => crate::doctor::run(&args, format?),
        Command::Defrag(args) => crate::defrag::run(&args, utl.timeout),
        Command::Migrate(args) => crate::migrate::run(&args, utl.timeout),
        Command::Hashkv(args) => hashkv::run(&args, format?),
        Command::Version => {
            crate::print::lines(&format!(
                "etcdutl version: {}\nAPI version: 3.7\n",
                drystone_config::ETCD_VERSION
            ))?;
            Ok(())
        }
        Command::Completion { shell } => {
            let name = program.rsplit(' ').next_back().unwrap_or(program).to_owned();
            clap_complete::generate(shell, &mut describe("etcdutl"), name, &mut io::stdout());
            Ok(())
        }
    }
}
