//! Hands a command line to `clap` in the one form that both read alike:
//! `names --flag=value -- arguments`.

use super::command::{Found, find};
use super::declare::{has_type, long_name};
use super::line::run_parser;
use super::split::{ParseError, Reason, invalid, is_switch, lossy, split};
use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, Command};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;

/// [`Command::try_get_matches_from`] with pflag's rules. `args` begin after the program's name.
///
/// Every flag must have a long name. Numbers may also be Go's literals, and an empty path is a path
/// that was not given.
///
/// # Errors
/// What is wrong with the line, or the help that it asks for.
pub fn matches(
    mut root: Command,
    args: impl IntoIterator<Item = OsString>,
) -> Result<ArgMatches, clap::Error> {
    let args: Vec<Vec<u8>> = args.into_iter().map(OsString::into_vec).collect();
    let found = find(&root, &args);
    let names: Vec<String> = found.names().into_iter().map(str::to_owned).collect();
    let rest = match rewrite(&found) {
        Ok(rest) => rest,
        // `clap` shows less for the short form.
        Err(ParseError::Help) if args.iter().any(|arg| arg == b"-h") => vec!["-h".into()],
        Err(ParseError::Help) => vec!["--help".into()],
        Err(error) => {
            let message = error.message(root.get_bin_name().unwrap_or(root.get_name()));
            root.build();
            let command = names.iter().fold(&mut root, |command, name| {
                command.find_subcommand_mut(name).expect("the names were found in this tree")
            });
            let text = format!("{message}\n\n{}\n", command.render_usage());
            return Err(clap::Error::raw(ErrorKind::UnknownArgument, text));
        }
    };
    let line = std::iter::once(root.get_name().to_owned()).chain(names).map(OsString::from);
    root.try_get_matches_from(line.chain(rest.into_iter().map(OsString::from_vec)))
}

/// The arguments after the names of the commands.
fn rewrite(found: &Found<'_>) -> Result<Vec<Vec<u8>>, ParseError> {
    if let Some(unknown) = &found.unknown {
        // `clap` suggests other commands, and has the command `help`.
        let from_unknown = found.args.iter().skip_while(|arg| lossy(arg) != *unknown);
        return Ok(from_unknown.cloned().collect());
    }
    let split = split(&found.declared(), &found.args)?;
    let mut line = Vec::new();
    for (at, &(flag, value)) in split.flags.iter().enumerate() {
        let spelled = spelled(flag, value)?;
        if !split.is_replaced(at) {
            line.extend(spelled);
        }
    }
    if !split.args.is_empty() {
        line.push("--".into());
        line.extend(split.args);
    }
    Ok(line)
}

/// The flag as one argument; `None` if it is as good as not given.
fn spelled(flag: &Arg, value: &[u8]) -> Result<Option<Vec<u8>>, ParseError> {
    let name = format!("--{}", long_name(flag));
    let with = |value: &[u8]| Some([name.as_bytes(), b"=", value].concat());
    let text = lossy(value);
    if is_switch(flag) {
        let is_on =
            crate::parse_bool(&text).map_err(|error| invalid(flag, value, Reason::of(&error)))?;
        return Ok(match flag.get_action().takes_values() {
            true => with(is_on.to_string().as_bytes()),
            false => is_on.then(|| name.clone().into_bytes()),
        });
    }
    // Only for paths: an empty revision or time must not turn into the newest one.
    if value.is_empty() && has_type::<PathBuf>(flag) {
        return Ok(None);
    }
    let decimal = crate::parse_i64_any_base(&text).ok().map(|number| number.to_string());
    Ok(match decimal {
        Some(decimal) if run_parser(flag, &text).is_err() && run_parser(flag, &decimal).is_ok() => {
            with(decimal.as_bytes())
        }
        _ => with(value),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
    use proptest::prelude::*;

    #[derive(Debug, Parser)]
    struct Tool {
        #[arg(long, short, global = true, default_value = "simple")]
        write_out: String,
        #[command(subcommand)]
        command: Top,
    }

    #[derive(Debug, PartialEq, Subcommand)]
    enum Top {
        #[command(subcommand)]
        Snapshot(Snapshot),
        Doctor {
            #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
            flags: Vec<String>,
        },
    }

    #[derive(Debug, PartialEq, Subcommand)]
    enum Snapshot {
        Restore(Restore),
    }

    #[derive(Debug, Default, PartialEq, Args)]
    struct Restore {
        files: Vec<String>,
        #[arg(long)]
        data_dir: Option<PathBuf>,
        #[arg(long)]
        key_file: Vec<String>,
        #[arg(long)]
        skip: bool,
        #[arg(long)]
        bump: Option<i64>,
    }

    fn read(line: &str) -> Result<Tool, clap::Error> {
        let args = line.split_whitespace().map(OsString::from);
        Tool::from_arg_matches(&matches(Tool::command().name("tool"), args)?)
    }

    fn restore(line: &str) -> Restore {
        match read(line).unwrap().command {
            Top::Snapshot(Snapshot::Restore(restore)) => restore,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn flags_stand_anywhere() {
        let files = vec!["s.db".to_owned()];
        let data_dir = Some("r".into());
        let expected = Restore { files, data_dir, skip: true, ..Restore::default() };
        for line in [
            "snapshot restore s.db --data-dir r --skip",
            "--data-dir r --skip snapshot restore s.db",
            "snapshot --data-dir=r --skip=true restore -- s.db",
            "--data-dir x --skip=0 snap r --skip=T s.db --data-dir r --help=false",
        ] {
            assert_eq!(restore(line), expected, "{line}");
        }
        for flag in ["-w json", "-wjson", "-w=json", "-w table --write-out json"] {
            assert_eq!(read(&format!("{flag} snapshot restore")).unwrap().write_out, "json");
        }
    }

    #[test]
    fn values_are_pflags() {
        let of = |flags: &str| restore(&format!("snapshot restore {flags}"));
        assert!(!of("--skip --skip=false").skip);
        assert_eq!(of("--skip false").files, ["false"]);
        assert_eq!(of("--data-dir --skip").data_dir, Some("--skip".into()));
        assert_eq!(of("--data-dir=a --data-dir=").data_dir, None);
        assert_eq!(of("--key-file 0x1 --key-file=b").key_file, ["0x1", "b"]);
        for (text, number) in [("-1", -1), ("0x10", 16), ("1_000", 1000)] {
            assert_eq!(of(&format!("--bump {text}")).bump, Some(number));
        }
    }

    #[test]
    fn flags_of_another_program_are_passed_on() {
        let tool = read("doctor -w json -wal-dir w --name=a -w x").unwrap();
        let flags = ["-wal-dir", "w", "--name=a", "-w", "x"].map(String::from).to_vec();
        assert_eq!((tool.write_out.as_str(), tool.command), ("json", Top::Doctor { flags }));
    }

    #[test]
    fn errors_and_help() {
        for (line, text) in [
            ("--bad snapshot restore", "unknown flag: --bad\n\nUsage: tool snapshot restore"),
            ("snapshot restore --data", "unknown flag: --data\n"),
            ("snapshot restore --data-dir", "flag needs an argument: --data-dir\n"),
            ("snapshot restore --skip=yes", "invalid argument \"yes\" for \"--skip\" flag"),
            ("snapshot restore --bump=", "invalid value ''"),
            ("--data-dir r snapshot restor3", "unrecognized subcommand 'restor3'"),
        ] {
            let error = read(line).unwrap_err();
            assert!(error.use_stderr() && error.to_string().contains(text), "{line}: {error}");
        }
        for line in ["-h snapshot restore", "snapshot restore --help", "help snapshot restore"] {
            let help = read(line).unwrap_err();
            assert!(!help.use_stderr() && help.to_string().contains("--data-dir"), "{line}");
        }
    }

    proptest! {
        #[test]
        fn never_panics(args in prop::collection::vec("snapshot|restore|doctor|-{0,3}(w|h|skip|bump|é)?=?.?", 0..6)) {
            let _ = matches(Tool::command(), args.into_iter().map(OsString::from));
        }
    }
}
