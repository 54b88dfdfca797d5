//! `snapshot restore` and `snapshot status` as commands of etcdctl, which had them until 3.5. Many
//! guides and scripts still call them there.

use crate::args::Utl;
use crate::run::execute;
use clap::{Command, CommandFactory as _};
use std::ffi::OsString;
use std::process::ExitCode;

/// Runs a command line of etcdctl if it is `snapshot restore` or `snapshot status`; `None` for all
/// others. etcdctl's global flags are accepted, and those for connections have no effect.
pub fn run_for_ctl(program: &str, args: &[OsString]) -> Option<ExitCode> {
    // With `save`, a prefix such as `s` does not become `status`.
    let utl = Utl::command().mut_subcommand("snapshot", |it| it.subcommand(Command::new("save")));
    let ctl = drystone_ctl::describe("ctl");
    let is_new =
        |flag: &&clap::Arg| utl.get_arguments().all(|own| own.get_long() != flag.get_long());
    let global: Vec<_> =
        ctl.get_arguments().filter(is_new).map(|it| it.clone().hide(true)).collect();
    let command = utl.args(global);
    let bytes: Vec<Vec<u8>> = args.iter().map(|arg| arg.as_encoded_bytes().to_vec()).collect();
    let names = drystone_go::flags::find(&command, &bytes).names();
    matches!(names[..], ["snapshot", "restore" | "status"])
        .then(|| execute(program, command, args.iter().cloned()))
}
