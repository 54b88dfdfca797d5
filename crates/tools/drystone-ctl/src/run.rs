//! Runs a command line and returns its exit code.

use std::ffi::OsString;
use std::io::{IsTerminal as _, Write as _};
use std::os::unix::ffi::OsStringExt;

use drystone_go::flags::{self, Found, ParseError};

use crate::cli;
use crate::commands;
use crate::completion;
use crate::connections::{Connections, SharedWriter};
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::io::Io;
use crate::tree::{self, Command};

/// Runs one command line: `args` are the arguments after the program's name, `program` is its name
/// in messages.
///
/// Errors are printed on `io.stderr` and determine the exit code.
pub async fn run(program: &str, args: impl IntoIterator<Item = OsString>, io: &mut Io) -> Exit {
    run_with_progress(&tree::ctl(), program, to_bytes(args), io, false).await
}

fn to_bytes(args: impl IntoIterator<Item = OsString>) -> Vec<Vec<u8>> {
    args.into_iter().map(OsStringExt::into_vec).collect()
}

/// [`run`], with progress on `io.stderr` if that is a terminal.
async fn run_with_progress(
    root: &clap::Command,
    program: &str,
    args: Vec<Vec<u8>>,
    io: &mut Io,
    shows_progress: bool,
) -> Exit {
    let failure = match dispatch(root, program, &args, io, shows_progress).await {
        Ok(exit) => return exit,
        Err(failure) => failure,
    };
    // If standard error is closed, the message is lost.
    if !failure.message.is_empty() {
        let _ = writeln!(io.stderr, "Error: {}", failure.message);
    }
    let _ = io.stderr.write_all(failure.after.as_bytes());
    let _ = io.stderr.flush();
    failure.exit
}

/// [`run`] with the process's streams and its own runtime, for `main`.
pub fn run_process(program: &str, args: impl IntoIterator<Item = OsString>) -> Exit {
    run_tree(&tree::ctl(), program, to_bytes(args))
}

/// The same for `drystone ui`, which has the global flags and variables too. It fails without the
/// feature `console`.
pub fn run_ui_process(program: &str, args: impl IntoIterator<Item = OsString>) -> Exit {
    run_tree(&tree::ui(), program, to_bytes(args))
}

/// Not generic, because otherwise each program that calls it would compile all the commands again.
fn run_tree(root: &clap::Command, program: &str, args: Vec<Vec<u8>>) -> Exit {
    let mut io = Io::process();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime {
        Ok(runtime) => {
            let is_terminal = std::io::stderr().is_terminal();
            let exit =
                runtime.block_on(run_with_progress(root, program, args, &mut io, is_terminal));
            // A thread may still be blocked on standard input.
            runtime.shutdown_background();
            exit
        }
        Err(error) => {
            let _ = writeln!(io.stderr, "Error: {error}");
            Exit::ERROR
        }
    }
}

async fn dispatch(
    root: &clap::Command,
    program: &str,
    args: &[Vec<u8>],
    io: &mut Io,
    shows_progress: bool,
) -> Result<Exit, Failure> {
    let found = flags::find(root, args);
    let line = match (found.read(), &found.unknown) {
        // `--help` after an unknown command still prints the help.
        (Err(ParseError::Help), _) => return print(io, cli::help(program, &found.path)),
        // Below a group, etcdctl prints the help and succeeds. That would pass for a backup that was saved, or for
        // a member that can be stopped.
        (_, Some(arg)) => return Err(unknown_command(program, &found.path, arg)),
        (Err(error), _) => {
            return Err(bad_usage(program, &found, error.message(program)));
        }
        (Ok(line), _) => line,
    };

    if found.command().has_subcommands() {
        return match line.args.first() {
            // After `--`, a word is not looked up as a command.
            Some(arg) => Err(unknown_command(program, &found.path, &String::from_utf8_lossy(arg))),
            None => print(io, cli::help(program, &found.path)),
        };
    }

    let names = found.names();
    let command = if names.is_empty() { Command::Ui(line.parse()) } else { line.parse() };
    match command {
        Command::Help => {
            let Found { path, unknown, .. } = flags::find(root, &line.args);
            match unknown {
                Some(arg) => Err(unknown_command(program, &path, &arg)),
                None => print(io, cli::help(program, &path)),
            }
        }
        Command::Completion => match completion::script(&line.args) {
            Ok(script) => print(io, script),
            Err(message) => Err(bad_usage(program, &found, message)),
        },
        command => {
            let connections = Connections::default();
            let stderr = SharedWriter::share(&mut io.stderr);
            let global = line.parse();
            let mut context =
                Context { io, line, global, shows_progress, connections: connections.clone() };
            let running = commands::run(&command, &mut context);
            let result = connections.log_errors(stderr.clone(), running).await;
            io.stderr = stderr.take();
            result.map_err(|failure| match commands::requirement(&names) {
                Some(needed) => failure.requiring(needed),
                None => failure,
            })
        }
    }
}

/// An error that is followed by the command's usage.
fn bad_usage(program: &str, found: &Found<'_>, message: String) -> Failure {
    let after = cli::usage(program, &found.path) + "\n";
    Failure { after, ..Failure::new(Exit::ERROR, message) }
}

fn print(io: &mut Io, text: impl AsRef<[u8]>) -> Result<Exit, Failure> {
    io.stdout.write_all(text.as_ref())?;
    io.stdout.flush()?;
    Ok(Exit::SUCCESS)
}

fn unknown_command(program: &str, path: &[&clap::Command], arg: &str) -> Failure {
    let group = path[path.len() - 1];
    let program = path[1..]
        .iter()
        .fold(program.to_owned(), |words, command| words + " " + command.get_name());
    let near = cli::suggestions(group, arg);
    let mut after = String::new();
    if !near.is_empty() {
        after += "\nDid you mean this?\n";
        for name in near {
            after += &format!("\t{name}\n");
        }
        after += "\n";
    }
    after += &format!("Run '{program} --help' for usage.\n");
    if group.get_name() == "snapshot" {
        after += "For restore and status, use drystone utl (etcdutl)\n";
    }
    let message = format!("unknown command {arg:?} for {program:?}");
    Failure { after, ..Failure::new(Exit::ERROR, message) }
}
