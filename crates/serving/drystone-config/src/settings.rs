//! What a server starts from: a validated configuration, and the remarks on it.

use crate::config::Config;
use crate::note::Note;

/// The validated settings of a server. Create them with [`Settings::parse`].
#[derive(Clone, Debug)]
pub struct Settings {
    pub(crate) config: Config,
    pub(crate) notes: Vec<Note>,
}

impl Settings {
    /// The values of the settings.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// The values of the settings, without the notes.
    #[must_use]
    pub fn into_config(self) -> Config {
        self.config
    }

    /// Remarks on the flags, such as those that have no effect. The server logs them when it starts.
    #[must_use]
    pub fn notes(&self) -> &[Note] {
        &self.notes
    }
}

/// Settings that are not validated, for tests that need a value which no flag can set. This is not a method, because
/// `drystone-server` exports [`Settings`] to its users.
#[must_use]
pub fn unchecked_settings(config: Config) -> Settings {
    Settings { config, notes: Vec::new() }
}
