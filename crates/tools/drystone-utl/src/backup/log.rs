//! `backup log`. Only a store tells what an entry has done, so the entries are applied to a base image.

mod printer;

use super::moment::{Moment, read_time};
use super::replay::{Route, needed_bytes, replay};
use super::{Opened, Source};
use crate::workspace::Workspace;
use anyhow::Context as _;
use clap::Args;
use drystone_archive::{BaseName, Choice, Listing, Object, Target, Timeline, plan};
use drystone_machine::HistoryId;
use drystone_types::LogIndex;
use printer::{Filter, Printer};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::sync::Arc;

#[derive(Debug, Args)]
pub(crate) struct Log {
    #[command(flatten)]
    source: Source,
    /// Start at this revision. Default: the first revision after the oldest base image.
    #[arg(long, value_name = "REVISION", conflicts_with = "from_time")]
    from_revision: Option<i64>,
    /// Start at this time. Accepts the same formats as --to-time.
    #[arg(long, value_name = "TIME")]
    from_time: Option<String>,
    #[command(flatten)]
    moment: Moment,
    /// Print only changes to keys with this prefix.
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<OsString>,
    /// For `drystone ctl`: the prefix in hexadecimal digits. The output is `activitypb.LoggedChange`s
    /// then, and begins at a base image.
    #[arg(long, hide = true, value_name = "HEX")]
    values_of: Option<String>,
}

impl Log {
    fn filter(&self) -> anyhow::Result<Filter> {
        let time = |text: &String| read_time("--from-time", text);
        let from_ms = self.from_time.as_ref().map(time).transpose()?.unwrap_or(0);
        let prefix = match &self.values_of {
            Some(text) => Some(hex::decode(text).context("--values-of takes hexadecimal digits")?),
            None => self.prefix.clone().map(OsString::into_vec),
        };
        Ok(Filter { from_revision: self.from_revision.unwrap_or(0), from_ms, prefix })
    }
}

/// A base image of a timeline.
type Start<'a> = (&'a Listing, Object<BaseName>);

pub(super) fn run(args: &Log) -> anyhow::Result<()> {
    let filter = args.filter()?;
    let opened = args.source.open(args.moment.target()?)?;
    let all = opened.listings(None)?;
    let listings = args.source.chosen(&all)?;
    let end = args.moment.choose(&opened, listings)?;
    let starts = starts(listings, &end);
    let is_early_enough = |(_, base): &Start<'_>| {
        base.name.revision < filter.from_revision || base.name.time_ms < filter.from_ms
    };
    let first = starts.iter().rposition(is_early_enough).unwrap_or(0);
    let is_read = |listing: &Listing| starts.iter().any(|(it, _)| std::ptr::eq(*it, listing));
    let mut earlier = listings.iter().filter(|it| it.timeline.id < end.listing.timeline.id);
    if let Some(other) = earlier.rfind(|it| first == 0 && !is_read(it)) {
        let name = other.name();
        eprintln!(
            "note: changes from an earlier cluster lineage (for example, before a restore) \
             are not shown; use --timeline={name} to see them"
        );
    }
    let printer =
        Arc::new(Printer::new(opened.cluster, filter, args.values_of.is_some(), first == 0));
    // One image leads to the end, unless entries are missing. The next one after them goes on.
    for start in &starts[first..] {
        if printer.reached().is_none_or(|index| is_beyond(start, index)) {
            print_from(&opened, *start, &end, &printer)?;
        }
    }
    printer.finish()
}

/// Whether an image leads further than `index`. It need not be newer: a new timeline can begin right there.
fn is_beyond((listing, base): &Start<'_>, index: LogIndex) -> bool {
    base.name.index > index || (base.name.index == index && listing.last().index > index)
}

/// The images of the history that `end` belongs to, up to that state, the oldest first.
fn starts<'a>(listings: &'a [Listing], end: &Choice<'a>) -> Vec<Start<'a>> {
    let last = end.listing.timeline.id;
    let history = end.listing.history();
    let is_related = |listing: &&Listing| {
        listing.timeline.id == last
            || (listing.timeline.id < last
                && history != HistoryId::NONE
                && listing.history() == history)
    };
    let is_before_end = |(_, base): &Start<'_>| match end.target {
        Target::Revision(revision) => base.name.revision <= revision,
        Target::Index(index) => base.name.index <= index,
        Target::Newest | Target::Time(_) => true,
    };
    let images =
        |listing: &'a Listing| listing.timeline.bases.iter().map(move |base| (listing, *base));
    listings.iter().filter(is_related).flat_map(images).filter(is_before_end).collect()
}

/// Replays as far as the entries after an image go, but not beyond `end`.
fn print_from(
    opened: &Opened,
    (listing, base): Start<'_>,
    end: &Choice<'_>,
    printer: &Arc<Printer>,
) -> anyhow::Result<()> {
    let mut alone = listing.clone();
    alone.timeline = Timeline { bases: vec![base], ..alone.timeline };
    let reach =
        alone.restorable(alone.last().index).context("the base image has no restorable state")?;
    let target = match end.target {
        Target::Revision(revision) if revision <= reach.revision => end.target,
        Target::Index(index) if index <= reach.index => end.target,
        _ => Target::Index(reach.index),
    };
    let plan = plan(&[alone.timeline], target)?;
    let workspace = Workspace::with_room(&std::env::temp_dir(), needed_bytes(&plan))?;
    replay(opened, Route::exactly(plan, target), workspace.dir(), Some(printer.clone()))?;
    Ok(())
}
