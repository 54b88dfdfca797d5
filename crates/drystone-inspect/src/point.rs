//! How users name a state of the keys.

use crate::error::{Error, Result};
use crate::time::{format_time, now_ms};
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// A state of the keys.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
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
            Err(error) => Err(Error::Invalid(format!("{error}; there is no such file either"))),
            point => point,
        }
    }

    /// Without `backup:`.
    pub(crate) fn within_source(&self) -> &Self {
        if let Self::Backup(point) = self { point } else { self }
    }

    fn revision_or_time(text: &str) -> Result<Self> {
        if text.eq_ignore_ascii_case("now") {
            return Ok(Self::Now);
        }
        let reason = match (text.parse(), crate::time::parse(text, &chrono::Local::now())) {
            (Ok(revision @ 1..), _) => return Ok(Self::Revision(revision)),
            (Ok(_), _) => "is not a revision: they begin at 1".to_owned(),
            (_, Some(time_ms)) if time_ms > now_ms() => {
                format!("is {}, which is in the future", format_time(time_ms))
            }
            (_, Some(time_ms)) if !text.is_empty() => return Ok(Self::Time(time_ms)),
            (_, None) if crate::time::parse(text, &chrono::Utc::now()).is_some() => {
                "occurred twice or never, as the clocks were changed: add an offset such as +01:00"
                    .to_owned()
            }
            _ => "is not a revision, or a time such as 10m, 14:30 or 2026-01-31T14:30+01:00"
                .to_owned(),
        };
        Err(Error::Invalid(format!("{text:?} {reason}")))
    }
}

/// Reads `now`, a revision or a time, each also after `backup:`. Never a file.
impl FromStr for Point {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        match text.trim().strip_prefix("backup:") {
            Some(text) => Ok(Self::Backup(Box::new(Self::revision_or_time(text.trim())?))),
            None => Self::revision_or_time(text.trim()),
        }
    }
}
