//! `backup list`.

use super::{Source, hex};
use crate::print::{Format, lines};
use clap::Args;
use drystone_archive::{Listing, Target, format_time};
use serde_json::{Value, json};

#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    source: Source,
    /// Also print the base images.
    #[arg(long)]
    images: bool,
}

pub(super) fn run(args: &List, format: Format) -> anyhow::Result<()> {
    let opened = args.source.open(Target::Newest)?;
    let all = opened.listings(None)?;
    let listings = args.source.chosen(&all)?;
    let rows: Vec<Value> = listings.iter().map(row).collect();
    if let Format::Json = format {
        return Ok(lines(&format!("{}\n", json!(rows)))?);
    }
    let columns = [
        ("FROM", "from"),
        ("TO", "to"),
        ("FIRST REVISION", "firstRevision"),
        ("LAST REVISION", "lastRevision"),
        ("IMAGES", "images"),
        ("BYTES", "bytes"),
        ("TIMELINE", "timeline"),
        ("HISTORY", "history"),
        ("KEY", "key"),
    ];
    let cell = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let cells = rows.iter().map(|row| columns.iter().map(|(_, name)| cell(&row[name])).collect());
    let titles = columns.map(|(title, _)| title.to_owned());
    let mut notes: Vec<String> = listings.iter().flat_map(gaps).chain(breaks(listings)).collect();
    if listings.iter().any(|listing| listing.timeline.bases.is_empty()) {
        notes.push("a timeline has no base image yet, so it cannot be restored".to_owned());
    }
    if let Err(error) = opened.choose(listings, Target::Newest) {
        notes.push(format!("the newest state cannot be restored: {error}"));
    }
    if args.images {
        notes.extend(listings.iter().flat_map(images));
    }
    let notes: String = notes.into_iter().map(|note| note + "\n").collect();
    Ok(lines(&(drystone_ctl::format::table(&titles, &cells.collect::<Vec<_>>()) + &notes))?)
}

/// What can be restored from a timeline.
fn row(listing: &Listing) -> Value {
    let timeline = &listing.timeline;
    let sizes = timeline.bases.iter().map(|base| base.bytes);
    let id = |id: u64| if id == 0 { String::new() } else { hex(id) };
    let gaps: Vec<_> = listing.gaps().iter().map(|gap| (gap.first.0, gap.last.0)).collect();
    json!({
        "from": format_time(first_ms(listing)),
        "to": format_time(listing.last().time_ms),
        "firstRevision": timeline.bases.first().map_or(0, |base| base.name.revision),
        "lastRevision": timeline.revision(),
        "images": timeline.bases.len(),
        "bytes": sizes.chain(timeline.logs.iter().map(|log| log.bytes)).sum::<u64>(),
        "missingEntries": gaps,
        "timeline": listing.name(),
        "history": id(listing.history().0),
        "key": id(listing.head.map_or(0, |head| head.key)),
        "imageNames": timeline.bases.iter().map(|base| base.name.to_string()).collect::<Vec<_>>(),
    })
}

/// When a cluster has written these timelines, so that an operator can tell it from others.
pub(super) fn summary(listings: &[Listing]) -> String {
    let from_ms = listings.iter().map(first_ms).min();
    let newest = listings.iter().max_by_key(|listing| listing.last().time_ms);
    let (Some(from_ms), Some(newest)) = (from_ms, newest) else { return "empty".to_owned() };
    format!(
        "from {} to {}, last revision {}",
        format_time(from_ms),
        format_time(newest.last().time_ms),
        newest.last().revision
    )
}

fn first_ms(listing: &Listing) -> u64 {
    listing.timeline.bases.first().map_or_else(|| listing.first().time_ms, |base| base.name.time_ms)
}

pub(super) fn gaps(listing: &Listing) -> impl Iterator<Item = String> {
    listing.gaps().into_iter().map(|gap| {
        let from = format_time(first_ms(listing));
        let first = gap.first;
        let last = gap.last;
        let revision = listing.restorable(first).unwrap_or_default().revision;
        format!(
            "missing from the timeline that starts at {from}: entries {first} to {last}, which \
             come after revision {revision}"
        )
    })
}

fn images(listing: &Listing) -> impl Iterator<Item = String> {
    listing.timeline.bases.iter().map(|base| {
        let name = base.name;
        let time = format_time(base.name.time_ms);
        let timeline = listing.name();
        format!("image {name}: revision {} of {time}, in timeline {timeline}", name.revision)
    })
}

/// The times between timelines, which cannot be restored.
fn breaks(listings: &[Listing]) -> Vec<String> {
    let usable: Vec<_> = listings.iter().filter(|it| !it.timeline.bases.is_empty()).collect();
    let ends = usable.iter().scan(0, |end_ms, listing| {
        *end_ms = listing.last().time_ms.max(*end_ms);
        Some(*end_ms)
    });
    let times = ends.zip(usable.iter().skip(1).map(|listing| first_ms(listing)));
    let text = |(to, from)| {
        format!("not archived: any writes between {} and {}", format_time(to), format_time(from))
    };
    times.filter(|(to, from)| to < from).map(text).collect()
}
