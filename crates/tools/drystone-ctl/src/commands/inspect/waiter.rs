//! Waits for long work, with its progress on the terminal.

use std::time::Duration;

use drystone_inspect::Progress;
use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::{Instant, sleep_until};

use crate::exit::{Exit, Failure};
use drystone_go::signals::Signals;

const REDRAW: Duration = Duration::from_millis(250);

pub(crate) struct Waiter {
    /// The line of progress.
    pub(crate) line: ProgressBar,
    progress: Progress,
    redraw_at: Instant,
    pub(crate) signals: Signals,
}

impl Waiter {
    pub(crate) fn new(progress: Progress, is_shown: bool) -> Result<Self, Failure> {
        let line = if is_shown { ProgressBar::new_spinner() } else { ProgressBar::hidden() };
        line.set_style(ProgressStyle::with_template("{msg}").expect("the template is valid"));
        Ok(Self { line, progress, redraw_at: Instant::now() + REDRAW, signals: Signals::new()? })
    }

    /// A signal drops `work`, which removes its temporary files.
    pub(crate) async fn wait<T, E: Into<Failure>>(
        &mut self,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, Failure> {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                biased;
                () = self.signals.received() => return Err(Failure::new(Exit::INTERRUPTED, "interrupted")),
                () = sleep_until(self.redraw_at) => {
                    self.redraw_at = Instant::now() + REDRAW;
                    let text = self.progress.text();
                    let seconds = self.line.elapsed().as_secs();
                    if !text.is_empty() {
                        self.line.set_message(format!("{text} ({seconds}s)"));
                    }
                }
                result = &mut work => return result.map_err(Into::into),
            }
        }
    }
}
