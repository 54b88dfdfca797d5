//! `audit`.

use bytes::Bytes;
use drystone_api::activitypb::AuditRequest;
use drystone_go::flags::items;
use drystone_inspect::{AuditLine, Inspector, Progress, format_time};
use std::fmt::Write as _;

use super::time;
use super::waiter::Waiter;
use crate::context::{Context, Limit};
use crate::exit::{Exit, Failure};
use crate::print::Format;
use crate::tree::AuditFlags;

const LIMIT_MAX: u32 = 10_000;

pub(crate) async fn audit(context: &mut Context<'_>, flags: &AuditFlags) -> Result<Exit, Failure> {
    let request = request(context, flags)?;
    let member = given("member", flags.member.as_deref())?;
    let settings = context.settings(&[Format::Simple, Format::Json], Limit::Command, false)?;
    let render = |lines: &[Bytes]| match settings.printer.format {
        Format::Json => lines.concat(),
        _ => lines.iter().flat_map(|line| describe(line, &request.prefix).into_bytes()).collect(),
    };

    let progress = Progress::default();
    let mut waiter = Waiter::new(progress.clone(), context.shows_progress)?;
    let inspector = Inspector::of_cluster(
        waiter.wait(context.open(&settings)).await?.client,
        None,
        progress.clone(),
    );
    let mut search = waiter.wait(inspector.cluster()?.search_audit(&request, member)).await?;

    let mut newest = Vec::new();
    let mut read_bytes = 0;
    let mut has_lines = false;
    let mut omissions = Vec::new();
    while let Some(page) = waiter.wait(search.next_page()).await? {
        read_bytes += page.read_bytes;
        progress.set("MB searched", read_bytes / 1_000_000);
        has_lines |= !page.lines.is_empty();
        omissions.extend(page.warnings);

        if request.newest > 0 {
            newest.extend(page.lines);
        } else if !page.lines.is_empty() {
            waiter.line.set_message("");
            context.out(render(&page.lines))?;
        }
    }

    waiter.line.set_message("");
    newest.reverse();
    context.out(render(&newest))?;
    if let Some(note) = search.late_start() {
        context.err(format!("Note: {note}."));
    }
    if !omissions.is_empty() {
        let text =
            format!("the search on {} is incomplete: {}", search.member, omissions.join("; "));
        return Err(Failure::new(Exit::ERROR, text));
    }
    if !has_lines {
        context.err(format!("No matching entries in the audit log of {}.", search.member));
    }
    Ok(Exit::SUCCESS)
}

/// An empty variable in a script must not select everything.
fn given<'a>(flag: &str, text: Option<&'a str>) -> Result<Option<&'a str>, Failure> {
    match text {
        Some("") => Err(Failure::arguments(format!("--{flag} is empty"))),
        text => Ok(text),
    }
}

fn request(context: &Context<'_>, flags: &AuditFlags) -> Result<AuditRequest, Failure> {
    let prefix = match context.args() {
        [] => Vec::new(),
        [prefix] => prefix.clone(),
        _ => {
            return Err(Failure::arguments(
                "expected at most one key prefix. To filter by user, use --by",
            ));
        }
    };
    let newest = u32::try_from(flags.limit).ok().filter(|limit| *limit <= LIMIT_MAX);
    let newest = newest.ok_or_else(|| {
        Failure::arguments(format!(
            "--limit must be at most {LIMIT_MAX}; use 0 to print all entries"
        ))
    })?;

    let time_ms =
        |flag: &str, text: Option<&str>| given(flag, text)?.map_or(Ok(0), |text| time(flag, text));
    let from_ms = time_ms("from", flags.from.as_deref())?;
    let to_ms = time_ms("to", flags.to.as_deref())?;
    if (1..from_ms).contains(&to_ms) {
        return Err(Failure::arguments("--from is later than --to"));
    }

    Ok(AuditRequest {
        from_ms,
        to_ms,
        user: given("by", flags.by.as_deref())?.unwrap_or_default().to_owned().into(),
        operations: Vec::from_iter(
            items(&flags.operation).iter().map(|name| name.trim().to_lowercase()),
        ),
        prefix: prefix.into(),
        newest,
        ..AuditRequest::default()
    })
}

/// One row per key, so that `grep` finds whole changes.
fn describe(text: &[u8], prefix: &[u8]) -> String {
    let Some(line) = AuditLine::parse(text, prefix) else {
        return format!("(corrupted) {}\n", drystone_inspect::text::escape(text.trim_ascii_end()));
    };
    let head = format!("{} {} {}", format_time(line.time_ms()), line.client(), line.operation);
    let details = line.details();

    let mut rows = String::new();
    if !details.is_empty() || line.put.is_empty() && line.deleted.is_empty() {
        rows = format!("{}\n", format!("{head} {details}").trim_end());
    }
    for (verb, keys) in [("put", &line.put), ("delete", &line.deleted)] {
        let verb = if line.operation == verb { String::new() } else { format!(" {verb}") };
        for key in keys {
            writeln!(rows, "{head}{verb} {key}").expect("a string takes all text");
        }
    }
    rows
}
