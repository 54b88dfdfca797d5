//! What is added to the tree of commands for people: examples and suggestions.

use clap::Command;

use super::examples::examples;

/// Adds the examples to a command and to all below it. `program` is the program's name in them, and `names` select
/// the command below the root.
pub(crate) fn with_examples(command: Command, program: &str, names: &[&str]) -> Command {
    // `--help` shows more than `-h`, even if the description has only one line.
    let long_about = command.get_long_about().or(command.get_about()).cloned().unwrap_or_default();
    let command = command.long_about(long_about);
    if !command.has_subcommands() {
        return command.after_help(examples(program, names));
    }
    command.mut_subcommands(|child| {
        let name = child.get_name().to_owned();
        with_examples(child, program, &[names, &[name.as_str()]].concat())
    })
}

/// The subcommands with names similar to `arg`, like cobra's suggestions.
pub(crate) fn suggestions<'a>(group: &'a Command, arg: &str) -> Vec<&'a str> {
    const DISTANCE_MAX: usize = 2;
    let lower = arg.to_lowercase();
    let is_near = |name: &&str| {
        // These are near to most short words, for which etcdctl suggests nothing.
        let distance_max = if ["top", "du", "audit"].contains(name) { 0 } else { DISTANCE_MAX };
        name.starts_with(&lower) || strsim::levenshtein(&lower, name) <= distance_max
    };
    group.get_subcommands().map(Command::get_name).filter(is_near).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree;
    use drystone_go::flags::find;

    fn lead(line: &str) -> (String, String, Option<String>) {
        let args: Vec<Vec<u8>> = line.split_whitespace().map(|w| w.as_bytes().to_vec()).collect();
        let root = tree::ctl();
        let resolved = find(&root, &args);
        let path = resolved.names();
        let args: Vec<_> =
            resolved.args.iter().map(|arg| String::from_utf8_lossy(arg).into_owned()).collect();
        (path.join(" "), args.join(" "), resolved.unknown)
    }

    #[test]
    fn prefixes_and_places_of_flags() {
        let leads = |line: &str, path: &str, args: &str| {
            assert_eq!(lead(line), (path.to_owned(), args.to_owned(), None), "{line}");
        };
        leads("mem l", "member list", "");
        leads("compact 8", "compaction", "8");
        leads("end st", "endpoint status", "");
        leads("-w json get a", "get", "-w json a");
        leads("--prefix get a", "get", "--prefix a");
        leads("--endpoints a:1 lease -w json list x", "lease list", "--endpoints a:1 -w json x");
        // `--prefix` is a switch of some commands, and has a value in others.
        leads("--prefix a/ make-mirror b:1", "make-mirror", "--prefix a/ b:1");
        leads("--prefix get make-mirror b:1", "make-mirror", "--prefix get b:1");
        leads("check --prefix /p perf", "check perf", "--prefix /p");
        leads("--prefix get del", "get", "--prefix del");
        leads("", "", "");
        leads("get -- lease", "get", "-- lease");
    }

    #[test]
    fn what_names_no_command() {
        // `check`, `compaction` and `completion` begin with c, and `txn` alone with t.
        assert_eq!(lead("c 8").2.as_deref(), Some("c"));
        assert_eq!(lead("t 8").0, "txn");
        // No name begins with this.
        assert_eq!(lead("getx").2.as_deref(), Some("getx"));
        assert_eq!(lead("foo").2.as_deref(), Some("foo"));
        assert_eq!(lead("le x"), ("lease".into(), "x".into(), Some("x".into())));
        assert_eq!(suggestions(&tree::ctl(), "gte"), ["get"]);
        assert_eq!(suggestions(&tree::ctl(), "watc"), ["watch"]);
        assert_eq!(suggestions(&tree::ctl(), "zzzzzzz"), [""; 0]);
    }
}
