//! What an operator needs where the manual is not at hand.

use crate::parts::with_commands;
use maud::{Markup, html};

/// The id of each card, its title, and its items.
const CARDS: [(&str, &str, &[&str]); 5] = [
    (
        "keyboard",
        "Keyboard",
        &[
            "`1` to `9` open a page, and `?` this one.",
            "`Ctrl K` goes to a page or a key by its name.",
            "`/` goes to the first field. `j` and `k` go to the next and the previous row.",
            "`Ctrl F` in a value searches it.",
        ],
    ),
    (
        "input",
        "What fields take",
        &[
            r"A key: any text. Type `\xNN` for a byte, and `\\` for a backslash.",
            "Patterns: one on each line. `*` is any text, and a pattern must match the whole key.",
            "From and To: a revision, an age such as `10m`, or a time such as `14:30` in your browser's zone.",
        ],
    ),
    (
        "deleted",
        "Something was deleted",
        &[
            "Recently deleted lists who has deleted what. Restore shows a plan, and nothing is written until you confirm it.",
            "After a compaction the console needs `--backup` for that.",
            "Reverts lists what was restored. Each can be undone there.",
        ],
    ),
    (
        "replace",
        "Replace a member",
        &[
            "Stop the member, and run `drystone ctl member remove ID`. That succeeds only if the others are a quorum.",
            "Run `drystone ctl member add NAME --peer-urls URL`.",
            "Move its data directory away, and start it with the settings that the last command printed.",
        ],
    ),
    (
        "quorum",
        "A majority is lost for good",
        &[
            "Members that are only down lose nothing: start them. The steps below lose the writes that had not reached the survivor.",
            "Stop all members. Choose the sound one with the highest raft term and index, and copy its data directory.",
            "Start it once with `--force-new-cluster`. Remove that flag before its next start.",
            "Make sure that no other member starts again with its old data. Add new members one at a time.",
            "Restart clients that cache keys, such as kube-apiserver.",
        ],
    ),
];

pub(crate) fn page() -> Markup {
    html! {
        @for (id, title, items) in CARDS {
            section.card id=(id) { h2 { (title) } ul.steps { @for item in items { li { (with_commands(item)) } } } }
        }
        p.muted { "The console uses CodeMirror and uPlot: " a href="licenses.txt" { "their licenses" } "." }
    }
}
