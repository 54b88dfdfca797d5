//! Help for tables of flags, in the layout that `clap` gives the other commands.

use super::{Flag, Kind};
use clap::{Arg, ArgAction, Command};

/// Lists subcommands, each a name with a description, and flags.
#[must_use]
pub fn help(commands: &[(&'static str, &'static str)], flags: &[Flag]) -> String {
    let commands = commands.iter().map(|(name, about)| Command::new(name).about(capitalize(about)));
    // clap moves the descriptions below their flags if those take more than 40% of the width.
    let width = if flags.iter().any(|flag| flag.name.len() > 25) { 125 } else { 100 };
    let command = Command::new("help").help_template("{all-args}").term_width(width);
    let command = command.disable_help_subcommand(true).subcommands(commands);
    command.args(flags.iter().map(describe)).render_help().to_string()
}

fn describe(flag: &Flag) -> Arg {
    // Only a switch that is on by default is of any use with a value.
    let arg = match (flag.kind, flag.shown_default()) {
        (Kind::Bool, None) => Arg::new(flag.name).long(flag.name).action(ArgAction::SetTrue),
        (Kind::Bool, _) => flag.arg().hide_possible_values(true).value_name("BOOL"),
        (kind, _) => flag.arg().hide_possible_values(true).value_name(kind.name().to_uppercase()),
    };
    arg.short(flag.short).help(capitalize(flag.about))
}

/// Names such as etcd and gRPC stay as they are.
fn capitalize(about: &str) -> String {
    let first = about.split(' ').next().unwrap_or_default();
    let mut about = about.to_owned();
    let is_name = first.starts_with("etcd") || first.contains(char::is_uppercase);
    about.get_mut(..1).filter(|_| !is_name).into_iter().for_each(str::make_ascii_uppercase);
    about
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptions_are_aligned_and_capitalized() {
        let flags = [
            Flag::duration("interval", "1m0s", "time between two reads"),
            Flag::new("tls", Kind::Bool, "true", "gRPC over TLS").short('t'),
            Flag::bool("debug", "log more"),
        ];
        let text = help(&[("start", "start the proxy")], &flags);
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
        let about = "interval for reading the endpoints from the member list of the cluster, if that is turned on";
        let text = help(&[], &[Flag::duration("endpoints-auto-sync-interval", "1m0s", about)]);
        let [_, first, second, _] = Vec::from_iter(text.lines())[..] else { panic!("{text}") };
        assert_eq!(first.find("Interval"), second.find(|it| it != ' '), "{text}");
        assert!(second.ends_with("[default: 1m0s]"), "{text}");
    }
}
