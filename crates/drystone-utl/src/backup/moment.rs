//! The flags that choose a state of the archive.

use anyhow::Context;
use clap::Args;
use drystone_archive::Target;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

#[derive(Debug, Args)]
pub(super) struct Moment {
    /// The revision to restore, with everything until the next write. Default: the newest state.
    #[arg(long, value_name = "REVISION", conflicts_with = "to_time")]
    to_revision: Option<i64>,
    /// The moment to restore, such as 2026-01-31T12:00:00Z.
    #[arg(long, value_name = "TIME")]
    to_time: Option<String>,
}

impl Moment {
    pub(super) fn target(&self) -> anyhow::Result<Target> {
        let Some(text) = &self.to_time else {
            return Ok(self.to_revision.map_or(Target::Newest, Target::Revision));
        };
        let time = OffsetDateTime::parse(text, &Rfc3339).with_context(|| {
            format!("--to-time={text} is no time; give one such as 2026-01-31T12:00:00Z")
        })?;
        let time_ms = u64::try_from(time.unix_timestamp_nanos() / 1_000_000);
        Ok(Target::Time(time_ms.context("--to-time is before 1970")?))
    }
}
