//! Reads its arguments with pflag's rules, for a command that is declared with `clap`.

#![expect(clippy::print_stdout, reason = "an example prints its result")]

use clap::{Command, arg};
use drystone_go::flags;

fn main() {
    let restore = Command::new("restore").args([
        arg!(<FILE>),
        arg!(--"data-dir" <DIR>).default_value("default.etcd"),
        arg!(--force),
    ]);
    let snapshot = Command::new("snapshot").subcommand(restore);
    let root = Command::new("flags").subcommand(snapshot).arg_required_else_help(true);
    let matches = flags::matches(root, std::env::args_os().skip(1));
    let matches = matches.unwrap_or_else(|error| error.exit());
    if let Some(("restore", found)) = matches.subcommand().and_then(|(_, it)| it.subcommand()) {
        let text = |name| found.get_one::<String>(name);
        println!(
            "{:?} into {:?}, force: {}",
            text("FILE"),
            text("data-dir"),
            found.get_flag("force")
        );
    }
}
