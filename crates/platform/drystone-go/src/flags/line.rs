//! Reads a command line with pflag's messages, and leaves its arguments to the command.

use super::command::{Found, find};
use super::declare::{command_of, has_type, long_name};
use super::split::{ParseError, Reason, invalid, is_switch, lossy, split};
use super::values::{Csv, items};
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use std::error::Error as _;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::time::Duration;

/// The flags and the arguments of one command line.
#[derive(Clone, Debug)]
pub struct Line {
    /// Arguments that are not flags, in order. Keys and values need not be UTF-8.
    pub args: Vec<Vec<u8>>,
    /// How many of [`args`](Line::args) are before `--`, if it was given.
    pub dash: Option<usize>,
    /// The names and values of the given flags, except those that a later one replaces.
    given: Vec<(String, Vec<u8>)>,
    /// Those of the root.
    matches: ArgMatches,
}

impl Found<'_> {
    /// Reads the flags of the command, which must be [declared](super::declare()).
    ///
    /// # Errors
    /// pflag's.
    pub fn read(&self) -> Result<Line, ParseError> {
        let split = split(&self.declared(), &self.args)?;
        let mut given = Vec::new();
        for (at, &(flag, value)) in split.flags.iter().enumerate() {
            let checked = checked(flag, value).map_err(|reason| invalid(flag, value, reason))?;
            if !split.is_replaced(at) {
                given.push((long_name(flag).to_owned(), checked));
            }
        }

        let names = self.path.iter().map(|command| OsString::from(command.get_name()));
        let flags = given.iter().map(|(name, value)| {
            OsString::from_vec([format!("--{name}=").as_bytes(), value.as_slice()].concat())
        });
        let matches = self.path[0].clone().try_get_matches_from(names.chain(flags));
        let matches = matches.map_err(|error| ParseError::Bad(error.to_string()))?;
        Ok(Line { args: split.args, dash: split.dash, given, matches })
    }
}

/// Reads the arguments of a command that has only these flags.
///
/// # Errors
/// pflag's.
pub fn read<Flags: Args>(args: &[Vec<u8>]) -> Result<Line, ParseError> {
    find(&command_of::<Flags>(), args).read()
}

/// Checks a value for a flag, such as one from the environment.
///
/// # Errors
/// Why the text is no value of the flag's type.
pub fn check(flag: &Arg, value: &str) -> Result<(), String> {
    checked(flag, value.as_bytes()).map(drop).map_err(|reason| reason.text)
}

/// A valid value in the form in which `clap` accepts it.
fn checked(flag: &Arg, value: &[u8]) -> Result<Vec<u8>, Reason> {
    if has_type::<OsString>(flag) {
        return Ok(value.to_vec());
    }
    let text = lossy(value);
    if is_switch(flag) {
        return Ok(crate::parse_bool(&text)
            .map_err(|error| Reason::of(&error))?
            .to_string()
            .into_bytes());
    }
    run_parser(flag, &text).map(|()| text.into_bytes())
}

/// Returns the error of the flag's parser for this value. `clap` runs a parser only as part of a command.
pub(super) fn run_parser(flag: &Arg, value: &str) -> Result<(), Reason> {
    let alone = Arg::new("value").value_parser(flag.get_value_parser().clone());
    let matches = Command::new("flag").arg(alone).try_get_matches_from(["flag", "--", value]);
    matches.map(drop).map_err(|error| Reason::of(error.source().unwrap_or(&error)))
}

impl Line {
    /// The root's flags or its subcommand, as the type that declared them.
    ///
    /// # Panics
    /// If the root was not declared with this type.
    #[must_use]
    pub fn parse<T: FromArgMatches>(&self) -> T {
        T::from_arg_matches(&self.matches).expect("the command was declared with this type")
    }

    /// Whether the flag with this name was given. A default does not count.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.values(name).next().is_some()
    }

    /// The given values of a flag, with which another command line can repeat it.
    pub fn values(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        let of_flag = self.given.iter().filter(move |(given, _)| given == name);
        of_flag.map(|(_, value)| value.as_slice())
    }

    /// The value of one of the root's flags, as pflag prints it.
    #[must_use]
    pub fn shown(&self, flag: &Arg) -> String {
        let id = flag.get_id().as_str();
        if let Ok(Some(duration)) = self.matches.try_get_one::<Duration>(id) {
            crate::format_duration(*duration)
        } else if let Ok(Some(number)) = self.matches.try_get_one::<i64>(id) {
            number.to_string()
        } else if let Ok(Some(lines)) = self.matches.try_get_many::<Csv>(id) {
            format!("[{}]", items(lines).join(","))
        } else {
            let text = self.matches.get_raw(id).and_then(Iterator::last);
            text.unwrap_or_default().to_string_lossy().into_owned()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flags::{Suggested, duration, int, uint32};
    use proptest::prelude::*;

    #[derive(Debug, Args)]
    struct Flags {
        #[arg(long)]
        prefix: bool,
        #[arg(long, short = 'i')]
        interactive: bool,
        #[arg(long, default_value = "true")]
        plaintext: bool,
        #[arg(long, value_parser = int)]
        rev: i64,
        #[arg(long, default_value = "5s", value_parser = duration)]
        command_timeout: Duration,
        #[arg(long, short = 'w', default_value = "simple", value_parser = Suggested(&["simple"]))]
        write_out: String,
        #[arg(long, default_value = "a:1")]
        endpoints: Vec<Csv>,
        #[arg(long, value_parser = uint32)]
        size: u32,
        #[arg(long)]
        user: String,
        #[arg(long)]
        cert: Option<String>,
        #[arg(long)]
        only: Vec<OsString>,
    }

    fn run(line: &str) -> Result<Line, ParseError> {
        let args: Vec<Vec<u8>> = line.split_whitespace().map(|w| w.as_bytes().to_vec()).collect();
        read::<Flags>(&args)
    }

    fn flags(line: &str) -> Flags {
        run(line).unwrap().parse()
    }

    fn args(parsed: &Line) -> Vec<String> {
        parsed.args.iter().map(|arg| lossy(arg)).collect()
    }

    fn bad(line: &str) -> String {
        match run(line).unwrap_err() {
            ParseError::Help => "help".to_owned(),
            error => error.to_string(),
        }
    }

    #[test]
    fn forms() {
        for line in ["-w json", "-wjson", "-w=json", "--write-out json", "--write-out=json"] {
            assert_eq!(flags(line).write_out, "json", "{line}");
        }
        for (line, value) in [("--prefix", true), ("--prefix=true", true), ("--prefix=0", false)] {
            assert_eq!(flags(line).prefix, value, "{line}");
        }
        let parsed = run("a --prefix false -iwjson -- -x --y").unwrap();
        assert_eq!(args(&parsed), ["a", "false", "-x", "--y"]);
        assert_eq!(parsed.dash, Some(2));
        let given: Flags = parsed.parse();
        assert!(given.prefix && given.interactive);
        assert_eq!(given.write_out, "json");
        assert_eq!(args(&run("- a").unwrap()), ["-", "a"]);
    }

    #[test]
    fn last_one_wins_and_lists_append() {
        let parsed = run("--rev 1 --rev 0x10 --endpoints b:1,c:1 --endpoints d:1").unwrap();
        assert_eq!(parsed.parse::<Flags>().rev, 16);
        assert_eq!(items(&parsed.parse::<Flags>().endpoints), ["b:1", "c:1", "d:1"]);
        assert_eq!(items(&flags("").endpoints), ["a:1"]);
        assert_eq!(items(&flags("--endpoints=").endpoints), [""; 0]);
        let quoted = flags(r#"--endpoints="a,""b""",c,"#);
        assert_eq!(items(&quoted.endpoints), [r#"a,"b""#, "c", ""]);
        assert!(!run("").unwrap().has("rev") && parsed.has("rev"));
    }

    #[test]
    fn a_flag_that_is_not_given_has_its_default_or_zero() {
        let none = flags("");
        assert_eq!((none.prefix, none.plaintext, none.rev, none.size), (false, true, 0, 0));
        assert_eq!((none.command_timeout.as_secs(), none.user.as_str(), none.cert), (5, "", None));
        assert_eq!(flags("--cert=").cert.as_deref(), Some(""));
        assert!(!flags("--plaintext=F").plaintext);
    }

    #[test]
    fn only_a_repeated_flag_keeps_bytes_that_are_not_text() {
        let args = [&b"--only=\xff,"[..], b"--only", b"-b", b"--user=\xff"].map(<[u8]>::to_vec);
        let given: Flags = read::<Flags>(&args).unwrap().parse();
        assert_eq!(given.only, [OsString::from_vec(b"\xff,".to_vec()), OsString::from("-b")]);
        assert_eq!(given.user, "\u{fffd}");
    }

    #[test]
    fn values_are_shown_as_pflag_prints_them() {
        let line = run("--prefix=1 --rev=0x10 --command-timeout=90s --endpoints=b,c").unwrap();
        let declared = command_of::<Flags>();
        let shown = Vec::from_iter(declared.get_arguments().map(|flag| line.shown(flag)));
        assert_eq!(
            shown,
            ["true", "false", "true", "16", "1m30s", "simple", "[b,c]", "0", "", "", ""]
        );
    }

    #[test]
    fn messages() {
        assert_eq!(bad("--bad"), "unknown flag: --bad");
        assert_eq!(bad("--pre"), "unknown flag: --pre");
        assert_eq!(bad("-v"), "unknown shorthand flag: 'v' in -v");
        assert_eq!(bad("-iv"), "unknown shorthand flag: 'v' in -v");
        assert_eq!(bad("--rev"), "flag needs an argument: --rev");
        assert_eq!(bad("-w"), "flag needs an argument: 'w' in -w");
        assert_eq!(bad("--=x"), "bad flag syntax: --=x");
        assert_eq!(
            bad("--command-timeout 1"),
            r#"invalid argument "1" for "--command-timeout" flag: time: missing unit in duration "1""#
        );
        assert_eq!(
            bad("--rev x"),
            r#"invalid argument "x" for "--rev" flag: strconv.ParseInt: parsing "x": invalid syntax"#
        );
        assert_eq!(
            bad("-i=x"),
            "invalid argument \"x\" for \"-i, --interactive\" flag: \
             strconv.ParseBool: parsing \"x\": invalid syntax"
        );
        assert!(bad("--size=-1").ends_with("ParseUint: parsing \"-1\": invalid syntax"));
        assert!(bad("--size=4294967296").ends_with("value out of range"));
        assert!(bad("--endpoints=\"a").ends_with("extraneous or missing \" in quoted-field"));
        assert_eq!(bad("--rev x --rev 1"), bad("--rev x"));
        assert_eq!((bad("-h"), bad("a --help")), ("help".into(), "help".into()));
    }

    #[test]
    fn plain_messages_say_what_is_expected() {
        for (arg, expected) in [
            ("--rev=x", "a whole number"),
            ("--size=-1", "a whole number that is not negative"),
            ("--size=4294967296", "a smaller number"),
            ("--command-timeout=1", "a duration with a unit, such as 30s or 5m"),
            ("-i=x", "true or false"),
        ] {
            let error = run(arg).unwrap_err();
            assert_eq!(error.message("etcdctl"), bad(arg));
            let message = error.message("drystone ctl");
            assert!(message.ends_with(&format!("\" flag: expected {expected}")), "{message}");
        }
    }

    proptest! {
        #[test]
        fn never_panics(args: Vec<Vec<u8>>) {
            let _ = read::<Flags>(&args);
        }
    }
}
