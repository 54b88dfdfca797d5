//! The flags that choose a state of the archive.

use super::replay::Route;
use super::{Opened, hex};
use anyhow::Context;
use chrono::{DateTime, FixedOffset};
use clap::Args;
use drystone_archive::{Choice, Listing, Target};
use drystone_go::read;
use drystone_inspect::Point;
use drystone_types::LogIndex;
use std::time::{Duration, UNIX_EPOCH};

#[derive(Debug, Args)]
pub(super) struct Moment {
    /// Stop at this revision or time, such as 1234, 10m (ago) or 2026-01-31T12:00:00Z.
    #[arg(long, value_name = "POINT", conflicts_with_all = ["to_revision", "to_time", "to_index"])]
    to: Option<String>,
    /// Stop at this revision, including later changes that do not create a new revision, such as
    /// lease grants. Default: the latest state.
    #[arg(long, value_name = "REVISION", conflicts_with_all = ["to_time", "to_index"])]
    to_revision: Option<i64>,
    /// Stop at this time, such as 2026-01-31T12:00:00Z, '2026-01-31 13:00 +0100', @1769860800 or
    /// 10m (ago).
    #[arg(long, value_name = "TIME", conflicts_with = "to_index")]
    to_time: Option<String>,
    /// Stop at this log index. Use it with --timeline to restore the same state on every member.
    #[arg(long, value_name = "INDEX")]
    to_index: Option<u64>,
    /// Start from this base image (see `backup list --images`). Default: the newest intact image.
    #[arg(long, value_name = "NAME")]
    image: Option<String>,
}

impl Moment {
    pub(super) fn target(&self) -> anyhow::Result<Target> {
        if let Some(text) = &self.to {
            return match text.parse().context("invalid --to")? {
                Point::Now => Ok(Target::Newest),
                Point::Revision(revision) => Ok(Target::Revision(revision)),
                Point::Time(time_ms) => Ok(Target::Time(time_ms)),
                _ => anyhow::bail!("--to must be a revision or a time"),
            };
        }
        if let Some(text) = &self.to_time {
            return read_time("--to-time", text).map(Target::Time);
        }
        let index = self.to_index.map(|index| Target::Index(LogIndex(index.min(u64::MAX - 1))));
        Ok(index.or(self.to_revision.map(Target::Revision)).unwrap_or(Target::Newest))
    }

    /// Finds the state among `listings`, and says what else may have been meant.
    pub(super) fn choose<'a>(
        &self,
        opened: &Opened,
        listings: &'a [Listing],
    ) -> anyhow::Result<Choice<'a>> {
        let target = self.target()?;
        if let (Some(text), Target::Time(time_ms)) =
            (self.to.as_ref().or(self.to_time.as_ref()), target)
        {
            say_if_relative(text, time_ms);
        }
        let mut choice = opened.choose(listings, target)?;
        if opened.is_of_other_history(choice.listing) {
            choice
                .notes
                .push("from a different cluster lineage than the running cluster".to_owned());
        }
        choice.notes.iter().for_each(|note| eprintln!("note: {note}"));
        Ok(choice)
    }

    /// The timelines, with as many batches as this state needs.
    pub(super) fn listings(&self, opened: &Opened) -> anyhow::Result<Vec<Listing>> {
        opened.listings(self.image.is_none().then_some(self.target()?))
    }

    /// The way to the state from `--image`, or else from the newest image.
    pub(super) fn route(&self, choice: &Choice) -> anyhow::Result<Route> {
        let image = self.image.as_deref();
        let plan =
            choice.plans().find(|plan| image.is_none_or(|it| it == plan.base.name.to_string()));
        let route =
            |plan| Route { plan, target: choice.target, tries_older_images: image.is_none() };
        plan.map(route).with_context(|| {
            let image = image.unwrap_or("");
            let timeline = hex(choice.listing.timeline.id);
            format!(
                "the requested state cannot be restored from base image {image} in timeline \
                 {timeline}; see `backup list --images`"
            )
        })
    }
}

/// Milliseconds since 1970.
pub(super) fn read_time(flag: &str, text: &str) -> anyhow::Result<u64> {
    let time_ms = read::time(text).map_err(|reason| anyhow::anyhow!("{flag}={text} {reason}"))?;
    time_ms.with_context(|| {
        format!(
            "{flag}={text} is not a valid time, or is a local time that is ambiguous or does not \
             exist because of a daylight saving time change; use a value such as \
             2026-01-31T12:00:00Z, '2026-01-31 13:00 +0100' or 10m"
        )
    })
}

/// An age, or a time without a zone, means something else on the next member's machine.
fn say_if_relative(text: &str, time_ms: u64) {
    let elsewhere =
        DateTime::UNIX_EPOCH.with_timezone(&FixedOffset::east_opt(60).expect("it is small"));
    if read::time_at(text, &elsewhere) != Some(time_ms) {
        let time = humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(time_ms));
        eprintln!("--to-time={text} is {time}");
    }
}
