//! The flags that choose a state of the archive.

use super::{Opened, hex};
use anyhow::Context;
use clap::Args;
use drystone_archive::{Choice, Listing, Target};
use drystone_types::LogIndex;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

#[derive(Debug, Args)]
pub(super) struct Moment {
    /// The revision to restore, with everything until the next write. Default: the newest state.
    #[arg(long, value_name = "REVISION", conflicts_with_all = ["to_time", "to_index"])]
    to_revision: Option<i64>,
    /// The time to restore to, such as 2026-01-31T12:00:00Z, '2026-01-31 13:00 +0100' or @1769860800.
    #[arg(long, value_name = "TIME", conflicts_with = "to_index")]
    to_time: Option<String>,
    /// The last log entry to restore. With --timeline, it names one state for all members.
    #[arg(long, value_name = "INDEX")]
    to_index: Option<u64>,
    /// The base image to begin with, as `backup list --images` shows it. Default: the newest sound one.
    #[arg(long, value_name = "NAME")]
    image: Option<String>,
}

impl Moment {
    pub(super) fn target(&self) -> anyhow::Result<Target> {
        if let Some(text) = &self.to_time {
            return parse_time(text).map(Target::Time).with_context(|| {
                format!(
                    "--to-time={text} is not a time since 1970 with a date and a time zone; give one \
                     such as 2026-01-31T12:00:00Z"
                )
            });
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
        let choice = opened.choose(listings, self.target()?)?;
        choice.notes.iter().for_each(|note| eprintln!("note: {note}"));
        Ok(choice)
    }

    /// The ways to the state, in the order in which they are tried.
    pub(super) fn plans(&self, choice: &Choice) -> impl Iterator<Item = drystone_archive::Plan> {
        let image = self.image.as_deref();
        choice.plans().filter(move |plan| image.is_none_or(|it| it == plan.base.name.to_string()))
    }

    /// The first of [`Moment::plans`].
    pub(super) fn first_plan(&self, choice: &Choice) -> anyhow::Result<drystone_archive::Plan> {
        self.plans(choice).next().with_context(|| {
            let image = self.image.as_deref().unwrap_or("");
            let timeline = hex(choice.listing.timeline.id);
            format!("no base image {image} of timeline {timeline} leads to that state")
        })
    }
}

/// Milliseconds since 1970, from RFC 3339, the shorter forms of ISO 8601, and what `date` and databases
/// print. A time without a zone would be read differently on different machines.
fn parse_time(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_uppercase();
    if let Some(seconds) = text.strip_prefix('@') {
        let (whole, fraction) = seconds.split_once('.').unwrap_or((seconds, ""));
        let millis: u64 = format!("{fraction:0<3}").get(..3)?.parse().ok()?;
        return whole.parse::<u64>().ok()?.checked_mul(1_000)?.checked_add(millis);
    }
    let (date, rest) = text.split_once(['T', ' '])?;
    let (clock, zone) =
        rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && !":.,".contains(c))?);
    let seconds = if clock.matches(':').count() == 1 { ":00" } else { "" };
    // Go prints the name of the zone after its offset.
    let zone = zone.split_whitespace().next()?.replace(':', "");
    let offset = match (zone.as_str(), zone.len()) {
        ("Z" | "UTC" | "GMT", _) => "Z".to_owned(),
        (_, 3) => format!("{zone}:00"),
        _ => format!("{}:{}", zone.get(..3)?, zone.get(3..)?),
    };
    let text = format!("{date}T{}{seconds}{offset}", clock.replace(',', "."));
    let time = OffsetDateTime::parse(&text, &Rfc3339).ok()?;
    u64::try_from(time.unix_timestamp_nanos() / 1_000_000).ok()
}

#[cfg(test)]
mod tests {
    use super::parse_time;

    #[test]
    fn times_are_read_as_people_and_programs_write_them() {
        for text in [
            "2026-01-31T12:00:00Z",
            "2026-01-31t12:00z",
            "2026-01-31 13:00:00+01:00",
            "2026-01-31T13:00:00+0100",
            "2026-01-31 12:00:00+00",
            "2026-01-31 12:00 UTC",
            "2026-01-31 07:00:00.000 -0500 EST",
            "2026-01-31T12:00:00,000000000+00:00",
            " @1769860800\n",
        ] {
            assert_eq!(parse_time(text), Some(1_769_860_800_000), "{text}");
        }
        assert_eq!(parse_time("@1769860800.25"), Some(1_769_860_800_250));
        for text in
            ["", "@", "@-1", "12:00Z", "2026-01-31", "2026-01-31 12:00", "2026-01-31 12:00 CET"]
        {
            assert_eq!(parse_time(text), None, "{text}");
        }
    }
}
