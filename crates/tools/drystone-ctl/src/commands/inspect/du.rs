//! `du`.

use drystone_go::format_bytes;
use drystone_inspect::revert::Plan;
use drystone_inspect::{Space, Usage};

use super::records::Field;
use super::{Sources, keys, limit, matching, open_sources, warn_of};
use crate::context::Context;
use crate::exit::{Exit, Failure};
use crate::tree::DuFlags;

pub(crate) async fn du(context: &mut Context<'_>, flags: &DuFlags) -> Result<Exit, Failure> {
    let selection = matching(context, &flags.patterns)?;
    // In the `du` of Unix, that is the depth.
    if context.global.discovery_srv.parse::<u32>().is_ok() {
        return Err(Failure::arguments(
            "-d is short for --discovery-srv; to limit the depth, use --depth",
        ));
    }
    let (inspector, mut waiter, mut records) =
        open_sources(context, Sources::new(&flags.snapshot, &flags.backup)).await?;
    let view = waiter.wait(inspector.now(selection.prefix())).await?;
    let usage = waiter.wait(view.usage(selection.clone())).await?;
    warn_of(context, &view);
    if usage.total.versions == 0
        && !(selection.prefix().is_empty() && selection.patterns().is_empty())
    {
        context.err(format!("No keys match: {}.", Plan::hint(&selection)));
    }
    let Space { live_bytes, history_bytes, .. } = usage.total;
    let [live, history] = [live_bytes, history_bytes].map(format_bytes);
    let text =
        format!("{}, {live} live and {history} of history at {view}\n", keys(usage.total.keys));
    records.summary(
        context,
        "total",
        fields(&usage.total, Field::new("revision", view.revision)),
        &text,
    )?;
    for (kind, list) in [
        ("prefix", prefixes(&usage, limit(flags.depth))),
        ("largest_key", usage.largest_keys),
        ("most_rewritten_key", usage.most_rewritten_keys),
    ] {
        for space in list.iter().take(limit(flags.limit)) {
            records.row(
                context,
                kind,
                fields(space, Field::new(kind, records.key(&space.name))),
            )?;
        }
    }
    records.end_table(context).map(|()| Exit::SUCCESS)
}

/// Without those that have nothing but one longer prefix.
fn prefixes(usage: &Usage, depth: usize) -> Vec<Space> {
    let names = |space: &Space| {
        space.name.iter().skip(usage.total.name.len() + 1).filter(|byte| **byte == b'/').count()
    };
    let near: Vec<&Space> = usage.prefixes.iter().filter(|space| names(space) <= depth).collect();
    let is_repeated = |space: &Space| {
        near.iter().any(|it| {
            it.versions == space.versions
                && it.name > space.name
                && it.name.starts_with(&space.name)
        })
    };
    near.iter().copied().filter(|space| !is_repeated(space)).cloned().collect()
}

fn fields(space: &Space, last: Field) -> Vec<Field> {
    vec![
        Field::new("keys", space.keys),
        Field::bytes("live_bytes", space.live_bytes),
        Field::bytes("history_bytes", space.history_bytes),
        Field::new("versions", space.versions),
        last,
    ]
}
