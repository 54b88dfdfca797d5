//! The tree of commands.

use super::Flag;
use super::examples::examples;

/// A command or a group of commands.
#[derive(Debug)]
pub(crate) struct Command {
    pub(crate) name: &'static str,
    /// The arguments after the name, for usage texts.
    pub(crate) arguments: &'static str,
    /// Lists of commands show only its first line.
    pub(crate) about: &'static str,
    pub(crate) flags: &'static [Flag],
    /// Flags that subcommands have too.
    pub(crate) shared: &'static [Flag],
    /// Only a group has any.
    pub(crate) children: &'static [Command],
}

/// The command that a command line selects.
#[derive(Debug)]
pub(crate) struct Resolved {
    /// From the root to the command.
    pub(crate) path: Vec<&'static Command>,
    /// The arguments without the command's name.
    pub(crate) args: Vec<Vec<u8>>,
    /// The argument that should name a command of the last group, but does not.
    pub(crate) unknown: Option<String>,
}

impl Resolved {
    pub(crate) fn command(&self) -> &'static Command {
        self.path.last().expect("the path begins with the root")
    }

    /// All flags of the command.
    pub(crate) fn flags(&self) -> Vec<Flag> {
        let shared = self.path.iter().flat_map(|command| command.shared);
        self.command().flags.iter().chain(shared).copied().collect()
    }
}

/// The names that select the last command of `path`, such as `["lease", "grant"]`. They identify it.
pub(crate) fn names(path: &[&Command]) -> Vec<&'static str> {
    path.iter().skip(1).map(|command| command.name).collect()
}

/// Walks down the tree, using arguments that are not flags or their values.
pub(crate) fn resolve(root: &'static Command, args: &[Vec<u8>]) -> Resolved {
    // etcdctl accepts these abbreviations. Here `top`, `history`, `revert` and `audit` begin with them too.
    let described =
        root.describe(root.name, &[]).mut_subcommands(|command| match command.get_name() {
            "txn" => command.alias("t"),
            "help" => command.alias("h"),
            "role" => command.alias("r"),
            "auth" => command.alias("au"),
            _ => command,
        });
    let found = drystone_go::flags::find(&described, args);
    let mut path = vec![root];
    for name in found.names() {
        path.extend(path[path.len() - 1].children.iter().find(|child| child.name == name));
    }
    Resolved { path, args: found.args, unknown: found.unknown }
}

impl Command {
    /// The line in lists of commands.
    pub(crate) fn summary(&self) -> &'static str {
        self.about.lines().next().unwrap_or("")
    }

    /// The command and all below it for `clap`. `program` is the program's name in examples, and `names` are the
    /// command's [`names`].
    pub(crate) fn describe(&self, program: &str, names: &[&str]) -> clap::Command {
        let arguments = (!self.arguments.is_empty()).then(|| {
            // The usage line shows the arguments as in the table.
            let rest = clap::Arg::new("arguments").value_name(self.arguments);
            rest.num_args(0..).hide(true)
        });
        let mut command = clap::Command::new(self.name);
        if self.children.is_empty() {
            command = command.after_help(examples(program, names));
        }
        let describe = |child: &Self| child.describe(program, &[names, &[child.name]].concat());
        command
            .about(self.summary())
            .long_about(self.about)
            .args(self.flags.iter().map(Flag::arg))
            .args(self.shared.iter().map(|flag| flag.arg().global(true)))
            .args(arguments)
            .disable_help_subcommand(true)
            .subcommands(self.children.iter().map(describe))
    }

    /// Commands with similar names, like cobra's suggestions.
    pub(crate) fn suggestions(&self, arg: &str) -> Vec<&'static str> {
        const DISTANCE_MAX: usize = 2;
        let lower = arg.to_lowercase();
        // These are near to most short words, for which etcdctl suggests nothing.
        let distance_max =
            |name| if ["top", "du", "audit"].contains(&name) { 0 } else { DISTANCE_MAX };
        let near = |name: &&'static str| {
            name.starts_with(&lower) || strsim::levenshtein(&lower, name) <= distance_max(*name)
        };
        self.children.iter().map(|child| child.name).filter(near).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::ROOT;

    fn lead(line: &str) -> (String, String, Option<String>) {
        let args: Vec<Vec<u8>> = line.split_whitespace().map(|w| w.as_bytes().to_vec()).collect();
        let resolved = resolve(&ROOT, &args);
        let path = names(&resolved.path);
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
        assert_eq!(ROOT.suggestions("gte"), ["get"]);
        assert_eq!(ROOT.suggestions("watc"), ["watch"]);
        assert_eq!(ROOT.suggestions("zzzzzzz"), [""; 0]);
    }
}
