//! `backup verify`.

use super::moment::read_time;
use super::replay::{Route, download, needed_bytes, replay};
use super::{Opened, Source};
use crate::hashkv::hash;
use crate::print::{lines, progress};
use crate::workspace::Workspace;
use anyhow::{Context, bail};
use clap::Args;
use drystone_archive::{Listing, Target, Timeline, checksum, format_time, plan};
use futures::StreamExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Args)]
pub(crate) struct Verify {
    #[command(flatten)]
    source: Source,
    /// The directory for temporary files. Default: the system's temporary directory.
    #[arg(long, value_name = "DIR")]
    temp_dir: Option<PathBuf>,
    /// Fail if the latest backed-up state is older than this, such as 10m.
    #[arg(long, value_name = "DURATION", value_parser = drystone_go::read::duration)]
    max_age: Option<Duration>,
    /// Accept gaps that had ended by this time, such as 2026-01-31T12:00:00Z or 720h (ago).
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Also read every object, except in timelines that ended before --since, and fail on any corrupted object.
    #[arg(long)]
    all: bool,
}

pub(super) fn run(args: &Verify) -> anyhow::Result<()> {
    let since_ms = args.since.as_deref().map_or(Ok(0), |text| read_time("--since", text))?;
    let opened = args.source.open(Target::Newest)?;
    let all = opened.listings(None)?;
    let listings = args.source.chosen(&all)?;
    let choice = opened.choose(listings, Target::Newest)?;
    let temp_dir = args.temp_dir.clone().unwrap_or_else(std::env::temp_dir);
    let plan = choice.plans().next().context("the backup has no base image yet")?;
    let newest = {
        let workspace = Workspace::with_room(&temp_dir, needed_bytes(&plan))?;
        hash(replay(&opened, Route::exactly(plan, choice.target), workspace.dir(), None)?.0, 0)?
    };
    if choice.listing.timeline.bases.len() > 1 {
        let compared = compare_images(&opened, &choice.listing.timeline, &temp_dir);
        compared.context(
            "the newest state is complete, but the states before its base image failed verification",
        )?;
    }
    let time_ms = choice.listing.last().time_ms;
    let revision = newest.revision;
    lines(&format!("the newest state is complete: revision {revision}, hash {}\n", newest.hash))?;
    let age = Duration::from_millis(super::now_ms().abs_diff(time_ms));
    let side = if time_ms > super::now_ms() { "from now" } else { "ago" };
    let shown = humantime::format_duration(Duration::from_secs(age.as_secs()));
    lines(&format!("this state was current at {}, {shown} {side}\n", format_time(time_ms)))?;
    let mut faults = Vec::new();
    if args.all {
        for listing in listings.iter().filter(|it| it.last().time_ms >= since_ms) {
            faults.extend(read_all(&opened, listing)?);
        }
    }

    // The leader may be removing old objects, so only what two listings agree on is missing.
    let mut missing = gaps(listings);
    missing.retain(|gap| gap.end_ms > since_ms);
    if !missing.is_empty() {
        let again = gaps(&opened.listings(None)?);
        missing.retain(|gap| again.iter().any(|it| it.text == gap.text));
    }
    let last_gap_ms = missing.iter().map(|gap| gap.end_ms).max();
    faults.extend(missing.into_iter().map(|gap| gap.text));

    choice.notes.iter().for_each(|note| eprintln!("note: {note}"));
    faults.iter().for_each(|fault| eprintln!("{fault}"));
    if args.max_age.is_some_and(|max| age > max) {
        bail!(
            "the newest state is older than --max-age. Check the leader's log for backup \
             errors, and check that the clocks are correct"
        );
    }
    if let Some(end_ms) = last_gap_ms {
        bail!(
            "some earlier states cannot be restored. To accept these gaps and fail only on later \
             ones, add --since {}",
            format_time(end_ms)
        );
    }
    if !faults.is_empty() {
        bail!("some earlier states cannot be restored");
    }
    Ok(())
}

/// States that are missing from the archive.
struct Gap {
    text: String,
    /// When the next restorable state was current.
    end_ms: u64,
}

/// What is missing inside the timelines, and between them.
fn gaps(listings: &[Listing]) -> Vec<Gap> {
    let inside = listings.iter().flat_map(|listing| {
        listing.gaps().into_iter().zip(super::list::gaps(listing)).map(|(gap, text)| {
            let next = listing.timeline.bases.iter().find(|base| base.name.index >= gap.last);
            Gap { text, end_ms: next.map_or(listing.last().time_ms, |base| base.name.time_ms) }
        })
    });

    let between = listings.iter().enumerate().filter_map(|(at, listing)| {
        let (before, after) = listing.gap_after(&listings[..at])?;
        let text = format!(
            "not archived: the states between revision {} as of {} and revision {} as of {}",
            before.revision,
            format_time(before.time_ms),
            after.revision,
            format_time(after.time_ms),
        );
        Some(Gap { text, end_ms: after.time_ms })
    });
    inside.chain(between).collect()
}

/// Replays the entries between the last two images, and compares the result with the second one.
fn compare_images(opened: &Opened, timeline: &Timeline, temp_dir: &Path) -> anyhow::Result<()> {
    let mut before = timeline.clone();
    let Some(image) = before.bases.pop() else { return Ok(()) };
    let target = Target::Index(image.name.index);
    let plan = plan(&[before], target)?;
    let workspace = Workspace::with_room(temp_dir, needed_bytes(&plan) + image.bytes)?;
    let older = plan.base.name;
    let (store, _) = replay(opened, Route::exactly(plan, target), workspace.dir(), None)?;
    let (found, _) = download(opened, timeline.id, image, &workspace.path("image.db"))?;
    let others = (checksum(&*store.view()?)?, checksum(&found)?);
    let keys = (hash(store, 0)?, hash(Arc::new(found), 0)?);
    if keys.0 != keys.1 || others.0 != others.1 {
        bail!(
            "replaying the entries up to index {} produces a state that differs from the newest \
             base image. Restore once without --image and once with --image {older}, compare the \
             results, and report this as a bug",
            image.name.index
        );
    }
    lines(&format!(
        "the last two base images and the entries between them agree: revision {}, hash {}\n",
        keys.0.revision, keys.0.hash
    ))?;
    Ok(())
}

/// Reads all objects of a timeline, and returns what is wrong with them.
fn read_all(opened: &Opened, listing: &Listing) -> anyhow::Result<Vec<String>> {
    let (Opened { runtime, archive, cluster, .. }, Timeline { id, bases, logs }) =
        (opened, &listing.timeline);
    let bar = progress(
        &format!("reading timeline {}", listing.name()),
        (bases.len() + logs.len()) as u64,
    )?;
    let mut faults = Vec::new();
    let mut note = |read: Result<(), drystone_archive::Error>| {
        bar.inc(1);
        match read {
            // It has expired since it was listed.
            Err(error) if error.is_not_found() => {}
            Err(error) if error.is_damage() => faults.push(error.to_string()),
            read => read?,
        }
        anyhow::Ok(())
    };
    runtime.block_on(async {
        for base in bases {
            note(archive.image(*cluster, *id, base.name, |_, _| Ok(())).await.map(drop))?;
        }
        let logs: Vec<_> = logs.iter().collect();
        let mut batches = std::pin::pin!(archive.fetch_ahead(*cluster, *id, &logs));
        while let Some(batch) = batches.next().await {
            note(batch.map(drop))?;
        }
        anyhow::Ok(())
    })?;
    bar.finish_and_clear();
    Ok(faults)
}
