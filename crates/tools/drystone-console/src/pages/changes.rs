//! What changed? Live, or between two points.

use super::tail;
use crate::parts::{
    authorship, below_form, diff, failure, field, hidden, key, secrets_switch, staleness, state,
    until_backup_is_read,
};
use crate::visit::{Reply, Visit};
use bytes::Bytes;
use drystone_inspect::text::escape;
use drystone_inspect::{Change, Diff, DiffAuthors, Point, Result};
use maud::{Html, html};
use std::time::{Duration, Instant};

const CHANGES_MAX: usize = 100;
/// Of the values on one page.
const BYTES_MAX: usize = 4 << 20;
/// After this time a page ends at the next change.
const READ_MAX: Duration = Duration::from_millis(500);
/// So many changes are shown unfolded.
const OPEN_MAX: usize = 3;

pub(crate) async fn page(visit: &Visit) -> Reply {
    let form = html! {
        form.filter {
            (field(visit, "Prefix", "prefix", ""))
            (field(visit, "Kubernetes namespace", "namespace", ""))
            label { "Patterns" textarea name="match" rows="1" placeholder="one per line" spellcheck="false" { "\n" (visit.text("match")) } }
            (field(visit, "From", "from", "10m, 14:30, a revision"))
            (field(visit, "To", "to", "now"))
            @for name in ["only", "zone"] { (hidden(name, visit.text(name))) }
            button { "Show" }
        }
    };
    let content = match visit.has("from") {
        true => between(visit).await,
        false if visit.client().is_ok() && !visit.has("to") => Ok(tail::frame(visit)),
        false => {
            Ok(html! { p.card.empty { "Enter a time or revision in From to compare two states." } })
        }
    };
    below_form(&if visit.is_part() { Html::default() } else { form }, content)
}

/// The changes of one page, and the key with which the next starts.
async fn read(mut diff: Diff) -> Result<(Vec<Change>, Option<Bytes>)> {
    let mut changes = Vec::new();
    let mut bytes = 0;
    let mut began = None;
    while let Some(page) = diff.next_page().await? {
        for change in page {
            if changes.len() == CHANGES_MAX
                || bytes > BYTES_MAX
                || began.get_or_insert_with(Instant::now).elapsed() > READ_MAX
            {
                return Ok((changes, Some(change.key)));
            }
            bytes += change
                .before
                .iter()
                .chain(&change.after)
                .map(|pair| pair.value.len())
                .sum::<usize>();
            changes.push(change);
        }
    }
    Ok((changes, None))
}

async fn between(visit: &Visit) -> Result<Html> {
    let inspector = visit.inspector();
    let selection = visit.selection()?;
    let points = [visit.point("from")?, visit.point("to")?];
    let from = inspector.view(&points[0], &selection).await?;
    let to = inspector.view(&points[1], &selection).await?;
    let (changes, next) = read(
        Diff::new(from.clone(), to.clone(), selection.clone()).starting_at(visit.bytes("start")?),
    )
    .await?;
    let mut known = DiffAuthors::new(inspector, &from, &to, &selection).await?;
    let backup_error = if visit.has("backup") {
        known.add_backup(inspector, &from, &selection).await.err()
    } else {
        None
    };
    let authors = known.of(&changes).await?;
    let (from_ms, to_ms) = tokio::join!(inspector.time_of(&from), inspector.time_of(&to));
    let values = Vec::from_iter(changes.iter().map(|change| change.values(visit.secrets())));
    let first = from.pin(&points[0]);
    let last = to.pin(&points[1]);
    // What was changed after a point in the past is not among these changes, and stays.
    let since = if points[1] == Point::Now { String::new() } else { to.revision.to_string() };
    let content = html! {
        @if from.warning() != to.warning() { (staleness(&from)) }
        (staleness(&to))
        @if let Some(error) = &backup_error { (failure(error)) }
        .bar {
            p { "From " (state(&from, from_ms)) " to " (state(&to, to_ms)) }
            .actions {
                (secrets_switch(visit, values.iter().any(|it| it.has_hidden_secrets)))
                @if visit.client().is_ok() && !changes.is_empty() {
                    a.button.primary href=(visit.with_selection("revert", &[("to", &first), ("since", &since)])) { "Plan a revert" }
                }
            }
        }
        .card {
            @for (at, change) in changes.iter().enumerate() {
                .change {
                    p { span.tag.(change.kind()) { (change.kind()) } " " (key("history", &change.key, 0)) " " (authorship(&authors[at])) }
                    details open[at < OPEN_MAX] { summary { (values[at].format) } (diff(&values[at].lines)) }
                }
            }
            @if changes.is_empty() { p.empty { "No differences." } }
        }
        @if let Some(next) = next {
            .actions { a.button rel="next" href=(visit.with(&[("from", &first), ("to", &last), ("start", &escape(&next)), ("backup", "")])) { "More changes" } }
        }
    };
    let may_know_more = inspector.backup().is_some()
        && !visit.has("backup")
        && authors.iter().any(|it| known.may_know_more(it));
    Ok(if may_know_more { until_backup_is_read(visit, &content) } else { content })
}
