//! Continuous backup.

use super::gates::Gates;
use super::usage::UsageError;
use super::values::Values;
use drystone_common::url::without_passwords;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

const RETENTION_NANOSECONDS_MIN: i64 = 1_000_000_000;

/// Where and how a server archives its data.
#[derive(Clone, PartialEq, Eq)]
pub struct Backup {
    /// `file:///dir`, `s3://bucket/prefix`, `gs://bucket/prefix` or `az://container/prefix`.
    pub url: String,
    /// How old applied entries may be before they are archived.
    pub interval: Duration,
    /// Interval between two base images.
    pub base_interval: Duration,
    /// How far back every moment can be restored; zero keeps everything.
    pub retention: Duration,
    /// The file with the key for encryption.
    pub key_file: Option<PathBuf>,
}

impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Backup")
            .field("url", &without_passwords(&self.url))
            .field("interval", &self.interval)
            .field("base_interval", &self.base_interval)
            .field("retention", &self.retention)
            .field("key_file", &self.key_file)
            .finish()
    }
}

pub(super) fn backup(values: &Values) -> Option<Backup> {
    let path = values.text("backup-key-file");
    Some(Backup {
        url: Some(values.text("backup-url").to_owned()).filter(|url| !url.is_empty())?,
        interval: values.duration("backup-interval"),
        base_interval: values.duration("backup-base-interval"),
        retention: values.duration("backup-retention"),
        key_file: (!path.is_empty()).then(|| PathBuf::from(path)),
    })
}

pub(super) fn check(values: &Values, _: &Gates) -> Result<(), UsageError> {
    let url = values.text("backup-url");
    let schemes = ["file:///", "s3://", "gs://", "az://"];
    if !url.is_empty() && !schemes.iter().any(|scheme| url.starts_with(scheme)) {
        return Err(UsageError::config(format!(
            "--backup-url={url} is invalid; use file:///dir, s3://bucket/prefix, gs://... or \
             az://..."
        )));
    }
    for name in ["backup-interval", "backup-base-interval"] {
        if values.duration(name).is_zero() {
            return Err(UsageError::config(format!("--{name} must be greater than 0")));
        }
    }
    let retention = values.nanoseconds("backup-retention");
    if retention != 0 && retention < RETENTION_NANOSECONDS_MIN {
        return Err(UsageError::config(format!(
            "--backup-retention={} is negative or shorter than a second; specify a duration \
             such as 720h or 30d, or 0 to keep everything",
            values.text("backup-retention")
        )));
    }
    Ok(())
}
