//! What an operator needs where the manual is not at hand.

use crate::parts::with_commands;
use crate::visit::Visit;
use maud::{Html, html};

/// The cards after these are about procedures that require root.
const CARDS_FOR_ALL: usize = 3;

/// The id of each card, its title, and its items.
const CARDS: [(&str, &str, &[&str]); 6] = [
    (
        "keyboard",
        "Keyboard shortcuts",
        &[
            "`1` to `9` open the pages in the menu. `a` opens Audit, `t` opens Tenants, and `?` \
             opens this page.",
            "`Ctrl K` jumps to a page or a key by name.",
            "`/` focuses the first field. `j` and `k` move to the next and previous row.",
            "`Ctrl F` searches within a value when the value has focus.",
        ],
    ),
    (
        "input",
        "Input formats",
        &[
            r"Keys: any text. Type `\xNN` for an arbitrary byte, and `\\` for a backslash.",
            "Patterns: one per line. `*` matches any text, and a pattern must match the whole key.",
            "From and To: a revision, an age such as `10m`, or a time such as `14:30` in your \
             browser's time zone.",
        ],
    ),
    (
        "deleted",
        "Restore deleted keys",
        &[
            "The Recently deleted page shows who deleted what. Click Restore to see a plan. \
             Nothing is written until you confirm it.",
            "Keys that were deleted before the last compaction can be restored only if the \
             console runs with `--backup`.",
            "The Reverts page lists restores, imports and folder deletions, and lets you undo each one.",
            "The Audit page shows every change that a user made. The page requires the root \
             role, and members that run with `--audit-log-path`.",
        ],
    ),
    (
        "replace",
        "Replace a member",
        &[
            "Run `drystone ctl member replace NAME`. The command first checks that the remaining \
             members have a quorum. If the member has a new address, add `--peer-urls URL`.",
            "If the member is running, it moves its old data aside and rejoins automatically. \
             Otherwise, start it by following the instructions that the command prints.",
            "Run `drystone ctl cluster status` to check that the member is a voter again.",
            "With etcd or in mixed mode, run `member remove` and `member add --learner`, start the member without its data, and run `member promote`.",
        ],
    ),
    (
        "quorum",
        "Recover from permanent quorum loss",
        &[
            "If the members are only stopped, start them again. No data is lost in that case. Use \
             the steps below only if a majority is permanently lost, because recovery discards \
             any writes that had not reached the surviving member.",
            "Make sure that the lost members are really down, and start all surviving members.",
            "On a surviving member's machine or in its pod, run `drystone utl recover --data-dir \
             DIR`. The command identifies the member with the newest data, and that member \
             continues as a single-member cluster. With etcd, start the surviving member once with \
             `--force-new-cluster` instead.",
            "Bring back the other members one at a time with `drystone ctl member replace NAME`. \
             In mixed mode, use `member add --learner` instead.",
            "Restart clients that cache keys, such as kube-apiserver, if `drystone utl recover` \
             tells you to. With etcd, always restart these clients.",
        ],
    ),
    (
        "restore",
        "Restore the whole cluster",
        &[
            "Run `drystone ctl cluster restore FILE` for a snapshot, or `drystone ctl cluster \
             restore URL --to-time 10m` for the continuous backup. The command shows a plan \
             first. The members keep running during the restore.",
            "`drystone ctl cluster rollback` undoes the restore. `drystone ctl cluster drop STATE` deletes the previous state and frees its disk space.",
            "If all members are lost, start an empty cluster and restore into it.",
        ],
    ),
];

pub(crate) fn page(visit: &Visit) -> Html {
    let is_restricted = visit.session.permissions().is_restricted;
    let cards = if is_restricted { &CARDS[..CARDS_FOR_ALL] } else { &CARDS[..] };
    html! {
        @for (id, title, items) in cards {
            section.card id=(id) { h2 { (title) } ul.steps { @for item in *items { li { (with_commands(item)) } } } }
        }
        p.muted { "The console includes CodeMirror and uPlot. See " a href="licenses.txt" { "their licenses" } "." }
    }
}
