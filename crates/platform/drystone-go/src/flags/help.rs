//! The lists of subcommands and flags in a help text, in the layout that `clap` gives the other commands.

use super::declare::{long_name, type_name};
use super::split::is_switch;
use clap::{Arg, ArgAction, Command};

/// Lists subcommands and [declared](super::declare()) flags.
pub fn help<'a>(
    commands: impl IntoIterator<Item = &'a Command>,
    flags: impl IntoIterator<Item = &'a Arg>,
) -> String {
    let commands = commands.into_iter().map(|command| {
        let about = command.get_about().cloned().unwrap_or_default();
        Command::new(command.get_name().to_owned()).about(about)
    });
    let flags = Vec::from_iter(flags.into_iter().map(describe));

    // clap moves the descriptions below their flags if those take more than 40% of the width.
    let width = if flags.iter().any(|flag| long_name(flag).len() > 25) { 125 } else { 100 };
    let command = Command::new("help").help_template("{all-args}").term_width(width);
    let command = command.disable_help_subcommand(true).subcommands(commands);
    command.args(flags).render_help().to_string()
}

fn describe(flag: &Arg) -> Arg {
    // Only a switch that is on by default is of any use with a value.
    if is_switch(flag) && flag.is_hide_default_value_set() {
        let plain = Arg::new(flag.get_id().clone())
            .long(long_name(flag).to_owned())
            .short(flag.get_short());
        return plain.action(ArgAction::SetTrue).help(flag.get_help().cloned().unwrap_or_default());
    }

    // The flags may come from several commands, each with its own order.
    let arg = flag.clone().display_order(None).global(false);
    arg.hide_possible_values(true).value_name(type_name(flag))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flags::{command_of, duration};
    use std::time::Duration;

    #[test]
    fn descriptions_are_aligned() {
        #[derive(clap::Args)]
        struct Flags {
            /// Time between two reads.
            #[arg(long, default_value = "1m0s", value_parser = duration)]
            interval: Duration,
            /// gRPC over TLS.
            #[arg(long, short = 't', default_value = "true")]
            tls: bool,
            /// Log more.
            #[arg(long)]
            debug: bool,
        }

        let start = Command::new("start").about("Start the proxy");
        let text = help([&start], command_of::<Flags>().get_arguments());
        let expected = [
            "Commands:",
            "  start  Start the proxy",
            "",
            "Options:",
            "      --interval <DURATION>  Time between two reads [default: 1m0s]",
            "  -t, --tls[=<BOOL>]         gRPC over TLS [default: true]",
            "      --debug                Log more",
            "  -h, --help                 Print help",
        ];
        assert_eq!(Vec::from_iter(text.lines()), expected);
    }

    #[test]
    fn a_long_description_wraps_beside_its_flag() {
        #[derive(clap::Args)]
        struct Flags {
            /// Interval for reading the endpoints from the member list of the cluster, if that is turned on.
            #[arg(long, default_value = "1m0s", value_parser = duration)]
            endpoints_auto_sync_interval: Duration,
        }

        let text = help([], command_of::<Flags>().get_arguments());
        let [_, first, second, _] = Vec::from_iter(text.lines())[..] else { panic!("{text}") };
        assert_eq!(first.find("Interval"), second.find(|it| it != ' '), "{text}");
        assert!(second.ends_with("[default: 1m0s]"), "{text}");
    }
}
