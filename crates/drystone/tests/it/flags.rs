//! Every flag, given on the command line, as a variable and in the file: accepted values, refused
//! values, and effects. The table is compared with `--help`, which is generated from the server's
//! own: a flag without a row fails.

mod effects;
mod embedded;
mod etcd;
mod listeners;
mod refusals;
mod server;
mod table;
pub(crate) mod wire;

use crate::drystone;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Output};
use table::{Key, Kind, ROWS, Row};

/// The status of a flag according to `--help`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Used,
    NoEffect,
    Refused,
}

/// The entry of a flag in `--help`.
struct HelpEntry {
    default: String,
    text: String,
}

impl HelpEntry {
    fn fate(&self) -> Fate {
        match self.text.split_once(": ") {
            Some(("No effect", _)) => Fate::NoEffect,
            Some(("Refused", _)) => Fate::Refused,
            _ => Fate::Used,
        }
    }
}

/// A way to set a flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Way {
    Flag,
    Variable,
    File,
}

pub(crate) const WAYS: [Way; 3] = [Way::Flag, Way::Variable, Way::File];

/// All flags, with their entries in `--help`.
fn help_entries() -> BTreeMap<String, HelpEntry> {
    let help = drystone(&["--help"]);
    assert!(help.status.success());
    assert!(String::from_utf8(help.stderr).unwrap().starts_with("Usage:\n"));
    let help = String::from_utf8(help.stdout).unwrap();
    let mut flags = BTreeMap::new();
    let mut found = None;
    for line in help.lines() {
        if let Some(flag) = line.strip_prefix("  --") {
            let (name, default) = flag.split_once(" '").unwrap();
            found = Some((name.to_owned(), default.trim_end_matches('\'').to_owned()));
        } else if let Some((name, default)) = found.take() {
            let text = line.trim().strip_suffix('.').unwrap().to_owned();
            flags.insert(name, HelpEntry { default, text });
        }
    }
    flags
}

pub(crate) fn variable(name: &str) -> String {
    format!("ETCD_{}", name.to_uppercase().replace('-', "_"))
}

pub(crate) fn row(name: &str) -> &'static Row {
    ROWS.iter().find(|row| row.name == name).unwrap_or_else(|| panic!("{name} has no row"))
}

/// A duration in the format of the file.
fn nanoseconds(value: &str) -> u64 {
    let (number, unit) = value.split_at(value.find(|c: char| !c.is_ascii_digit()).unwrap());
    let unit = match unit {
        "ns" => 1,
        "ms" => 1_000_000,
        "s" => 1_000_000_000,
        other => panic!("{other:?} is no unit that the table uses"),
    };
    number.parse::<u64>().unwrap() * unit
}

/// A value in YAML: quoted text, a list, a number, nanoseconds.
fn yaml(kind: Kind, value: &str) -> String {
    match kind {
        Kind::Bool | Kind::Number(_) => value.to_owned(),
        Kind::Duration => nanoseconds(value).to_string(),
        Kind::List => {
            let items: Vec<String> = value.split(',').map(|item| format!("'{item}'")).collect();
            format!("[{}]", items.join(", "))
        }
        Kind::Text | Kind::Urls | Kind::Origins | Kind::Choice(_) | Kind::Gates => {
            format!("'{value}'")
        }
    }
}

/// A file with these settings, whose values are YAML already; blocks are written on one line.
fn file(settings: &[(&Row, String)]) -> String {
    let mut text = String::new();
    // The keys of each block, the innermost blocks last.
    let mut blocks: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (row, value) in settings {
        match row.key {
            Key::At(path, _) => {
                let (block, key) = path.rsplit_once('.').unwrap();
                blocks.entry(block.to_owned()).or_default().push(format!("{key}: {value}"));
            }
            Key::Own | Key::None => text.push_str(&format!("{}: {value}\n", row.name)),
        }
    }
    while let Some((block, keys)) = blocks.pop_last() {
        let keys = format!("{{{}}}", keys.join(", "));
        match block.rsplit_once('.') {
            Some((outer, name)) => {
                blocks.entry(outer.to_owned()).or_default().push(format!("{name}: {keys}"));
            }
            None => text.push_str(&format!("{block}: {keys}\n")),
        }
    }
    text
}

/// A command with `args` before the flags, the flags, set in one way, and no inherited variables.
pub(crate) fn command(
    folder: &Path,
    args: &[&str],
    way: Way,
    settings: &[(&Row, &str)],
) -> Command {
    let written: Vec<_> =
        settings.iter().map(|(row, value)| (*row, yaml(row.kind, value))).collect();
    let mut command = Command::new(env!("CARGO_BIN_EXE_drystone"));
    command.args(args);
    give(&mut command, folder, way, settings, &file(&written));
    command
}

/// Sets a command's settings: as they are, or with this text of a file.
fn give(command: &mut Command, folder: &Path, way: Way, settings: &[(&Row, &str)], text: &str) {
    command.current_dir(folder).env_clear();
    if let Some(path) = std::env::var_os("PATH") {
        command.env("PATH", path);
    }
    match way {
        Way::Flag => {
            command.args(settings.iter().map(|(row, value)| format!("--{}={value}", row.name)));
        }
        Way::Variable => {
            command.envs(settings.iter().map(|(row, value)| (variable(row.name), *value)));
        }
        Way::File => {
            let path = folder.join("drystone.yml");
            std::fs::write(&path, text).unwrap();
            command.arg(format!("--config-file={}", path.display()));
        }
    }
}

fn with_companions<'a>(row: &'a Row, value: &'a str) -> Vec<(&'a Row, &'a str)> {
    let with = row.with.iter().map(|(name, value)| (self::row(name), *value));
    [(row, value)].into_iter().chain(with).collect()
}

fn both(output: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    text(&output.stdout) + &text(&output.stderr)
}

#[test]
fn every_flag_has_its_row() {
    let known: BTreeSet<String> = help_entries().into_keys().collect();
    let rows: BTreeSet<String> = ROWS.iter().map(|row| row.name.to_owned()).collect();
    assert_eq!(ROWS.len(), rows.len(), "a flag has two rows");
    let missing: Vec<_> = known.difference(&rows).collect();
    assert!(missing.is_empty(), "flags without a row in tests/it/flags/table.rs: {missing:?}");
    let extra: Vec<_> = rows.difference(&known).collect();
    assert!(extra.is_empty(), "rows without a flag: {extra:?}");
}

/// Checks that the page has exactly one line per flag, with its key, its default and its status.
#[test]
fn the_page_of_flags_matches_the_help() {
    let page = include_str!("../../../../docs/reference/configuration.md");
    let entries = help_entries();
    let in_code = |text: &str| if text.is_empty() { String::new() } else { format!("`{text}`") };
    let mut lines = BTreeSet::new();
    for (name, entry) in &entries {
        let key = match row(name).key {
            Key::Own => String::new(),
            Key::At(path, _) => in_code(path),
            Key::None => "none".to_owned(),
        };
        let text =
            entry.text.replace("No effect: ", "no effect: ").replace("Refused: ", "refused: ");
        lines.insert(format!("| `--{name}` | {key} | {} | {text} |", in_code(&entry.default)));
    }
    let found: BTreeSet<String> =
        page.lines().filter(|line| line.starts_with("| `--")).map(str::to_owned).collect();
    let missing: Vec<_> = lines.difference(&found).collect();
    let wrong: Vec<_> = found.difference(&lines).collect();
    assert!(
        missing.is_empty() && wrong.is_empty(),
        "docs/reference/configuration.md lacks\n{missing:#?}\nand should not have\n{wrong:#?}"
    );
}

/// Valid values are accepted from every source; flags without effect are reported, refused ones
/// give an error.
#[test]
fn good_values_are_taken_in_every_way_or_refused_with_a_reason() {
    let folder = tempfile::tempdir().unwrap();
    let entries = help_entries();
    for row in ROWS.iter().filter(|row| !row.good.is_empty()) {
        for way in WAYS {
            let settings = with_companions(row, row.good);
            let output =
                command(folder.path(), &["config", "check"], way, &settings).output().unwrap();
            let text = both(&output);
            let what = || format!("{} by {way:?}:\n{text}", row.name);
            if way == Way::File && row.name == "settings-dir" {
                // Ignoring it would drop the directory's security settings.
                assert!(text.contains("a file cannot set --settings-dir"), "{}", what());
                assert!(!output.status.success(), "{}", what());
                continue;
            }
            if way == Way::File && row.key == Key::None {
                let dropped = "ignored an unknown key in the configuration file";
                assert!(text.contains(&format!("{dropped} (key: {})", row.name)), "{}", what());
                continue;
            }
            let source = match (way, row.key) {
                (Way::Flag, _) => format!("flag --{}", row.name),
                (Way::Variable, _) => format!("variable {}", variable(row.name)),
                (Way::File, Key::At(path, _)) => format!("file, key {path}"),
                (Way::File, _) => format!("file, key {}", row.name),
            };
            let shown = match row.kind {
                Kind::Duration if way == Way::File => format!("{}ns", nanoseconds(row.good)),
                _ if ["join-password", "discovery-password", "discovery-token"]
                    .contains(&row.name) =>
                {
                    "(not shown)".to_owned()
                }
                _ => row.good.to_owned(),
            };
            let (fate, end) = match entries[row.name].fate() {
                Fate::Used => (0, ")"),
                Fate::NoEffect => (0, "; no effect)"),
                Fate::Refused if way == Way::Flag => (2, "; refused)"),
                Fate::Refused => (0, "; ignored)"),
            };
            let line = format!("  {} = {shown}  ({source}{end}\n", row.name);
            assert!(text.contains(&line), "{line} is missing, {}", what());
            assert_eq!(output.status.code(), Some(fate), "{}", what());
            let is_default = row.good == entries[row.name].default;
            let warned = text.contains("has no effect: ") || is_default;
            assert!(end != "; no effect)" || warned, "{}", what());
            assert!(fate == 0 || text.contains("is not supported: "), "{}", what());
            let ignored = text.contains("ignored environment variable: ");
            assert!(end != "; ignored)" || ignored, "{}", what());
        }
    }
}

#[test]
fn the_flag_the_log_and_the_metric_show_the_version_and_the_commit() {
    let version = env!("DRYSTONE_VERSION");
    assert!(version.starts_with(concat!(env!("CARGO_PKG_VERSION"), "+")), "{version}");
    assert!(both(&drystone(&["--version"])).contains(&format!("Git SHA: drystone-{version}\n")));
    let server = server::Running::start(Way::Flag, &[]);
    assert!(server.output().contains(&format!("\"git-sha\":\"drystone-{version}\"")));
    // The console shows what this command does.
    assert!(server.ctl(&["migrate", "status"]).1.contains(version));
    let metrics = Command::new("curl").arg(format!("{}/metrics", server.client)).output().unwrap();
    assert!(both(&metrics).contains(&format!("drystone_build_info{{version=\"{version}\"}} 1")));
}
