//! cobra's rules: which command the arguments name.

use super::split::{has_name, is_switch};
use clap::{Arg, Command};

/// The command that a command line selects.
#[derive(Debug)]
pub struct Found<'a> {
    /// From the root to the command.
    pub path: Vec<&'a Command>,
    /// The arguments without the names of the commands.
    pub args: Vec<Vec<u8>>,
    /// The argument that should name a subcommand of the last command, but does not.
    pub unknown: Option<String>,
}

impl<'a> Found<'a> {
    /// The last command of the path.
    #[must_use]
    pub fn command(&self) -> &'a Command {
        self.path.last().expect("the path begins with the root")
    }

    /// The names of the commands below the root.
    #[must_use]
    pub fn names(&self) -> Vec<&'a str> {
        self.path.iter().skip(1).map(|command| command.get_name()).collect()
    }

    /// What the command declares, and the global flags of those above it.
    pub(super) fn declared(&self) -> Vec<&'a Arg> {
        let above = self.path.iter().rev().skip(1).flat_map(|command| command.get_arguments());
        self.command().get_arguments().chain(above.filter(|arg| arg.is_global_set())).collect()
    }
}

/// Walks down from `root`, using the arguments that are neither flags nor their values.
#[must_use]
pub fn find<'a>(root: &'a Command, args: &[Vec<u8>]) -> Found<'a> {
    let mut all = Vec::new();
    collect(root, &mut all);
    let has = |flags: &[&Arg], arg: &[u8], switch: bool| {
        flags.iter().any(|flag| has_name(flag, arg) && is_switch(flag) == switch)
    };
    // A name may be a switch of one command and take a value in another. It takes the next argument
    // if that leads to a command which agrees.
    let with_values = walk(root, args, |arg| has(&all, arg, false));
    let declared = with_values.declared();
    let agreed = walk(root, args, |arg| has(&declared, arg, false));
    if !with_values.command().has_subcommands() && agreed.args == with_values.args {
        return with_values;
    }
    walk(root, args, |arg| has(&all, arg, false) && !has(&all, arg, true))
}

fn collect<'a>(command: &'a Command, all: &mut Vec<&'a Arg>) {
    all.extend(command.get_arguments());
    command.get_subcommands().for_each(|child| collect(child, all));
}

fn walk<'a>(root: &'a Command, args: &[Vec<u8>], takes_next: impl Fn(&[u8]) -> bool) -> Found<'a> {
    let mut found = Found { path: vec![root], args: args.to_vec(), unknown: None };
    let mut at = 0;
    while found.command().has_subcommands()
        && let Some(arg) = found.args.get(at)
    {
        match arg.as_slice() {
            b"--" => break,
            [b'-', _, ..] => at += if takes_next(arg) { 2 } else { 1 },
            name => {
                let name = String::from_utf8_lossy(name).into_owned();
                let Some(child) = child(found.command(), &name) else {
                    found.unknown = Some(name);
                    break;
                };
                found.args.remove(at);
                found.path.push(child);
            }
        }
    }
    found
}

/// An exact name wins; else the only child with this prefix.
fn child<'a>(command: &'a Command, name: &str) -> Option<&'a Command> {
    if let Some(exact) = command.find_subcommand(name) {
        return Some(exact);
    }
    if name.is_empty() {
        return None;
    }
    let mut matches = command.get_subcommands().filter(|child| child.get_name().starts_with(name));
    let first = matches.next()?;
    matches.next().is_none().then_some(first)
}
