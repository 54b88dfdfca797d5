//! What changed? Live, or between two points.

use super::tail;
use crate::parts::{diff, failure, field, key, secrets_switch, staleness, status};
use crate::visit::{Reply, Visit};
use drystone_inspect::text::escape;
use drystone_inspect::{Diff, Point, Result};
use maud::{Markup, html};
use std::time::{Duration, Instant};

const CHANGES_MAX: usize = 100;
/// After this time a page ends at the next change.
const READ_MAX: Duration = Duration::from_millis(500);
/// So many changes are shown unfolded.
const OPEN_MAX: usize = 3;

/// The form stays also above an error.
pub(crate) async fn page(visit: &Visit) -> Reply {
    let form = html! {
        form.filter {
            (field(visit, "Prefix", "prefix", ""))
            (field(visit, "Patterns", "match", "/registry/*/shop/*, …"))
            (field(visit, "From", "from", "10m, 14:30, a revision"))
            (field(visit, "To", "to", "now"))
            button { "Show" }
        }
    };
    let content = match visit.has("from") {
        true => between(visit).await,
        false if visit.client().is_ok() && !visit.has("to") => Ok(tail::frame(visit)),
        false => Ok(html! { p.card.empty { "Fill in From to compare two states." } }),
    };
    match content {
        Ok(content) => html! { (form) (content) }.into(),
        Err(error) => Reply::Page(status(&error), html! { (form) (failure(&error)) }),
    }
}

async fn between(visit: &Visit) -> Result<Markup> {
    let (selection, points) = (visit.selection()?, [visit.point("from")?, visit.point("to")?]);
    let from = visit.inspector().view(&points[0], &selection).await?;
    let to = visit.inspector().view(&points[1], &selection).await?;
    let mut changes =
        Diff::new(from.clone(), to.clone(), selection).starting_at(visit.bytes("start")?);
    let (mut rows, mut next, mut has_hidden, mut began) = (Vec::new(), None, false, None);
    while next.is_none()
        && let Some(page) = changes.next_page().await?
    {
        for change in page {
            if rows.len() == CHANGES_MAX
                || began.get_or_insert_with(Instant::now).elapsed() > READ_MAX
            {
                next = Some(escape(&change.key));
                break;
            }
            let values = change.values(visit.secrets());
            has_hidden |= values.has_hidden_secrets;
            rows.push(html! {
                .change {
                    p { span.tag.(change.kind()) { (change.kind()) } " " (key("history", &change.key, 0)) }
                    details open[rows.len() < OPEN_MAX] { summary { (values.format) } (diff(&values.lines)) }
                }
            });
        }
    }
    let (first, last) = (from.pin(&points[0]), to.pin(&points[1]));
    // What was changed after a point in the past is not among these changes, and stays.
    let since = if points[1] == Point::Now { String::new() } else { to.revision.to_string() };
    Ok(html! {
        (staleness(&to))
        .bar {
            p { "From " strong { (from) } " to " strong { (to) } }
            .actions {
                (secrets_switch(visit, has_hidden))
                @if visit.client().is_ok() && !rows.is_empty() {
                    a.button.primary href=(visit.with_selection("revert", &[("to", &first), ("since", &since)])) { "Plan a revert" }
                }
            }
        }
        .card { @for row in &rows { (row) } @if rows.is_empty() { p.empty { "No key differs." } } }
        @if let Some(next) = next {
            .actions { a.button rel="next" href=(visit.with(&[("from", &first), ("to", &last), ("start", &next)])) { "Next changes" } }
        }
    })
}
