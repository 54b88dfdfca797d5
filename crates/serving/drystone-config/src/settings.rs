//! Everything that a server starts from. Unlike [`Config`], it can get new settings.

use crate::config::{AuditConfig, Config, RepairConfig};
use crate::join::{JoinConfig, join};
use crate::note::Note;
use crate::usage::UsageError;
use crate::values::Values;
use drystone_types::LeaderPriority;

/// All settings of a server. The binary and an embedded server both start from this type.
///
/// Create it with [`Settings::parse`]. It holds a [`Config`], and the flags that are newer than that struct, such as
/// `--initial-auth-file`, `--audit-log-path` and `--join`.
#[derive(Clone, Debug)]
pub struct Settings {
    pub(crate) config: Config,
    pub(crate) notes: Vec<Note>,
    /// The flags that are not in `config`.
    #[doc(hidden)]
    pub extra: Extra,
}

/// The flags that are not in [`Config`]. A new flag gets a field here. The default turns each of them off.
#[derive(Clone, Debug, Default)]
pub struct Extra {
    /// What the server does about damaged data.
    pub repair: RepairConfig,
    /// `None` if the audit trail is off.
    pub audit: Option<AuditConfig>,
    /// The value of `--leader-priority`; `None` leaves the member's priority as it is.
    pub leader_priority: Option<LeaderPriority>,
    /// The value of `--unsafe-no-fsync`.
    pub unsafe_no_fsync: bool,
    /// `None` without `--join`.
    pub join: Option<JoinConfig>,
    /// The value of `--initial-auth-file`.
    pub initial_auth_file: Option<String>,
    /// Whether `--settings-dir` is set.
    pub has_settings_dir: bool,
}

impl Extra {
    pub(crate) fn read(values: &Values) -> Result<Self, UsageError> {
        let path = |name| Some(values.text(name).to_owned()).filter(|path| !path.is_empty());
        let priority = values.text("leader-priority");
        let priority = priority.parse().map_err(|error| {
            UsageError::config(format!("invalid --leader-priority {priority:?}: {error}"))
        })?;

        Ok(Self {
            repair: RepairConfig {
                is_automatic: values.bool("auto-repair"),
                scan_interval: values.duration("damage-scan-interval"),
            },
            audit: path("audit-log-path").map(|path| AuditConfig {
                path: path.into(),
                file_bytes_max: values.uint("audit-log-maxsize").saturating_mul(1 << 20),
                backups_max: values.uint("audit-log-maxbackup"),
            }),
            leader_priority: Some(priority),
            unsafe_no_fsync: values.bool("unsafe-no-fsync"),
            join: join(values)?,
            initial_auth_file: path("initial-auth-file"),
            has_settings_dir: path("settings-dir").is_some(),
        })
    }
}

impl Settings {
    /// The settings that have a field in [`Config`].
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Changes those settings. The changes are not validated.
    pub fn config_mut(&mut self) -> &mut Config {
        &mut self.config
    }

    /// Remarks on the flags, such as those that have no effect. The server logs them when it starts.
    #[must_use]
    pub fn notes(&self) -> &[Note] {
        &self.notes
    }
}

/// Every setting that is not in the `Config` is off.
impl From<Config> for Settings {
    fn from(config: Config) -> Self {
        Self { config, notes: Vec::new(), extra: Extra::default() }
    }
}
