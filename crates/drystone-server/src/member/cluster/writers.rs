//! Background work that writes to the data directory.
//!
//! A detached thread or a blocking task continues after its owner is gone. Once a member has stopped, the directory
//! may belong to another member in the same process, so such work must not write to it anymore.

use parking_lot::RwLock;
use std::sync::Arc;

/// Lets background work run until the member stops.
#[derive(Clone, Debug, Default)]
pub(crate) struct BackgroundWriters {
    is_closed: Arc<RwLock<bool>>,
}

impl BackgroundWriters {
    /// Runs `work`, unless the member has stopped. `work` must not call this again.
    pub(crate) fn run<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        let is_closed = self.is_closed.read();
        (!*is_closed).then(work)
    }

    /// Runs `work` as a blocking task. `None` if the member has stopped.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let writers = self.clone();
        tokio::task::spawn_blocking(move || writers.run(work)).await.ok().flatten()
    }

    /// Waits for the work in progress, and prevents further work. Blocks.
    pub(crate) fn close(&self) {
        *self.is_closed.write() = true;
    }
}

#[cfg(test)]
mod tests {
    use super::BackgroundWriters;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Duration;

    #[test]
    fn closing_waits_for_work_in_progress_and_prevents_later_work() {
        let writers = BackgroundWriters::default();
        let (begin, begun) = std::sync::mpsc::channel();
        let has_finished = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                writers.run(|| {
                    begin.send(()).unwrap();
                    std::thread::sleep(Duration::from_millis(100));
                    has_finished.store(true, Ordering::Relaxed);
                })
            });
            begun.recv().unwrap();
            writers.close();
            assert!(has_finished.load(Ordering::Relaxed));
        });
        assert_eq!(writers.run(|| ()), None);
    }
}
