//! `config check`: shows and checks a configuration without starting a server.

use super::args::Request;
use super::file::key_of;
use super::flags::{FLAGS, Fate, Flag, is_retired};
use super::help;
use super::note::{Note, NoteLevel};
use super::parse::{build, gather};
use super::secrets::{is_secret, masked, masked_message};
use super::usage::UsageError;
use super::values::{Source, Values};
use super::{Config, check_members, variables, write_text};
use drystone_common::text::one_line;
use std::collections::BTreeMap;
use std::process::ExitCode;

/// Shows each setting and its source, then warnings and notes, then the error if there is one.
/// Secrets are masked. Returns the text and the exit code: 0, or that of a server with the same
/// arguments. `check` is a further check of a valid configuration, and returns what is wrong.
pub fn report(
    args: impl IntoIterator<Item = String>,
    environment: impl IntoIterator<Item = (String, String)>,
    check: impl FnOnce(&Config) -> Result<(), String>,
) -> (String, u8) {
    let environment: BTreeMap<String, String> = environment.into_iter().collect();
    let mut notes = Vec::new();
    let mut text = String::new();
    let built = match gather(args, &environment, &mut notes) {
        Ok(Request::Run(values)) => {
            text.push_str(&listed(&values));
            build(&values, &mut notes)
        }
        Ok(Request::Help | Request::Version) => return (help::CHECK_USAGE.to_owned(), 0),
        Err(error) => Err(error),
    };
    text.push_str(&format_notes(&notes));
    if let Ok(Err(fault)) = built.as_ref().map(check) {
        let fault = one_line(&masked_message(&fault));
        return (text + &format!("\nThis configuration cannot be used:\n  {fault}\n"), 1);
    }
    match built.map(|config| check_members(&config)) {
        Ok(Ok(())) => {
            text.push_str("\nThis configuration can be used.\n");
            (text, 0)
        }
        Ok(Err(fault)) => {
            let fault = one_line(&masked_message(&fault.to_string()));
            text.push_str(&format!(
                "\nThis configuration only works for a member that already has data:\n  {fault}\n"
            ));
            (text, 1)
        }
        Err(error) => {
            text.push_str(&format!(
                "\nThis configuration cannot be used:\n  {}\n",
                indented(&error)
            ));
            (text, error.code)
        }
    }
}

/// Runs `config check` as a program: prints the [`report()`] of these arguments and the environment
/// of the process.
pub fn check_config(
    args: impl IntoIterator<Item = String>,
    check: impl FnOnce(&Config) -> Result<(), String>,
) -> ExitCode {
    let (text, code) = report(args, variables(), check);
    write_text(std::io::stdout(), &text);
    ExitCode::from(code)
}

fn indented(error: &UsageError) -> String {
    let mut error = error.clone();
    error.message = one_line(&error.message);
    error.hint = error.hint.map(|hint| one_line(&hint));
    error.to_string().replace('\n', "\n  ")
}

fn format_notes(notes: &[Note]) -> String {
    let mut text = String::new();
    for (level, title) in [(NoteLevel::Warn, "Warnings"), (NoteLevel::Info, "Notes")] {
        let mut of_level = notes.iter().filter(|note| note.level == level).peekable();
        if of_level.peek().is_some() {
            text.push_str(&format!("\n{title}:\n"));
        }
        for note in of_level {
            text.push_str(&format!("  {}\n", one_line(&note.to_string())));
        }
    }
    text
}

/// A line for each flag; removed and refused flags only if they are set.
fn listed(values: &Values) -> String {
    let mut text = String::new();
    for (title, flags) in FLAGS {
        let shown = |flag: &&Flag| {
            let quiet = is_retired(flag) || matches!(flag.fate, Fate::Refused(_));
            values.is_set(flag.name) || !quiet
        };
        let mut shown = flags.iter().filter(shown).peekable();
        if shown.peek().is_some() {
            text.push_str(&format!("{title}:\n"));
        }
        for flag in shown {
            text.push_str(&line(values, flag));
        }
    }
    text
}

fn line(values: &Values, flag: &Flag) -> String {
    let value = match values.text(flag.name) {
        "" => "''".to_owned(),
        _ if is_secret(flag.name) => "(not shown)".to_owned(),
        text => one_line(&masked(flag.name, text)),
    };
    let source = match values.given(flag.name) {
        None => "default".to_owned(),
        Some(given) => match given.source {
            Source::Flag => format!("flag {}", given.spelled),
            Source::Variable => format!("variable {}", given.spelled),
            Source::File => {
                format!("file, key {}", key_of(flag).unwrap_or_else(|| given.spelled.clone()))
            }
        },
    };
    let from_flag = values.given(flag.name).is_some_and(|given| given.source == Source::Flag);
    let idle = match flag.fate {
        Fate::NoEffect(_) => "; no effect",
        Fate::Refused(_) if from_flag => "; refused",
        Fate::Refused(_) => "; ignored",
        Fate::Used => "",
    };
    format!("  {} = {value}  ({source}{idle})\n", flag.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(args: &[&str], environment: &[(&str, &str)]) -> (String, u8) {
        let args = args.iter().map(|arg| (*arg).to_owned());
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        report(args, environment.iter().map(owned), |_| Ok(()))
    }

    #[test]
    fn each_value_is_shown_with_its_source() {
        let (text, code) =
            check(&["-name=a", "--backend-batch-limit=5"], &[("ETCD_MAX_TXN_OPS", "7")]);
        assert_eq!(code, 0, "{text}");
        for line in [
            "  name = a  (flag --name)\n",
            "  max-txn-ops = 7  (variable ETCD_MAX_TXN_OPS)\n",
            "  heartbeat-interval = 100  (default)\n",
            "  backend-batch-limit = 5  (flag --backend-batch-limit; no effect)\n",
            "--backend-batch-limit=5 has no effect",
            "'data-dir' was empty; using default (data-dir: a.etcd)",
            "This configuration can be used.",
        ] {
            assert!(text.contains(line), "{line} is missing in:\n{text}");
        }
    }

    #[test]
    fn errors_are_shown_with_the_servers_exit_code() {
        let (text, code) = check(&["--heartbeat-interval=0"], &[]);
        assert_eq!(code, 1);
        assert!(text.contains("cannot be used:\n  --heartbeat-interval must be >0"), "{text}");
        let (text, code) = check(&["--initial-cluster=a=http://127.0.0.1:1"], &[]);
        assert_eq!(code, 1);
        let only = "only works for a member that already has data:\n  couldn't find local";
        assert!(text.contains(only), "{text}");
        let (text, code) = check(&["--frob"], &[]);
        assert_eq!(code, 2, "{text}");
    }

    #[test]
    fn a_name_cannot_break_a_line_or_control_the_terminal() {
        let name = "a\nforged\u{1b}[2J";
        for more in
            ["--pre-vote", "--initial-cluster=b=http://a:1", "--cert-file=$", "--$", "--v=$"]
        {
            let (text, _) = check(&[&format!("--name={name}"), &more.replace('$', name)], &[]);
            assert!(text.contains(r"a\x0aforged\x1b[2J"), "{text}");
            assert!(!text.contains('\u{1b}'), "{text}");
            assert!(!text.lines().any(|line| line.trim().starts_with("forged")), "{text}");
        }
    }

    #[test]
    fn no_secret_is_shown() {
        let secrets = [
            ("ETCD_DISCOVERY_PASSWORD", "s3cret"),
            ("ETCD_DISCOVERY_TOKEN", "s3cret"),
            ("ETCD_PASSWORD", "s3cret"),
        ];
        let (text, _) = check(&["--discovery-endpoints=http://127.0.0.1:1"], &secrets);
        assert!(text.contains("discovery-password = (not shown)"), "{text}");
        assert!(!text.contains("s3cret"), "{text}");
    }

    #[test]
    fn no_password_of_a_url_is_shown_whether_it_is_valid_or_not() {
        for (arg, shown) in [
            ("--backup-url=s3://key:s3cret@b/p", "backup-url = s3://key:...@b/p"),
            ("--backup-url=ftp://key:s3cret@b/p", "--backup-url=ftp://key:...@b/p is invalid"),
            ("--listen-peer-urls=http://u:s3cret@a:1", "http://u:...@a:1"),
            ("--initial-cluster=a=http://u:s3cret@a:1", "a=http://u:...@a:1"),
            ("--discovery-endpoints=http://u:s3cret@a:1", "http://u:...@a:1"),
            ("--discovery-user=u:s3cret", "discovery-user = u:..."),
            ("---discovery-password=s3cret", "bad flag syntax: ---discovery-password=..."),
        ] {
            let (text, _) = check(&[arg], &[]);
            assert!(text.contains(shown) && !text.contains("s3cret"), "{arg}: {text}");
        }
    }
}
