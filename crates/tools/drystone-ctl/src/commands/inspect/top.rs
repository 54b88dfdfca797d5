//! `top`: a full-screen program on a terminal, and tables anywhere else.

mod draw;
mod pages;
mod screen;
mod state;

use std::io::IsTerminal as _;
use std::time::Duration;

use drystone_inspect::{Cluster, Grouping, Load, LoadWindow, Measure, Rate, format_time, now_ms};

use super::records::{Field, Records};
use super::{limit, open};
use crate::commands::exact_args;
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::TopFlags;

/// Pause after a measurement that has failed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The default window on a full screen, in which a client that calls seldom stays visible.
const SCREEN_WINDOW: Duration = Duration::from_secs(30);

pub(crate) async fn top(context: &mut Context<'_>, flags: &TopFlags) -> Result<Exit, Failure> {
    let [] = exact_args(context, "top takes no arguments")?;
    let named = Measure::NAMED.iter().find(|(name, _)| name.eq_ignore_ascii_case(&flags.sort_by));
    let (_, measure) = *named
        .ok_or_else(|| Failure::arguments("--sort-by must be share, calls, bytes or time"))?;
    let span = flags.window;
    if !(Duration::from_secs(1)..=LoadWindow::SPAN_MAX).contains(&span) {
        return Err(Failure::arguments("--window must be a duration from 1s to 5m"));
    }
    let (inspector, mut waiter, mut records) = open(context).await?;
    let cluster = inspector.cluster()?;
    let is_once = flags.once;
    let mut load = waiter.wait(cluster.load()).await?;
    let is_terminal =
        std::io::stdout().is_terminal() && context.io.env.get("TERM").is_none_or(|it| it != "dumb");
    if !is_once && is_terminal && context.shows_progress && records.is_for_people() {
        let span = if context.line.has("window") { span } else { SCREEN_WINDOW };
        let state = state::State::new(load, measure, span, limit(flags.depth));
        context.connections.stop_logging();
        return screen::run(&inspector, state, &mut waiter.signals).await.map(|()| Exit::SUCCESS);
    }
    loop {
        let mean = tokio::select! {
            mean = fill_window(context, cluster, load, span) => mean,
            () = waiter.signals.received() => return Ok(Exit::SUCCESS),
        };
        print(context, flags, &mut records, &mean, measure)?;
        if is_once {
            return Ok(Exit::SUCCESS);
        }
        load = tokio::select! {
            load = next(context, cluster) => load,
            () = waiter.signals.received() => return Ok(Exit::SUCCESS),
        };
    }
}

/// The mean of `first` and as many more measurements as `span` has seconds.
async fn fill_window(
    context: &mut Context<'_>,
    cluster: &Cluster,
    first: Load,
    span: Duration,
) -> Load {
    if span.as_secs() == 1 {
        return first;
    }
    let mut window = LoadWindow::default();
    window.add(first);
    for _ in 1..span.as_secs() {
        window.add(next(context, cluster).await);
    }
    window.mean(LoadWindow::SPAN_MAX).0
}

/// Goes on through a restart of the cluster.
async fn next(context: &mut Context<'_>, cluster: &Cluster) -> Load {
    loop {
        match cluster.load().await {
            Ok(load) => return load,
            Err(error) => context.err(format!("Warning: {error}")),
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

fn print(
    context: &mut Context<'_>,
    flags: &TopFlags,
    records: &mut Records,
    load: &Load,
    measure: Measure,
) -> Result<(), Failure> {
    let rows = limit(flags.limit);
    let total = load.total();
    let time = format_time(now_ms());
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
        ("prefix", Grouping::Prefix(limit(flags.depth))),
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
