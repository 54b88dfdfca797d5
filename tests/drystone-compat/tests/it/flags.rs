//! Flags, `ETCD_*` variables and keys of the configuration file.

use crate::server::command;
use std::path::Path;

/// Output of the program, which must end with this code.
fn output(words: &[&str]) -> String {
    let output = command(words).output().unwrap();
    assert!(output.status.success(), "{words:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Names and defaults, as `--help` lists them: `--name 'default'`.
#[test]
fn every_flag_keeps_its_name_and_default_in_the_help() {
    let help = output(&["--help"]);
    let listed: Vec<&str> = help.lines().map(str::trim).collect();
    for line in include_str!("../data/flags-help.txt").lines() {
        assert!(listed.contains(&line), "{line} is missing in --help");
    }
}

/// A line of `config check` without what it says about the effect of the flag: a flag without
/// effect may get one.
fn without_effect(line: &str) -> &str {
    line.split_once("; ").map_or(line, |(line, _)| line).trim_end_matches(')')
}

#[test]
fn config_check_lists_every_flag_with_its_default() {
    let text = output(&["config", "check"]);
    let listed: Vec<&str> = text.lines().map(|line| without_effect(line.trim())).collect();
    for line in include_str!("../data/flags-defaults.txt").lines() {
        assert!(listed.contains(&without_effect(line)), "{line} is missing in config check");
    }
}

/// One way to give a flag, and what became of it.
struct Given<'a> {
    input: &'a str,
    code: u8,
    /// The line of `config check`.
    line: &'a str,
}

/// Reads `tests/data/flags-given.txt`: a line of input, then an indented one with the exit code
/// and the line that `config check` prints.
fn given() -> Vec<Given<'static>> {
    let lines: Vec<&str> = include_str!("../data/flags-given.txt").lines().collect();
    let read = |pair: &[&'static str]| {
        let (code, line) = pair[1].trim_start().split_once(' ').unwrap();
        Given { input: pair[0], code: code.parse().unwrap(), line }
    };
    lines.chunks(2).map(read).collect()
}

/// What `config check` says to the input: text of a file behind `file: `, else flags and variables.
fn check(folder: &Path, input: &str) -> (String, u8) {
    if let Some(text) = input.strip_prefix("file: ") {
        let path = folder.join("drystone.yml");
        std::fs::write(&path, text).unwrap();
        return drystone_config::report([format!("--config-file={}", path.display())], [], |_| {
            Ok(())
        });
    }
    let (variables, flags): (Vec<&str>, Vec<&str>) =
        input.split(' ').partition(|word| word.starts_with("ETCD_"));
    let variables = variables.iter().map(|variable| {
        let (name, value) = variable.split_once('=').unwrap();
        (name.to_owned(), value.to_owned())
    });
    drystone_config::report(flags.into_iter().map(str::to_owned), variables, |_| Ok(()))
}

/// By flag, by variable and in the file.
#[test]
fn values_are_taken_as_before() {
    let folder = tempfile::tempdir().unwrap();
    let mut changed = Vec::new();
    for Given { input, code, line } in given() {
        let (text, found) = check(folder.path(), input);
        let is_listed =
            text.lines().any(|listed| without_effect(listed.trim()) == without_effect(line));
        // What was refused may be taken now.
        if !is_listed || (found != code && found != 0) {
            changed.push(format!("{input}: expected {code} and {line:?}, found {found}:\n{text}"));
        }
    }
    assert!(changed.is_empty(), "{} changed:\n{}", changed.len(), changed.join("\n"));
}
