//! The server's commands and flags, as its `--help` lists them, and how the operator generates each flag.

mod coverage;
mod table;

pub(super) use coverage::Coverage;
pub(super) use table::Value;

use crate::tools;
use drystone_cluster::Program;
use std::collections::BTreeMap;
use table::{COMMON, EXCUSED_COMMANDS, EXCUSED_FLAGS, GENERATED, VALUES};

/// Where a flag on a generated command line comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    /// The task adds it, because it belongs with an argument or another flag.
    Task,
    /// A coin decides. A switch has no value.
    Drawn(Option<Value>),
}

/// The commands that are generated, with those of their flags that are.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    commands: BTreeMap<String, BTreeMap<String, Origin>>,
    /// The commands and flags that the tables neither generate nor excuse.
    unknown: Vec<String>,
}

impl Catalog {
    pub(super) fn read(program: &Program) -> anyhow::Result<Catalog> {
        let mut catalog = Catalog::default();
        let mut pending = vec!["ctl".to_owned(), "utl".to_owned()];
        while let Some(command) = pending.pop() {
            if EXCUSED_COMMANDS.iter().any(|(names, _)| names.split(", ").any(|it| it == command)) {
                continue;
            }

            let args = [tools::path_arg(program.path())?].into_iter().chain(command.split(' '));
            let help = tools::run(args.chain(["--help"]))?;
            let children = Vec::from_iter(subcommands(&help).map(|it| format!("{command} {it}")));
            if children.is_empty() {
                catalog.add(command, &help);
            }
            pending.extend(children);
        }

        for unknown in &catalog.unknown {
            eprintln!("operator: `{unknown}` is neither generated nor excused");
        }
        Ok(catalog)
    }

    fn add(&mut self, command: String, help: &str) {
        let Some((_, of_task)) = GENERATED.iter().find(|(name, _)| *name == command) else {
            return self.unknown.push(command);
        };

        let mut origins = BTreeMap::new();
        for (flag, takes_value) in flags(help) {
            let full_name = format!("{command} {flag}");
            let is_excused =
                |names: &str| names.split(", ").any(|it| it == flag || it == full_name);
            if COMMON.contains(&flag) || EXCUSED_FLAGS.iter().any(|(names, _)| is_excused(names)) {
                continue;
            }

            let value = VALUES.iter().find(|(name, _)| *name == flag).map(|(_, value)| *value);
            if of_task.split(' ').any(|it| it == flag) {
                origins.insert(flag.to_owned(), Origin::Task);
            } else if takes_value && value.is_none() {
                self.unknown.push(full_name);
            } else {
                origins.insert(flag.to_owned(), Origin::Drawn(value.filter(|_| takes_value)));
            }
        }
        self.commands.insert(command, origins);
    }

    /// The name and the flags of the command on this command line.
    fn find(&self, args: &[&str]) -> Option<(&String, &BTreeMap<String, Origin>)> {
        (2..=3).find_map(|words| self.commands.get_key_value(&args.get(..words)?.join(" ")))
    }

    pub(super) fn is_generated(&self, args: &[&str]) -> bool {
        self.find(args).is_some()
    }

    /// The flags that may be added to this command line.
    pub(super) fn optional_flags(&self, args: &[&str]) -> Vec<(String, Option<Value>)> {
        let flags = self.find(args).into_iter().flat_map(|(_, flags)| flags);
        let drawn = flags.filter_map(|(flag, origin)| match origin {
            Origin::Drawn(value) => Some((flag.clone(), *value)),
            Origin::Task => None,
        });
        drawn.collect()
    }
}

/// The rows below a heading of a help text. A row's first column is indented less than its continuation lines.
fn rows<'a>(help: &'a str, heading: &'a str, indent: usize) -> impl Iterator<Item = &'a str> {
    let lines = help.lines().skip_while(move |line| *line != heading).skip(1);
    let lines = lines.take_while(|line| line.is_empty() || line.starts_with(' '));
    let rows = lines.filter(move |line| line.len() - line.trim_start().len() <= indent);
    rows.filter_map(|line| line.trim_start().split("  ").next().filter(|it| !it.is_empty()))
}

fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    rows(help, "Commands:", 2).filter(|name| *name != "help")
}

/// Each flag, and whether it needs a value.
fn flags(help: &str) -> impl Iterator<Item = (&str, bool)> {
    rows(help, "Options:", 6).filter_map(|row| {
        let name = row[row.find("--")?..].split([' ', '[']).next()?;
        Some((name, row.contains(" <")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_and_every_flag_is_generated_or_excused() {
        let catalog = Catalog::read(&Program::drystone().unwrap()).unwrap();
        assert!(catalog.unknown.is_empty(), "add {:?} to catalog/table.rs", catalog.unknown);

        for (command, of_task) in GENERATED {
            let flags = catalog.commands.get(*command).expect(command);
            assert!(of_task.split_whitespace().all(|it| flags.contains_key(it)), "{command}");
        }
    }

    #[test]
    fn a_new_switch_is_drawn_and_a_new_value_must_be_explained() {
        let help = "Options:\n      --fast          Be fast, unlike\n                      --slow\n  \
                    -d, --depth <uint>  How deep\n\nExamples:\n  --other\n";
        let mut catalog = Catalog::default();
        catalog.add("ctl cluster drop".to_owned(), help);
        catalog.add("ctl cluster erase".to_owned(), help);

        let args = ["ctl", "cluster", "drop", "all"];
        assert_eq!(catalog.optional_flags(&args), [("--fast".to_owned(), None)]);
        assert_eq!(catalog.unknown, ["ctl cluster drop --depth", "ctl cluster erase"]);
    }
}
