//! Who is loading it?

use crate::parts::{count, facts, key, notice, table};
use crate::visit::Visit;
use drystone_go::format_bytes;
use drystone_inspect::{Grouping, Load, Measure, Result};
use maud::{Markup, html};

const ROWS_MAX: usize = 8;
const TABLES: [(&str, &str, Grouping); 5] = [
    ("Clients", "User and host", Grouping::Client),
    ("Connections", "User and address", Grouping::Connection),
    ("Methods", "Method", Grouping::Method),
    ("Prefixes", "Prefix", Grouping::Prefix(2)),
    ("Hottest keys", "Key", Grouping::Key),
];

pub(crate) async fn page(visit: &Visit) -> Result<Markup> {
    let cluster = visit.inspector().cluster()?;
    let (sort, measure) = *Measure::NAMED
        .iter()
        .find(|(name, _)| *name == visit.text("sort"))
        .unwrap_or(&Measure::NAMED[0]);
    if visit.has("live") {
        return Ok(content(&cluster.load().await?, measure));
    }
    Ok(html! {
        nav.tabs aria-label="Order" {
            @for (name, _) in Measure::NAMED {
                a href=(visit.with(&[("sort", name)])) aria-current=[(*name == sort).then_some("page")] { "By " (name) }
            }
        }
        .stack data-live=(visit.with(&[("live", "1")])) data-pause="1000" data-at-once { p.card.empty { "Measuring for a second…" } }
    })
}

fn content(load: &Load, measure: Measure) -> Markup {
    let total = load.total();
    let [calls, bytes, _] = total.texts();
    let rows = |grouping| {
        html! {
            @for (name, rate) in load.by(grouping, measure).into_iter().take(ROWS_MAX) {
                tr {
                    td.wide { span.key { (name) } progress value=(rate.share(&total, measure)) aria-label="share" {} }
                    @for text in rate.texts() { td.number { (text) } }
                }
            }
        }
    };
    let streams = html! {
        @for (member, stream) in load.watch_streams.iter().take(ROWS_MAX) {
            tr {
                td.wide { (key("keys", &stream.key, 0)) p.muted { (Load::client(&stream.user, &stream.address)) " on " (member) } }
                td.number { (count(stream.watchers)) }
                td.number { (count(stream.lag_revisions)) }
                td.number { (format_bytes(stream.queued_bytes)) }
            }
        }
    };
    html! {
        @for reason in &load.missing { (notice("warn", "A member is not included", reason)) }
        (facts(&[("Calls a second", count(calls)), ("Bytes a second", bytes), ("Watchers", count(load.watchers))]))
        .columns {
            @for (title, name, grouping) in TABLES {
                (table(title, &[name, "#Calls/s", "#Bytes/s", "#Time/s"], "No calls in this second.", rows(grouping)))
            }
            (table("Watch streams", &["Slowest watcher", "#Watchers", "#Revisions behind", "#Queued"], "Nothing is watched.", streams))
        }
    }
}
