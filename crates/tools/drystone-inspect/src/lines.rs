//! The difference between two values, by lines.

use crate::diff::Change;
use drystone_api::mvccpb::KeyValue;
use drystone_values::{Secrets, decode};
use similar::TextDiff;
use std::time::Duration;

/// After this time the rest of a difference is no longer the shortest.
const SEARCH_MAX: Duration = Duration::from_millis(200);
/// Longer texts are not compared: that takes many times their size.
const LINES_MAX: usize = 100_000;

/// What changed in a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValueDiff {
    /// The format of the value, such as `JSON`.
    pub format: String,
    /// The decoded value after the change.
    pub value: Option<String>,
    /// A unified diff of the decoded values. Lines that begin with `#` are remarks.
    pub lines: String,
    /// Whether secrets were hidden in either value.
    pub has_hidden_secrets: bool,
}

impl Change {
    /// Decodes and compares both values.
    #[must_use]
    pub fn values(&self, secrets: Secrets) -> ValueDiff {
        let decoded = [&self.before, &self.after]
            .map(|it| it.as_ref().map(|it| decode(&self.key, &it.value, secrets)));
        let has_hidden_secrets = decoded.iter().flatten().any(|it| it.has_hidden_secrets);
        let [old, new] = decoded.each_ref().map(|it| it.as_ref().map_or("", |it| &it.text));
        let mut lines = unified(old, new);
        if let (Some(before), Some(after)) = (&self.before, &self.after) {
            if before.value == after.value {
                lines += "# the value is unchanged\n";
            } else if has_hidden_secrets
                && secrets == Secrets::Hidden
                && changed_lines(&self.values(Secrets::Shown).lines) > changed_lines(&lines)
            {
                lines += "# a hidden secret changed\n";
            } else if lines.is_empty() {
                lines +=
                    "# the change is not visible here (for example, whitespace or ciphertext)\n";
            }
            if old.ends_with('\n') != new.ends_with('\n') {
                lines += "# only one of the values ends with a line break\n";
            }
            if before.lease != after.lease {
                lines +=
                    &format!("# the lease changed from {} to {}\n", lease(before), lease(after));
            }
        }
        let format = decoded.iter().flatten().last().map(|it| it.label.clone()).unwrap_or_default();
        let [_, after] = decoded;
        ValueDiff { format, value: after.map(|it| it.text), lines, has_hidden_secrets }
    }
}

fn changed_lines(diff: &str) -> usize {
    diff.lines().filter(|line| line.starts_with(['+', '-'])).count()
}

fn lease(pair: &KeyValue) -> String {
    if pair.lease == 0 { "none".to_owned() } else { format!("{:x}", pair.lease) }
}

fn unified(old: &str, new: &str) -> String {
    if old == new {
        return String::new();
    }
    if old.is_empty() || new.is_empty() || old.lines().count().max(new.lines().count()) > LINES_MAX
    {
        let removed = old.lines().flat_map(|line| ["-", line, "\n"]);
        return removed.chain(new.lines().flat_map(|line| ["+", line, "\n"])).collect();
    }
    let diff = TextDiff::configure().timeout(SEARCH_MAX).diff_lines(old, new);
    let text = diff.unified_diff().missing_newline_hint(false).to_string();
    // The place says nothing at the first line.
    match text.split_once('\n') {
        Some((place, rest)) if place.starts_with("@@ -1 ") || place.starts_with("@@ -1,") => {
            rest.to_owned()
        }
        _ => text,
    }
}
