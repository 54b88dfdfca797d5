//! Who did what? A search of the audit trail, the newest first.

use crate::parts::{age, below_form, count, field, hidden, key, notice, shortened, table, time};
use crate::visit::{Reply, Visit, link};
use drystone_api::activitypb::AuditRequest;
use drystone_inspect::text::unescape;
use drystone_inspect::{AuditLine, Result, format_time};
use maud::{Html, html};
use std::collections::BTreeMap;

const ROWS_MAX: usize = 100;
/// Lines that are read for a page. There are more lines than rows, because heartbeats are folded.
const LINES_MAX: u32 = 2_000;
/// Keys that a row names.
const KEYS_MAX: usize = 4;
/// So many similar lines count as heartbeats.
const FOLDED_MIN: usize = 5;
/// An older line can have a later time, because each member has its own clock.
const CLOCK_SLACK_MS: u64 = 60_000;

/// A change, or similar ones that are folded.
struct Row {
    /// The newest line, without its keys.
    line: AuditLine,
    /// With `put` or `deleted`.
    first_keys: Vec<(&'static str, String)>,
    keys: usize,
    /// The oldest part that was read. Above 1, the change has more keys.
    part: u32,
    folded: usize,
    /// The folder of the folded keys.
    folder: String,
}

pub(crate) async fn page(visit: &Visit) -> Reply {
    let form = html! {
        form.filter {
            (field(visit, "User", "user", ""))
            (field(visit, "Operation", "operation", "delete, user_add"))
            (field(visit, "Prefix", "prefix", ""))
            (field(visit, "From", "from", "yesterday, 10m"))
            (field(visit, "To", "to", "now"))
            label.check { input type="checkbox" name="all" checked[visit.has("all")]; "Expand heartbeats" }
            (hidden("zone", visit.text("zone")))
            button { "Search" }
        }
    };
    below_form(&form, content(visit).await)
}

fn request(visit: &Visit) -> Result<AuditRequest> {
    let operations = visit.text("operation").split([',', ' ']).filter(|name| !name.is_empty());
    let ends = [
        visit.time_ms("to")?,
        visit.number::<u64>("before_ms")?.map(|it| it.saturating_add(CLOCK_SLACK_MS)),
    ];
    Ok(AuditRequest {
        from_ms: visit.time_ms("from")?.unwrap_or(0),
        to_ms: ends.into_iter().flatten().min().unwrap_or(0),
        user: unescape(visit.text("user").trim())?.into(),
        operations: operations.map(str::to_lowercase).collect(),
        prefix: visit.bytes("prefix")?,
        newest: LINES_MAX,
        before_trail: visit.text("trail").to_owned(),
        before_index: visit.number("before")?.unwrap_or(0),
    })
}

async fn content(visit: &Visit) -> Result<Html> {
    let request = request(visit)?;
    let member = Some(visit.text("member")).filter(|name| !name.is_empty());
    let cluster = visit.inspector().cluster()?;
    let mut search = cluster.search_audit(&request, member).await?;

    let mut lines = Vec::new();
    let mut warnings = Vec::new();
    let mut has_older = false;
    let mut read_bytes = 0;
    while let Some(page) = search.next_page().await? {
        read_bytes += page.read_bytes;
        visit.inspector().progress().set("MB searched", read_bytes / 1_000_000);
        has_older |= page.has_older;
        warnings.extend(page.warnings);
        lines.extend(page.lines.iter().filter_map(|line| AuditLine::parse(line, &request.prefix)));
    }
    warnings.extend(search.late_start());

    let (rows, shown) = to_rows(&lines, !visit.has("all"));
    let history = cluster.introduce().await?.map_or(0, |it| it.history_id);
    let last = lines[..shown].last().filter(|_| has_older || shown < lines.len());
    let title = format!("From the audit log of {}, newest first", search.member);
    Ok(html! {
        @for warning in &warnings { (notice("warn", "Some changes may be missing", &format!("Warning: {warning}."))) }
        (table(&title, &["What", "When", "Who"], "No matching entries.", html! { @for row in &rows { (show(visit, row, history)) } }))
        @if let Some(last) = last {
            .actions { a.button rel="next" href=(older_link(visit, &request, &search.member, last)) { "Older changes" } }
        }
    })
}

/// Trails differ between members, and an age such as `10m` would mean another time on the next page.
fn older_link(visit: &Visit, request: &AuditRequest, member: &str, last: &AuditLine) -> String {
    let from = if visit.has("from") { format_time(request.from_ms) } else { String::new() };
    let index = last.index.to_string();
    let time_ms = last.time_ms().to_string();
    visit.with(&[
        ("from", &from),
        ("member", member),
        ("trail", &last.trail),
        ("before", &index),
        ("before_ms", &time_ms),
    ])
}

/// What a line shares with the other heartbeats of its kind: the user, the operation and the folder of its one key.
fn likeness(line: &AuditLine) -> Option<(&str, &str, &str)> {
    let folder = match (&line.put[..], &line.deleted[..], &*line.operation) {
        ([key], [], _) if line.part == 0 => &key[..key.rfind('/').map_or(key.len(), |at| at + 1)],
        ([], [], "login" | "lease_grant" | "compact") => "",
        _ => return None,
    };
    Some((&line.user, &line.operation, folder))
}

/// Also returns how many lines the rows have.
fn to_rows(lines: &[AuditLine], folds: bool) -> (Vec<Row>, usize) {
    let mut counts = BTreeMap::<_, usize>::new();
    for likeness in lines.iter().filter(|_| folds).filter_map(likeness) {
        *counts.entry(likeness).or_default() += 1;
    }

    let mut rows: Vec<Row> = Vec::new();
    let mut row_of = BTreeMap::<_, usize>::new();
    for (at, line) in lines.iter().enumerate() {
        let likeness =
            likeness(line).filter(|it| counts.get(it).is_some_and(|count| *count >= FOLDED_MIN));
        if let Some(row) = likeness.and_then(|it| row_of.get(&it)) {
            rows[*row].folded += 1;
            continue;
        }

        let is_same_change = |row: &Row| {
            line.part > 0 && (&row.line.trail, row.line.index) == (&line.trail, line.index)
        };
        if !rows.last().is_some_and(is_same_change) {
            if rows.len() == ROWS_MAX {
                return (rows, at);
            }
            row_of.extend(likeness.map(|it| (it, rows.len())));
            let folder = likeness.map_or("", |(.., folder)| folder).to_owned();
            let mut head = line.clone();
            head.put = Vec::new();
            head.deleted = Vec::new();
            rows.push(Row {
                line: head,
                first_keys: Vec::new(),
                keys: 0,
                part: 0,
                folded: 0,
                folder,
            });
        }

        // Parts arrive from the last to the first.
        let row = rows.last_mut().expect("one was just added");
        let keys = line
            .deleted
            .iter()
            .map(|key| ("deleted", key))
            .chain(line.put.iter().map(|key| ("put", key)));
        row.first_keys.splice(..0, keys.take(KEYS_MAX).map(|(kind, key)| (kind, key.clone())));
        row.first_keys.truncate(KEYS_MAX);
        row.keys += line.put.len() + line.deleted.len();
        row.part = line.part;
    }
    (rows, lines.len())
}

fn show(visit: &Visit, row: &Row, history: u64) -> Html {
    let line = &row.line;
    let first_page = [("trail", ""), ("before", ""), ("before_ms", "")];
    let narrowed = |params: &[(&str, &str)]| visit.with(&[&first_page[..], params].concat());
    let tone = match &*line.operation {
        "gap" | "login_failed" => "bad",
        _ if row.first_keys.iter().any(|(kind, _)| *kind == "deleted") => "deleted",
        _ => "",
    };
    let difference = |revision: i64| {
        link("changes", &[("from", &(revision - 1).to_string()), ("to", &revision.to_string())])
    };

    html! {
        tr.stacked {
            td.wide {
                p { span.tag.(tone) { (line.operation) } " " span.key.muted { (shortened(&line.details())) } }
                @for (kind, name) in &row.first_keys {
                    p { @if line.operation == "txn" { span.muted { (kind) " " } } (key("history", &unescape(name).unwrap_or_default(), 0)) }
                }
                @if row.keys > KEYS_MAX { p.muted { "and " @if row.part > 1 { "at least " } (count(row.keys - KEYS_MAX)) " more" } }
                @if row.folded > 0 {
                    p.muted {
                        a href=(narrowed(&[("user", &line.user), ("operation", &line.operation), ("prefix", &row.folder), ("all", "1")])) {
                            "and " (count(row.folded)) " similar earlier entries"
                        }
                    }
                }
            }
            td.short {
                p { (age(line.time_ms())) }
                p.muted { (time(line.time_ms())) }
                @match line.revision {
                    Some(revision) if line.is_from(history) => p { a href=(difference(revision)) { "revision " (revision) } },
                    // The cluster may have given that number to another change since.
                    Some(revision) => p.muted { "revision " (revision) },
                    None => {}
                }
            }
            td.short {
                @if line.user.is_empty() { p { (line.client()) } } @else {
                    p { a href=(narrowed(&[("user", &line.user)])) { (shortened(&line.user)) } }
                    p.muted { (line.address) }
                }
            }
        }
    }
}
