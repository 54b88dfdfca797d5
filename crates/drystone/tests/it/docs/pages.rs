//! Runs the `sh` blocks of pages in one shell, and compares what they print with the page.
//!
//! The output of a block stands in the block right after it, which is marked `text output`. More words may follow:
//!
//! * `fails`: the commands end with an error.
//! * `varies`: only the words of the first line are always the same.
//! * `stdout`: the log on standard error is not shown.
//! * `repeated`: the page tells its reader to repeat the commands after one of the [`REFUSALS`].
//!
//! A block without an output must print nothing on standard output.
//! Ids and the widths of tables are never compared. With `UPDATE=1`, an output that differs is written to its page.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

const PAGES_MAX: &str = "240s";
const USUAL_PORTS: [&str; 8] =
    ["2379", "2380", "12379", "12380", "22379", "22380", "32379", "32380"];
const SEPARATORS: [char; 7] = [' ', '\t', '│', ',', '=', '-', '"'];
/// A word of so many hexadecimal digits is an id.
const ID_DIGITS_MIN: usize = 12;

/// What a cluster answers for some seconds after a member has started.
const REFUSALS: &str = "^Obstacle:|unhealthy cluster|in sync with leader|not supported for learner|no base image|are no backups";

/// Where the commands run.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Place {
    /// On this machine, with free ports in place of the usual ones.
    Here,
    /// Unchanged, in the namespaces of `machines.sh`.
    Machines,
    /// The same, with the cluster of `etcd.sh`.
    MachinesWithEtcd,
}

pub(super) struct Block<'a> {
    pub(super) commands: &'a str,
    output: Option<Output<'a>>,
}

impl Block<'_> {
    fn is_marked(&self, mark: &str) -> bool {
        self.output.as_ref().is_some_and(|output| output.marks.contains(mark))
    }

    /// The redirection that adds standard error to the output, if the page shows it.
    pub(super) fn errors(&self) -> &'static str {
        if self.output.is_none() || self.is_marked("stdout") { "" } else { "2>&1" }
    }
}

struct Output<'a> {
    /// Where it stands in the page.
    span: Range<usize>,
    marks: &'a str,
}

pub(super) fn path(page: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(page)
}

pub(super) fn blocks(page: &str) -> Vec<Block<'_>> {
    let end_of = |start: usize| start + page[start..].find("\n```\n").unwrap();
    let block = |(at, fence): (usize, &str)| {
        let start = at + fence.len();
        let end = end_of(start);
        let output = page[end..].strip_prefix("\n```\n\n```text output").map(|rest| {
            let marks = rest.lines().next().unwrap();
            let line_end = page.len() - rest.len() + marks.len();
            Output { span: line_end + 1..end_of(line_end) + 1, marks }
        });
        Block { commands: &page[start..end], output }
    };
    page.match_indices("\n```sh\n").map(block).collect()
}

pub(super) fn run(place: Place, pages: &[&str]) {
    let folder = tempfile::tempdir().unwrap();
    let texts = Vec::from_iter(pages.iter().map(|page| fs::read_to_string(path(page)).unwrap()));
    let ports = match place {
        Place::Here => drystone_process::free_ports(USUAL_PORTS.len()).unwrap(),
        Place::Machines | Place::MachinesWithEtcd => Vec::new(),
    };
    let ports = Vec::from_iter(ports.iter().map(u16::to_string));
    let ports = Vec::from_iter(ports.iter().map(String::as_str));
    let printed_by =
        |page: usize, block: usize| folder.path().join(format!("printed-{page}-{block}"));

    let mut script = String::new();
    if place == Place::MachinesWithEtcd {
        script += include_str!("etcd.sh");
    }
    for (page, text) in texts.iter().enumerate() {
        let blocks = blocks(text);
        assert!(!blocks.is_empty(), "{} has no commands", pages[page]);
        if place == Place::Machines && page > 0 {
            // Changes of membership are refused until the members have been connected for five seconds.
            script += "sleep 8\n";
        }
        for (number, block) in blocks.iter().enumerate() {
            script += &script_of(block, &printed_by(page, number));
        }
    }
    let ran =
        shell(place, &with_ports(&script, &USUAL_PORTS, &ports), folder.path()).output().unwrap();
    if !ran.status.success() {
        let last = fs::read_to_string(folder.path().join("printed-last")).unwrap_or_default();
        panic!("{}\nThe last output:\n{last}", String::from_utf8_lossy(&ran.stderr));
    }

    for (page, text) in texts.iter().enumerate() {
        let printed = |block| {
            with_ports(&fs::read_to_string(printed_by(page, block)).unwrap(), &ports, &USUAL_PORTS)
        };
        compare(pages[page], text, printed);
    }
}

fn script_of(block: &Block<'_>, printed: &Path) -> String {
    let commands = block.commands;
    let link = format!(
        "ln -sf {0} {1}",
        printed.display(),
        printed.with_file_name("printed-last").display()
    );
    let printed = printed.display();
    let run = format!("{{ {commands}\n}} > {printed} {}", block.errors());
    if block.is_marked("fails") {
        format!("{link}\nif {run}; then false; fi\n")
    } else if block.is_marked("repeated") {
        // `-e` has no effect in a condition, so such a block links its commands with `&&`.
        let again = format!("grep -Eq '{REFUSALS}' {printed}; [ $((++tries)) -lt 60 ]; sleep 0.5");
        format!("{link}\ntries=0\nuntil {run}; do {again}; done\n")
    } else {
        // `-e` ignores a failure before `&&`, so the status is checked after each block.
        format!("{link}\n{run}\n[ $? = 0 ]\n")
    }
}

fn shell(place: Place, script: &str, folder: &Path) -> Command {
    let mut shell = Command::new("timeout");
    shell.args(["--signal=KILL", PAGES_MAX]);
    let start = match place {
        Place::Here => "trap 'kill -KILL $(jobs -p) || true' EXIT",
        Place::Machines | Place::MachinesWithEtcd => {
            // All processes end with the first one of their namespace.
            shell.args(["unshare", "--net", "--pid", "--mount-proc", "--fork", "--kill-child"]);
            include_str!("machines.sh")
        }
    };
    // The trace must not get into the outputs.
    let script = format!("{start}\nexec 9>&2\nBASH_XTRACEFD=9\nset -x\n{script}");
    let bin = Path::new(env!("CARGO_BIN_EXE_drystone")).parent().unwrap();
    let path = format!("{}:{}:/usr/sbin", bin.display(), std::env::var("PATH").unwrap());
    shell.args(["bash", "-e", "-c", &script]).current_dir(folder);
    shell
        .env("PATH", path)
        .env("XDG_STATE_HOME", folder)
        .env("KUBECACHEDIR", folder)
        .env("TZ", "UTC");
    shell
}

fn with_ports(text: &str, old: &[&str], new: &[&str]) -> String {
    // The mark keeps a new port from being replaced again.
    let replace = |text: String, (old, new)| text.replace(&format!(":{old}"), &format!(":\0{new}"));
    old.iter().zip(new).fold(text.to_owned(), replace).replace('\0', "")
}

pub(super) fn compare(page: &str, text: &str, printed: impl Fn(usize) -> String) {
    let mut updated = text.to_owned();
    // From the end, so that an update moves no block that is still to come.
    for (number, block) in blocks(text).into_iter().enumerate().rev() {
        let printed = printed(number);
        let varies = block.is_marked("varies");
        let Some(Output { span, .. }) = block.output else {
            assert!(
                printed.is_empty(),
                "{page} does not show that\n{}\nprints\n{printed}",
                block.commands
            );
            continue;
        };
        let shown = &text[span.clone()];
        assert!(!printed.trim().is_empty(), "{page}: this prints nothing:\n{}", block.commands);
        if compared(shown, varies) != compared(&printed, varies) {
            assert!(
                std::env::var_os("UPDATE").is_some(),
                "{page} shows\n{shown}\nbut this was printed:\n{printed}"
            );
            let lines = printed.trim_end().lines().map(|line| format!("{}\n", line.trim_end()));
            updated.replace_range(span, &String::from_iter(lines));
        }
    }
    if updated != text {
        fs::write(path(page), updated).unwrap();
    }
}

/// The words of each line that must be the same in every run.
fn compared(output: &str, varies: bool) -> Vec<Vec<&str>> {
    let is_id =
        |word: &str| word.len() >= ID_DIGITS_MIN && word.bytes().all(|it| it.is_ascii_hexdigit());
    let is_figure = |word: &str| {
        word.contains(|it: char| it.is_ascii_digit())
            || ["true", "false", "B", "kB", "MB", "B/s", "kB/s"].contains(&word)
    };
    let is_compared = |word: &&str| !(word.is_empty() || is_id(word) || varies && is_figure(word));
    let lines = output.lines().filter(|line| line.contains(char::is_alphanumeric));
    let words = lines.map(|line| line.split(SEPARATORS).filter(is_compared).collect());
    words.take(if varies { 1 } else { usize::MAX }).collect()
}

#[test]
fn an_output_may_differ_only_in_ids_and_widths() {
    let shown = "┌──┐\n│ 8e9e05c52164694d │ m1 │ 7 │\nOK\n";
    assert_eq!(compared(shown, false), compared("┌─┐\n│91bc3c398fb3c14│m1│7│\nOK", false));
    assert_ne!(compared(shown, false), compared("│91bc3c398fb3c14│m1│8│\nOK", false));
    assert_ne!(compared(shown, false), compared("│91bc3c398fb3c14│m1│7│", false));
    assert_eq!(compared("took 2ms\nup", true), compared("took 1.1s\ndown", true));
    assert_ne!(compared("took 2ms", true), compared("failed 2ms", true));
}
