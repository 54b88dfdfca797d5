//! The connections that the server has closed, by reason.

use std::collections::BTreeMap;

const ENDED: &str = "drystone_client_connections_ended_total{";

fn parse(metrics: &str) -> BTreeMap<&str, u64> {
    let lines = metrics.lines().filter_map(|line| line.strip_prefix(ENDED)?.split_once("} "));
    lines.filter_map(|(labels, it)| Some((labels.split('"').nth(1)?, it.parse().ok()?))).collect()
}

/// Lists those that were closed between two readings of the server's metrics.
pub(super) fn closed_between(before: &str, after: &str) -> String {
    let before = parse(before);
    let counts = parse(after).into_iter().filter_map(|(reason, count)| {
        let count = count.saturating_sub(before.get(reason).copied().unwrap_or(0));
        (count > 0).then(|| format!("{reason} {count}"))
    });
    Vec::from_iter(counts).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_by_reason_and_relative_to_earlier_ones() {
        let text = |flood: u64| {
            format!(
                "# HELP a\n{ENDED}reason=\"flood\"}} {flood}\n{ENDED}reason=\"slow\"}} 2\nb 1\n"
            )
        };
        assert_eq!(closed_between(&text(3), &text(7)), "flood 4");
        assert_eq!(closed_between("", ""), "");
    }
}
