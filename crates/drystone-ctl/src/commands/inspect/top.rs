//! `top`.

use std::io::IsTerminal as _;

use drystone_inspect::{Grouping, Load, Measure, Rate, format_time, now_ms};

use super::records::{Field, Records};
use super::{limit, open};
use crate::commands::exact_args;
use crate::context::Context;
use crate::exit::{Exit, Failure};

const CLEAR_SCREEN: &str = "\x1b[H\x1b[J";

pub(crate) async fn top(context: &mut Context<'_>) -> Result<Exit, Failure> {
    let [] = exact_args(context, "top takes no arguments")?;
    let named = Measure::NAMED
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case(context.flags.text("sort-by")));
    let (_, measure) =
        *named.ok_or_else(|| Failure::arguments("--sort-by takes share, calls, bytes or time"))?;
    let (inspector, mut waiter, mut records) = open(context).await?;
    let (cluster, is_once) = (inspector.cluster()?, context.flags.bool("once"));
    let is_screen =
        context.shows_progress && std::io::stdout().is_terminal() && records.is_for_people();
    let mut load = waiter.wait(cluster.load()).await?;
    loop {
        if is_screen && !is_once {
            context.out(CLEAR_SCREEN)?;
        }
        print(context, &mut records, &load, measure)?;
        if is_once {
            return Ok(Exit::SUCCESS);
        }
        load = tokio::select! {
            load = next(context, cluster) => load,
            () = waiter.signals.received() => return Ok(Exit::SUCCESS),
        };
    }
}

/// Goes on through a restart of the cluster.
async fn next(context: &mut Context<'_>, cluster: &drystone_inspect::Cluster) -> Load {
    loop {
        match cluster.load().await {
            Ok(load) => return load,
            Err(error) => context.err(format!("Warning: {error}")),
        }
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
}

fn print(
    context: &mut Context<'_>,
    records: &mut Records,
    load: &Load,
    measure: Measure,
) -> Result<(), Failure> {
    let (rows, total, time) = (limit(context, "limit"), load.total(), format_time(now_ms()));
    let [calls, bytes, _] = total.texts();
    let mut text = format!("{time}  {calls} calls/s, {bytes}/s, {} watchers\n", load.watchers);
    text.extend(load.missing.iter().map(|reason| format!("Not included: {reason}\n")));
    let more = [
        Field::new("time", time),
        Field::new("watchers", load.watchers),
        Field::new("missing", load.missing.clone()),
    ];
    records.summary(context, "total", rate(&total, more), &text)?;
    for (kind, grouping) in [
        ("client", Grouping::Client),
        ("connection", Grouping::Connection),
        ("method", Grouping::Method),
        ("prefix", Grouping::Prefix(limit(context, "depth"))),
        ("key", Grouping::Key),
    ] {
        for (name, part) in load.by(grouping, measure).into_iter().take(rows) {
            records.row(context, kind, rate(&part, [Field::new(kind, name)]))?;
        }
    }
    for (member, stream) in load.watch_streams.iter().take(rows) {
        let fields = vec![
            Field::new("lag_revisions", stream.lag_revisions),
            Field::bytes("queued_bytes", stream.queued_bytes),
            Field::new("watchers", stream.watchers),
            Field::new("member", member.as_str()),
            Field::new("connection", Load::client(&stream.user, &stream.address)),
            Field::new("watched_key", records.key(&stream.key)),
        ];
        records.row(context, "watch_stream", fields)?;
    }
    records.end_table(context)
}

fn rate(rate: &Rate, more: impl IntoIterator<Item = Field>) -> Vec<Field> {
    let [calls, bytes, time] = rate.texts();
    let fields = [
        Field::shown_as("calls_per_second", rate.calls, calls),
        Field::shown_as("bytes_per_second", rate.bytes, bytes),
        Field::shown_as("time_per_second", rate.seconds, format!("{time:>8}")),
    ];
    fields.into_iter().chain(more).collect()
}
