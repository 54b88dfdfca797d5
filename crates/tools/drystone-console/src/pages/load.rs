//! Who is loading it?

use crate::parts::{age, count, facts, key, notice, shortened, table, tabs, time};
use crate::visit::{Visit, link};
use drystone_go::format_bytes;
use drystone_inspect::text::escape;
use drystone_inspect::{Grouping, Load, Measure, Recent, Result, Scope, format_time, now_ms};
use maud::{Html, html};
use std::time::Duration;

const ROWS_MAX: usize = 8;
const SLOW_CALLS_MAX: usize = 20;
/// The value of the parameter, and its seconds.
const WINDOWS: [(&str, u64); 5] = [("1s", 1), ("10s", 10), ("30s", 30), ("1m", 60), ("5m", 300)];
const DEFAULT_WINDOW: (&str, u64) = WINDOWS[2];

/// The value of `from`, and its title.
const PERIODS: [(&str, &str); 3] = [("", "Live"), ("10m", "Last 10 minutes"), ("1h", "Last hour")];

struct Table {
    title: &'static str,
    column: &'static str,
    grouping: Grouping,
    /// The parameter that narrows the page to one of its rows.
    param: &'static str,
}

impl Table {
    /// Members keep no connections or single keys of the past.
    fn is_recorded(&self) -> bool {
        !matches!(self.grouping, Grouping::Connection | Grouping::Key)
    }
}

const TABLES: [Table; 5] = [
    Table {
        title: "Clients",
        column: "User and host",
        grouping: Grouping::Client,
        param: "client",
    },
    Table {
        title: "Connections",
        column: "User and address",
        grouping: Grouping::Connection,
        param: "connection",
    },
    Table { title: "Methods", column: "Method", grouping: Grouping::Method, param: "method" },
    Table { title: "Prefixes", column: "Prefix", grouping: Grouping::Prefix(2), param: "prefix" },
    Table { title: "Hottest keys", column: "Key", grouping: Grouping::Key, param: "key" },
];

pub(crate) async fn page(visit: &Visit) -> Result<Html> {
    let cluster = visit.inspector().cluster()?;
    let (sort, measure) = *Measure::NAMED
        .iter()
        .find(|(name, _)| *name == visit.text("sort"))
        .unwrap_or(&Measure::NAMED[0]);
    let (window, seconds) = WINDOWS
        .into_iter()
        .find(|(name, _)| *name == visit.text("window"))
        .unwrap_or(DEFAULT_WINDOW);
    let filters = TABLES.iter().filter(|table| visit.has(table.param));
    let (scopes, unusable): (Vec<_>, Vec<_>) =
        filters.partition(|table| !visit.has("from") || table.is_recorded());
    let narrow = |load: &mut Load| {
        for table in &scopes {
            load.narrow_to(&Scope {
                grouping: table.grouping,
                name: visit.text(table.param).to_owned(),
            });
        }
    };
    if visit.is_part() {
        let members = cluster.members().await?;
        let (measured, recent) = tokio::join!(cluster.load(), Recent::of(&members));
        let mut kept = visit.session.load.lock();
        kept.add(measured?);
        let (mut load, seconds) = kept.mean(Duration::from_secs(seconds));
        narrow(&mut load);
        return Ok(
            html! { (content(visit, load, measure, seconds)) @if let Ok(recent) = recent { (slow_calls(&recent)) } },
        );
    }

    let from_ms = visit.time_ms("from")?;
    let past = match from_ms {
        Some(from_ms) => {
            let to_ms = visit.time_ms("to")?.unwrap_or_else(now_ms);
            if from_ms > to_ms {
                return Err(drystone_inspect::Error::Invalid(
                    "the start time is after the end time".into(),
                ));
            }
            let (mut load, seconds) = cluster.past_load(from_ms, to_ms).await?;
            narrow(&mut load);
            Some(period(visit, load, measure, seconds, [from_ms, to_ms]))
        }
        None => None,
    };
    Ok(html! {
        .bar {
            nav.tabs aria-label="Period" {
                @for (from, title) in PERIODS {
                    a href=(visit.with(&[("from", from), ("to", "")])) aria-current=[(from == visit.text("from")).then_some("page")] { (title) }
                }
            }
            (tabs(visit, "Order", "sort", sort, Measure::NAMED.iter().map(|(name, _)| (*name, format!("By {name}")))))
            @if past.is_none() { (tabs(visit, "Window", "window", window, WINDOWS.map(|(name, _)| (name, name.to_owned())))) }
        }
        @if !scopes.is_empty() {
            .actions {
                @for Table { param, .. } in &scopes { span { "Filtered by " (param) " " strong.key { (shortened(visit.text(param))) } } }
                @if visit.has("key") { a.button href=(link("key", &[("key", visit.text("key"))])) { "Open key" } }
                @else if visit.has("prefix") { a.button href=(link("keys", &[("prefix", visit.text("prefix"))])) { "Browse keys" } }
                a.button href=(visit.with(&TABLES.map(|table| (table.param, "")))) { "Show all" }
            }
        }
        @for Table { param, .. } in unusable {
            (notice("info", &format!("The filter by {param} applies only to the live view"), "Members record past requests by client, method and prefix."))
        }
        @if let Some(past) = past { (past) } @else {
            // Without a pause, so that no second is missed.
            .stack data-live=(visit.with(&[("live", "1")])) data-pause="0" data-at-once { p.card.empty { "Measuring…" } }
        }
    })
}

fn period(
    visit: &Visit,
    mut load: Load,
    measure: Measure,
    seconds: u64,
    [from_ms, to_ms]: [u64; 2],
) -> Html {
    let [calls, bytes, _] = load.total().texts();
    let [from, to] = [from_ms, to_ms].map(format_time);
    let polling = remove_polling(visit, &mut load);
    html! {
        .bar {
            p { "From " (time(from_ms)) " to " (time(to_ms)) }
            .actions {
                a.button href=(link("changes", &[("from", &from), ("to", &to)])) { "Changes in this period" }
                a.button href=(link("audit", &[("from", &from), ("to", &to)])) { "Audit log for this period" }
            }
        }
        @for reason in &load.missing { (notice("warn", "Data from a member is missing", reason)) }
        @if seconds == 0 {
            (notice("warn", "The members have no records of this period", "Choose a period within the last hour, while they were running."))
        } @else {
            (facts(&[("Requests per second", count(calls)), ("Bytes per second", bytes), ("Recorded for", format!("{seconds} s"))]))
            .columns { @for it in TABLES.iter().filter(|it| it.is_recorded()) { (groups(visit, &load, measure, it)) } }
            (polling)
        }
        p.muted { "These figures are estimated from samples. Members record the busiest clients, methods and prefixes every ten seconds, and keep these records for one hour." }
    }
}

/// On a quiet cluster, the console itself would be the busiest client. Returns a note on what was removed.
fn remove_polling(visit: &Visit, load: &mut Load) -> Html {
    if visit.has("method") {
        return Html::default();
    }

    let calls = load.remove_polling().calls;
    html! {
        @if calls > 0.0 { p.muted { "The tables leave out " (format!("{calls:.1}")) " routine status requests per second, such as those of this console." } }
    }
}

/// Nothing if the page is narrowed to one row of this table.
fn groups(visit: &Visit, load: &Load, measure: Measure, kind: &Table) -> Html {
    if visit.has(kind.param) {
        return Html::default();
    }

    let total = load.total();
    let rows = html! {
        @for (name, rate) in load.by(kind.grouping, measure).into_iter().take(ROWS_MAX) {
            tr {
                td.wide { a.key href=(visit.with(&[(kind.param, &name)])) { (shortened(&name)) } progress value=(rate.share(&total, measure)) aria-label="share" {} }
                @for text in rate.texts() { td.number { (text) } }
            }
        }
    };
    table(
        kind.title,
        &[kind.column, "#Requests/s", "#Bytes/s", "#Time/s"],
        "No requests to list.",
        rows,
    )
}

fn content(visit: &Visit, mut load: Load, measure: Measure, seconds: usize) -> Html {
    let [calls, bytes, _] = load.total().texts();
    let polling = remove_polling(visit, &mut load);
    let streams = html! {
        @for (member, stream) in load.watch_streams.iter().take(ROWS_MAX) {
            tr {
                td.wide { (key("keys", &stream.key, 0)) p.muted { (connection(&stream.user, &stream.address)) " on " (member_link(member)) } }
                td.number { (count(stream.watchers)) }
                td.number { (count(stream.lag_revisions)) }
                td.number { (format_bytes(stream.queued_bytes)) }
            }
        }
    };
    html! {
        @for reason in &load.missing { (notice("warn", "Data from a member is missing", reason)) }
        (facts(&[("Requests per second", count(calls)), ("Bytes per second", bytes), ("Watchers", count(load.watchers)), ("Measured for", format!("{seconds} s"))]))
        .columns {
            @for it in &TABLES { (groups(visit, &load, measure, it)) }
            (table("Watch streams", &["Slowest watcher", "#Watchers", "#Revisions behind", "#Queued"], "No active watches.", streams))
        }
        (polling)
    }
}

fn connection(user: &str, address: &str) -> Html {
    let name = Load::client(user, address);
    html! { a href=(link("load", &[("connection", &name)])) { (name) } }
}

fn member_link(name: &str) -> Html {
    html! { a href=(link("member", &[("name", name)])) { (name) } }
}

pub(super) fn slow_calls(recent: &Recent) -> Html {
    let rows = html! {
        @for (member, call) in recent.slow_calls.iter().take(SLOW_CALLS_MAX) {
            tr {
                td.short { (age(call.time_ms)) }
                td.number { (format!("{:.0} ms", 1e3 * call.seconds)) }
                td.short { (escape(call.method.as_bytes())) " " span.muted { (call.code) } }
                td.wide { @if !call.key.is_empty() { (key("keys", &call.key, 0)) } p.muted { (connection(&call.user, &call.address)) " on " (member_link(member)) } }
            }
        }
    };
    html! { #slow { (table("Slow requests", &["When", "#Duration", "Method", "Key and client"], "No slow requests.", rows)) } }
}
