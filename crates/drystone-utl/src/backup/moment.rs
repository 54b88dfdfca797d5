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
                     such as 2026-01-31T12:00:00Z or '2026-01-31 13:00 +0100'"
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
        if opened.is_of_other_history(choice.listing) {
            eprintln!("note: of another history than the cluster's");
        }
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
pub(super) fn parse_time(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_uppercase();
    if let Some(seconds) = text.strip_prefix('@') {
        let (whole, fraction) = seconds.split_once('.').unwrap_or((seconds, ""));
        if !is_digits(fraction) {
            return None;
        }
        let millis: u64 = format!("{fraction:0<3}").get(..3)?.parse().ok()?;
        return whole.parse::<u64>().ok()?.checked_mul(1_000)?.checked_add(millis);
    }
    let (date, rest) = text.split_once(['T', ' '])?;
    let (clock, zone) =
        rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && !":.,".contains(c))?);
    let seconds = if clock.matches(':').count() == 1 { ":00" } else { "" };
    let text = format!("{date}T{}{seconds}{}", clock.replace(',', "."), parse_zone(zone)?);
    let time = OffsetDateTime::parse(&text, &Rfc3339).ok()?;
    u64::try_from(time.unix_timestamp_nanos() / 1_000_000).ok()
}

/// The offset in all that follows the time of day. `UTC +1` is refused: in POSIX it is west of UTC.
fn parse_zone(text: &str) -> Option<String> {
    let mut words: Vec<&str> = text.split_whitespace().collect();
    // Go prints the offset, the name of the zone, and perhaps its monotonic clock.
    let is_monotonic =
        |word: &str| word.strip_prefix("M=").is_some_and(|clock| clock.parse::<f64>().is_ok());
    if words.len() == 3 && is_monotonic(words[2]) {
        words.pop();
    }
    match words[..] {
        [zone] => parse_offset(zone),
        [offset, name] if offset.starts_with(['+', '-']) => {
            let offset = parse_offset(offset)?;
            let agrees = parse_offset(name).map_or(is_zone_name(name), |named| named == offset);
            agrees.then_some(offset)
        }
        _ => None,
    }
}

/// `+01:00` for `+01`, `+0100` and `+01:00`.
fn parse_offset(word: &str) -> Option<String> {
    if ["Z", "UTC", "GMT"].contains(&word) {
        return Some("+00:00".to_owned());
    }
    let (hours, minutes) = word.split_at_checked(3)?;
    let minutes =
        if minutes.is_empty() { "00" } else { minutes.strip_prefix(':').unwrap_or(minutes) };
    let is_offset = hours.strip_prefix(['+', '-']).is_some_and(is_digits) && is_digits(minutes);
    (is_offset && minutes.len() == 2).then(|| format!("{hours}:{minutes}"))
}

/// The abbreviations of the time zone database end with T, except for these few.
fn is_zone_name(word: &str) -> bool {
    let is_letters = word.bytes().all(|byte| byte.is_ascii_uppercase());
    let is_usual = is_letters && (3..=5).contains(&word.len()) && word.ends_with('T');
    is_usual || ["MSK", "WIB", "WITA"].contains(&word)
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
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
            "2026-01-31 12:00:00 +0000 UTC m=+0.000012",
            "2026-01-31 15:00:00 +0300 +03",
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

    #[test]
    fn no_part_of_a_time_is_ignored() {
        for rest in [
            "UTC +01:00",
            "GMT -5",
            "UTC+1",
            "Z +0100",
            "UTC CET",
            "UTC yesterday",
            "+0100 PM",
            "+0100 ago",
            "+0100 UTC",
            "+0100 +0200",
            "+0100 CET -1h",
            "+01 30",
            "+1:3",
            "+01:00:30",
        ] {
            assert_eq!(parse_time(&format!("2026-01-31 11:00:00 {rest}")), None, "{rest}");
        }
        for text in ["@1769860800.250 +1h", "@1769860800.250s", "@1769860800.+25"] {
            assert_eq!(parse_time(text), None, "{text}");
        }
    }
}
