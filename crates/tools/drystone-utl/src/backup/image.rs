//! `backup image`.

use super::Source;
use crate::print::lines;
use anyhow::{Context, bail};
use clap::Args;
use drystone_archive::Target;
use std::time::{Duration, Instant};

/// Pause between two looks at the archive.
const POLL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct Image {
    #[command(flatten)]
    source: Source,
    /// How long to wait for the base image.
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = drystone_go::read::duration)]
    timeout: Duration,
}

pub(super) fn run(args: &Image) -> anyhow::Result<()> {
    let opened = args.source.open(Target::Newest)?;
    let began = Instant::now();
    let archive = &opened.archive;
    let cluster = opened.cluster;
    let all = opened.listings(Some(Target::Newest))?;
    let listing = opened.choose(args.source.chosen(&all)?, Target::Newest)?.listing;
    let id = listing.timeline.id;
    let newest = listing.timeline.bases.last().context("the backup has no base image yet")?.name;
    opened.runtime.block_on(archive.request_image(cluster, id, newest))?;
    eprintln!(
        "asked the leader for a base image; the leader will start on it within 12 backup \
         intervals (--backup-interval)"
    );
    while began.elapsed() < args.timeout {
        std::thread::sleep(POLL.max(began.elapsed() / 20).min(args.timeout));
        let bases = opened.runtime.block_on(archive.timeline(cluster, id, true))?.bases;
        if let Some(image) = bases.last().filter(|image| image.name != newest) {
            let name = image.name;
            return Ok(lines(&format!(
                "archived the image {name} of revision {}\n",
                name.revision
            ))?);
        }
    }
    bail!(
        "no new base image appeared in timeline {} before --timeout expired; check the leader's log",
        listing.name()
    )
}
