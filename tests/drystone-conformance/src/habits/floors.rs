//! Renewals, leases and fairness of both servers, with a delay between members only: a relay for
//! clients would add to every latency, and so make the ratios smaller.

use super::testbed::{HabitArgs, Testbed};
use super::{Path, Seen};
use drystone_cluster::Program;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

/// The habit that measures it, the row, and the floor of Drystone's rate divided by etcd's.
const RENEWALS: [(&str, &str, f64); 2] = [
    ("renew-leader", "renewals a second on one stream, to the leader", 1.0),
    ("renew-follower", "the same through a follower", 20.0),
];
const GREEDY: [(&str, &str); 6] = [
    ("lists", "4 lists of 200,000 pairs in a loop"),
    ("keys-only", "32 `keys_only` lists in a loop"),
    ("unread-watches", "1,000 unread watch streams"),
    ("large-pages", "2 pages of 500 values of 1 MB in a loop"),
    ("old-watches", "a watch through 600 MB of history in a loop"),
    ("large-puts", "16 writers of 1 MB"),
];
/// The light client's calls, as the Go program names them.
const KINDS: [&str; 4] = ["get", "prefix", "put", "event"];
/// The most that a greedy client may multiply the light client's p99 by.
const SLOWDOWN_MAX: f64 = 5.0;

type Measured = BTreeMap<&'static str, Seen>;

/// Each group has a new cluster, so that no measurement has the work that an earlier one left.
fn loads(leases: u32) -> [Vec<HabitArgs>; 5] {
    let load = |habit, size, seconds| HabitArgs { habit, size, seconds, timeout_seconds: 5 };
    [
        vec![
            load("calm", 1, 8),
            load("renew-leader", 1_000, 3),
            load("renew-follower", 1_000, 3),
            load("unread-watches", 1_000, 8),
        ],
        vec![load("lists", 200_000, 8), load("keys-only", 200_000, 8)],
        vec![load("large-pages", 600, 8), load("old-watches", 600, 8)],
        vec![load("large-puts", 16, 8)],
        vec![load("leases", leases, 10)],
    ]
}

/// Measures both servers; `only` selects habits by a part of their names, and `calm` always runs.
/// Returns tables in markdown, and the floors that Drystone missed.
///
/// # Errors
/// The Go program is missing, a cluster does not start, or `only` matches nothing.
pub async fn run(
    programs: [&Program; 2],
    delay: Duration,
    leases: u32,
    only: &str,
) -> anyhow::Result<(String, Vec<String>)> {
    let names: Vec<&str> = loads(leases).iter().flatten().map(|load| load.habit).collect();
    anyhow::ensure!(names.iter().any(|it| it.contains(only)), "--only must match one of {names:?}");
    let mut measured = [Measured::new(), Measured::new()];
    // Removed at the end: while a disk discards the blocks of deleted files, syncs take 200 ms.
    let mut data = Vec::new();
    for group in loads(leases) {
        for (program, measured) in programs.into_iter().zip(&mut measured) {
            let mut testbed = Testbed::new(program.clone().members_apart(delay), Path::Direct, &[]);
            for load in group.iter().filter(|it| it.habit == "calm" || it.habit.contains(only)) {
                measured.insert(load.habit, testbed.run(*load).await?);
            }
            data.extend(testbed.stop());
        }
    }
    let ([ours, theirs], millis) = (programs.map(Program::title), delay.as_millis());
    let mut page = format!("{ours} / {theirs}, three members {millis} ms apart.\n");
    let mut missed = Vec::new();
    renewals(&measured, leases, &mut page, &mut missed);
    fairness(&measured, &mut page, &mut missed);
    for (habit, seen) in measured[0].iter().filter(|(_, seen)| !seen.errors.is_empty()) {
        let _ = write!(page, "\n- {habit}. Drystone: {seen}. etcd: {}.", measured[1][habit]);
    }
    Ok((page + "\n", missed))
}

/// A figure of both servers. It is not a number where a run did not finish.
fn both(measured: &[Measured; 2], habit: &str, figure: &str) -> [f64; 2] {
    measured.each_ref().map(|it| it[habit].figures.get(figure).copied().unwrap_or(f64::NAN))
}

fn renewals(measured: &[Measured; 2], leases: u32, page: &mut String, missed: &mut Vec<String>) {
    page.push_str("\n| | measured | ratio | floor |\n|---|---|---|---|\n");
    for (habit, name, floor) in RENEWALS.iter().filter(|it| measured[0].contains_key(it.0)) {
        let [ours, theirs] = both(measured, habit, "renewals");
        let ratio = ours / theirs;
        let _ = writeln!(page, "| {name} | {ours:.0} / {theirs:.0} | {ratio:.2} | {floor} |");
        if ratio.is_nan() || ratio < *floor {
            missed.push(format!("{habit}: {ratio:.2} times etcd's rate, not {floor}"));
        }
    }
    if measured[0].contains_key("leases") {
        let [ours, theirs] = both(measured, "leases", "kept");
        let name = "leases of 10 s that one client keeps";
        let _ = writeln!(page, "| {name} | {ours} / {theirs} | | {leases} |");
        if ours != f64::from(leases) {
            missed.push(format!("leases: {ours} kept of {leases}"));
        }
    }
}

fn fairness(measured: &[Measured; 2], page: &mut String, missed: &mut Vec<String>) {
    let _ = write!(
        page,
        "\nThe p99 of a light client, divided by its calm p99; at most {SLOWDOWN_MAX}.\n\n\
         | beside | get | prefix of two keys | put | watch event |\n|---|---|---|---|---|\n\
         | nothing, in ms |"
    );
    for [ours, theirs] in KINDS.map(|kind| both(measured, "calm", kind)) {
        let _ = write!(page, " {ours:.1} / {theirs:.1} |");
    }
    for (habit, name) in GREEDY.iter().filter(|it| measured[0].contains_key(it.0)) {
        let _ = write!(page, "\n| {name} |");
        for kind in KINDS {
            let beside = both(measured, habit, kind);
            let calm = both(measured, "calm", kind);
            let [ours, theirs] = [0, 1].map(|side| beside[side] / calm[side]);
            let _ = write!(page, " {ours:.1} / {theirs:.1} |");
            if ours.is_nan() || ours > SLOWDOWN_MAX {
                missed.push(format!("{kind} beside {habit}: {ours:.1} times its calm p99"));
            }
        }
    }
    page.push('\n');
}
