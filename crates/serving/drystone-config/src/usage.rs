//! Errors in a command line, and how they are reported.

use super::help::USAGE;
use super::note::Note;
use super::secrets::masked_message;
use std::fmt;
use std::io::Write;

/// How an error is reported.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Channel {
    /// On stderr, followed by the usage: an invalid flag.
    Usage,
    /// In the log: an invalid configuration.
    Log,
    /// In the log, twice, as etcd reports missing advertised URLs.
    AdvertiseUnset,
    /// On stderr.
    Plain,
    /// In the log, with the variable that conflicts with a flag.
    Shadowed(String),
}

/// An invalid command line, variable or configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsageError {
    /// The error message: etcd's, if etcd has one.
    pub message: String,
    /// The exit code, as in etcd: 2 for an invalid flag, 1 for an invalid configuration.
    pub code: u8,
    /// Valid values, if the message does not name them.
    pub hint: Option<String>,
    channel: Channel,
    /// Notes from before the error.
    notes: Vec<Note>,
}

impl UsageError {
    fn new(message: impl AsRef<str>, code: u8, channel: Channel) -> Self {
        Self {
            message: masked_message(message.as_ref()),
            code,
            hint: None,
            channel,
            notes: Vec::new(),
        }
    }

    pub(super) fn flag(message: String) -> Self {
        Self::new(message, 2, Channel::Usage)
    }

    pub(super) fn config(message: impl Into<String>) -> Self {
        Self::new(message.into(), 1, Channel::Log)
    }

    pub(super) fn plain(message: String) -> Self {
        Self::new(message, 1, Channel::Plain)
    }

    pub(super) fn shadowed(variable: &str) -> Self {
        let message = "conflicting environment variable is shadowed by corresponding \
                       command-line flag (either unset environment variable or disable flag))";
        Self::new(message, 1, Channel::Shadowed(variable.to_owned()))
    }

    pub(super) fn advertise_unset() -> Self {
        let message =
            "--advertise-client-urls is required when --listen-client-urls is set explicitly";
        Self::new(message, 1, Channel::AdvertiseUnset)
    }

    pub(super) fn with_hint(mut self, hint: String) -> Self {
        self.hint = Some(hint);
        self
    }

    pub(super) fn after(mut self, notes: Vec<Note>) -> Self {
        self.notes = notes;
        self
    }

    /// Whether the error is reported in the log, so that a log must be opened first.
    #[must_use]
    pub fn goes_to_the_log(&self) -> bool {
        !matches!(self.channel, Channel::Usage | Channel::Plain)
    }

    /// Reports the error on stderr or in the log, as etcd does.
    pub fn report(&self) {
        if self.goes_to_the_log() {
            for note in &self.notes {
                note.log();
            }
        }
        match &self.channel {
            Channel::Usage => write_text(std::io::stderr(), &format!("{self}\n{USAGE}\n")),
            Channel::Plain => write_text(std::io::stderr(), &format!("{self}\n")),
            Channel::Shadowed(variable) => {
                tracing::error!("environment-variable" = variable, "{}", self.message);
            }
            Channel::Log | Channel::AdvertiseUnset => {
                tracing::warn!(error = self.message, hint = self.hint, "failed to verify flags");
                if self.channel == Channel::AdvertiseUnset {
                    let error = &self.message;
                    tracing::warn!(error, "advertise client URLs are not set");
                }
            }
        }
    }
}

impl fmt::Display for UsageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.channel, &self.hint) {
            (Channel::Shadowed(variable), _) => write!(f, "{} ({variable})", self.message),
            (_, Some(hint)) => write!(f, "{}\n{hint}", self.message),
            (_, None) => write!(f, "{}", self.message),
        }
    }
}

impl std::error::Error for UsageError {}

/// Writes a text to stdout or stderr. Errors are ignored, so that a reader that closes the pipe
/// early (`drystone --help | head`) does not change the exit code.
pub fn write_text(mut to: impl Write, text: &str) {
    let _ = to.write_all(text.as_bytes()).and_then(|()| to.flush());
}
