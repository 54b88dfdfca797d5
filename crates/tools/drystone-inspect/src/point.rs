//! How users name a state of the keys.

use crate::error::{Error, Result};
use crate::time::{Zone, format_time, now_ms};
use drystone_go::read;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// A state of the keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Point {
    /// The newest state.
    Now,
    /// A revision.
    Revision(i64),
    /// Milliseconds since 1970.
    Time(u64),
    /// The newest state in a snapshot.
    File(PathBuf),
    /// One of the first three in the continuous backup, even if the cluster has it.
    Backup(Box<Point>),
}

impl Point {
    /// As [`str::parse`], but what is no revision or time may name a file.
    ///
    /// # Errors
    /// If it is none of these.
    pub fn parse_or_file(text: &str) -> Result<Self> {
        match text.parse() {
            Err(_) if Path::new(text).try_exists().unwrap_or(true) => Ok(Self::File(text.into())),
            Err(error) => {
                Err(Error::Invalid(format!("{error}, and no file with that name exists")))
            }
            point => point,
        }
    }

    /// The words of [`View::pin`](crate::View::pin) that this point was read from.
    pub(crate) fn pinned(&self) -> String {
        match self {
            Self::Now => "now".to_owned(),
            Self::Revision(revision) => revision.to_string(),
            Self::Time(time_ms) => format_time(*time_ms),
            Self::File(path) => path.display().to_string(),
            Self::Backup(point) => format!("backup:{}", point.pinned()),
        }
    }

    /// Without `backup:`.
    pub(crate) fn within_source(&self) -> &Self {
        if let Self::Backup(point) = self { point } else { self }
    }

    /// As [`str::parse`], with times in `zone` if there is one.
    ///
    /// # Errors
    /// The same.
    pub fn parse_in(text: &str, zone: Option<Zone>) -> Result<Self> {
        match text.trim().strip_prefix("backup:") {
            Some(text) => Ok(Self::Backup(Box::new(Self::revision_or_time(text.trim(), zone)?))),
            None => Self::revision_or_time(text.trim(), zone),
        }
    }

    fn revision_or_time(text: &str, zone: Option<Zone>) -> Result<Self> {
        if text.eq_ignore_ascii_case("now") {
            return Ok(Self::Now);
        }
        let time_ms = match zone {
            Some(zone) => zone.parse(text, chrono::Utc::now()),
            None => {
                read::time(text).map_err(|reason| Error::Invalid(format!("{text:?} {reason}")))?
            }
        };
        let reason = match (text.parse(), time_ms) {
            (Ok(revision @ 1..), _) => return Ok(Self::Revision(revision)),
            (Ok(_), _) => "is not a valid revision (revisions start at 1)".to_owned(),
            (_, Some(time_ms)) if time_ms > now_ms() => {
                format!("is {}, which is in the future", format_time(time_ms))
            }
            (_, Some(time_ms)) if !text.is_empty() => return Ok(Self::Time(time_ms)),
            (_, None) if read::time_at(text, &chrono::Utc::now().fixed_offset()).is_some() => {
                "is ambiguous or does not exist because of a daylight saving time change. Add a \
                 UTC offset such as +01:00"
                    .to_owned()
            }
            _ => "is not a revision or a time (such as 10m, 14:30 or 2026-01-31T14:30+01:00)"
                .to_owned(),
        };
        Err(Error::Invalid(format!("{text:?} {reason}")))
    }
}

/// Reads `now`, a revision or a time, each also after `backup:`. Never a file.
impl FromStr for Point {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Self::parse_in(text, None)
    }
}
