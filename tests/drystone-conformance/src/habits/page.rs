//! The last section of `docs/use/compatibility.md`. It is written apart from the others.

use super::{Cell, HABITS, Network, Seen};
use std::fmt::Write as _;

const HEADING: &str = "\n## Habits of clients\n";
const TEXT: &str = "\
Written by `cargo xtask conform habits`. etcd's Go client uses three members of each server, beside a \
light client that gets, puts and watches on a connection of its own. The delay applies in each \
direction, between members and between clients and members. Each server is behind its own proxies. \
The columns cover every delay and every path, but not every combination; `--delay` and `--path` run \
the others.

A cell counts errors, Drystone / etcd: failed attempts, also those that the client's retries hide, \
failed calls, lost leases, missed events, disconnections and elections. It is **worse** if Drystone \
has more of any kind. Counts above 0 change from run to run.
";

/// The table, with a column for each network, and the kinds of the errors below it.
pub fn section(networks: &[Network], cells: &[Cell]) -> String {
    let mut page = format!("{HEADING}\n{TEXT}\n| habit | the client |");
    for network in networks {
        let _ = write!(page, " {network} |");
    }
    let _ = writeln!(page, "\n|---|---|{}", "---|".repeat(networks.len()));
    let total = |seen: &Seen| seen.errors.values().sum::<u64>();
    for habit in HABITS {
        let text = habit.text.replace('N', &habit.sizes[0].to_string());
        let _ = write!(page, "| {} | {text} |", habit.name);
        for network in networks {
            let found = cells.iter().find(|it| it.habit == habit.name && it.network == *network);
            let text = found.map_or("not run".to_owned(), |cell| {
                let verdict = if cell.is_worse() { " **worse**" } else { "" };
                format!("{} / {}{verdict}", total(&cell.ours), total(&cell.theirs))
            });
            let _ = write!(page, " {text} |");
        }
        page.push('\n');
    }
    let failed = cells.iter().filter(|cell| total(&cell.ours) + total(&cell.theirs) > 0);
    for (n, cell) in failed.enumerate() {
        let _ = writeln!(page, "{}- {cell}", if n == 0 { "\n" } else { "" });
    }
    page
}

/// This section of a page; empty if it has none.
pub fn section_of(page: &str) -> &str {
    page.find(HEADING).map_or("", |start| &page[start..])
}

/// The page with this section in place of the one that it has.
pub fn with_section(page: &str, section: &str) -> String {
    [&page[..page.len() - section_of(page).len()], section].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::habits::NETWORKS;

    #[test]
    fn a_cell_is_worse_by_kind_and_not_by_total() {
        let seen = |kind: &str, count| Seen {
            errors: [(kind.to_owned(), count)].into(),
            ..Seen::default()
        };
        let cell = |network, ours, theirs| Cell { habit: "leases", network, ours, theirs };
        let cells = [
            cell(NETWORKS[0], seen("election", 1), seen("lost lease", 9)),
            cell(NETWORKS[1], seen("lost lease", 9), seen("lost lease", 9)),
            cell(NETWORKS[2], seen("lost lease", 9), seen("lost lease", 1)),
        ];
        let page = section(NETWORKS, &cells);
        assert!(page.contains("| 1 / 9 **worse** | 9 / 9 | 9 / 1 **worse** | not run |"), "{page}");
    }

    #[test]
    fn only_the_section_is_replaced() {
        let old = section(&[], &[]);
        let new = section(NETWORKS, &[]);
        let page = with_section("# Page\n", &old);
        assert_eq!(section_of(&page), old);
        assert_eq!(with_section(&page, &new), format!("# Page\n{new}"));
    }
}
