//! A separate log with its own output, queue and thread.

use super::FLUSH_MAX;
use super::level::Level;
use super::line::{Fields, Head, Line};
use super::output::{OpenError, Output};
use super::queue::Queue;
use super::rotation::PRIVATE_MODE;
use drystone_config::{LogFormat, LogOutput, LogRotation};
use std::time::SystemTime;

/// Writes JSON lines without blocking. Its thread ends on drop.
#[derive(Debug)]
pub struct SideLog(Queue);

impl SideLog {
    /// Opens the output. Only its owner may read a new file, since lines name users and keys.
    ///
    /// # Errors
    /// The output cannot be opened, or the thread cannot be started.
    pub fn open(
        thread: &'static str,
        output: &LogOutput,
        rotation: Option<&LogRotation>,
    ) -> Result<Self, OpenError> {
        Self::over(thread, Output::open(output, rotation, PRIVATE_MODE)?)
    }

    /// A log over an open output.
    pub(crate) fn over(thread: &'static str, output: Output) -> Result<Self, OpenError> {
        Queue::start(thread, vec![output], LogFormat::Json).map(Self).map_err(OpenError::Thread)
    }

    /// Fields of a new line.
    pub fn fields() -> Fields {
        Fields::new(LogFormat::Json)
    }

    /// Adds a line, or counts it as lost.
    pub fn put(&self, message: &str, fields: &Fields) {
        let head = Head { time: SystemTime::now(), level: Level::Info, logger: None, place: None };
        self.0.put(Line::new(LogFormat::Json, &head, message, fields));
    }

    /// Waits until all lines are written, with a timeout. Blocks.
    pub fn flush(&self) {
        self.0.flush(FLUSH_MAX);
    }
}
